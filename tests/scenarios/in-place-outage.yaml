apiVersion: serin.dev/v1alpha1
kind: Scenario
description: In place, a release that gives no answer is reported, and passes once the outage has ended.
manifests: in-place
path: serin
agent: shop/bot
events:
  - answer: {text: In 5 days.}
  - deploy: app
  - wait: 1m
  - answer: {}
  - edit: {path: app/statefulset.yaml, from: "bot:1.3", to: "bot:1.4"}
  - deploy: app
  - wait: 3m
  - answer: {text: In 5 days.}
  - wait: 3m
