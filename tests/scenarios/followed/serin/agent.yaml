apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: {name: bot, namespace: shop}
spec:
  workloadRef: {kind: Deployment, name: bot, follow: {revertPaths: [app]}}
  runtime: {replicas: 4}
  rollout:
    preset: safe
    steps:
      - setWeight: 0
      - analysis: {templateName: smoke}
      - setWeight: 25
      - pause: {duration: 5m}
      - setWeight: 100
