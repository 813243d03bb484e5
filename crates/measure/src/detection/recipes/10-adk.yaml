title: Google ADK
about: |
  `NAME` is an app of `adk api_server`. The path `/run_sse` also works. Gemini reports its reasoning tokens separately.
  To include them in `cost`, add `reasoningTokensPath: "{..thoughtsTokenCount}"`.
detect:
  bases: [""]
  list:
    of: app
    request: { path: /list-apps, http: { method: GET } }
    itemsPath: "{[0:]}"
conversation:
  protocol: http
  path: /run
  http:
    open: { path: /apps/NAME/users/serin/sessions, body: {} }
    idPath: "{.id}"
    body:
      appName: NAME
      userId: serin
      sessionId: "{{conversationId}}"
      newMessage: { role: user, parts: [{ text: "{{message}}" }] }
    answerPath: "{..parts[*].text}"
    toolCallsPath: "{..functionCall}"
    inputTokensPath: "{..promptTokenCount}"
    outputTokensPath: "{..candidatesTokenCount}"
