apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A migration breaks stable, and the candidate fails a test. It serves unproven until a fix replaces it.
manifests: followed
path: serin
agent: shop/bot
events:
  - edit: {path: serin/smoke.yaml, from: "protocol: openai", to: "protocol: openai\n          confirm: true"}
  - edit: {path: serin/smoke.yaml, from: "days}]}]", to: "days}]}]\n            - turns: [{message: Where is my order}]"}
  - answer: {text: In 5 days.}
  - deploy: app
  - wait: 1m
  - answer: {version: "bot:1.3"}
  - answer: {version: "bot:1.4", text: Soon.}
  - edit: {path: app/deployment.yaml, from: "bot:1.3", to: "bot:1.4"}
  - deploy: app
  - wait: 1m
  - edit: {path: app/deployment.yaml, from: "bot:1.4", to: "bot:1.5"}
  - deploy: app
  - wait: 1m
