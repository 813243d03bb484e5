# The canary steps for the Deployment in app.yaml. The demo simulates answers and scores.
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support-agent
  namespace: quickstart
  annotations: { serin.dev/registration-delay: 0s } # the simulated cluster has no load balancer
spec:
  workloadRef:
    kind: Deployment
    name: support-agent
    follow: { revertPaths: [app.yaml, prompt.yaml] }
  runtime: { replicas: 4 }
  rollout:
    steps:
      - setWeight: 0
      - analysis: { templateName: smoke }
      - setWeight: 25
      - analysis: { templateName: score }
      - setWeight: 100
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: { name: smoke, namespace: quickstart }
spec:
  metrics:
    - name: smoke
      interval: 1m
      count: 1
      initialDelay: 2s
      successCondition: "result[0] >= 1"
      provider:
        conversation:
          protocol: openai
          tests: # stable's responses are the expectation
            - turns: [{ message: When do I get my money? }]
            - turns: [{ message: Where is my parcel? }]
            - turns: [{ message: Can I change my address? }]
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: { name: score, namespace: quickstart }
spec:
  metrics:
    - name: answer-quality
      interval: 2s
      count: 3
      failureLimit: 1
      successCondition: "result[0] >= 0.8"
      provider:
        web: { url: "http://scores.quickstart/api/score", jsonPath: "{.data.score}" }
