apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support-agent
  namespace: production
spec:
  facade: [{ type: websocket }]
  promptPackRef: { name: support-pack, version: 1.0.0 }
  rollout:
    candidate:
      promptPackRef: { name: support-pack, version: 1.1.0 }
    steps:
      - setWeight: 101
      - pause: { duration: 5 minutes }
