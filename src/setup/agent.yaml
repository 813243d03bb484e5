# Serin rolls out each edit of the pods of this Deployment, and of their ConfigMaps, in steps.
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: NAME
  namespace: NAMESPACE
ANNOTATIONS
spec:
  WORKLOAD
  rollout:
    preset: safe
ROUTING
BACKGROUND
    steps:
      - setWeight: 0
      - analysis: { templateName: SMOKE } # before the new version receives traffic
SHARE
      - setWeight: 100
---
# To try the tests against a running agent: serin eval SMOKE --url http://localhost:8080
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata:
  name: SMOKE
  namespace: NAMESPACE
spec:
  metrics:
    - name: smoke
      interval: 1m
      EXTENT
      successCondition: "CONDITION" # a case that only the candidate keeps failing always rejects it
      provider:
        conversation:
          confirm: true # ask stable too, and repeat a case that either version misses
          PROTOCOL
          TESTS
