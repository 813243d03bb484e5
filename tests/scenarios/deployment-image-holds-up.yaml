apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A new image in a Deployment is tested, receives traffic, and is promoted. Its revert skips the steps.
manifests: deployment
agent: shop/bot
events:
  - wait: 1m
  - write:
      path: deployment.yaml
      text: |
        apiVersion: apps/v1
        kind: Deployment
        metadata: {name: bot, namespace: shop}
        spec:
          replicas: 4
          selector: {matchLabels: {app: bot}}
          template:
            metadata: {labels: {app: bot}}
            spec:
              automountServiceAccountToken: false
              containers:
                - name: bot
                  image: registry.example.com/bot:1.4
                  envFrom: [{configMapRef: {name: prompt}}]
  - wait: 10m
  - revert: Write deployment.yaml
  - wait: 2m
