title: Agno agent
about: |
  `NAME` is the ID of an agent in AgentOS.
detect:
  bases: [""]
  list:
    of: agent
    request: { path: /agents, http: { method: GET } }
    itemsPath: "{[*].id}"
conversation:
  protocol: http
  path: /agents/NAME/runs
  http:
    form: { message: "{{message}}", session_id: "{{conversationId}}", stream: "false" }
    answerPath: "{.content}"
    toolCallsPath: "{.tools}"
