apiVersion: serin.dev/v1alpha1
kind: Scenario
description: While git is unreachable, a person removes a failed candidate and adds it again. Then they delete the manifest and restore it. The candidate is tried again.
manifests: support
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Try 1.1.0
      patch: {spec: {rollout: {candidate: {promptPackRef: {name: support, version: 1.1.0}}}}}
  - wait: 2m
  - failPods: 1.1.0
  - stop: git
  - wait: 15m
  - push:
      message: Remove 1.1.0
      patch: {spec: {rollout: {candidate: null}}}
  - push:
      message: Try 1.1.0 again
      patch: {spec: {rollout: {candidate: {promptPackRef: {name: support, version: 1.1.0}}}}}
  - delete: agent.yaml
  - revert: Delete
  - start: git
  - wait: 5m
