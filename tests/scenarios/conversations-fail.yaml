apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A candidate that fails its test conversations is rolled back before a user reaches it.
manifests: conversations
agent: shop/support
events:
  - wait: 1m
  - metric: {name: smoke, value: 0.5}
  - push:
      message: Try 1.1.0
      patch: {spec: {rollout: {candidate: {promptPackRef: {name: support, version: 1.1.0}}}}}
  - wait: 10m
