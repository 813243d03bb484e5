# The model of the agent. For another server with the API of OpenAI, add `baseURL`.
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: Provider
metadata:
  name: support-model
  namespace: quickstart
spec:
  type: openai
  model: gpt-4o-mini
  credential:
    secretRef: { name: openai, key: OPENAI_API_KEY }
