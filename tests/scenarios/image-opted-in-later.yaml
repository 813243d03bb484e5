apiVersion: serin.dev/v1alpha1
kind: Scenario
description: The commit that adds rollout-all can already change the image.
manifests: images
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Roll out only prompts
      patch: {metadata: {annotations: {serin.dev/on-edit: rollout}}}
  - wait: 1m
  - push:
      message: Roll out images too
      patch: {metadata: {annotations: {serin.dev/on-edit: rollout-all}}, spec: {framework: {image: "registry.example.com/shop/bot:1.4"}}}
  - wait: 5m
