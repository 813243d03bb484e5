apiVersion: omnia.altairalabs.ai/v1alpha1
kind: Provider
metadata: {name: model, namespace: shop}
spec:
  type: mock
  model: large
