apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A candidate with an invalid pack does not start. A valid one replaces it.
manifests: invalid-pack
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Try 1.1.0
      patch: {spec: {rollout: {candidate: {promptPackRef: {name: support, version: 1.1.0}}}}}
  - wait: 20m
  - publish: 1.2.0
  - push:
      message: Try 1.2.0
      patch: {spec: {rollout: {candidate: {promptPackRef: {name: support, version: 1.2.0}}}}}
  - wait: 5m
