apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A rollback brings back the pack that was deleted, so that a new cluster can start from git.
manifests: images
agent: shop/support
events:
  - wait: 1m
  - push:
      message: Use 1.1.0
      patch: {spec: {promptPackRef: {version: 1.1.0}}}
  - delete: pack-1.0.0.yaml
  - wait: 2m
  - metric: {name: error-rate, value: 0.4}
  - wait: 5m
  - lose: cluster
  - wait: 2m
