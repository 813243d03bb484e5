apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A new image gets its share, and then all pods. A metric with dryRun decides nothing. The way back needs no steps.
manifests: images
agent: shop/support
events:
  - wait: 1m
  - metric: {name: latency, value: 9}
  - push:
      message: Update bot to 1.4
      patch: {spec: {framework: {image: "registry.example.com/shop/bot:1.4"}}}
  - wait: 10m
  - resume: pause
  - wait: 5m
  - push:
      message: Return to bot 1.3
      patch: {spec: {framework: {image: "registry.example.com/shop/bot:1.3"}}}
  - wait: 5m
