apiVersion: serin.dev/v1alpha1
kind: Scenario
description: An edit to a version with an invalid pack is not rolled out. The next edit is.
manifests: invalid-pack
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Roll out edits
      patch: {metadata: {annotations: {serin.dev/on-edit: rollout}}}
  - push:
      message: Use 1.1.0
      patch: {spec: {promptPackRef: {version: 1.1.0}}}
  - wait: 20m
  - write:
      path: support-1-2-0.yaml
      text: |
        apiVersion: omnia.altairalabs.ai/v1alpha1
        kind: PromptPack
        metadata: { name: support-1-2-0, namespace: shop }
        spec: { packName: support, version: 1.2.0, source: { type: configmap, configMapRef: { name: support-1-0-0 } } }
  - push:
      message: Use 1.2.0
      patch: {spec: {promptPackRef: {version: 1.2.0}}}
  - wait: 5m
