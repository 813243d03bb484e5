title: Agno team
about: |
  `NAME` is the ID of a team in AgentOS.
detect:
  bases: [""]
  list:
    of: team
    request: { path: /teams, http: { method: GET } }
    itemsPath: "{[*].id}"
conversation:
  protocol: http
  path: /teams/NAME/runs
  http:
    form: { message: "{{message}}", session_id: "{{conversationId}}", stream: "false" }
    answerPath: "{.content}"
    toolCallsPath: "{.tools}"
