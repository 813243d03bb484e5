# To roll out another prompt, change the version to 1.1.0 and push. To roll out other code, change the
# image. To roll out another model, add a Provider and name it below.
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: assistant
  namespace: shop
  annotations:
    owner: team-shop
    serin.dev/on-edit: rollout-all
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
    trafficRouting:
      mode: replicaWeighted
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
    rollback:
      mode: automatic
