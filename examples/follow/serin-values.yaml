image: { repository: registry.example.com/serin }
settings:
  clusterName: prod
  sources:
    - name: agents
      repo: https://git.example.com/team/config.git
      path: serin
      namespaces: [shop]
      revertPaths: [apps]
      serviceAccounts: [FromFollowedDeployment]
