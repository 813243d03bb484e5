apiVersion: omnia.altairalabs.ai/v1alpha1
kind: Provider
metadata:
  name: small-model
  namespace: shop
spec:
  type: openai
  model: gpt-4o-mini
  baseURL: https://api.openai.com/v1 # or another OpenAI-compatible server
  credential:
    secretRef:
      name: openai # with the key OPENAI_API_KEY
