apiVersion: serin.dev/v1alpha1
kind: Scenario
description: Errors of a background analysis never roll back. They hold the steps.
manifests: images
agent: shop/support
events:
  - wait: 1m
  - metric: {name: error-rate}
  - push:
      message: Update bot to 1.4
      patch: {spec: {framework: {image: "registry.example.com/shop/bot:1.4"}}}
  - wait: 30m
  - metric: {name: error-rate, value: 0.01}
  - wait: 2m
