apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A revert takes the traffic before the tool deploys it. Stable is tested again, and fails until then.
manifests: followed
path: serin
agent: shop/bot
events:
  - edit: {path: serin/agent.yaml, from: "follow: {", to: "follow: {checkRelease: false, "}
  - edit: {path: serin/smoke.yaml, from: "days}]}]", to: "days}]}]\n            - turns: [{message: Where is my order}]"}
  - answer: {text: In 5 days.}
  - deploy: app
  - wait: 1m
  - edit: {path: app/deployment.yaml, from: "bot:1.3", to: "bot:1.4"}
  - deploy: app
  - wait: 1m
  - answer: {version: "bot:1.3", message: order}
  - revert: Edit app/deployment
  - wait: 1m
  - answer: {version: "bot:1.3", text: In 5 days.}
  - deploy: app
  - wait: 1m
