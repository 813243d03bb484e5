# Responses of agents, and how `serin eval` reads them. README.md describes the fields.

# Whole bodies
body-text:
  body: Five days
body-json:
  body: '{"answer":"Five days"}'
  reads: 'passed: {"answer":"Five days"}'
body-empty:
  body: ""
  reads: "failed (empty answer)"
body-path:
  body: '{"reply":{"text":"Five days"}}'
  answerPath: "{.reply.text}"
body-path-wrong:
  body: '{"reply":"Five days"}'
  answerPath: "{.answer}"
  reads: "error (names answerPath)"
body-path-empty:
  body: '{"answer":"","model":"m"}'
  answerPath: "{.answer}"
  reads: "failed (empty answer)"
body-path-object:
  body: '{"output":{"days":5}}'
  answerPath: "{.output}"
  assert: is-json
  reads: 'passed: {"days":5}'
body-path-thought:
  body: '[{"content":{"parts":[{"text":"Hm","thought":true},{"text":"Five days"}]}}]'
  answerPath: "{..parts[*].text}"
body-think-block:
  body: <think>Hm</think>Five days
body-think-end:
  body: Hm</think>Five days
body-mcp-error:
  body: '{"jsonrpc":"2.0","result":{"isError":true,"content":[{"text":"Down"}]}}'
  answerPath: "{.result.content[*].text}"
  reads: error
body-json-lines:
  body: |
    {"type":"begin"}
    {"type":"item","content":"Five "}
    {"type":"item","content":"days"}
    {"type":"end"}

# Plain text
plain:
  events: ["Five ", days]
plain-quoted:
  events: ['"Five "', '"days"']
plain-citation:
  events: ["Five days ", "[1]", .]
  reads: "passed: Five days [1]."
plain-citation-first:
  events: ["[1]", " Five days", " [2, 3]"]
  reads: "passed: [1] Five days [2, 3]"
plain-code:
  events: ["Five days: ", '["a", "b"]', " or", " {}", " or ", "[]"]
  reads: 'passed: Five days: ["a", "b"] or {} or []'
plain-then-empty-list:
  events: [Five days., "[]"]
  reads: "passed: Five days."
plain-then-empty-object:
  events: ["Five ", days, "{}", "[DONE]"]
plain-words-then-empty-list:
  events: ["Five ", "days. ", "[]"]
  reads: "passed: Five days. "
plain-empty-list-before-repeat:
  events: [Five days, "[]", '{"type":"done","text":"Five days"}']
plain-empty-list-between-words:
  events: ["Five ", "[]", days]
plain-empty-list-within:
  events: ["Five days: int", "[]", ;]
  reads: "passed: Five days: int[];"
plain-scalars:
  events: ["Five days, ", "5", " ", "true"]
  reads: "passed: Five days, 5 true"
plain-end-event:
  events: [Five days, { end: END }]
plain-usage:
  events: [Five days, '{"usage":{"tokens":2}}']
plain-progress:
  events: [{ progress: "Five " }, { progress: days }]
plain-only-ping:
  events: [{ ping: alive }]
  reads: "error (names answerPath)"
plain-path:
  events: [{ status: Searching }, { token: "Five " }, { token: days }]
  answerPath: "{[?(@.event=='token')].data}"

# Common formats
chat-chunks:
  events: &chat
    - '{"choices":[{"delta":{"content":"Five "}}]}'
    - '{"choices":[{"delta":{"content":"days"},"finish_reason":"stop"}]}'
    - "[DONE]"
chat-chunks-path:
  events: *chat
  answerPath: "{.choices[0].delta.content}"
chat-chunks-path-wrong:
  events: *chat
  answerPath: "{.answer}"
  reads: "error (names answerPath)"
chat-chunks-empty:
  events: ['{"model":"m","choices":[{"delta":{"content":""},"finish_reason":"stop"}]}']
  reads: "failed (empty answer)"
chat-chunks-without-end:
  events: ['{"choices":[{"delta":{"content":"Five "}}]}', '{"choices":[{"delta":{"content":"days"}}]}']
anthropic:
  events:
    - '{"type":"content_block_start","index":0}'
    - '{"type":"content_block_delta","delta":{"type":"text_delta","text":"Five "}}'
    - '{"type":"content_block_delta","delta":{"type":"text_delta","text":"days"}}'
    - '{"type":"message_stop"}'
ai-sdk:
  events: &ai-sdk
    - '{"type":"reasoning-delta","delta":"Hm"}'
    - '{"type":"text-start"}'
    - '{"type":"text-delta","delta":"Five days"}'
    - '{"type":"text-end"}'
ai-sdk-path:
  events: *ai-sdk
  answerPath: "{.delta}"
ag-ui-path:
  events:
    - '{"type":"RUN_STARTED"}'
    - '{"type":"TOOL_CALL_ARGS","delta":"{}"}'
    - '{"type":"TEXT_MESSAGE_CONTENT","delta":"Five days"}'
    - '{"type":"RUN_FINISHED"}'
  answerPath: "{.delta}"
ag-ui-path-empty:
  events: ['{"type":"RUN_STARTED"}', '{"type":"RUN_FINISHED"}']
  answerPath: "{.delta}"
  reads: "failed (empty answer)"
ag-ui-snapshot:
  events:
    - '{"type":"RUN_STARTED"}'
    - '{"type":"MESSAGES_SNAPSHOT","messages":[{"role":"assistant","content":"Five days"}]}'
    - '{"type":"RUN_FINISHED"}'
  reads: "error (names answerPath)"
agno-path:
  events: ['{"event":"RunContent","content":"Five days"}', '{"event":"RunCompleted","content":"Five days"}']
  answerPath: "{.content}"
adk-path:
  events: ['{"partial":true,"content":{"parts":[{"text":"Five "}]}}', '{"content":{"parts":[{"text":"Five days"}]}}']
  answerPath: "{..parts[*].text}"
ollama:
  events: ['{"message":{"content":"Five "},"done":false}', '{"message":{"content":"days"},"done":true}']
gemini:
  events: ['{"candidates":[{"content":{"role":"model","parts":[{"text":"Five days"}]}}],"modelVersion":"m"}']
dify-own-output:
  events: &dify ['{"event":"workflow_started"}', '{"event":"workflow_finished","data":{"outputs":{"frist":"Five days"}}}']
  reads: "error (names answerPath)"
dify-own-output-path:
  events: *dify
  answerPath: "{.data.outputs.frist}"
dify-own-output-path-wrong:
  events: *dify
  answerPath: "{.answer}"
  reads: "error (names answerPath)"
a2a-status:
  events: &a2a
    - '{"jsonrpc":"2.0","result":{"status":{"state":"completed","message":{"role":"agent","parts":[{"text":"Five days"}]}}}}'
a2a-status-path:
  events: *a2a
  answerPath: "{.result.status.message.parts[*].text}"
a2a-status-after-history:
  events:
    - '{"result":{"task":{"history":[{"role":"ROLE_USER","parts":[{"text":"How long?"}]}]}}}'
    - '{"result":{"statusUpdate":{"status":{"message":{"role":"ROLE_AGENT","parts":[{"text":"Five days"}]}}}}}'
a2a-artifact:
  events:
    - '{"result":{"status":{"state":"working","message":{"parts":[{"text":"Searching"}]}}}}'
    - '{"result":{"artifact":{"parts":[{"text":"Five days"}]}}}'

# The nodes of a graph, which can have any name
node-agent:
  events: ['{"agent":{"messages":[{"content":"Five days"}]}}']
node-model:
  events: &model ['{"model":{"messages":[{"content":"Five days"}]}}']
node-model-path:
  events: *model
  answerPath: "{.model.messages[-1].content}"
node-model-after-tool:
  events:
    - '{"model":{"messages":[{"type":"ai","content":"","tool_calls":[{"name":"look_up"}]}]}}'
    - '{"tools":{"messages":[{"type":"tool","content":"Policy 7"}]}}'
    - '{"model":{"messages":[{"type":"ai","content":[{"type":"text","text":"Five days"}]}]}}'
node-answer-question:
  events: ['{"answer_question":{"messages":[{"content":"Five days"}]}}']
node-with-sources:
  events: ['{"retrieve":{"context":[{"page_content":"Policy 7"}]}}', '{"answer_with_sources":{"answer":"Five days"}}']
node-run-query:
  events: ['{"run_query":{"result":"Five days"}}']
node-named-like-tool:
  events: ['{"llm_with_tools":{"messages":[{"type":"ai","content":"Five days"}]}}']
node-named-like-reasoning:
  events: ['{"reasoning_agent":{"messages":[{"role":"assistant","content":"Five days"}]}}']
node-own-field:
  events: ['{"call_model":{"draft":"Five days"}}']
  reads: "error (names answerPath)"
node-only-question:
  events: ['{"messages":[{"type":"ai","content":"Five days"},{"type":"human","content":"How long?"}]}']
  reads: "error (names answerPath)"

# Nodes that are named like reasoning, a tool or metadata, beside other text
inner-reasoning:
  events:
    - '{"reasoning":{"messages":[{"type":"ai","content":"Five days"}]}}'
    - '{"respond":{"messages":[{"type":"ai","content":"No idea"}]}}'
  reads: 'failed (contains "Five days"): No idea'
inner-steps:
  events:
    - '{"rewrite_question":{"messages":[{"type":"ai","content":"When?"}]}}'
    - '{"generate_query":{"messages":[{"type":"ai","content":"refunds"}]}}'
    - '{"select_tool":{"messages":[{"type":"ai","content":"search"}]}}'
    - '{"respond":{"messages":[{"type":"ai","content":"Five days"}]}}'
inner-after-answer:
  events:
    - '{"respond":{"messages":[{"type":"ai","content":"Five days"}]}}'
    - '{"metadata":{"messages":[{"type":"ai","content":"Log"}]}}'
    - '{"source":{"answer":"Policy 7"}}'
    - '{"reasoning":{"messages":[{"type":"ai","content":"Hm"}]}}'
inner-in-same-event:
  events:
    - '{"metadata":{"messages":[{"content":"Log"}]},"respond":{"messages":[{"content":"Five days"}]}}'
inner-before-model:
  events:
    - '{"reasoning":{"messages":[{"type":"ai","content":"Hm"}]}}'
    - '{"call_model":{"messages":[{"type":"ai","content":"Five days"}]}}'
inner-before-own-field:
  events:
    - '{"reasoning":{"messages":[{"type":"ai","content":"Hm"}]}}'
    - '{"bit":"Five "}'
    - '{"bit":"days"}'
inner-before-empty-answer:
  events:
    - '{"reasoning":{"messages":[{"type":"ai","content":"Five days"}]}}'
    - '{"respond":{"messages":[{"type":"ai","content":""}]}}'
  reads: "error (names answerPath)"
inner-after-empty-answer:
  events:
    - '{"respond":{"messages":[{"type":"ai","content":""}]}}'
    - '{"think":{"messages":[{"type":"ai","content":"Five days"}]}}'
  reads: "error (names answerPath)"
inner-between-labels:
  events:
    - '{"router":{"next":"sql"}}'
    - '{"generate_query":{"messages":[{"type":"ai","content":"Five days"}]}}'
    - '{"router":{"next":"END"}}'
  reads: "passed: sqlFive daysEND"
inner-after-tool:
  events:
    - '{"agent":{"messages":[{"type":"ai","content":"One moment. ","tool_calls":[{"name":"sql"}]}]}}'
    - '{"generate_query":{"messages":[{"type":"ai","content":"Five days"}]}}'
  reads: "passed: One moment. Five days"
model-after-other-node:
  events:
    - '{"classify":{"messages":[{"type":"ai","content":"Refunds: "}]}}'
    - '{"call_model":{"messages":[{"type":"ai","content":"Five days"}]}}'
  reads: "passed: Refunds: Five days"

# Lists
tuple-metadata:
  events: &tuple ['[{"content":"Five days"},{"langgraph_node":"agent"}]']
tuple-metadata-path:
  events: *tuple
  answerPath: "{[0].content}"
tuple-pieces:
  events:
    - '[{"type":"tool","content":"Policy 7"},{"langgraph_node":"tools"}]'
    - '[{"content":"Five "},{"langgraph_node":"agent"}]'
    - '[{"content":"days"},{"langgraph_node":"agent"}]'
    - '[{"content":[]},{"langgraph_node":"agent"}]'
tuple-mode:
  events: ['["updates",{"guard":null}]', '["messages",[{"content":"Five days"},{"langgraph_node":"agent"}]]']
tuple-null:
  events: ['["Five days",null]']
tuple-numbers:
  events: ['["Five days",0.9,{"tokens":2}]']
tuple-label:
  events: ['["token","Five days"]']
tuple-history:
  events: ['["",[{"role":"user","content":"How long?"},{"role":"assistant","content":"Five days"}],null]']
tuple-two-strings:
  events: ['["Five days","session-1"]']
  reads: "error (names answerPath)"

# Other events
one-answer:
  events: ['{"answer":"Five days"}']
one-empty-answer:
  events: ['{"answer":""}']
  reads: "failed (empty answer)"
own-field:
  events: ['{"bit":"Five "}', '{"bit":"days"}']
second-field:
  events: ['{"answer":"See below","note":"Five days"}']
  reads: "error (names answerPath)"
label-field:
  events: ['{"detail":"Five days"}']
  reads: "error (names answerPath)"
progress:
  events: &progress ['{"type":"progress","content":"Five "}', '{"type":"progress","content":"days"}', '{"type":"done"}']
progress-path:
  events: *progress
  answerPath: "{.content}"
progress-once:
  events: ['{"type":"progress","message":"Five days"}']
progress-before-answer:
  events: ['{"type":"progress","content":"Searching"}', '{"token":"Five "}', '{"token":"days"}']
progress-before-empty-answer:
  events: ['{"type":"progress","content":"Searching"}', '{"answer":""}']
  reads: "error (names answerPath)"
message-created:
  events: ['{"type":"message.created","data":{"text":"Five days"}}']
only-status:
  events: ['{"type":"status","content":"Searching"}']
  reads: "error (names answerPath)"
only-sources:
  events: ['{"sources":[{"text":"Five days"}]}']
  reads: "error (names answerPath)"
only-frames:
  events: ['{"type":"open","id":"a"}', '{"type":"end"}']
  reads: "failed (empty answer)"
error-event:
  events: ['{"delta":"Five days"}', '{"type":"error"}']
  reads: error
tool-message:
  events: &tool ['{"role":"tool","name":"look_up","content":"Five days"}']
  reads: "error (names answerPath)"
tool-message-path-role:
  events: *tool
  answerPath: "{[?(@.role=='tool')].content}"
tool-message-path-name:
  events: *tool
  answerPath: "{[?(@.name=='look_up')].content}"
tool-message-before-answer-path:
  events: ['{"role":"tool","content":"Policy 7"}', '{"role":"assistant","content":"Five days"}']
  answerPath: "{.content}"

# Data for a program
json:
  events: ['{"days":5}']
  assert: is-json
  reads: 'passed: {"days":5}'
json-type:
  events: &typed ['{"type":"refund","days":5}']
  assert: is-json
  reads: 'passed: {"days":5,"type":"refund"}'
json-type-as-text:
  events: *typed
  reads: "error (names answerPath)"
json-type-and-message:
  events: ['{"type":"refund","days":5,"message":"Soon"}']
  assert: is-json
  reads: 'passed: {"days":5,"message":"Soon","type":"refund"}'
json-event-field:
  events: ['{"event":"Concert","city":"Oslo"}']
  assert: is-json
  reads: 'passed: {"city":"Oslo","event":"Concert"}'
json-pieces:
  events: ['{"delta":"{\"days\":"}', '{"delta":"5}"}']
  assert: is-json
  reads: 'passed: {"days":5}'
json-apology:
  events: ['{"type":"text","text":"Sorry","index":0}']
  assert: is-json
  reads: "failed (is-json): Sorry"
json-only-end:
  events: ['{"type":"done","tokens":0}']
  assert: is-json
  reads: "error (names answerPath)"
json-content-field:
  events: &article ['{"title":"Refunds","content":"Five days"}']
  assert: is-json
  reads: "error (names answerPath)"
json-content-field-path:
  events: *article
  answerPath: "{$}"
  assert: is-json
  reads: 'passed: {"content":"Five days","title":"Refunds"}'
