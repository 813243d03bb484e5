title: VoltAgent
about: |
  `NAME` is the ID of an agent. If the agent has `memory: false`, send the history instead:
  `input: ["{{history}}", { role: user, content: "{{message}}" }]`.
detect:
  bases: [""]
  list:
    of: agent
    request: { path: /agents, http: { method: GET } }
    itemsPath: "{.data[*].id}"
conversation:
  protocol: http
  path: /agents/NAME/text
  http:
    body: { input: "{{message}}", options: { userId: "{{conversationId}}", conversationId: "{{conversationId}}" } }
    answerPath: "{.data.text}"
    toolCallsPath: "{.data.toolCalls}"
    repeatsToolCalls: false
