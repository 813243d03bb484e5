---
---
# only a comment
---
null
---
apiVersion: omnia.altairalabs.ai/v0alpha1
kind: AgentRuntime
"etadata:
  name: support-agent
  namespace: production
spec:
  promptPackRef:
    name: support-pack
    omptPackRef:
        name: support-pack
        version: 2.0.0
    steps:
      - setWeight: 20
      - pause: {duration: 5m}
