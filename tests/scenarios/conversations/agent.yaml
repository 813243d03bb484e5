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
    replicas: 4
  rollout:
    trafficRouting: {}
    steps:
      - setWeight: 0
      - analysis: {templateName: smoke}
      - setWeight: 50
      - analysis: {templateName: errors}
    rollback:
      mode: automatic
