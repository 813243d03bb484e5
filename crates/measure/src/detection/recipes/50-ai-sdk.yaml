title: Vercel AI SDK
about: |
  The route that `useChat` calls, with a UI message stream.
detect:
  bases: [/api/chat]
conversation:
  protocol: http
  path: /api/chat
  http:
    body:
      id: "{{conversationId}}"
      trigger: submit-message
      messages: ["{{history}}", { id: "{{turnId}}", role: user, parts: [{ type: text, text: "{{message}}" }] }]
    historyItems:
      - { id: "{{turnId}}", role: user, parts: [{ type: text, text: "{{message}}" }] }
      - { id: "{{turnId}}-answer", role: assistant, parts: [{ type: text, text: "{{answer}}" }] }
    answerPath: "{[?(@.type=='text-delta')].delta}"
    toolCallsPath: "{[?(@.type=='tool-input-available')]}"
