apiVersion: serin.dev/v1alpha1
kind: Scenario
description: Stable has no ready pod when the candidate fails. The candidate serves, and nothing is committed.
manifests: followed
path: serin
agent: shop/bot
events:
  - answer: {text: In 5 days.}
  - deploy: app
  - wait: 1m
  - failPods: "bot:1.3"
  - answer: {version: "bot:1.4", text: Soon.}
  - edit: {path: app/deployment.yaml, from: "bot:1.3", to: "bot:1.4"}
  - deploy: app
  - wait: 1m
