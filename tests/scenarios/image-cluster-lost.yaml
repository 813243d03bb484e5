apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A new cluster starts with the last good image, which only the history of the manifest has.
manifests: images
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Update bot to 1.4
      patch: {spec: {framework: {image: "registry.example.com/shop/bot:1.4"}}}
  - wait: 5m
  - stop: serin
  - wait: 1m
  - start: serin
  - wait: 1m
  - lose: cluster
  - wait: 5m
