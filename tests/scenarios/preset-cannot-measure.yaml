apiVersion: serin.dev/v1alpha1
kind: Scenario
description: With the preset, a candidate that cannot be measured loses its traffic until the metrics return.
manifests: preset
agent: shop/support
events:
  - wait: 1m
  - metric: {name: error-rate}
  - push:
      message: Use 1.1.0
      patch: {spec: {promptPackRef: {version: 1.1.0}}}
  - wait: 15m
  - metric: {name: error-rate, value: 0}
  - wait: 1h
