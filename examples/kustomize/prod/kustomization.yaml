namespace: shop
resources:
  - ../base
patches:
  - path: assistant.yaml
