title: One message
about: |
  `NAME` is a field such as `message` or `question`. If the response is JSON, add `answerPath`.
detect:
  bases: [/chat, /ask]
  names: [message, question, prompt, query, input, data]
conversation:
  protocol: http
  path: /chat
  http:
    body: { NAME: "{{message}}" }
