title: OpenAI Agents SDK
about: |
  Your own route, which streams the SDK's raw response events. Adapt `path` and `body`.
detect:
  bases: []
conversation:
  protocol: http
  path: /chat
  http:
    body: { message: "{{message}}", session_id: "{{conversationId}}" }
    answerPath: "{[?(@.type=='response.output_text.delta')].delta}"
    toolCallsPath: "{[?(@.item.type=='function_call')].item}"
    repeatsToolCalls: false
