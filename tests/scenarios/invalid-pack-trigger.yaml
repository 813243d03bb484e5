apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A trigger does not commit a version with an invalid pack. It waits for the ConfigMap of the next one, and rolls that out.
manifests: invalid-pack
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Follow the channel
      patch: {spec: {rollout: {trigger: {promptPackChannel: stable}}}}
  - wait: 1m
  - write:
      path: support-1-2-0.yaml
      text: |
        apiVersion: omnia.altairalabs.ai/v1alpha1
        kind: PromptPack
        metadata: { name: support-1-2-0, namespace: shop }
        spec: { packName: support, version: 1.2.0, source: { type: configmap, configMapRef: { name: support-1-2-0 } } }
  - wait: 1m
  - write:
      path: content-1-2-0.yaml
      text: |
        apiVersion: v1
        kind: ConfigMap
        metadata: { name: support-1-2-0, namespace: shop }
        data:
          pack.json: |
            {
              "id": "support", "name": "Support", "version": "1.2.0",
              "template_engine": { "version": "v1", "syntax": "{{variable}}" },
              "prompts": {
                "default": {
                  "id": "default", "name": "Default", "version": "1.2.0", "system_template": "Help.",
                  "parameters": { "temperature": 1 }
                }
              }
            }
  - wait: 5m
