apiVersion: v1
kind: ConfigMap
metadata:
  name: assistant-1-1-0
  namespace: shop
data:
  prompt.md: |
    You answer questions about orders and refunds. Refunds take 5 days. Ask for the order number first, and end with the next step.
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: PromptPack
metadata:
  name: assistant-1-1-0
  namespace: shop
  labels:
    omnia.altairalabs.ai/promptpack: assistant
spec:
  packName: assistant
  version: 1.1.0
  source:
    type: configmap
    configMapRef:
      name: assistant-1-1-0
