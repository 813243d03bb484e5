apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A person changes the version during a promotion, and later reverts both commits. The candidate does not start again.
manifests: support
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Try 1.1.0
      patch: {spec: {rollout: {steps: [{setWeight: 100}], candidate: {promptPackRef: {name: support, version: 1.1.0}}}}}
  - wait: 7s
  - push:
      message: Use 1.2.0
      patch: {spec: {promptPackRef: {version: 1.2.0}}}
  - wait: 1m
  - revert: Use 1.2.0
  - revert: promote
  - wait: 1m
