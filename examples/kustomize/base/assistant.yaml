apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: assistant
  annotations:
    serin.dev/progress-deadline: 2m
    # A fixed answer instead of a model, so that you need no key.
    omnia.altairalabs.ai/mock-provider: "true"
spec:
  facades:
    - type: websocket
      port: 8080
  externalAuth:
    edgeTrust: {} # callers name themselves in the header x-user-id
  promptPackRef:
    name: assistant
    version: 1.0.0
  runtime:
    replicas: 2
  rollout:
    preset: safe # each edit goes through the steps, and is reverted in git if it fails
    steps:
      - setWeight: 50
      - pause: { duration: 2s } # use minutes or hours in production
      - setWeight: 100
