apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: {name: smoke, namespace: shop}
spec:
  metrics:
    - name: smoke
      interval: 1m
      count: 1
      successCondition: "result[0] >= 0.9"
      provider:
        conversation:
          protocol: openai
          tests:
            - turns: [{message: "When do I get my refund?", assert: [{type: contains, value: days}]}]
