# Serin PURPOSE.
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: NAME
  namespace: NAMESPACE
ANNOTATIONS
spec:
  WORKLOAD
  rollout:
ROUTING
BACKGROUND
    steps:
      - STEPS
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
          PROTOCOL
          TESTS
