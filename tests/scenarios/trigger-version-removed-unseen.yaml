apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A person adds and removes a candidate while Serin is stopped. The trigger does not set it again, and the status says why at once.
manifests: trigger
agent: shop/support
events:
  - wait: 1m
  - stop: serin
  - publish: 1.1.0
  - push:
      message: Try 1.1.0
      patch: {spec: {rollout: {candidate: {promptPackRef: {name: support, version: 1.1.0}}}}}
  - revert: Try 1.1.0
  - start: serin
  - wait: 1m
