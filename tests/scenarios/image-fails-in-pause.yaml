apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A bad image and a good prompt fail in a pause. One commit reverts both, and a variable. It can be retried.
manifests: images
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Update bot and the prompt
      patch: {spec: {framework: {image: "registry.example.com/shop/bot:1.4"}, promptPackRef: {version: 1.1.0}, runtime: {extraEnv: [{name: MODEL_KEY, value: second-key}]}}}
  - wait: 10m
  - metric: {name: error-rate, value: 0.4}
  - wait: 10m
  - metric: {name: error-rate, value: 0.01}
  - revert: roll back
  - wait: 2m
