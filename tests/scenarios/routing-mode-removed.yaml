apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A person removes the routing mode during a rollout. The default is the same mode, so the rollout continues.
manifests: support
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Try 1.1.0
      patch: {spec: {rollout: {candidate: {promptPackRef: {name: support, version: 1.1.0}}}}}
  - wait: 1m
  - push:
      message: Use the default routing mode
      patch: {spec: {rollout: {trafficRouting: {mode: null}}}}
  - wait: 1m
