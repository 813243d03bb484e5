title: MLflow AgentServer
about: |
  A server of type `ResponsesAgent` with an `@invoke` function. The path `/responses` also works. Serin sees the tool calls that the function
  returns in `output`.
detect:
  bases: [""]
  list:
    of: agent
    request: { path: /agent/info, http: { method: GET } }
    itemsPath: "{.name}"
conversation:
  protocol: http
  path: /invocations
  http:
    body: { input: ["{{history}}", { role: user, content: "{{message}}" }] }
    answerPath: "{.output[?(@.type=='message')].content[*].text}"
    toolCallsPath: "{.output[?(@.type=='function_call')]}"
    repeatsToolCalls: false
