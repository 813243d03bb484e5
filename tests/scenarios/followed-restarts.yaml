apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A restart of the Deployment replaces the stable pods at once, and the next deployment does not repeat it.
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
