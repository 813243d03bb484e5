apiVersion: serin.dev/v1alpha1
kind: Scenario
description: An edited ConfigMap fails its test without traffic. Serin commits the revert, and the tool deploys it.
manifests: followed
path: serin
agent: shop/bot
events:
  - deploy: app
  - wait: 1m
  - metric: {name: smoke, value: 0}
  - edit: {path: app/prompt.yaml, from: "Answer briefly.", to: "Go away."}
  - deploy: app
  - wait: 1m
  - deploy: app
  - wait: 1m
