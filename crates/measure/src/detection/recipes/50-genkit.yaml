title: Genkit
about: |
  The path is the name of a flow, and `data` is its input. `NAME` is a field such as `question`. For a flow that takes a string, write
  `data: "{{message}}"`. A flow remembers earlier turns only if its code does, so rename `sessionId` to the field that yours reads.
detect:
  bases: [/chat]
  names: [question, message, prompt, query]
conversation:
  protocol: http
  path: /chat
  http:
    body: { data: { NAME: "{{message}}", sessionId: "{{conversationId}}" } }
    answerPath: "{.result}"
