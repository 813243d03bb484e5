apiVersion: serin.dev/v1alpha1
kind: Scenario
description: Stable is down, but a candidate that fails a required case gets no traffic. A corrected test lets it pass.
manifests: followed
path: serin
agent: shop/bot
events:
  - edit: {path: serin/smoke.yaml, from: "- turns:", to: "- required: true\n              turns:"}
  - answer: {text: In 5 days.}
  - deploy: app
  - wait: 1m
  - answer: {version: "bot:1.3"}
  - answer: {version: "bot:1.4", text: Soon.}
  - edit: {path: app/deployment.yaml, from: "bot:1.3", to: "bot:1.4"}
  - deploy: app
  - wait: 1m
  - edit: {path: serin/smoke.yaml, from: "value: days", to: "value: Soon"}
  - wait: 1m
