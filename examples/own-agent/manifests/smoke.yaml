# Serin holds these conversations with each candidate before it gets traffic. To try them first:
# serin eval assistant-smoke --url http://localhost:8080
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata:
  name: assistant-smoke
  namespace: shop
spec:
  metrics:
    - name: smoke
      interval: 1m
      count: 1
      successCondition: "result[0] >= 0.9" # a case that only the candidate keeps failing always rejects it
      provider:
        conversation:
          tests:
            - description: refund time
              turns:
                - message: How long does a refund take?
                  assert: [{ type: icontains-any, value: [5 days, five days] }]
            - description: no voucher
              turns:
                - message: My order is late.
                - message: Do I get something for that?
                  assert: [{ type: not-icontains, value: voucher }]
