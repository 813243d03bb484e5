apiVersion: serin.dev/v1alpha1
kind: Scenario
description: Two commits fail their test together. A person chooses which one to revert.
manifests: followed
path: serin
agent: shop/bot
events:
  - answer: {text: In 5 days.}
  - deploy: app
  - wait: 1m
  - answer: {version: "bot:1.4", text: Soon.}
  - edit: {path: app/deployment.yaml, from: "bot:1.3", to: "bot:1.4"}
  - edit: {path: app/prompt.yaml, from: briefly, to: kindly}
  - deploy: app
  - wait: 1m
  - revert: Edit app/deployment
  - wait: 10s
  - deploy: app
  - wait: 1m
