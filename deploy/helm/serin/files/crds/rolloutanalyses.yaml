# RolloutAnalysis: a template of measurements for analysis steps.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: rolloutanalyses.omnia.altairalabs.ai
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: omnia.altairalabs.ai
  scope: Namespaced
  names:
    kind: RolloutAnalysis
    listKind: RolloutAnalysisList
    plural: rolloutanalyses
    singular: rolloutanalysis
    shortNames: [ra]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: { status: {} }
      additionalPrinterColumns:
        # A column shows one value: of a list path the API server prints the first alone.
        - { name: Metrics, type: string, jsonPath: ".spec.metrics[0].name" }
        - { name: Metric-2, type: string, jsonPath: ".spec.metrics[1].name" }
        - { name: Metric-3, type: string, jsonPath: ".spec.metrics[2].name" }
        - { name: Metric-4, type: string, jsonPath: ".spec.metrics[3].name", priority: 1 }
        - { name: Metric-5, type: string, jsonPath: ".spec.metrics[4].name", priority: 1 }
        - { name: Age, type: date, jsonPath: .metadata.creationTimestamp }
      schema:
        openAPIV3Schema:
          description: RolloutAnalysis is a template that defines the measurements for analysis steps.
          type: object
          required: [spec]
          properties:
            apiVersion: { type: string }
            kind: { type: string }
            metadata: { type: object }
            spec:
              description: The metrics and their conditions.
              type: object
              required: [metrics]
              properties:
                args:
                  description: >-
                    The template's arguments and their default values. A step can override these arguments and add others. The arguments
                    agent, namespace, candidateVersion and stableVersion are built in.
                  type: array
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [name]
                    properties:
                      name: { type: string, minLength: 1, description: "The name of the argument. Each {{args.<name>}} placeholder is replaced with the argument's value." }
                      value: { type: string, description: The default value. }
                metrics:
                  description: The metrics to measure. All metrics must pass.
                  type: array
                  minItems: 1
                  maxItems: 100
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [name, interval, successCondition, provider]
                    x-kubernetes-validations:
                      - rule: has(self.count) || has(self.verdict)
                        message: count is required without a verdict
                    properties:
                      name:
                        description: The metric name used in messages.
                        type: string
                        minLength: 1
                        maxLength: 253
                      interval:
                        description: The interval between measurements, such as 1m.
                        type: string
                        maxLength: 64
                        x-kubernetes-validations:
                          - rule: self.matches(r'^\+?((([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+|0)$')
                            message: must be a duration that is not negative, such as 30s, 5m or 1h30m
                      initialDelay: # not in Omnia
                        description: >-
                          The delay before the first measurement, such as 5m. In a background analysis, the delay starts when the candidate
                          first receives traffic.
                        type: string
                        maxLength: 64
                        x-kubernetes-validations:
                          - rule: self.matches(r'^\+?((([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+|0)$')
                            message: must be a duration that is not negative, such as 30s, 5m or 1h30m
                      dryRun: { type: boolean, description: "If true, the metric is only reported, and never fails or blocks a rollout." } # not in Omnia
                      count:
                        description: The number of measurements to take. In a background analysis, the number of most recent measurements to consider.
                        type: integer
                        format: int32
                        minimum: 1
                      failureLimit:
                        description: The maximum number of failed measurements allowed.
                        type: integer
                        format: int32
                        minimum: 0
                        default: 0
                      successCondition:
                        description: >-
                          The condition that each measurement must meet, such as result[0] <= 0.05. The supported operators are >=, <=, >,
                          <, == and !=.
                        type: string
                        maxLength: 256
                        x-kubernetes-validations:
                          - rule: self.matches(r'^\s*result\[[0-9]+\]\s*(>=|<=|==|!=|>|<)\s*-?[0-9]+(\.[0-9]*)?\s*$')
                            message: must be result[0], an operator and a number, such as result[0] <= 0.05
                      verdict: # not in Omnia
                        description: >-
                          Collects samples until they show whether the true mean meets successCondition. If set, count and failureLimit are
                          ignored. With pairwise, compares cases until it is clear whether the candidate is worse than stable.
                        type: object
                        properties:
                          confidence: { type: number, description: The confidence level required for a result. Must be at least 0.5 and less than 1. Defaults to 0.95. }
                          maxSamples: { type: integer, format: int32, minimum: 1, description: The number of samples after which a metric without a result is undecided. Defaults to 300. }
                          onUndecided: { type: string, enum: [hold, pass, fail], description: "The action to take if the metric is undecided. Defaults to hold, which waits for manual intervention." }
                          compareWithStable: # not in Omnia
                            description: >-
                              Compares the candidate's mean with the stable version's mean instead of the threshold in successCondition.
                              Prometheus and web queries select the version with {{args.track}} or {{args.variant}}.
                            type: object
                            properties:
                              margin: { type: number, description: "The amount by which the candidate's mean may be worse, between 0 and 1. Defaults to the share of failures that successCondition allows, and at most to 0.1." }
                      provider:
                        description: >-
                          The source of the measurements. If several providers are set, Serin uses the first in this order: prometheus, web,
                          arenaEval, conversation.
                        type: object
                        properties:
                          prometheus:
                            description: An instant PromQL query. The first sample is used as the measured value.
                            type: object
                            required: [address, query]
                            properties:
                              address: { type: string, minLength: 1, description: "The address of the server, such as http://prometheus:9090." }
                              query: { type: string, minLength: 1, description: "The PromQL query. Supports {{args.<name>}} placeholders." }
                              totalQuery: { type: string, minLength: 1, description: "A query that counts all samples. If set, query counts events, and the measured value is query divided by totalQuery. Both queries must use $__range, the time since the analysis started." } # not in Omnia
                          web:
                            description: A request to an HTTP endpoint that returns a number.
                            type: object
                            required: [url]
                            properties:
                              url: { type: string, minLength: 1, description: "The endpoint URL. Supports {{args.<name>}} placeholders." }
                              method: { type: string, enum: [GET, POST], default: GET, description: The request method. }
                              headers:
                                description: The request headers. Values support {{args.<name>}} placeholders.
                                type: object
                                additionalProperties: { type: string }
                              jsonPath: { type: string, description: "The path to the number in a JSON response, such as {.data.score}. If omitted, the response must be a number." }
                              params: # not in Omnia
                                description: Parameters to add to the URL. Values support {{args.<name>}} placeholders, and are then URL-encoded.
                                type: object
                                additionalProperties: { type: string }
                              body: { type: object, x-kubernetes-preserve-unknown-fields: true, description: "The JSON request body. Requires the POST method. Strings support {{args.<name>}} placeholders." } # not in Omnia
                              totalPath: { type: string, minLength: 1, description: "The path to the number of scores. If set, jsonPath selects their mean, from 0 to 1, and the metric can have the field verdict." } # not in Omnia
                              totalBody: { type: object, x-kubernetes-preserve-unknown-fields: true, description: "The JSON body of a separate request, whose response contains totalPath." } # not in Omnia
                              timeout: { type: integer, format: int32, default: 30, description: "The timeout in seconds, at most 300." }
                          arenaEval:
                            description: The average evaluation score of the candidate's sessions.
                            type: object
                            required: [evalDef]
                            properties:
                              evalDef: { type: string, minLength: 1, description: The ID of the evaluation definition. }
                              workspace: { type: string, description: Ignored by Serin. Some Omnia versions require this field. }
                          conversation: # not in Omnia
                            description: >-
                              Test conversations that Serin runs against the candidate. The measured value is the fraction of test cases
                              that pass.
                            type: object
                            properties:
                              tests:
                                description: The test cases. Each case is one conversation in a new session, and has either turns or a goal.
                                type: array
                                x-kubernetes-list-type: atomic
                                items:
                                  type: object
                                  properties:
                                    description: { type: string, description: The name of the test case. Defaults to its first message. }
                                    confirm: # not in Omnia
                                      type: boolean
                                      description: If false, this case is never repeated. If it is also required, one failure fails the metric. Defaults to true, except for a case with a goal.
                                    required: # not in Omnia
                                      description: If true, the metric fails when this case fails, regardless of the pass rate.
                                      type: boolean
                                    turns:
                                      description: The conversation turns, in order.
                                      type: array
                                      x-kubernetes-list-type: atomic
                                      items:
                                        type: object
                                        required: [message]
                                        properties:
                                          message: { x-kubernetes-preserve-unknown-fields: true, description: "The user's message or, for a function, the input object." }
                                          threshold: { type: number, description: "If set, the turn passes when the weighted mean of its assertion scores is at least this value." }
                                          assert: &assert
                                            description: The assertions that the answer, or the whole conversation of a case with a goal, must satisfy.
                                            type: array
                                            x-kubernetes-list-type: atomic
                                            items:
                                              type: object
                                              required: [type]
                                              properties:
                                                type: { type: string, description: "The assertion type. One of contains, contains-any, contains-all, icontains, icontains-any, icontains-all, equals, regex, starts-with, is-json, contains-json, latency, cost, llm-rubric, trajectory:tool-used, trajectory:tool-args-match or trajectory:tool-sequence. The not- prefix negates an assertion." }
                                                value: { x-kubernetes-preserve-unknown-fields: true, description: "The expected string, list of strings, pattern, schema, rubric or tools, depending on the type." }
                                                threshold: { type: number, description: "The limit in milliseconds for latency, the maximum price for cost, or the minimum score for llm-rubric." }
                                                weight: { type: number, description: The assertion's weight in the mean. Defaults to 1. An assertion with weight 0 always passes. }
                                                transform: { type: string, description: A transformation of the answer. Use output.trim() to remove leading and trailing whitespace. }
                                                metric: { type: string, description: Ignored by Serin. Accepted for compatibility with promptfoo tests. }
                                    goal: # not in Omnia
                                      type: string
                                      description: What a simulated user wants, with the facts that the user knows. The judge's model writes the messages.
                                    maxTurns: { type: integer, minimum: 1, maximum: 20, description: The number of messages that the simulated user may send. Defaults to 10. } # not in Omnia
                                    assert: *assert # not in Omnia
                                    threshold: { type: number, description: "If set, a case with a goal passes when the weighted mean of its assertion scores is at least this value." } # not in Omnia
                                    rule: # not in Omnia
                                      type: string
                                      description: The sentences of the prompt that this case checks, one on each line. A failure quotes them.
                                    request: # not in Omnia
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      description: A JSON merge patch for the request body of each turn, such as a user or a page. Requires the protocol http or openai.
                              testsFrom:
                                description: A file in a ConfigMap that contains a list of tests, a promptfoo configuration, questions, or recorded conversations.
                                type: object
                                required: [configMap, key]
                                properties:
                                  configMap: { type: string, minLength: 1, description: "The name of the ConfigMap. Supports {{args.<name>}} placeholders." }
                                  key: { type: string, minLength: 1, description: The ConfigMap key that contains the file. }
                              judge:
                                description: The model that grades llm-rubric assertions, plays simulated users, and performs pairwise comparisons of answers.
                                type: object
                                required: [providerRef]
                                properties:
                                  providerRef:
                                    description: A Provider in the same namespace. Its type must be openai, ollama, vllm or claude.
                                    type: object
                                    required: [name]
                                    properties:
                                      name: { type: string, minLength: 1, description: The name of the Provider. }
                              pairwise: # not in Omnia
                                description: Sends each case to both versions, and fails if the judge prefers stable significantly more often.
                                type: object
                                required: [purpose]
                                properties:
                                  purpose: { type: string, minLength: 1, maxLength: 4096, description: "The agent's purpose, which the judge uses as the criterion for comparing answers." }
                                  includePrompt: { type: boolean, description: "If true, the judge also receives the stable version's prompt." } # not in Omnia
                                  maxTokenRatio: { type: number, description: "The metric fails if the candidate uses more than this many times the stable version's tokens, such as 1.5." } # not in Omnia
                              secretRef:
                                description: >-
                                  The Secret that contains the credential for calling the agent. The Secret's agent key must contain the
                                  agent's name.
                                type: object
                                required: [name]
                                properties:
                                  name: { type: string, minLength: 1, description: "The name of the Secret. Supports {{args.<name>}} placeholders." }
                              protocol: { type: string, enum: [websocket, rest, openai, a2a, http], description: "The protocol used to call the agent. Defaults to websocket or rest for a facade of that type, and to openai for a custom facade. Required for other agents." }
                              openai: # not in Omnia
                                description: Settings for the openai protocol.
                                type: object
                                properties:
                                  stream: { type: boolean, description: Whether to request a streamed response. Serin accepts a streamed response in either case. }
                              http: # not in Omnia
                                description: >-
                                  Settings for the http protocol, which calls an agent with a custom API. Response paths use kubectl's
                                  JSONPath syntax, such as {.reply.text}.
                                type: object
                                properties:
                                  method: &method { type: string, enum: [POST, GET, PUT, PATCH], description: The request method. Defaults to POST. }
                                  headers:
                                    description: The headers to send with each request. Supports {{conversationId}} and {{args.<name>}} placeholders.
                                    type: object
                                    additionalProperties: { type: string }
                                  body: { x-kubernetes-preserve-unknown-fields: true, description: "The JSON request body for each turn. Supports {{message}}, {{history}}, {{conversationId}}, {{turnId}} and {{args.<name>}} placeholders." }
                                  form: &form # not in Omnia
                                    description: The fields of a form, which replaces body. It is URL-encoded, unless the header content-type is multipart/form-data. Supports the same placeholders.
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  historyItems: # not in Omnia
                                    description: >-
                                      The items that each earlier turn adds to {{history}}. Supports {{message}}, {{answer}} and {{turnId}}
                                      placeholders. Defaults to two objects with role and content.
                                    type: array
                                    x-kubernetes-list-type: atomic
                                    items: { x-kubernetes-preserve-unknown-fields: true }
                                  followUp: # not in Omnia
                                    description: A second request in each turn. Its response contains the answer.
                                    type: object
                                    required: [path]
                                    properties:
                                      runIdPath: { type: string, description: "The path to the value of {{runId}} in the turn's first response." }
                                      method: *method
                                      path: { type: string, description: "The URL path. Supports {{runId}}, {{conversationId}}, {{turnId}} and {{args.<name>}} placeholders." }
                                      body: { x-kubernetes-preserve-unknown-fields: true, description: The JSON request body. Supports the same placeholders as path. }
                                      form: *form
                                  open:
                                    description: An initial request that starts the conversation.
                                    type: object
                                    required: [path]
                                    properties:
                                      method: *method
                                      path: { type: string, description: The URL path. }
                                      body: { x-kubernetes-preserve-unknown-fields: true, description: "The JSON request body. Supports {{conversationId}} and {{args.<name>}} placeholders." }
                                      form: *form # not in Omnia
                                  answerPath: { type: string, description: "The path to the answer in a response or event. If omitted, the entire body is the answer." }
                                  toolCallsPath: { type: string, description: The path to the agent's tool calls in a response or event. }
                                  repeatsToolCalls: { type: boolean, description: "Whether responses or events repeat earlier tool calls. If true, a repeated call is counted once. Defaults to true." } # not in Omnia
                                  inputTokensPath: { type: string, description: The path to the input token count in a response or event. Multiple counts are summed. }
                                  outputTokensPath: { type: string, description: The path to the output token count in a response or event. Multiple counts are summed. }
                                  reasoningTokensPath: { type: string, description: The path to the count of output tokens that outputTokensPath does not include. Multiple counts are summed. } # not in Omnia
                                  idPath: { type: string, description: "The path to the conversation ID in a response. If omitted, the ID is a random UUID." }
                                  idHeader: { type: string, description: "The response header that contains the conversation ID, instead of idPath." } # not in Omnia
                              login: # not in Omnia
                                description: A request to the agent that logs in with the username and password from secretRef.
                                type: object
                                required: [path]
                                properties:
                                  method: *method
                                  path: { type: string, description: The URL path. }
                                  body: { x-kubernetes-preserve-unknown-fields: true, description: "The JSON request body. Supports {{username}}, {{password}} and {{args.<name>}} placeholders." }
                                  form: *form
                                  tokenPath: { type: string, description: "The path to the bearer token in the response. If omitted, the response must set a cookie." }
                                  shared: { type: boolean, description: "Whether all cases use one login. By default, each case logs in if the response sets a cookie, because apps keep the history in its session." }
                              a2a: # not in Omnia
                                description: Settings for the a2a protocol.
                                type: object
                                properties:
                                  version: { type: string, enum: ["1.0", "0.3"], description: The A2A protocol version. Defaults to "1.0". }
                                  tenant: { type: string, description: The tenant that the interface in the agent card declares. } # not in Omnia
                              path: { type: string, description: "The URL path. Defaults to /ws for websocket, /functions/<agent> for rest, /v1/chat/completions for openai, and / for other protocols." }
                              model: { type: string, description: The value of the model field in openai requests. Defaults to the agent's name. }
                              confirm: # not in Omnia
                                type: boolean
                                description: If true, a case is repeated if either version fails it. One case that only the candidate keeps failing then fails the metric. Flaky cases, and cases that fail on both versions, do not. If false, each case runs once, and each miss of the candidate counts. Defaults to true.
                              compareResponses: # not in Omnia
                                type: boolean
                                description: If true, the metric fails if the candidate gives one text to most messages or skips an approval, and a large change of its responses waits for a review. A case then needs only a message. Defaults to the value of `confirm`, and requires it.
                              reviewFactor: # not in Omnia
                                type: number
                                description: The factor by which a figure of the responses must change to hold the release for review. Must be greater than 1. Defaults to 2.
                              checkMessage: # not in Omnia
                                type: string
                                minLength: 1
                                maxLength: 4096
                                description: A harmless message that Serin repeats to find out whether stable answers. Defaults to the first messages of the cases.
                              concurrency: { type: integer, format: int32, minimum: 1, maximum: 16, description: "The number of conversations to run concurrently. With `confirm`, Serin starts with 4 and reaches a higher number only while the app keeps up. Defaults to 4." }
                              timeout: { type: string, maxLength: 64, description: "The timeout for one conversation, or for one turn of a simulated user, at most 10m. Defaults to 2m." }
            status:
              description: Not used. Progress is reported in the AgentRuntime's status.
              type: object
