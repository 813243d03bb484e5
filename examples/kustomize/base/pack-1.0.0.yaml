apiVersion: omnia.altairalabs.ai/v1alpha1
kind: PromptPack
metadata:
  name: assistant-1-0-0
  labels:
    omnia.altairalabs.ai/promptpack: assistant
spec:
  packName: assistant
  version: 1.0.0
  source:
    type: configmap
    configMapRef:
      name: assistant-1-0-0
