apiVersion: serin.dev/v1alpha1
kind: Scenario
description: With the preset and no steps, an edit of the spec is rolled out in the default steps.
manifests: preset
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Use 1.1.0
      patch: {spec: {promptPackRef: {version: 1.1.0}}}
  - wait: 1h
