apiVersion: v1
kind: ConfigMap
metadata:
  name: support-pack-1-0-0
  namespace: quickstart
data:
  pack.json: |
    {
      "id": "support-pack",
      "name": "Support",
      "version": "1.0.0",
      "template_engine": { "version": "v1", "syntax": "{{variable}}" },
      "prompts": {
        "default": {
          "id": "default",
          "name": "Orders and refunds",
          "version": "1.0.0",
          "system_template": "You answer questions about orders and refunds. Say so when you do not know."
        }
      }
    }
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: PromptPack
metadata:
  name: support-pack-1-0-0
  namespace: quickstart
  labels:
    omnia.altairalabs.ai/promptpack: support-pack
spec:
  packName: support-pack
  version: 1.0.0
  source:
    type: configmap
    configMapRef:
      name: support-pack-1-0-0
