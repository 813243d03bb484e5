title: Microsoft Agent Framework DevUI
about: |
  `NAME` is the ID of an agent. Serve the agent from a directory, whose name is then the ID. With `serve(entities=[...])`, the ID changes at each
  start. In a pod, DevUI requires `DEVUI_AUTH_TOKEN`. Put that token in [`secretRef`](tests.md#authentication).

  `open` makes DevUI load the agent. Without it, the first answer after a start is empty.
detect:
  bases: [/v1]
  list:
    of: agent
    request: { path: /v1/entities, http: { method: GET } }
    itemsPath: "{.entities[*].id}"
conversation:
  protocol: http
  path: /v1/responses
  http:
    open: { method: GET, path: /v1/entities/NAME/info }
    body: { metadata: { entity_id: NAME }, input: ["{{history}}", { role: user, content: "{{message}}" }] }
    answerPath: "{.output[?(@.type=='message')].content[*].text}"
    toolCallsPath: "{.output[?(@.type=='function_call')]}"
    repeatsToolCalls: false
