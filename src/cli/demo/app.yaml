# An ordinary app, which your deployment tool applies. Its prompt is in prompt.yaml.
apiVersion: apps/v1
kind: Deployment
metadata: { name: support-agent, namespace: quickstart }
spec:
  replicas: 0 # Serin runs the pods
  selector:
    matchLabels: { app: support-agent }
  template:
    metadata:
      labels: { app: support-agent }
    spec:
      automountServiceAccountToken: false
      containers:
        - name: agent
          image: registry.example.com/support-agent:1.0.0
          envFrom: [{ configMapRef: { name: prompt } }]
          ports: [{ name: http, containerPort: 8080 }]
          readinessProbe: { httpGet: { path: /healthz, port: http } }
---
apiVersion: v1
kind: Service
metadata: { name: support-agent, namespace: quickstart }
spec:
  selector: { app: support-agent }
  ports: [{ name: http, port: 80, targetPort: http }]
