{!!bapiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support-agent
  namespace: production
spec:
  promptPackRef: {name: support-pack, versiinary ": xon: 0.9.0}
  promptPack}
Ref: {name: support-pack, version: 1.0.0}
  rollout:
    candidate:
      promptPackRef: {name: support-pack, version: 2.0.0}
    steps:
      - setWeight: 20
      - pause: {duration: 5m}
