# Why this version reads a shape differently from a release. See README.md.
0.4.0:
  - why: The verdict is the same. Serin grades the text, because the JSON of events lets an empty answer pass `not-contains`.
    shapes: [a2a-artifact, a2a-status, a2a-status-after-history, ai-sdk, chat-chunks-empty, gemini, message-created, node-agent,
      node-answer-question, node-model, node-model-after-tool, node-named-like-reasoning, node-named-like-tool, node-run-query,
      node-with-sources, one-answer, one-empty-answer, only-frames, progress-once, tuple-history, tuple-label, tuple-metadata,
      tuple-mode, tuple-null, tuple-numbers]
  - why: The JSON between two pieces hid the expected words, so a right answer failed.
    shapes: [own-field, progress, tuple-pieces]
  - why: A user reads no repeated text, reasoning, end marker, token count or tool result.
    shapes: [agno-path, body-think-end, plain-end-event, plain-usage, tool-message-before-answer-path]
  - why: Plain text that is also JSON keeps its spaces.
    shapes: [plain-citation-first, plain-code]
  - why: These events have no text for a user, so a verdict on their data says nothing about the answer.
    shapes: [json-only-end, json-type-as-text, node-only-question, only-sources, only-status, plain-only-ping,
      progress-before-empty-answer, tool-message]
  - why: Serin cannot tell this text from metadata or history. The error asks for `answerPath`, and reverts nothing.
    shapes: [ag-ui-snapshot, dify-own-output, label-field, node-own-field]
  - why: Only data beside the most likely text passes. It can be the answer or a label, so the error asks for `answerPath`.
    shapes: [json-content-field, second-field, tuple-two-strings]
  - why: The event around an apology must not pass `is-json`.
    shapes: [json-apology]
  - why: A complete stream without any data is an empty answer, whatever the path is.
    shapes: [ag-ui-path-empty]
  - why: The text of an MCP error is no answer.
    shapes: [body-mcp-error]
  - why: A stream needs no end marker if stable sends none either.
    shapes: [chat-chunks-without-end]
  - why: Serin grades the text of the node that answers, and not the JSON of all nodes.
    shapes: [inner-after-answer, inner-after-empty-answer, inner-after-tool, inner-before-empty-answer, inner-before-model,
      inner-before-own-field, inner-between-labels, inner-in-same-event, inner-reasoning, inner-steps, model-after-other-node]
  - &empty-json
    why: An empty list or object that does not continue a sentence is no text.
    shapes: [plain-empty-list-before-repeat, plain-empty-list-between-words, plain-then-empty-list, plain-then-empty-object,
      plain-words-then-empty-list]
0.5.0:
  - why: A graph node can have any name, so its name must not hide its answer.
    shapes: [inner-after-tool, inner-before-model, inner-between-labels, model-after-other-node, node-answer-question, node-model,
      node-model-after-tool, node-named-like-reasoning, node-named-like-tool, node-run-query, node-with-sources]
  - why: The last item of a list can be metadata that follows the answer.
    shapes: [tuple-history, tuple-metadata, tuple-mode, tuple-null, tuple-numbers, tuple-pieces]
  - why: A status or progress message is the answer if neither version has another text.
    shapes: [a2a-status, a2a-status-after-history, message-created, plain-progress, progress, progress-once]
  - why: Plain text can be valid JSON by chance.
    shapes: [plain-citation, plain-citation-first, plain-code, plain-empty-list-within]
  - why: The agent's own data can have a field `type` or `event`.
    shapes: [json-event-field, json-type, json-type-and-message]
  - why: The path asks for the tool's message.
    shapes: [tool-message-path-name, tool-message-path-role]
  - why: If Serin finds no text in the data of either version, it may have missed it. That must not revert a release.
    shapes: [ag-ui-snapshot, dify-own-output, dify-own-output-path-wrong, inner-after-empty-answer, inner-before-empty-answer,
      json-only-end, json-type-as-text, label-field, node-only-question, node-own-field, only-sources, only-status, plain-only-ping,
      progress-before-empty-answer, tool-message]
  - why: Only data beside the most likely text passes. It can be the answer or a label, so the error asks for `answerPath`.
    shapes: [json-content-field, second-field, tuple-two-strings]
0.6.0:
  - why: A node that is named like reasoning, a tool or metadata counts only if no other node has answered.
    shapes: [inner-after-answer, inner-after-empty-answer, inner-before-empty-answer, inner-before-model, inner-before-own-field,
      inner-in-same-event, inner-reasoning, inner-steps]
  - *empty-json
