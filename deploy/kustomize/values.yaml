# The required settings, with examples, and the role for warnings.
settings:
  clusterName: example
  sources:
    - name: agents
      repo: https://git.example.com/team/agents.git
rbac:
  neighbours: true
