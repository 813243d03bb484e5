title: Responses API
about: |
  `NAME` is a model.
detect:
  bases: [/v1]
  list:
    of: model
    request: { path: /v1/models, http: { method: GET } }
    itemsPath: "{.data[*].id}"
    isOptional: true
conversation:
  protocol: http
  path: /v1/responses
  http:
    body: { model: NAME, input: ["{{history}}", { role: user, content: "{{message}}" }] }
    answerPath: "{.output[?(@.type=='message')].content[*].text}"
    inputTokensPath: "{.usage.input_tokens}"
    outputTokensPath: "{.usage.output_tokens}"
