title: Messages API
about: |
  `NAME` is a model of a server with Anthropic's API.
detect:
  bases: [/v1]
  list:
    of: model
    request: { path: /v1/models, http: { method: GET } }
    itemsPath: "{.data[*].id}"
    isOptional: true
conversation:
  protocol: http
  path: /v1/messages
  http:
    headers: { anthropic-version: "2023-06-01" }
    body: { model: NAME, max_tokens: 4096, messages: ["{{history}}", { role: user, content: "{{message}}" }] }
    answerPath: "{.content[?(@.type=='text')].text}"
    inputTokensPath: "{.usage.input_tokens}"
    outputTokensPath: "{.usage.output_tokens}"
