title: OpenAI ChatKit
about: |
  A self-hosted ChatKit server. A thread can start only with a message, so each conversation starts with "Hello!", whose answer Serin does not
  grade. The stream does not show calls of server tools.
detect:
  bases: [/chatkit]
conversation:
  protocol: http
  path: /chatkit
  http:
    open:
      path: /chatkit
      body:
        type: threads.create
        params:
          input: { content: [{ type: input_text, text: Hello! }], attachments: [], inference_options: {} }
    idPath: "{.thread.id}"
    body:
      type: threads.add_user_message
      params:
        thread_id: "{{conversationId}}"
        input: { content: [{ type: input_text, text: "{{message}}" }], attachments: [], inference_options: {} }
    answerPath: "{[?(@.type=='thread.item.done')].item.content[?(@.type=='output_text')].text}"
