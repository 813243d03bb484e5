apiVersion: serin.dev/v1alpha1
kind: Scenario
description: The tool prunes a Secret that stable needs. Stable keeps its pods, and the candidate skips the pause.
manifests: followed
path: serin
agent: shop/bot
events:
  - write: {path: app/key.yaml, text: "{apiVersion: v1, kind: Secret, metadata: {name: key-1}}"}
  - edit: {path: app/deployment.yaml, from: "envFrom: [", to: "envFrom: [{secretRef: {name: key-1}}, "}
  - answer: {text: In 5 days.}
  - deploy: app
  - wait: 1m
  - edit: {path: app/key.yaml, from: key-1, to: key-2}
  - edit: {path: app/deployment.yaml, from: key-1, to: key-2}
  - deploy: app
  - wait: 1m
  - wait: 2m
