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
          description: A template of measurements for analysis steps.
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
                  description: Arguments with default values. A step can override them and add others. agent, namespace, candidateVersion and stableVersion are built in.
                  type: array
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [name]
                    properties:
                      name: { type: string, minLength: 1, description: "Name of the argument. {{args.<name>}} is replaced by its value." }
                      value: { type: string, description: The default value. }
                metrics:
                  description: The metrics. All of them must pass.
                  type: array
                  minItems: 1
                  maxItems: 100
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [name, interval, count, successCondition, provider]
                    properties:
                      name:
                        description: The name of the metric in messages.
                        type: string
                        minLength: 1
                        maxLength: 253
                      interval:
                        description: The time between two measurements, such as 1m.
                        type: string
                        maxLength: 64
                        x-kubernetes-validations:
                          - rule: self.matches(r'^\+?((([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+|0)$')
                            message: must be a duration that is not negative, such as 30s, 5m or 1h30m
                      initialDelay:
                        description: The time before the first measurement, such as 5m. In the background, it counts from the first traffic.
                        type: string
                        maxLength: 64
                        x-kubernetes-validations:
                          - rule: self.matches(r'^\+?((([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+|0)$')
                            message: must be a duration that is not negative, such as 30s, 5m or 1h30m
                      dryRun: { type: boolean, description: "Whether the metric is only reported. It never fails or holds a rollout." }
                      count:
                        description: The number of measurements. In the background, the number of the last measurements that count.
                        type: integer
                        format: int32
                        minimum: 1
                      failureLimit:
                        description: The number of measurements that may fail.
                        type: integer
                        format: int32
                        minimum: 0
                        default: 0
                      successCondition:
                        description: "The condition for each measurement, such as result[0] <= 0.05. The operators are >= <= > < == !=."
                        type: string
                        maxLength: 256
                        x-kubernetes-validations:
                          - rule: self.matches(r'^\s*result\[[0-9]+\]\s*(>=|<=|==|!=|>|<)\s*-?[0-9]+(\.[0-9]*)?\s*$')
                            message: must be result[0], an operator and a number, such as result[0] <= 0.05
                      provider:
                        description: The source of the measurement. If several are set, the first of prometheus, web and arenaEval is used.
                        type: object
                        properties:
                          prometheus:
                            description: An instant PromQL query. The first sample is the value.
                            type: object
                            required: [address, query]
                            properties:
                              address: { type: string, minLength: 1, description: "The address of the server, such as http://prometheus:9090." }
                              query: { type: string, minLength: 1, description: "The query. {{args.<name>}} is replaced." }
                          web:
                            description: A request to an HTTP endpoint that returns a number.
                            type: object
                            required: [url]
                            properties:
                              url: { type: string, minLength: 1, description: "The endpoint. {{args.<name>}} is replaced." }
                              method: { type: string, enum: [GET, POST], default: GET, description: The request method. }
                              headers:
                                description: Request headers. {{args.<name>}} in their values is replaced.
                                type: object
                                additionalProperties: { type: string }
                              jsonPath: { type: string, description: "The path of the number in a JSON response, such as {.data.score}. Without it, the response must be a number." }
                              timeout: { type: integer, format: int32, default: 30, description: "The timeout in seconds, at most 300." }
                          arenaEval:
                            description: The average score of an evaluation of the candidate's sessions.
                            type: object
                            required: [evalDef]
                            properties:
                              evalDef: { type: string, minLength: 1, description: ID of the evaluation definition. }
                              workspace: { type: string, description: Not used. Some versions of Omnia require it. }
            status:
              description: Not used. The progress is in the status of the AgentRuntime.
              type: object
