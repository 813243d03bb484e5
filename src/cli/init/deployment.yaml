apiVersion: apps/v1
kind: Deployment
metadata:
  name: assistant
spec:
  replicas: 4
  selector:
    matchLabels: { app: assistant }
  template:
    metadata:
      labels: { app: assistant }
    spec:
      automountServiceAccountToken: false
      containers:
        - name: agent
          image: registry.example.com/assistant:1.0.0 # your image
          ports: [{ name: http, containerPort: 8080 }]
          readinessProbe: { tcpSocket: { port: http } }
          lifecycle: { preStop: { sleep: { seconds: 5 } } } # until no new request arrives
---
apiVersion: v1
kind: Service
metadata:
  name: assistant
spec:
  selector: { app: assistant }
  ports: [{ name: http, port: 8080, targetPort: http }]
