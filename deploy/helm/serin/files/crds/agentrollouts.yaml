# AgentRollout: the state of an agent's rollouts. Serin creates one for each AgentRuntime, with the same name.
# Allow only Serin to write AgentRollouts: a user with this right can skip the steps of a rollout.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: agentrollouts.serin.dev
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: serin.dev
  scope: Namespaced
  names:
    kind: AgentRollout
    listKind: AgentRolloutList
    plural: agentrollouts
    singular: agentrollout
    shortNames: [aro]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
        scale:
          specReplicasPath: .spec.replicas
          statusReplicasPath: .status.replicas
          labelSelectorPath: .status.selector
      additionalPrinterColumns:
        - { name: Phase, type: string, jsonPath: .status.summary.phase }
        - { name: Step, type: string, jsonPath: .status.summary.step }
        - { name: Stable, type: string, jsonPath: .status.stable.version }
        - { name: Candidate, type: string, jsonPath: .status.summary.candidate }
        - { name: Last-Result, type: string, jsonPath: .status.summary.lastResult }
        - { name: Age, type: date, jsonPath: .metadata.creationTimestamp }
      schema:
        openAPIV3Schema:
          description: >-
            AgentRollout stores the rollout state of one agent. Only Serin writes this resource, except for the `scale` subresource, which
            an autoscaler updates.
          type: object
          properties:
            apiVersion: { type: string }
            kind: { type: string }
            metadata: { type: object }
            spec:
              description: The desired scale, set by an autoscaler.
              type: object
              properties:
                replicas:
                  description: The replica count requested by the agent's autoscaler. Not set if autoscaling is disabled.
                  type: integer
                  format: int32
                  minimum: 0
            status:
              description: The rollout state. If this state is lost, a rollout in progress restarts from its first step.
              type: object
              properties:
                formatVersion:
                  description: The version of the stored format. Serin stops an agent whose state is invalid or has a newer format.
                  type: integer
                summary:
                  description: A human-readable summary, also shown by `kubectl get`. No decision depends on this field.
                  type: object
                  properties:
                    phase: { type: string, description: "The phase of the rollout, or Idle." }
                    step: { type: string, description: "The current step and the number of steps, such as 2/4." }
                    candidate: { type: string, description: The candidate's pack name and version. }
                    lastResult: { type: string, description: The result of the last rollout. }
                    details:
                      description: The AgentRuntime's `status.details`, stored here if the AgentRuntime CRD lacks that field.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    waitsFor:
                      description: The AgentRuntime's `status.rollout.waitsFor`, stored here if the AgentRuntime CRD lacks that field.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                replicas:
                  description: The total number of pods that Serin divides between stable and candidate. Read by autoscalers.
                  type: integer
                  format: int32
                selector:
                  description: The label selector that matches both stable and candidate pods. Read by autoscalers.
                  type: string
                startedRollouts:
                  description: The number of rollouts that have started.
                  type: integer
                  format: int64
                stable:
                  description: The last stable version whose pods were all available.
                  type: object
                  required: [digest]
                  properties:
                    digest: { type: string, description: A hash that identifies the version. }
                    version: { type: string, description: The prompt pack version. }
                proven:
                  description: The values of the agent's last two good versions, as written in the spec. The last entry is the current version.
                  type: array
                  x-kubernetes-list-type: atomic
                  items: { type: object, x-kubernetes-preserve-unknown-fields: true }
                releases:
                  description: The agent's last 50 releases, oldest first. `serin history` shows them.
                  type: array
                  x-kubernetes-list-type: atomic
                  items: { type: object, x-kubernetes-preserve-unknown-fields: true }
                active:
                  description: The rollout in progress.
                  type: object
                  required: [id, startedAt, candidate, stable, steps, routing, phase]
                  properties:
                    id: { type: string, description: The rollout ID. }
                    startedAt: { type: string, format: date-time, description: The time when the rollout started. }
                    candidate: &candidate
                      description: The candidate version.
                      type: object
                      required: [digest, title, version]
                      properties:
                        digest: { type: string, description: A hash that identifies the version. }
                        title: { type: string, description: "The name used in messages, such as support-pack 1.1.0." }
                        version: { type: string, description: "The prompt pack version or, if there is none, the pack's track or name. A new image is appended in parentheses." }
                        pinnedVersion: { type: string, description: "The version of the prompt pack, if the candidate sets one." }
                        hasNewImage: { type: boolean, description: Whether the image of the Deployment differs from that of stable. }
                        commit: { type: object, x-kubernetes-preserve-unknown-fields: true, description: "The `hash` and the `subject` of the commit that made an edit." }
                    stable: { type: string, description: The digest of the stable version. }
                    baseline:
                      description: The spec fields that a candidate can change, as recorded at the start of the rollout, and the version under test.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    steps:
                      description: The steps of the rollout.
                      type: array
                      x-kubernetes-list-type: atomic
                      items: { type: object, x-kubernetes-preserve-unknown-fields: true }
                    completedAt:
                      description: The end time of each completed step.
                      type: array
                      x-kubernetes-list-type: atomic
                      items: { type: string, format: date-time }
                    routing:
                      description: The traffic routing mode, including the names of any user-managed routes.
                      x-kubernetes-preserve-unknown-fields: true
                    metrics: &metrics
                      description: A summary of the measurements, by step and metric.
                      type: array
                      x-kubernetes-list-type: atomic
                      items:
                        type: object
                        required: [step, name, condition, passed, failed, last]
                        properties:
                          step: { type: integer, description: "The step number, starting at 1. The background analysis uses 0." }
                          name: { type: string, description: The name of the metric. }
                          condition: { type: string, description: The metric's successCondition. }
                          passed: { type: integer, description: The number of measurements that have passed. }
                          failed: { type: integer, description: The number of measurements that have failed. }
                          last: { type: number, description: The most recent value. }
                          series: { type: integer, description: "The number of series that the query returned, if more than one. Only the first series is used." }
                    phase: { type: string, enum: [Stepping, AwaitingPromotion, Promoting, RollingBack], description: The current phase of the rollout. }
                    stepsDone: { type: integer, description: The number of completed steps. }
                    stepStartedAt: { type: string, format: date-time, description: "The time when the current step started. For a pause, any time during which the weight was not delivered is added." }
                    since: { type: string, format: date-time, description: The time when the last step completed. }
                    commit: { type: string, description: A commit that contains the candidate. Only a later commit can count as the candidate's promotion. }
                    pods:
                      description: The availability of the candidate pods in the current step.
                      type: object
                      required: [state]
                      properties:
                        state: { type: string, enum: [Starting, Available, Missing], description: "Whether the pods are starting, are all available, or are missing after having been available." }
                        available: { type: integer, description: "In the Missing state, the highest number of available pods so far." }
                        since: { type: string, format: date-time, description: "In the Missing state, the time when the highest number of available pods was reached. The progress deadline is measured from this time." }
                    analysis:
                      description: The measurements of the current step, if it is an analysis.
                      type: object
                      required: [template, startedAt]
                      properties:
                        template:
                          description: The RolloutAnalysis in use. Measurements restart if this template changes.
                          type: object
                          required: [uid]
                          properties:
                            uid: { type: string, description: The template's UID. }
                            digest: { type: string, description: A hash of the template's content. }
                        failedRuns: { type: integer, description: The number of failed runs. }
                        startedAt: { type: string, format: date-time, description: The time when the current run started. }
                        metrics:
                          description: The metrics of the current run.
                          type: array
                          x-kubernetes-list-type: atomic
                          items:
                            type: object
                            required: [name, query, condition, passed, failed, last]
                            properties:
                              name: { type: string, description: The name of the metric. }
                              query: { type: string, description: "The metric's query, in shortened form." }
                              condition: { type: string, description: The metric's successCondition. }
                              passed: { type: integer, description: The number of measurements that have passed. }
                              failed: { type: integer, description: The number of measurements that have failed. }
                              last:
                                description: The most recent measurements, oldest first.
                                type: array
                                x-kubernetes-list-type: atomic
                                items:
                                  type: object
                                  required: [at, value, passed]
                                  properties:
                                    at: { type: string, format: date-time, description: The time of the measurement. }
                                    value: { type: number, description: The measured value. }
                                    passed: { type: boolean, description: Whether the measurement passed. }
                                    warnings: { type: array, x-kubernetes-list-type: atomic, items: { type: string }, description: "Warnings about the value, retained only in the history." }
                                    evidence: { type: object, x-kubernetes-preserve-unknown-fields: true, description: The cumulative evidence from all samples of a sequential test. }
                                    cases: { type: object, x-kubernetes-preserve-unknown-fields: true, description: The results of test conversations. }
                                    pairwise: { type: object, x-kubernetes-preserve-unknown-fields: true, description: "The result of a pairwise comparison: the candidate's `wins`, `losses` and `ties`, and some `cases` with their `outcome`." }
                        earlier: *metrics
                        failures:
                          description: The reasons why earlier runs failed.
                          type: array
                          x-kubernetes-list-type: atomic
                          items: { type: string }
                        stoppedGeneration:
                          description: The AgentRuntime generation at which the analysis stopped. No new run starts until the generation changes.
                          type: integer
                          format: int64
                    problem:
                      description: The problem that prevents the metrics from being measured.
                      type: object
                      required: [since, message]
                      properties:
                        since: { type: string, format: date-time, description: The time of the first measurement that returned no value. }
                        message: { type: string, description: The most recent cause of the problem. }
                    reason: { type: string, description: The reason for the rollback. }
                background:
                  description: The background analysis measurements for the rollout in progress.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                pods:
                  description: >-
                    Records pod failures, the time lost to these failures, the capacity for new pods, and the time when the candidate joined
                    the Service.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                followed:
                  description: The version of a followed Deployment, and the commits that produced this version.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                gateway:
                  description: The problems that the HTTPRoute's parents reported during the rollout. Not set for a healthy route.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                routes:
                  description: The routes that split the traffic.
                  type: object
                  required: [revision, since]
                  properties:
                    revision: { type: string, description: A hash of the routes. }
                    since: { type: string, format: date-time, description: The time when Serin first observed this revision. }
                loadBalancer:
                  description: The DestinationRule load balancer settings that stickySession replaced.
                  type: object
                  required: [destinationRule, hashOn]
                  properties:
                    destinationRule: { type: string, description: The name of the DestinationRule. }
                    hashOn: { type: string, description: The header that Serin configured as the hash key. }
                    original: { type: object, x-kubernetes-preserve-unknown-fields: true, description: The original load balancer settings. }
                rejected:
                  description: Candidates that are not retried automatically, oldest first.
                  type: array
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [rollout, candidate, reason, at]
                    properties:
                      rollout: { type: string, description: The ID of the rollout that rejected the candidate. }
                      candidate: *candidate
                      reason: { type: string, description: The reason for the rollback. }
                      detail: { type: string, description: "Details of the reason, such as the metric that failed." }
                      failedStep: { type: object, x-kubernetes-preserve-unknown-fields: true, description: "For a followed Deployment, the step that failed, and whether stable failed it too." }
                      explanation: { type: object, x-kubernetes-preserve-unknown-fields: true, description: "The `cause` in one sentence, and the tests that `serin retry --accept` waives." }
                      metrics: *metrics
                      at: { type: string, format: date-time, description: The time when the candidate was rejected. }
                      commit: { type: string, description: A commit that contains this candidate. }
                      removedBy: { type: string, description: The first commit that no longer contains this candidate. }
                promotions:
                  description: The most recent promotions, oldest first. Serin uses this list to detect reverts of promotion commits.
                  type: array
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [rollout, from, candidate]
                    properties:
                      rollout: { type: string, description: The rollout ID. }
                      from: { type: string, description: The digest of the previous stable version. }
                      candidate: *candidate
                settled:
                  description: The digest of a candidate that equals the spec. This candidate does not start a rollout when the spec changes.
                  type: string
                usedVersions:
                  description: The versions that have appeared in the manifest, oldest first. The agent's trigger does not set these versions again.
                  type: array
                  x-kubernetes-list-type: atomic
                  items: { type: string }
                untold:
                  description: Rollout results that have not yet been delivered to a notification recipient or the git host, oldest first.
                  type: array
                  items:
                    type: object
                    required: [rollout, candidate, at, recipients]
                    properties:
                      rollout: { type: string, description: The rollout ID. }
                      candidate: { type: string, description: The candidate's pack name and version. }
                      rolledBack: { type: string, description: The reason for the rollback. Not set after a promotion. }
                      detail: { type: string, description: "Details of the result, such as the metric that failed." }
                      at: { type: string, format: date-time, description: The time when the rollout ended. }
                      recipients: { type: array, items: { type: string }, description: The recipients that have not yet received the result. }
                lastResult:
                  description: The result of the last rollout.
                  type: object
                  required: [rollout, candidate, at]
                  properties:
                    rollout: { type: string, description: The rollout ID. }
                    candidate: { type: string, description: The candidate's pack name and version. }
                    rolledBack: { type: string, description: The reason for the rollback. Not set after a promotion. }
                    detail: { type: string, description: "Details of the result, such as the metric that failed." }
                    at: { type: string, format: date-time, description: The time when the rollout ended. }
