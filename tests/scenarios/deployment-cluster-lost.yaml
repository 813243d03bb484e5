apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A new cluster starts with the last good prompt, and tests the edited one again.
manifests: deployment
agent: shop/bot
events:
  - wait: 1m
  - wait: 2m
  - write:
      path: prompt.yaml
      text: |
        apiVersion: v1
        kind: ConfigMap
        metadata: {name: prompt, namespace: shop}
        data:
          PROMPT: Answer kindly.
  - wait: 3m
  - lose: cluster
  - wait: 10m
