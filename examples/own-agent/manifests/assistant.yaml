# To start a rollout, edit the image, the prompt in pack-1.0.0.yaml or the model in provider.yaml, and
# push. To roll out another version of the pack, change `version` to 1.1.0.
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: assistant
  namespace: shop
  annotations:
    owner: team-shop
spec:
  facades:
    - type: custom
      port: 8080
  framework:
    type: custom
    image: registry.example.com/own-agent:1.0.0
    standalone:
      healthPath: /healthz
      metricsPort: 9090
      metricsPath: /metrics
  promptPackRef:
    name: assistant
    version: 1.0.0
  providers:
    - name: default # the variables OMNIA_PROVIDER_DEFAULT_*
      providerRef:
        name: small-model
  runtime:
    replicas: 4
    resources:
      requests: { cpu: 50m, memory: 64Mi }
      limits: { memory: 256Mi }
  rollout:
    preset: safe # each edit goes through the steps, and is reverted in git if it fails
    steps:
      - setWeight: 0
      - analysis:
          templateName: assistant-smoke
      - setWeight: 25
      - pause: { duration: 5m } # so that the analysis is only about this candidate
      - analysis:
          templateName: assistant-error-rate
      - setWeight: 50
      - pause: { duration: 5m }
      - analysis:
          templateName: assistant-error-rate
      - setWeight: 100
