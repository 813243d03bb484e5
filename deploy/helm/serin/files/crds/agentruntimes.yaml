# AgentRuntime: an AI agent. Fields that Serin only passes on to the pods have no complete schema here, and are
# preserved as they are. `serin check` warns of fields that are not listed in an object with `properties`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: agentruntimes.omnia.altairalabs.ai
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: omnia.altairalabs.ai
  scope: Namespaced
  names:
    kind: AgentRuntime
    listKind: AgentRuntimeList
    plural: agentruntimes
    singular: agentruntime
    shortNames: [agent, ar]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: { status: {} }
      additionalPrinterColumns:
        - { name: Phase, type: string, jsonPath: .status.phase }
        - name: Problem
          type: string
          jsonPath: .status.conditions[?(@.type=="Stalled")].reason
          description: What a person has to solve.
        - { name: Ready, type: string, jsonPath: .status.replicas.ready }
        - { name: Version, type: string, jsonPath: .status.activeVersion }
        - name: Candidate
          type: string
          jsonPath: .status.rollout.candidateVersion
          description: The version of the candidate.
        - name: Steps-Done
          type: integer
          jsonPath: .status.rollout.currentStep
          description: The number of completed steps.
        - name: Desired-Weight
          type: integer
          jsonPath: .status.rollout.currentWeight
          description: The desired weight of the candidate in percent.
        - name: Rollout
          type: string
          priority: 1
          jsonPath: .status.rollout.message
          description: The progress of the rollout.
        - { name: Age, type: date, jsonPath: .metadata.creationTimestamp }
      schema:
        openAPIV3Schema:
          description: An AI agent, and how its changes are rolled out.
          type: object
          required: [spec]
          properties:
            apiVersion: { type: string }
            kind: { type: string }
            metadata: { type: object }
            spec:
              description: The desired state of the agent.
              type: object
              required: [facades, promptPackRef]
              x-kubernetes-preserve-unknown-fields: true
              x-kubernetes-validations:
                - rule: self.mode != 'function' || has(self.inputSchema)
                  message: spec.inputSchema is required when spec.mode is 'function'
                - rule: self.mode != 'function' || has(self.outputSchema)
                  message: spec.outputSchema is required when spec.mode is 'function'
                - rule: self.mode == 'function' || !has(self.inputSchema)
                  message: spec.inputSchema is only valid when spec.mode is 'function'
                - rule: self.mode == 'function' || !has(self.outputSchema)
                  message: spec.outputSchema is only valid when spec.mode is 'function'
                - rule: self.mode == 'function' || !has(self.outputFormat)
                  message: spec.outputFormat is only valid when spec.mode is 'function'
                - rule: "!has(self.facades) || self.facades.all(a, self.facades.exists_one(b, a.type == b.type))"
                  message: spec.facades must not contain duplicate facade types
                - rule: "!has(self.facades) || self.mode != 'agent' || self.facades.all(f, f.type in ['websocket', 'a2a', 'custom'])"
                  message: mode 'agent' allows only 'websocket', 'a2a' and 'custom' facades
                - rule: "!has(self.facades) || self.mode != 'function' || self.facades.all(f, f.type in ['rest', 'mcp'])"
                  message: mode 'function' allows only 'rest' and 'mcp' facades
                - rule: "!has(self.facades) || self.mode != 'function' || self.facades.exists_one(f, f.type == 'rest')"
                  message: mode 'function' requires exactly one 'rest' facade
                - rule: >-
                    !has(self.facades) || (has(self.framework) && has(self.framework.standalone))
                    || self.facades.all(f, f.type != 'custom' || (has(f.image) && f.image != ''))
                  message: facade type 'custom' requires spec.facades[].image
                - rule: >-
                    !has(self.facades) || !has(self.framework) || !has(self.framework.standalone)
                    || self.facades.all(f, f.type == 'custom')
                  message: spec.framework.standalone allows only a facade of type 'custom'
                - rule: >-
                    !has(self.rollout) || !has(self.rollout.trigger)
                    || (has(self.promptPackRef) && has(self.promptPackRef.version) && !has(self.promptPackRef.track))
                  message: >-
                    spec.rollout.trigger requires a version-pinned spec.promptPackRef and is mutually exclusive with
                    promptPackRef.track
              properties:
                promptPackRef:
                  description: The prompt pack of the agent. Without version and track, the newest stable version is used.
                  type: object
                  required: [name]
                  x-kubernetes-validations:
                    - rule: "!has(self.version) || !has(self.track)"
                      message: promptPackRef.version and promptPackRef.track are mutually exclusive
                  properties:
                    name:
                      description: The spec.packName of the PromptPacks.
                      type: string
                      minLength: 1
                      maxLength: 253
                      pattern: '^[^\x00-\x1f\x7f-\x9f]*$'
                    version:
                      description: The exact version.
                      type: string
                      maxLength: 253
                      pattern: '^[^\x00-\x1f\x7f-\x9f]*$'
                    track:
                      description: The release channel whose newest version is used. The channel prerelease has all versions.
                      type: string
                      enum: [stable, prerelease]
                providers:
                  description: The model providers.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  items:
                    type: object
                    required: [name, providerRef]
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      name:
                        description: The name that the agent uses for the provider. The main provider is named default.
                        type: string
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      providerRef:
                        description: The Provider object.
                        type: object
                        required: [name]
                        properties:
                          name: { type: string, minLength: 1, maxLength: 253, description: The name of the object. }
                          namespace: { type: string, maxLength: 63, description: The namespace of the object. The default is the namespace of the agent. }
                      role:
                        description: What the agent uses the provider for. The Provider must have the same role.
                        type: string
                        enum: [llm, embedding, tts, stt, image, inference]
                        default: llm
                      requiredCapabilities:
                        description: Capabilities that the Provider must have.
                        type: array
                        items:
                          type: string
                          enum: [text, streaming, vision, tools, json, audio, video, documents, duplex]
                toolRegistryRef:
                  description: The tools that the agent may call.
                  type: object
                  required: [name]
                  properties:
                    name: { type: string, minLength: 1, maxLength: 253, description: Name of the ToolRegistry. }
                    namespace: { type: string, description: "Must be the namespace of the agent, if set." }
                rollout:
                  description: >-
                    How a candidate is rolled out. Other changes are applied at once. With the annotation serin.dev/on-edit: rollout-all, edits of the pods are rolled out too.
                  type: object
                  required: [steps]
                  properties:
                    candidate:
                      description: >-
                        The changes to try. Fields that are not set have the value of the spec. Setting or changing the candidate
                        starts a rollout. Removing it rolls back.
                      type: object
                      properties:
                        promptPackRef:
                          description: Replaces spec.promptPackRef.
                          type: object
                          required: [name]
                          x-kubernetes-validations:
                            - rule: "!has(self.version) || !has(self.track)"
                              message: promptPackRef.version and promptPackRef.track are mutually exclusive
                          properties:
                            name:
                              description: The spec.packName of the PromptPacks.
                              type: string
                              minLength: 1
                              maxLength: 253
                              pattern: '^[^\x00-\x1f\x7f-\x9f]*$'
                            version:
                              description: The exact version.
                              type: string
                              maxLength: 253
                              pattern: '^[^\x00-\x1f\x7f-\x9f]*$'
                            track:
                              description: The release channel whose newest version is used.
                              type: string
                              enum: [stable, prerelease]
                        providerRefs:
                          description: Replaces the whole list spec.providers, unless it is empty.
                          type: array
                          maxItems: 100
                          x-kubernetes-list-type: atomic
                          x-kubernetes-validations:
                            - rule: self.all(a, self.exists_one(b, a.name == b.name))
                              message: candidate.providerRefs must not contain a name twice
                          items:
                            type: object
                            required: [name, providerRef]
                            properties:
                              name:
                                description: The name that the agent uses for the provider.
                                type: string
                                minLength: 1
                                maxLength: 253
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                              providerRef:
                                description: The Provider object.
                                type: object
                                required: [name]
                                properties:
                                  name: { type: string, minLength: 1, maxLength: 253, description: The name of the object. }
                                  namespace: { type: string, maxLength: 63, description: The namespace of the object. The default is the namespace of the agent. }
                              role:
                                description: What the agent uses the provider for. The Provider must have the same role.
                                type: string
                                enum: [llm, embedding, tts, stt, image, inference]
                                default: llm
                              requiredCapabilities:
                                description: Capabilities that the Provider must have.
                                type: array
                                x-kubernetes-list-type: atomic
                                items:
                                  type: string
                                  enum: [text, streaming, vision, tools, json, audio, video, documents, duplex]
                        toolRegistryRef:
                          description: Replaces spec.toolRegistryRef.
                          type: object
                          required: [name]
                          properties:
                            name: { type: string, minLength: 1, maxLength: 253, description: Name of the ToolRegistry. }
                            namespace: { type: string, description: "Must be the namespace of the agent, if set." }
                    steps:
                      description: The steps of the rollout. The candidate is promoted after the last one.
                      type: array
                      minItems: 1
                      maxItems: 1000
                      x-kubernetes-list-type: atomic
                      items:
                        type: object
                        x-kubernetes-validations:
                          - rule: "(has(self.setWeight) ? 1 : 0) + (has(self.pause) ? 1 : 0) + (has(self.analysis) ? 1 : 0) == 1"
                            message: a step must be exactly one of setWeight, pause, analysis
                        properties:
                          setWeight:
                            description: The candidate's share of the traffic in percent. The step ends when the traffic is split like this.
                            type: integer
                            format: int32
                            minimum: 0
                            maximum: 100
                          pause:
                            description: Waits for a time. Without a duration, waits until the rollout is resumed.
                            type: object
                            properties:
                              duration:
                                description: A duration, such as 30s, 5m or 1h30m.
                                type: string
                                maxLength: 64
                                x-kubernetes-validations:
                                  - rule: self.matches(r'^\+?((([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+|0)$')
                                    message: must be a duration that is not negative, such as 30s, 5m or 1h30m
                          analysis:
                            description: Measures the candidate. The step ends when all metrics pass.
                            type: object
                            required: [templateName]
                            properties:
                              templateName:
                                description: Name of a RolloutAnalysis in the agent's namespace.
                                type: string
                                minLength: 1
                              args:
                                description: Arguments for the template. They override its defaults.
                                type: array
                                x-kubernetes-list-type: atomic
                                items:
                                  type: object
                                  required: [name, value]
                                  properties:
                                    name: { type: string, minLength: 1, description: Name of the argument. }
                                    value: { type: string, description: Value of the argument. }
                    after: # not in Omnia
                      description: Holds a new version until another agent has promoted the same PromptPack version and images.
                      type: object
                      properties:
                        cluster:
                          description: The cluster of the other agent, whose status branch is in this repository. Defaults to this cluster.
                          type: string
                          pattern: "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$"
                        namespace:
                          description: The namespace of the other agent. Defaults to that of this agent.
                          type: string
                          pattern: "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$"
                        name:
                          description: The name of the other agent. Defaults to that of this agent.
                          type: string
                          pattern: "^[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?$"
                        soak: { type: string, description: "How long the other agent has to run the version after its promotion, such as 2h." }
                    backgroundAnalysis: # not in Omnia
                      description: >-
                        Analyses that measure the candidate from its first traffic until its promotion, also during pauses. One fails if
                        more than failureLimit of the last count measurements of a metric fail.
                      type: array
                      maxItems: 10
                      x-kubernetes-list-type: atomic
                      items:
                        type: object
                        required: [templateName]
                        properties:
                          templateName:
                            description: Name of a RolloutAnalysis in the agent's namespace.
                            type: string
                            minLength: 1
                          args:
                            description: Arguments for the template. They override its defaults.
                            type: array
                            x-kubernetes-list-type: atomic
                            items:
                              type: object
                              required: [name, value]
                              properties:
                                name: { type: string, minLength: 1, description: Name of the argument. }
                                value: { type: string, description: Value of the argument. }
                    rollback:
                      description: When to roll back. Without this block, the mode is manual.
                      type: object
                      properties:
                        mode:
                          description: >-
                            With automatic, Serin rolls back if an analysis fails, or if the pods of the candidate
                            exceed their progress deadline. With manual, the rollout waits. disabled is the same as manual.
                          type: string
                          enum: [automatic, manual, disabled]
                          default: manual
                        cooldown:
                          description: How long `trigger` waits after a rollback. A candidate that a person adds starts at once.
                          type: string
                          maxLength: 64
                          default: 5m
                          x-kubernetes-validations:
                            - rule: self.matches(r'^\+?((([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+|0)$')
                              message: must be a duration that is not negative, such as 30s, 5m or 1h30m
                    stickySession:
                      description: Sets a consistent hash in the DestinationRule of trafficRouting.istio during a rollout. See also pinVersion.
                      type: object
                      required: [hashOn]
                      properties:
                        pinVersion: # not in Omnia
                          description: Keeps each user on one version, by the last two characters of the header. Needs Istio or Gateway API.
                          type: boolean
                        hashOn:
                          description: Name of the request header that identifies the user, such as x-user-id.
                          type: string
                          minLength: 1
                          maxLength: 256
                          x-kubernetes-validations:
                            - rule: self.matches(r"^[-!#$%&'*+.^_`|~0-9A-Za-z]+$")
                              message: must be the name of an HTTP header, such as x-user-id
                    trafficRouting:
                      description: >-
                        How traffic is split. Without this block, weights are not applied. With an empty block, the mode is mesh if
                        the pods are in an Istio mesh, and replicaWeighted otherwise.
                      type: object
                      x-kubernetes-validations:
                        - rule: "!has(self.mode) || self.mode != 'external' || has(self.istio)"
                          message: mode external requires trafficRouting.istio
                      properties:
                        mode:
                          description: >-
                            With mesh, Serin creates Istio objects that split the traffic. With external, Serin sets the weights in your
                            Istio objects. With replicaWeighted, the numbers of pods split new connections, and callers that keep
                            their connection stay with their pod.
                          type: string
                          enum: [mesh, replicaWeighted, external]
                        previewHeader: # not in Omnia
                          description: Requests with this header reach the candidate, also at weight 0. It is no access control.
                          type: object
                          required: [name, value]
                          properties:
                            name: { type: string, maxLength: 256, pattern: "^[-_0-9A-Za-z]+$", description: The name of the header. }
                            value: { type: string, maxLength: 256, pattern: "^[-_.:/+=0-9A-Za-z]+$", description: Its whole value. }
                        gateway: # not in Omnia
                          description: Splits the traffic with an HTTPRoute of Gateway API. Set parentRefs, or httpRoute.
                          type: object
                          properties:
                            parentRefs:
                              description: The Gateways of the HTTPRoute that Serin creates.
                              type: array
                              maxItems: 32
                              x-kubernetes-list-type: atomic
                              items:
                                type: object
                                required: [name]
                                properties:
                                  name: { type: string, minLength: 1, maxLength: 253, description: The name of the Gateway. }
                                  namespace: { type: string, minLength: 1, description: Its namespace. Defaults to that of the agent. }
                                  sectionName: { type: string, minLength: 1, description: The name of one of its listeners. }
                                  port: { type: integer, format: int32, minimum: 1, maximum: 65535, description: The port of its listeners. }
                                  group: { type: string, enum: [gateway.networking.k8s.io], description: Its API group. }
                                  kind: { type: string, enum: [Gateway, ListenerSet], description: Its kind. Defaults to Gateway. }
                            hostnames:
                              description: The hosts of that HTTPRoute. Defaults to all hosts of the listeners.
                              type: array
                              maxItems: 16
                              x-kubernetes-list-type: atomic
                              items: { type: string, maxLength: 253, pattern: '^(\*\.)?[a-z0-9]([-.a-z0-9]*[a-z0-9])?$' }
                            timeout: # not in Omnia
                              description: How long a request through that HTTPRoute may take, such as 10m, or 0s for no limit. Defaults to the timeout of the gateway.
                              type: string
                              pattern: '^([0-9]{1,5}(h|m|s|ms)){1,4}$'
                            backendFilters: # not in Omnia
                              description: Set it to false for a gateway without filters on backends. Requests then lack the header x-omnia-variant. Defaults to true.
                              type: boolean
                            httpRoute:
                              description: Your HTTPRoute. Serin changes it during a rollout, and restores it at the end.
                              type: object
                              required: [name]
                              properties:
                                name: { type: string, minLength: 1, maxLength: 253, description: The name of the object. }
                                copyNamedRules: # not in Omnia
                                  description: Confirms that no policy targets a rule of the agent by its name. Rules with a name need it for pinVersion and previewHeader.
                                  type: boolean
                                rules:
                                  description: Names of the rules to split. Defaults to all whose backend is the agent's Service.
                                  type: array
                                  x-kubernetes-list-type: atomic
                                  items: { type: string }
                        mesh:
                          description: The Istio objects of mode mesh.
                          type: object
                          x-kubernetes-validations:
                            - rule: self.stableSubset != self.candidateSubset
                              message: stableSubset and candidateSubset must differ
                          properties:
                            hosts:
                              description: The hosts of the VirtualService. The default is the DNS name of the agent's Service.
                              type: array
                              x-kubernetes-list-type: atomic
                              items: { type: string }
                            stableSubset: { type: string, default: stable, description: Name of the subset of stable pods. }
                            candidateSubset: { type: string, default: canary, description: Name of the subset of candidate pods. }
                            waypoint:
                              description: Name of the waypoint in an ambient mesh.
                              type: string
                        istio:
                          description: Your Istio objects for the mode external. Serin sets the weights of the listed routes, and copies them for header rules.
                          type: object
                          required: [virtualService, destinationRule]
                          properties:
                            virtualService:
                              description: The VirtualService with the routes.
                              type: object
                              required: [name, routes]
                              properties:
                                name: { type: string, minLength: 1, maxLength: 253, description: The name of the object. }
                                routes:
                                  description: Names of the HTTP routes to split.
                                  type: array
                                  minItems: 1
                                  x-kubernetes-list-type: atomic
                                  items: { type: string }
                            destinationRule:
                              description: The DestinationRule with the two subsets.
                              type: object
                              required: [name]
                              x-kubernetes-validations:
                                - rule: self.stableSubset != self.candidateSubset
                                  message: stableSubset and candidateSubset must differ
                              properties:
                                name: { type: string, minLength: 1, maxLength: 253, description: The name of the object. }
                                stableSubset: { type: string, default: stable, description: Name of the subset of stable pods. }
                                candidateSubset: { type: string, default: canary, description: Name of the subset of candidate pods. }
                    trigger:
                      description: Makes each newer version of the pack the candidate. spec.promptPackRef must pin a version.
                      type: object
                      required: [promptPackChannel]
                      properties:
                        promptPackChannel:
                          description: The release channel to watch.
                          type: string
                          enum: [stable, prerelease]
                mode:
                  description: An agent has conversations. A function answers single requests.
                  type: string
                  enum: [agent, function]
                  default: agent
                facades:
                  description: The protocols that the agent serves, at most one of each type.
                  type: array
                  minItems: 1
                  maxItems: 4
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [type]
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      type:
                        description: The protocol.
                        type: string
                        enum: [websocket, a2a, rest, mcp, custom]
                        default: websocket
                      port: { type: integer, format: int32, minimum: 1, maximum: 65535, default: 8080, description: The port of the Service. }
                      handler: { type: string, enum: [echo, demo, runtime], default: runtime, description: What answers the requests. }
                      image: { type: string, description: An image to use instead of the default one. }
                      drainTimeout: { type: string, description: How long a stopping pod serves its open requests. }
                      clientToolTimeout: { type: string }
                      managementPlane: { type: boolean }
                      expose: { type: object, x-kubernetes-preserve-unknown-fields: true }
                      extraEnv: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true } }
                      a2a:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          enabled: { type: boolean }
                          port: { type: integer, format: int32, default: 9999 }
                          taskTTL: { type: string, default: 1h }
                          conversationTTL: { type: string, default: 30m }
                          taskStore:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            properties:
                              type: { type: string, enum: [memory, redis], default: memory }
                              redisURL: { type: string }
                              redisSecretRef: { type: object, x-kubernetes-preserve-unknown-fields: true }
                          agentCard: { type: object, x-kubernetes-preserve-unknown-fields: true }
                          clients: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true } }
                      mcp:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          enabled: { type: boolean }
                          port: { type: integer, format: int32, minimum: 1, maximum: 65535 }
                inputSchema: { type: object, x-kubernetes-preserve-unknown-fields: true, description: JSON Schema of the requests of a function. }
                outputSchema: { type: object, x-kubernetes-preserve-unknown-fields: true, description: JSON Schema of the responses of a function. }
                outputFormat: { type: string, enum: [text, json, json_schema], description: Format of the responses of a function. }
                framework:
                  description: The agent framework. It determines the runtime image.
                  type: object
                  required: [type]
                  x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-validations:
                    - rule: "!has(self.standalone) || (self.type == 'custom' && has(self.image) && self.image != '')"
                      message: spec.framework.standalone requires the type 'custom' and an image
                  properties:
                    type: { type: string, enum: [promptkit, langchain, custom], default: promptkit }
                    image: { type: string, description: An image to use instead of the default one. }
                    version: { type: string }
                    standalone: # not in Omnia
                      description: Runs the image as the only container. It serves HTTP on the port of the facade.
                      type: object
                      required: [healthPath]
                      properties:
                        healthPath:
                          description: The path that answers a GET request with status 200 while the container can serve.
                          type: string
                          maxLength: 1024
                          pattern: '^/[!-~]*$'
                        command: { type: array, items: { type: string }, description: Replaces the ENTRYPOINT of the image. }
                        args: { type: array, items: { type: string }, description: Replaces the CMD of the image. }
                        metricsPort:
                          description: The port of the Prometheus metrics. If only metricsPath is set, the port of the facade.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 65535
                        metricsPath:
                          description: The path of the Prometheus metrics. If only metricsPort is set, /metrics.
                          type: string
                          maxLength: 1024
                          pattern: '^/[!-~]*$'
                context:
                  description: Where conversations are stored.
                  type: object
                  required: [type]
                  x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-validations:
                    - rule: self.type == 'memory' || has(self.storeRef)
                      message: spec.context.storeRef is required when context.type is 'redis'
                  properties:
                    type: { type: string, enum: [memory, redis], default: memory }
                    ttl: { type: string, default: 24h }
                    storeRef: { type: object, x-kubernetes-map-type: atomic, x-kubernetes-preserve-unknown-fields: true }
                runtime:
                  description: The pods of the agent.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    replicas:
                      description: The number of pods, including those of the candidate. Ignored if autoscaling is enabled.
                      type: integer
                      format: int32
                      minimum: 0
                      # Two pods on each node of the largest cluster that Kubernetes supports.
                      maximum: 10000
                      default: 1
                    autoscaling:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        enabled: { type: boolean, default: false }
                        type: { type: string, enum: [hpa, keda], default: hpa }
                        minReplicas: { type: integer, format: int32, minimum: 0, maximum: 10000, default: 1 }
                        maxReplicas: { type: integer, format: int32, minimum: 1, maximum: 10000, default: 100 }
                        scaleDownStabilizationSeconds: { type: integer, format: int32, default: 300 }
                        targetCPUUtilizationPercentage: { type: integer, format: int32, default: 90 }
                        targetMemoryUtilizationPercentage: { type: integer, format: int32, default: 70 }
                        keda:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            cooldownPeriod: { type: integer, format: int32, default: 300 }
                            pollingInterval: { type: integer, format: int32, default: 30 }
                            connectionThreshold: { type: integer, format: int32 }
                            triggers: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true } }
                    resources:
                      description: The resources of the runtime container.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        requests: { type: object, x-kubernetes-preserve-unknown-fields: true }
                        limits: { type: object, x-kubernetes-preserve-unknown-fields: true }
                        claims: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true } }
                    nodeSelector: { type: object, x-kubernetes-preserve-unknown-fields: true }
                    affinity: { type: object, x-kubernetes-preserve-unknown-fields: true }
                    tolerations: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true } }
                    extraEnv: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true } }
                    volumes: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true } }
                    volumeMounts: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true } }
                podOverrides:
                  description: Fields to add to the pods.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    serviceAccountName: { type: string }
                    priorityClassName: { type: string }
                    labels: { type: object, x-kubernetes-preserve-unknown-fields: true }
                    annotations: { type: object, x-kubernetes-preserve-unknown-fields: true }
                    nodeSelector: { type: object, x-kubernetes-preserve-unknown-fields: true }
                    tolerations: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true } }
                    imagePullSecrets: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true } }
                    extraEnv: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true } }
                    extraEnvFrom: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true } }
                    extraVolumes: { x-kubernetes-preserve-unknown-fields: true }
                    extraVolumeMounts: { x-kubernetes-preserve-unknown-fields: true }
                extraPodAnnotations:
                  description: Annotations of the pods.
                  type: object
                  additionalProperties: { type: string }
                serviceGroup:
                  type: string
                  default: default
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                  maxLength: 63
                  description: The group of shared services that the agent uses.
                console:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    maxFiles: { type: integer, format: int32, default: 5 }
                    maxFileSize: { type: integer, format: int64, default: 10485760 }
                    allowedAttachmentTypes: { type: array, items: { type: string } }
                    allowedExtensions: { type: array, items: { type: string } }
                    mediaRequirements: { type: object, x-kubernetes-preserve-unknown-fields: true }
                duplex:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    enabled: { type: boolean }
                    mode: { type: string, default: audio }
                    audio: { type: object, x-kubernetes-preserve-unknown-fields: true }
                evals:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    enabled: { type: boolean }
                    inline: { type: object, x-kubernetes-preserve-unknown-fields: true }
                    worker: { type: object, x-kubernetes-preserve-unknown-fields: true }
                    podOverrides: { type: object, x-kubernetes-preserve-unknown-fields: true }
                    rateLimit:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        maxConcurrentJudgeCalls: { type: integer, format: int32, default: 5 }
                        maxEvalsPerSecond: { type: integer, format: int32, default: 50 }
                    sampling:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        defaultRate: { type: integer, format: int32, default: 100 }
                        extendedRate: { type: integer, format: int32, default: 10 }
                    sessionCompletion:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        inactivityTimeout: { type: string, default: 5m }
                externalAuth:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    clientKeys:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        defaultRole: { type: string, default: viewer }
                        trustEndUserHeader: { type: boolean }
                    oidc: { type: object, x-kubernetes-preserve-unknown-fields: true }
                    edgeTrust: { type: object, x-kubernetes-preserve-unknown-fields: true }
                media:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    basePath: { type: string, default: /etc/omnia/media }
                    storage:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        type: { type: string, enum: [none, local, s3, gcs, azure], default: none }
                        local: { type: object, x-kubernetes-preserve-unknown-fields: true }
                        s3: { type: object, x-kubernetes-preserve-unknown-fields: true }
                        gcs: { type: object, x-kubernetes-preserve-unknown-fields: true }
                        azure: { type: object, x-kubernetes-preserve-unknown-fields: true }
                        secretRef: { type: object, x-kubernetes-preserve-unknown-fields: true }
                        defaultTTL: { type: string }
                        downloadURLTTL: { type: string }
                        uploadURLTTL: { type: string }
                        maxFileSizeBytes: { type: integer, format: int64 }
                memory: { type: object, x-kubernetes-preserve-unknown-fields: true }
                privacyPolicyRef: { type: object, x-kubernetes-map-type: atomic, x-kubernetes-preserve-unknown-fields: true }
            status:
              description: The observed state of the agent.
              type: object
              x-kubernetes-preserve-unknown-fields: true
              properties:
                phase: { type: string, enum: [Pending, Running, Failed], description: Running if a pod of either version is ready. }
                observedGeneration: { type: integer, format: int64, description: The generation of the spec that this status describes. }
                activeVersion: { type: string, description: The stable version of the prompt pack. }
                serviceEndpoint: { type: string, description: The address of the agent inside the cluster. }
                replicas:
                  description: The pods of the stable version.
                  type: object
                  required: [desired, ready, available]
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    desired: { type: integer, format: int32 }
                    ready: { type: integer, format: int32 }
                    available: { type: integer, format: int32 }
                conditions:
                  description: The conditions of the agent.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type: { type: string, maxLength: 316 }
                      status: { type: string, enum: ["True", "False", Unknown] }
                      observedGeneration: { type: integer, format: int64, minimum: 0 }
                      lastTransitionTime: { type: string, format: date-time }
                      reason: { type: string, minLength: 1, maxLength: 1024 }
                      message: { type: string, maxLength: 32768 }
                rollout:
                  description: The current or the last rollout.
                  type: object
                  properties:
                    active: { type: boolean, description: Whether a rollout is in progress. }
                    promoting: { type: boolean, description: Whether the stable Deployment is being updated to the candidate. }
                    currentStep: { type: integer, format: int32, description: "The current step, counted from 0." }
                    currentWeight: { type: integer, format: int32, description: The desired weight of the candidate in percent. }
                    stableVersion: { type: string, description: The stable version. }
                    candidateVersion: { type: string, description: The version of the candidate. }
                    startedAt: { type: string, description: When the rollout started. }
                    stepStartedAt: { type: string, description: When the current step started. }
                    message: { type: string, description: The progress of the rollout. }
                    waitsFor:
                      description: What the agent waits for. Not set while it is at rest.
                      type: object
                      properties:
                        reason: { type: string, description: "Pods, Routes, Connections, Pause, Resume, Measurements, MetricValue, Undecided, Freeze, EarlierStage, Commit, Review, Problem or State. Later versions can add others." }
                        what: { type: string, description: The same in words. }
                        needsPerson: { type: boolean, description: Whether nothing happens until a person acts. }
                        until: { type: string, description: The end of a pause or a freeze. }
                        problem: { type: string, description: Why a metric has no value. }
                        maxSamples: { type: object, additionalProperties: { type: integer }, description: "`maxSamples` of the metrics whose samples the rollout waits for." }
                    trafficWeightEnforced: { type: boolean, description: Whether a mesh delivers the exact weight. }
                    trafficRoutingMode: { type: string, description: The mode of traffic routing. }
                    analysis: { type: object, x-kubernetes-preserve-unknown-fields: true, description: Measurements of the current analysis step. }
