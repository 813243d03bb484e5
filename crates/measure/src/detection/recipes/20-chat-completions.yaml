title: Chat completions
about: |
  `NAME` is a model of an OpenAI-compatible server such as LiteLLM, or a pipeline of Hayhooks.
detect:
  bases: [/v1, /api]
  list:
    of: model
    request: { path: /v1/models, http: { method: GET } }
    itemsPath: "{.data[*].id}"
    isOptional: true
conversation:
  protocol: openai
  path: /v1/chat/completions
  model: NAME
