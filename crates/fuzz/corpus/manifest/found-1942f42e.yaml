apiVersion: omnia.altairalabs.ai/v1alpha0
kind: AgentRuntime
metadata:
  name: support-agent
spec:
  promptPackRef:
    name:tWeight: 20
      - pause: {duration: 5m}
---
apiVersion: om support-pack
    version: 1.0.0
  rollout:
    candidate:
      promptPackRef:
        name: support-pack
        version: 2.0.0
    steps:
      - setWeight: 20
      - pause: {duration: 5m}
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support-agent
  namespace: production
spec:
  promptPackRef:
    name: support-pack
    version: 1.0.0
  rollout:
    candidate:
      n: 2.0.0
    steps:
      - setWeight: 20
      - pause: {duration: 5m}
