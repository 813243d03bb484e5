# The required settings, with examples.
settings:
  clusterName: example
  sources:
    - name: agents
      repo: https://git.example.com/team/agents.git
rbac:
  neighbours: true
