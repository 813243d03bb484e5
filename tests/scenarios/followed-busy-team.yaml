apiVersion: serin.dev/v1alpha1
kind: Scenario
description: Two releases pass their test and are replaced. Only the third fails, so only its commit is reverted.
manifests: followed
path: serin
agent: shop/bot
events:
  - answer: {text: In 5 days.}
  - deploy: app
  - wait: 1m
  - edit: {path: app/deployment.yaml, from: "bot:1.3", to: "bot:1.4"}
  - deploy: app
  - wait: 1m
  - edit: {path: app/prompt.yaml, from: briefly, to: kindly}
  - deploy: app
  - wait: 1m
  - answer: {version: "bot:1.5", text: Soon.}
  - edit: {path: app/deployment.yaml, from: "bot:1.4", to: "bot:1.5"}
  - deploy: app
  - wait: 1m
  - deploy: app
  - wait: 1m
  - wait: 7m
