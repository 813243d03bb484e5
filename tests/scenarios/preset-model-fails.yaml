apiVersion: serin.dev/v1alpha1
kind: Scenario
description: With the preset, an edit of a Provider is rolled out, and reverted when its error rate rises.
manifests: preset
agent: shop/support
events:
  - wait: 1m
  - metric: {name: error-rate, value: 0.5, fromWeight: 50}
  - write:
      path: model.yaml
      text: |
        apiVersion: omnia.altairalabs.ai/v1alpha1
        kind: Provider
        metadata: {name: model, namespace: shop}
        spec:
          type: mock
          model: small
  - wait: 1h
