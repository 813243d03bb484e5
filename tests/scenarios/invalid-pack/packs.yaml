apiVersion: v1
kind: ConfigMap
metadata: { name: support-1-0-0, namespace: shop }
data:
  pack.json: |
    {
      "id": "support", "name": "Support", "version": "1.0.0",
      "template_engine": { "version": "v1", "syntax": "{{variable}}" },
      "prompts": {
        "default": {
          "id": "default", "name": "Default", "version": "1.0.0", "system_template": "Help.",
          "parameters": { "temperature": 1 }
        }
      }
    }
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: PromptPack
metadata: { name: support-1-0-0, namespace: shop }
spec: { packName: support, version: 1.0.0, source: { type: configmap, configMapRef: { name: support-1-0-0 } } }
---
# Has a misspelt field.
apiVersion: v1
kind: ConfigMap
metadata: { name: support-1-1-0, namespace: shop }
data:
  pack.json: |
    {
      "id": "support", "name": "Support", "version": "1.1.0",
      "template_engine": { "version": "v1", "syntax": "{{variable}}" },
      "prompts": {
        "default": {
          "id": "default", "name": "Default", "version": "1.1.0", "system_template": "Help.",
          "parameters": { "temprature": 1 }
        }
      }
    }
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: PromptPack
metadata: { name: support-1-1-0, namespace: shop }
spec: { packName: support, version: 1.1.0, source: { type: configmap, configMapRef: { name: support-1-1-0 } } }
