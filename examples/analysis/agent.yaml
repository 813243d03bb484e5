# A new version of this agent is promoted only if its error rate and its answers are good. To roll
# out version 1.1.0, change `version` and push.
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support-agent
  namespace: quickstart
  annotations:
    owner: support-team
spec:
  facades:
    - type: websocket
      port: 8080
  externalAuth:
    edgeTrust: {} # a proxy in front of the agent signs users in, and sets the header x-user-id
  providers:
    - name: default
      providerRef: { name: support-model }
  promptPackRef:
    name: support-pack
    version: 1.0.0
  runtime:
    replicas: 4
  rollout:
    preset: safe # each edit goes through the steps, and is reverted in git if it fails
    steps:
      - setWeight: 25
      - pause: { duration: 5m } # so that the metrics below are only about this candidate
      - analysis:
          templateName: error-rate
      - setWeight: 50
      - pause: { duration: 5m }
      - analysis:
          templateName: error-rate
          args:
            - name: window
              value: 10m
      - analysis:
          templateName: answer-quality
      - setWeight: 100
