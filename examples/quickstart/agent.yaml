# An agent with version 1.0.0 of its prompt pack. To roll out another one, change `version` and push.
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support-agent
  namespace: quickstart
  annotations:
    # A fixed answer instead of a model, so that you need no key. For a model, see ../analysis.
    omnia.altairalabs.ai/mock-provider: "true"
spec:
  facades:
    - type: websocket
      port: 8080
  externalAuth:
    edgeTrust: {} # callers name themselves in the header x-user-id
  promptPackRef:
    name: support-pack
    version: 1.0.0
  runtime:
    replicas: 4
  rollout:
    preset: safe # each edit goes through the steps, and is reverted in git if it fails
    steps:
      - setWeight: 25
      - pause: { duration: 2s } # use minutes or hours in production
      - setWeight: 50
      - pause: { duration: 2s }
      - setWeight: 100
