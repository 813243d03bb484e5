title: LangGraph
about: |
  `NAME` is a graph. First read the [warning about queues](agent-protocols.md).

  `answerPath` selects the last message only if the model wrote it. Otherwise a graph that adds no message would echo the question. If your model
  returns content blocks, end the path with `.content[*].text`.
detect:
  bases: [""]
  list:
    of: graph
    request: { path: /assistants/search, http: { body: { limit: 100 } } }
    itemsPath: "{[*].graph_id}"
conversation:
  protocol: http
  path: /threads/{{conversationId}}/runs/wait
  http:
    open: { path: /threads, body: {} }
    idPath: "{.thread_id}"
    body: { assistant_id: NAME, input: { messages: [{ role: user, content: "{{message}}" }] } }
    answerPath: "{$[?(@[-1].type=='ai')][-1].content}"
    toolCallsPath: "{.messages[*].tool_calls}"
