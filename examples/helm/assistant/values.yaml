image:
  repository: registry.example.com/own-agent
  tag: "1.0.0"
replicas: 4
prompt: You answer questions about orders. Refunds take 5 days.
model:
  name: small
  url: https://api.openai.com/v1
  secret: model-key # optional, with the key `api-key`
  maxTokens: null # optional, for each answer
