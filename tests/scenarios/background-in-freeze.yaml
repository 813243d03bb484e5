apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A background analysis goes on during a freeze.
manifests: images
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Update bot to 1.4
      patch: {spec: {framework: {image: "registry.example.com/shop/bot:1.4"}}}
  - wait: 2m
  - write: {path: .serin/freeze, text: "reason: holidays"}
  - resume: pause
  - wait: 5m
  - metric: {name: error-rate, value: 0.4}
  - wait: 5m
