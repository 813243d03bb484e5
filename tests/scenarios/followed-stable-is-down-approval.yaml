apiVersion: serin.dev/v1alpha1
kind: Scenario
description: Stable is down, but a failed candidate does not skip an approval. Once stable answers, it is tested again, and rejected.
manifests: followed
path: serin
agent: shop/bot
events:
  - push: {message: Change the steps, patch: {spec: {rollout: {steps: [{setWeight: 0}, {analysis: {templateName: smoke}}, {pause: {}}, {setWeight: 100}]}}}}
  - answer: {text: In 5 days.}
  - deploy: app
  - wait: 1m
  - answer: {version: "bot:1.3"}
  - answer: {version: "bot:1.4", text: Soon.}
  - edit: {path: app/deployment.yaml, from: "bot:1.3", to: "bot:1.4"}
  - deploy: app
  - wait: 1m
  - answer: {version: "bot:1.3", text: In 5 days.}
  - wait: 1m
