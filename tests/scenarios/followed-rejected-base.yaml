apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A release has passed its test, but failed later. Serin does not revert a newer commit to return to it.
manifests: followed
path: serin
agent: shop/bot
events:
  - answer: {text: In 5 days.}
  - deploy: app
  - wait: 1m
  - edit: {path: app/deployment.yaml, from: "bot:1.3", to: "bot:1.4"}
  - edit: {path: app/prompt.yaml, from: briefly, to: kindly}
  - deploy: app
  - wait: 1m
  - failPods: "bot:1.4"
  - wait: 11m
  - answer: {version: "bot:1.5", text: Soon.}
  - edit: {path: app/deployment.yaml, from: "bot:1.4", to: "bot:1.5"}
  - deploy: app
  - wait: 1m
