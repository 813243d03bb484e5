apiVersion: v1
kind: Service
metadata: {name: bot, namespace: shop}
spec:
  selector: {app: bot}
  ports: [{port: 80, targetPort: 8000}]
