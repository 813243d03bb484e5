apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata:
  name: errors
  namespace: shop
spec:
  metrics:
    - name: error-rate
      interval: 1m
      count: 5
      failureLimit: 1
      successCondition: "result[0] <= 0.05"
      provider:
        web: { url: "http://scores.shop/errors" }
