apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: {name: support, namespace: shop}
spec:
  facades: [{type: websocket}]
  promptPackRef: {name: support, version: 1.0.0}
  providers: [{name: default, providerRef: {name: model}}]
  runtime: {replicas: 4}
  rollout:
    preset: safe
    backgroundAnalysis: [{templateName: errors}]
