title: MCP
about: |
  `NAME` is a tool of a server with the streamable HTTP transport. Replace `ARGUMENTS` with its input, such as `{ question: "{{message}}" }`.
detect:
  bases: [/mcp]
  list:
    of: tool
    request:
      path: /mcp
      http:
        headers: { accept: "application/json, text/event-stream", mcp-session-id: "{{conversationId}}" }
        open:
          path: /mcp
          body:
            jsonrpc: "2.0"
            id: 0
            method: initialize
            params: { protocolVersion: "2025-06-18", capabilities: {}, clientInfo: { name: serin, version: "1" } }
        idHeader: mcp-session-id
        body: { jsonrpc: "2.0", id: 1, method: tools/list }
    itemsPath: "{.result.tools[*]}"
    schemaPath: "{.inputSchema}"
    chatPath: "{.inputSchema.properties.question}"
conversation:
  protocol: http
  path: /mcp
  http:
    headers: { accept: "application/json, text/event-stream", mcp-session-id: "{{conversationId}}" }
    open:
      path: /mcp
      body:
        jsonrpc: "2.0"
        id: 0
        method: initialize
        params: { protocolVersion: "2025-06-18", capabilities: {}, clientInfo: { name: serin, version: "1" } }
    idHeader: mcp-session-id
    body: { jsonrpc: "2.0", id: "{{turnId}}", method: tools/call, params: { name: NAME, arguments: ARGUMENTS } }
    answerPath: "{.result.content[*].text}"
