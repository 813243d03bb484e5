title: Gradio
about: |
  `NAME` is the API name of a `ChatInterface`, by default the name of its function.
detect:
  bases: [""]
  list:
    of: function
    request: { path: /gradio_api/info, http: { method: GET } }
    keysPath: "{.named_endpoints}"
    chatPath: "{.parameters[?(@.parameter_name=='message')]}"
conversation:
  protocol: http
  path: /gradio_api/call/NAME
  http:
    body: { data: ["{{message}}"], session_hash: "{{conversationId}}" }
    followUp: { method: GET, path: "/gradio_api/call/NAME/{{conversationId}}" }
    answerPath: "{[?(@.event=='complete')].data[0]}"
