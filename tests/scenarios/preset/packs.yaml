apiVersion: omnia.altairalabs.ai/v1alpha1
kind: PromptPack
metadata:
  name: support-1-0-0
  namespace: shop
spec:
  packName: support
  version: 1.0.0
  source:
    type: configmap
    configMapRef:
      name: support-1-0-0
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: PromptPack
metadata:
  name: support-1-1-0
  namespace: shop
spec:
  packName: support
  version: 1.1.0
  source:
    type: configmap
    configMapRef:
      name: support-1-1-0
