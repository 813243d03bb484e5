apiVersion: v1
kind: ConfigMap
metadata:
  name: assistant-1-0-0
  namespace: shop
data:
  prompt.md: |
    You answer questions about orders and refunds. Refunds take 5 days. Be brief, and say so when you do not know.
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: PromptPack
metadata:
  name: assistant-1-0-0
  namespace: shop
  labels:
    omnia.altairalabs.ai/promptpack: assistant
spec:
  packName: assistant
  version: 1.0.0
  source:
    type: configmap
    configMapRef:
      name: assistant-1-0-0
