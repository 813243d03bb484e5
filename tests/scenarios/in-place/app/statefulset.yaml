apiVersion: apps/v1
kind: StatefulSet
metadata: {name: bot, namespace: shop}
spec:
  replicas: 1
  selector: {matchLabels: {app: bot}}
  template:
    metadata: {labels: {app: bot}}
    spec:
      automountServiceAccountToken: false
      containers:
        - name: bot
          image: registry.example.com/bot:1.3
          envFrom: [{configMapRef: {name: prompt}}]
