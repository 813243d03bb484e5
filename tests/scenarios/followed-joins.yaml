apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A running app gets stable pods beside its own, and is guarded once its Deployment has 0 replicas.
manifests: followed
path: serin
agent: shop/bot
events:
  - stop: serin
  - edit: {path: app/deployment.yaml, from: "replicas: 0", to: "replicas: 4"}
  - deploy: app
  - wait: 1m
  - start: serin
  - wait: 1m
  - edit: {path: app/deployment.yaml, from: "replicas: 4", to: "replicas: 0"}
  - deploy: app
  - wait: 1m
