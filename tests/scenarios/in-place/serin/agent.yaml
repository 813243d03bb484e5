apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: {name: bot, namespace: shop}
spec:
  workloadRef: {kind: StatefulSet, name: bot, follow: {inPlace: true, revertPaths: [app]}}
  rollout:
    preset: safe
    steps:
      - analysis: {templateName: smoke}
