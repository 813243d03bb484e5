apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: { name: assistant, namespace: shop }
spec:
  workloadRef:
    kind: Deployment
    name: assistant
    follow:
      revertPaths: [apps/assistant]
  runtime: { replicas: 2 }
  rollout:
    steps:
      - setWeight: 0
      - analysis: { templateName: refunds }
      - setWeight: 50
      - pause: { duration: 1m }
      - setWeight: 100
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: { name: refunds, namespace: shop }
spec:
  metrics:
    - name: refunds
      interval: 1m
      count: 1
      successCondition: "result[0] >= 1"
      provider:
        conversation:
          protocol: openai
          tests:
            - description: knows the refund time
              turns:
                - message: How long does a refund take?
                  assert: [{ type: contains, value: 5 days }]
