# The required settings, with examples. A kustomize base cannot know your namespaces, so its roles are cluster-wide.
settings:
  clusterName: example
  kubernetes: { namespaces: ["*"] }
  sources:
    - name: agents
      repo: https://git.example.com/team/agents.git
uninstallCheck: false
