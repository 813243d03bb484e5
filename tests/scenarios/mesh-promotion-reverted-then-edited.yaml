apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A promotion is reverted while stable rolls, and the spec gets a third version before the rollback ends.
manifests: support
agent: shop/support
events:
  - start: istio
  - push:
      message: Let Istio split the traffic
      patch: {spec: {rollout: {trafficRouting: {mode: mesh}, steps: [{setWeight: 25}, {pause: {duration: 20s}}]}}}
  - wait: 1m
  - push:
      message: Try 1.1.0
      patch: {spec: {rollout: {candidate: {promptPackRef: {name: support, version: 1.1.0}}}}}
  - wait: 56s
  - revert: promote shop/support
  - wait: 3s
  - push:
      message: Use 1.2.0
      patch: {spec: {promptPackRef: {version: 1.2.0}}}
  - wait: 2m
