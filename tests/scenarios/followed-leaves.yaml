apiVersion: serin.dev/v1alpha1
kind: Scenario
description: An agent that is removed too early keeps its stable pods until the Deployment has pods again.
manifests: followed
path: serin
agent: shop/bot
events:
  - deploy: app
  - wait: 1m
  - delete: serin/agent.yaml
  - wait: 1m
  - edit: {path: app/deployment.yaml, from: "replicas: 0", to: "replicas: 4"}
  - deploy: app
  - wait: 1m
