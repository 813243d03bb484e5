apiVersion: serin.dev/v1alpha1
kind: Scenario
description: Single failures leave the window. Without automatic rollback, a failing metric holds the steps until it recovers.
manifests: images
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Try 1.1.0
      patch: {spec: {promptPackRef: {version: 1.1.0}, rollout: {rollback: {mode: manual}}}}
  - wait: 90s
  - metric: {name: error-rate, value: 0.4}
  - wait: 1m
  - metric: {name: error-rate, value: 0.01}
  - wait: 5m
  - metric: {name: error-rate, value: 0.4}
  - wait: 2m
  - resume: pause
  - wait: 1m
  - metric: {name: error-rate, value: 0.01}
  - wait: 10m
