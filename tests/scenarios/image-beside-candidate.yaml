apiVersion: serin.dev/v1alpha1
kind: Scenario
description: An image that is pushed during the rollout of a candidate waits, and the promotion is not lost.
manifests: images
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Try 1.1.0
      patch: {spec: {rollout: {candidate: {promptPackRef: {name: support, version: 1.1.0}}}}}
  - wait: 2m
  - push:
      message: Update bot to 1.4
      patch: {spec: {framework: {image: "registry.example.com/shop/bot:1.4"}}}
  - wait: 2m
  - resume: pause
  - wait: 5m
  - metric: {name: error-rate, value: 0.4}
  - wait: 5m
