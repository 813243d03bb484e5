apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A candidate that fails while its promotion cannot be pushed is rolled back.
manifests: images
agent: shop/support
events:
  - wait: 1m
  - protect: agent.yaml
  - push:
      message: Try 1.1.0
      patch: {spec: {rollout: {candidate: {promptPackRef: {name: support, version: 1.1.0}}}}}
  - wait: 1m
  - resume: pause
  - wait: 10m
  - metric: {name: error-rate, value: 0.4}
  - wait: 5m
