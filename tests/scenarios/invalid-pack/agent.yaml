apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support
  namespace: shop
spec:
  facades:
    - type: websocket
  promptPackRef:
    name: support
    version: 1.0.0
  runtime:
    replicas: 2
  rollout:
    trafficRouting:
      mode: replicaWeighted
    steps:
      - setWeight: 50
      - pause:
          duration: "1m"
      - setWeight: 100
