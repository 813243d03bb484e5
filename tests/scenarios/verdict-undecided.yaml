apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A candidate passes its test conversations. Its errors are close to the limit, so a person decides.
manifests: conversations
agent: shop/support
events:
  - wait: 1m
  - metric: {name: errors, value: 0.09}
  - push:
      message: Try 1.1.0
      patch: {spec: {rollout: {candidate: {promptPackRef: {name: support, version: 1.1.0}}}}}
  - wait: 10m
  - resume: pause
  - wait: 5m
