apiVersion: serin.dev/v1alpha1
kind: Scenario
description: While git is unreachable, a person removes a failed candidate, adds it again, and moves the manifest. The candidate is tried again.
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
  - move: {from: agent.yaml, to: team/agent.yaml}
  - start: git
  - wait: 5m
