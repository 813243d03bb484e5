apiVersion: v1
kind: ConfigMap
metadata: { name: support-1-0-0, namespace: default }
data:
  pack.json: |
    {
      "id": "support", "name": "Support", "version": "1.0.0",
      "template_engine": { "version": "v1", "syntax": "{{variable}}" },
      "skills": ["a", { "path": "b" }], "agents": { "entry": "default", "members": { "default": {} } },
      "compositions": { "c": { "version": 1, "steps": [{ "id": "s", "kind": "branch", "then": "\u00e4", "predicate": { "not": { "path": "p", "exists": true } } }] } },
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
metadata: { name: support-1-0-0, namespace: default }
spec: { packName: support, version: 1.0.0, source: { type: configmap, configMapRef: { name: support-1-0-0 } } }
