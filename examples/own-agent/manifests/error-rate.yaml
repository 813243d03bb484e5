# The share of failed requests to the candidate.
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata:
  name: assistant-error-rate
  namespace: shop
spec:
  metrics:
    - name: error-rate
      interval: 1m
      count: 3
      failureLimit: 1 # one of the three measurements may fail
      successCondition: "result[0] <= 0.05"
      provider:
        prometheus:
          address: http://prometheus.monitoring:9090
          query: |
            sum(rate(omnia_agent_requests_total{agent="assistant", namespace="shop", variant="candidate", status="error"}[5m]))
            / sum(rate(omnia_agent_requests_total{agent="assistant", namespace="shop", variant="candidate"}[5m]))
