apiVersion: serin.dev/v1alpha1
kind: Scenario
description: With `on-edit` rollout, an image reaches all pods, and the rollback of the prompt names it.
manifests: images
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Roll out only prompts
      patch: {metadata: {annotations: {serin.dev/on-edit: rollout}}}
  - wait: 1m
  - push:
      message: Update bot and the prompt
      patch: {spec: {framework: {image: "registry.example.com/shop/bot:1.4"}, promptPackRef: {version: 1.1.0}}}
  - wait: 5m
  - metric: {name: error-rate, value: 0.4}
  - wait: 5m
