apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A fix replaces a rollback that lacks stable pods, and is promoted although it inherits a higher weight.
manifests: support
agent: shop/support
events:
  - start: istio
  - push:
      message: Let Istio split the traffic
      patch: {spec: {rollout: {trafficRouting: {mode: mesh}}}}
  - wait: 1m
  - push:
      message: Try 1.1.0
      patch: {spec: {rollout: {candidate: {promptPackRef: {name: support, version: 1.1.0}}}}}
  - wait: 6m
  - failPods: 1.0.0
  - revert: Try 1.1.0
  - wait: 2m
  - push:
      message: Try 1.2.0
      patch: {spec: {rollout: {candidate: {promptPackRef: {name: support, version: 1.2.0}}}}}
  - wait: 15m
