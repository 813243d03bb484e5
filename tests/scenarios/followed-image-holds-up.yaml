apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A new image starts its rollout when the tool deploys it, and is promoted without a commit.
manifests: followed
path: serin
agent: shop/bot
events:
  - deploy: app
  - wait: 1m
  - edit: {path: app/deployment.yaml, from: "bot:1.3", to: "bot:1.4"}
  - wait: 1m
  - deploy: app
  - wait: 10m
