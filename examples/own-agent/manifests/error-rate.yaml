# The share of failed requests to the candidate. The arguments `namespace` and `agent` are built in.
# agent.py labels its series with the track of its pod: `variant` is `stable` or `candidate`.
# It counts a chat that has not ended after two minutes as an error, so a candidate that hangs fails too.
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
            sum(rate(omnia_agent_requests_total{namespace="{{args.namespace}}", agent="{{args.agent}}", variant="candidate", status="error"}[5m]))
            / sum(rate(omnia_agent_requests_total{namespace="{{args.namespace}}", agent="{{args.agent}}", variant="candidate"}[5m]))
