apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A restart of the Deployment is rolled out like a new version, and the next deployment does not undo it.
manifests: followed
path: serin
agent: shop/bot
events:
  - deploy: app
  - wait: 1m
  - restart: bot
  - wait: 10m
  - deploy: app
  - wait: 1m
