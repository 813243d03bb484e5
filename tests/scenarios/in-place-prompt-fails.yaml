apiVersion: serin.dev/v1alpha1
kind: Scenario
description: In place, a prompt is tested after a restart. Serin leaves its revert to a person, and then tests again.
manifests: in-place
path: serin
agent: shop/bot
events:
  - answer: {text: In 5 days.}
  - deploy: app
  - wait: 1m
  - edit: {path: app/prompt.yaml, from: Answer briefly., to: Stay vague.}
  - deploy: app
  - wait: 1m
  - restart: bot
  - answer: {text: Soon.}
  - wait: 1m
  - edit: {path: app/prompt.yaml, from: Stay vague., to: Answer briefly.}
  - deploy: app
  - restart: bot
  - answer: {text: In 5 days.}
  - wait: 1m
