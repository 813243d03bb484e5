title: AgentCore
about: |
  An SDK entrypoint that reads `prompt` and yields strings. If your entrypoint returns an object, add `answerPath`.
  Set the environment variable `DOCKER_CONTAINER=1` in the pod. Otherwise the SDK listens only on 127.0.0.1.
detect:
  bases: [/invocations]
conversation:
  protocol: http
  path: /invocations
  http:
    headers: { X-Amzn-Bedrock-AgentCore-Runtime-Session-Id: "{{conversationId}}" }
    body: { prompt: "{{message}}" }
