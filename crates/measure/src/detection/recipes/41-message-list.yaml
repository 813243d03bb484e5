title: A list of messages
about: |
  The client keeps the history. If the response is JSON, add `answerPath`.
detect:
  bases: [/chat]
conversation:
  protocol: http
  path: /chat
  http:
    body: { messages: ["{{history}}", { role: user, content: "{{message}}" }] }
