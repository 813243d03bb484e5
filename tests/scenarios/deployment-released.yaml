apiVersion: serin.dev/v1alpha1
kind: Scenario
description: The agent is removed during a rollout. The Deployment keeps serving, and the untested prompt does not reach it.
manifests: deployment
agent: shop/bot
events:
  - wait: 1m
  - write:
      path: prompt.yaml
      text: |
        apiVersion: v1
        kind: ConfigMap
        metadata: {name: prompt, namespace: shop}
        data:
          PROMPT: Answer kindly.
  - wait: 2m
  - delete: agent.yaml
  - wait: 5m
  - revert: Write prompt.yaml
  - wait: 2m
