apiVersion: v1
kind: ConfigMap
metadata: {name: prompt, namespace: shop}
data:
  PROMPT: Answer briefly.
