title: AG-UI
about: |
  Pydantic AI and other frameworks serve this protocol at a path of your choice.
detect:
  bases: [/agui, /ag-ui, /]
conversation:
  protocol: http
  path: /agui
  http:
    body:
      threadId: "{{conversationId}}"
      runId: "{{turnId}}"
      messages: ["{{history}}", { id: "{{turnId}}", role: user, content: "{{message}}" }]
      state: {}
      tools: []
      context: []
      forwardedProps: {}
    historyItems:
      - { id: "{{turnId}}", role: user, content: "{{message}}" }
      - { id: "{{turnId}}-answer", role: assistant, content: "{{answer}}" }
    answerPath: "{.delta}"
    toolCallsPath: "{[?(@.toolCallName)]}"
