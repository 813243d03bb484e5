apiVersion: serin.dev/v1alpha1
kind: Scenario
description: An edited ConfigMap fails its test conversation, and is reverted before it receives traffic.
manifests: deployment
agent: shop/bot
events:
  - wait: 1m
  - metric: {name: smoke, value: 0}
  - write:
      path: prompt.yaml
      text: |
        apiVersion: v1
        kind: ConfigMap
        metadata: {name: prompt, namespace: shop}
        data:
          PROMPT: Go away.
  - wait: 5m
