apiVersion: serin.dev/v1alpha1
kind: Scenario
description: An image whose pods never become ready is reverted in the Deployment.
manifests: deployment
agent: shop/bot
events:
  - wait: 1m
  - failPods: bot:1.4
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
  - wait: 15m
