apiVersion: serin.dev/v1alpha1
kind: Scenario
description: While Serin is stopped, a person adds and removes a candidate, and moves the manifest. The trigger does not set the candidate again.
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
  - move: {from: agent.yaml, to: team/agent.yaml}
  - start: serin
  - wait: 1m
