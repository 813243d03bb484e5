apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support
  namespace: shop
  annotations:
    serin.dev/on-edit: rollout-all
spec:
  facades:
    - type: websocket
  framework:
    type: custom
    image: registry.example.com/shop/bot:1.3 # {"$imagepolicy": "flux-system:bot"}
  promptPackRef:
    name: support
    version: 1.0.0
  runtime:
    replicas: 4
    extraEnv:
      - name: MODEL_KEY
        value: first-key # rotated each year
  rollout:
    trafficRouting:
      mode: replicaWeighted
    backgroundAnalysis:
      - templateName: errors
    steps:
      - setWeight: 25
      - pause: {}
      - setWeight: 100
    rollback:
      mode: automatic
