apiVersion: serin.dev/v1alpha1
kind: Scenario
description: An image whose pods never become ready is rolled back after the deadline.
manifests: images
agent: shop/support
events:
  - wait: 1m
  - failPods: bot:1.4
  - push:
      message: Update bot to 1.4
      patch: {spec: {framework: {image: "registry.example.com/shop/bot:1.4"}}}
  - wait: 15m
