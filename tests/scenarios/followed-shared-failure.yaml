apiVersion: serin.dev/v1alpha1
kind: Scenario
description: Stable fails the same case, so Serin holds the release, and git stays unchanged.
manifests: followed
path: serin
agent: shop/bot
events:
  - edit: {path: serin/smoke.yaml, from: "protocol: openai", to: "protocol: openai\n          confirm: false"}
  - answer: {text: In 5 days.}
  - deploy: app
  - wait: 1m
  - answer: {text: Soon.}
  - edit: {path: app/deployment.yaml, from: "bot:1.3", to: "bot:1.4"}
  - deploy: app
  - wait: 1m
