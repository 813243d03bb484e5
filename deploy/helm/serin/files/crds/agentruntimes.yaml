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
          description: The problem that requires manual intervention.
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
          description: The desired traffic weight of the candidate, as a percentage.
        - name: Rollout
          type: string
          priority: 1
          jsonPath: .status.rollout.message
          description: The progress of the rollout.
        - { name: Age, type: date, jsonPath: .metadata.creationTimestamp }
      schema:
        openAPIV3Schema:
          description: AgentRuntime defines an AI agent and its rollout strategy.
          type: object
          required: [spec]
          properties:
            apiVersion: { type: string }
            kind: { type: string }
            metadata: { type: object }
            spec:
              description: The desired state of the agent.
              type: object
              x-kubernetes-preserve-unknown-fields: true
              x-kubernetes-validations:
                - rule: has(self.workloadRef) || has(self.facades)
                  message: spec.facades is required without spec.workloadRef
                - rule: has(self.workloadRef) || has(self.promptPackRef)
                  message: spec.promptPackRef is required without spec.workloadRef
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
                workloadRef: # not in Omnia
                  description: >-
                    The Deployment that defines the agent's pods. With this field, set only rollout and, if follow is set, runtime.replicas
                    or runtime.autoscaling.
                  type: object
                  required: [kind, name]
                  properties:
                    kind: { type: string, enum: [Deployment, StatefulSet], description: The kind of the workload. A StatefulSet requires follow.inPlace. }
                    name: { type: string, minLength: 1, description: The name of the Deployment. Must match the name of the agent. }
                    service: { type: string, minLength: 1, description: The Service that receives user traffic. Required if several Services select the pods. }
                    port:
                      description: The name or number of the Service port that receives user traffic. Defaults to the first port.
                      x-kubernetes-int-or-string: true
                    follow:
                      description: >-
                        If set, another tool applies the Deployment with 0 replicas, and Serin runs NAME-stable and NAME-canary from its pod
                        template. If omitted, Serin applies the Deployment from git.
                      type: object
                      properties:
                        inPlace:
                          description: >-
                            If true, the other tool also runs the pods, and Serin tests them after each release. Users get each release first.
                            Serin writes no workload, and only prepares a revert. Implies checkRelease.
                          type: boolean
                        checkRelease:
                          description: >-
                            If true, Serin waits for the app's other workloads, fails a release that breaks them, and tests stable after a
                            release that starts no rollout. Defaults to true. Requires the preset safe.
                          type: boolean
                        revertPaths:
                          description: >-
                            The files and directories that a rollback may restore, relative to the repository root. The source's revertPaths
                            setting must allow these paths.
                          type: array
                          maxItems: 16
                          items: { type: string, minLength: 1, maxLength: 1024 }
                workload: # not in Omnia
                  description: The Deployment that workloadRef names, and its related objects. Only Serin sets this field.
                  type: object
                  x-kubernetes-map-type: atomic
                  properties:
                    image: { type: string, description: The image of the main container. }
                    template: { type: object, x-kubernetes-preserve-unknown-fields: true, description: The remaining fields of the pod template. }
                    port: { type: integer, description: The Service port that receives user traffic. }
                    objects:
                      description: The remaining fields of the Deployment, and its Service, autoscaler and PodDisruptionBudgets.
                      type: array
                      items: { type: object, x-kubernetes-preserve-unknown-fields: true }
                promptPackRef:
                  description: The agent's prompt pack. If neither version nor track is set, the latest stable version is used.
                  type: object
                  required: [name]
                  x-kubernetes-validations:
                    - rule: "!has(self.version) || !has(self.track)"
                      message: promptPackRef.version and promptPackRef.track are mutually exclusive
                  properties:
                    name:
                      description: The pack name, as set in spec.packName of the PromptPacks.
                      type: string
                      minLength: 1
                      maxLength: 253
                      pattern: '^[^\x00-\x1f\x7f-\x9f]*$'
                    version:
                      description: The exact pack version to use.
                      type: string
                      maxLength: 253
                      pattern: '^[^\x00-\x1f\x7f-\x9f]*$'
                    track:
                      description: The release channel whose latest version is used. The prerelease channel includes all versions.
                      type: string
                      enum: [stable, prerelease]
                providers:
                  description: The model providers that the agent uses.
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
                        description: A reference to a Provider.
                        type: object
                        required: [name]
                        properties:
                          name: { type: string, minLength: 1, maxLength: 253, description: The name of the Provider. }
                          namespace: { type: string, maxLength: 63, description: The Provider's namespace. Defaults to the agent's namespace. }
                      role:
                        description: The provider's role in this agent. Must match the role of the Provider.
                        type: string
                        enum: [llm, embedding, tts, stt, image, inference]
                        default: llm
                      requiredCapabilities:
                        description: The capabilities that the Provider must declare.
                        type: array
                        items:
                          type: string
                          enum: [text, streaming, vision, tools, json, audio, video, documents, duplex]
                toolRegistryRef:
                  description: The ToolRegistry that defines the tools that the agent may call.
                  type: object
                  required: [name]
                  properties:
                    name: { type: string, minLength: 1, maxLength: 253, description: The name of the ToolRegistry. }
                    namespace: { type: string, description: "The ToolRegistry's namespace. If set, it must match the agent's namespace." }
                rollout:
                  description: >-
                    The rollout strategy for candidates. Other changes are applied immediately. With preset: safe, every edit in git that
                    affects the pods is also rolled out.
                  type: object
                  x-kubernetes-validations:
                    - rule: has(self.steps) || has(self.preset)
                      message: rollout needs steps or a preset
                      fieldPath: .steps
                      reason: FieldValueRequired
                  properties:
                    preset: # not in Omnia
                      description: >-
                        A set of rollout defaults. With safe, every change in git that affects the pods is tested first, and reverted if it
                        fails. Fields set in the manifest take precedence. With none, the agent has no preset. Defaults to safe
                        with workloadRef, and otherwise to the preset of the source.
                      type: string
                      enum: [safe, none]
                    candidate:
                      description: >-
                        The changes to roll out. Omitted fields inherit their values from the spec. Setting or changing the candidate starts
                        a rollout, and removing it triggers a rollback.
                      type: object
                      properties:
                        promptPackRef:
                          description: Overrides spec.promptPackRef for the candidate.
                          type: object
                          required: [name]
                          x-kubernetes-validations:
                            - rule: "!has(self.version) || !has(self.track)"
                              message: promptPackRef.version and promptPackRef.track are mutually exclusive
                          properties:
                            name:
                              description: The pack name, as set in spec.packName of the PromptPacks.
                              type: string
                              minLength: 1
                              maxLength: 253
                              pattern: '^[^\x00-\x1f\x7f-\x9f]*$'
                            version:
                              description: The exact pack version to use.
                              type: string
                              maxLength: 253
                              pattern: '^[^\x00-\x1f\x7f-\x9f]*$'
                            track:
                              description: The release channel whose latest version is used.
                              type: string
                              enum: [stable, prerelease]
                        providerRefs:
                          description: If not empty, replaces the entire spec.providers list for the candidate.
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
                                description: A reference to a Provider.
                                type: object
                                required: [name]
                                properties:
                                  name: { type: string, minLength: 1, maxLength: 253, description: The name of the Provider. }
                                  namespace: { type: string, maxLength: 63, description: The Provider's namespace. Defaults to the agent's namespace. }
                              role:
                                description: The provider's role in this agent. Must match the role of the Provider.
                                type: string
                                enum: [llm, embedding, tts, stt, image, inference]
                                default: llm
                              requiredCapabilities:
                                description: The capabilities that the Provider must declare.
                                type: array
                                x-kubernetes-list-type: atomic
                                items:
                                  type: string
                                  enum: [text, streaming, vision, tools, json, audio, video, documents, duplex]
                        toolRegistryRef:
                          description: Overrides spec.toolRegistryRef for the candidate.
                          type: object
                          required: [name]
                          properties:
                            name: { type: string, minLength: 1, maxLength: 253, description: The name of the ToolRegistry. }
                            namespace: { type: string, description: "The ToolRegistry's namespace. If set, it must match the agent's namespace." }
                    steps:
                      description: The rollout steps. The candidate is promoted after the last step. Serin accepts at most 250 steps.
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
                            description: The percentage of traffic to send to the candidate. The step completes when this split is in effect.
                            type: integer
                            format: int32
                            minimum: 0
                            maximum: 100
                          pause:
                            description: >-
                              Pauses the rollout for the given duration. If no duration is set, the rollout stays paused until it is
                              resumed.
                            type: object
                            properties:
                              duration:
                                description: The length of the pause, such as 30s, 5m or 1h30m.
                                type: string
                                maxLength: 64
                                x-kubernetes-validations:
                                  - rule: self.matches(r'^\+?((([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+|0)$')
                                    message: must be a duration that is not negative, such as 30s, 5m or 1h30m
                          analysis:
                            description: Runs an analysis of the candidate. The step completes when all metrics pass.
                            type: object
                            required: [templateName]
                            properties:
                              templateName:
                                description: The name of a RolloutAnalysis in the agent's namespace.
                                type: string
                                minLength: 1
                              args:
                                description: Arguments that are passed to the template and override its defaults.
                                type: array
                                x-kubernetes-list-type: atomic
                                items:
                                  type: object
                                  required: [name, value]
                                  properties:
                                    name: { type: string, minLength: 1, description: The name of the argument. }
                                    value: { type: string, description: The value of the argument. }
                    after: # not in Omnia
                      description: Delays the rollout of a new version until another agent has promoted the same images, prompts and models.
                      type: object
                      properties:
                        cluster:
                          description: The other agent's cluster. Its status branch must be in this repository. Defaults to this cluster.
                          type: string
                          pattern: "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$"
                        namespace:
                          description: The other agent's namespace. Defaults to this agent's namespace.
                          type: string
                          pattern: "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$"
                        name:
                          description: The other agent's name. Defaults to this agent's name.
                          type: string
                          pattern: "^[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?$"
                        soak: { type: string, description: "How long the other agent must run the version after promoting it, such as 2h." }
                        compare: # not in Omnia
                          description: >-
                            Names of environment variables, ConfigMaps or keys of ConfigMaps, such as a prompt or a model. A new value
                            also waits for the other agent, which must list the same names. Defaults to all keys of ConfigMaps, and to
                            the variables, arguments and Providers that name a prompt or a model. An empty list compares only the
                            PromptPack and the images. Names require workloadRef.
                          type: array
                          maxItems: 10
                          x-kubernetes-list-type: atomic
                          items: { type: string, minLength: 1, maxLength: 253 }
                    backgroundAnalysis: # not in Omnia
                      description: >-
                        Analyses that run from the time the candidate first receives traffic until it is promoted, including during pauses.
                        An analysis fails if more than failureLimit of a metric's most recent measurements fail. The metric's count field
                        sets how many measurements are considered.
                      type: array
                      maxItems: 10
                      x-kubernetes-list-type: atomic
                      items:
                        type: object
                        required: [templateName]
                        properties:
                          templateName:
                            description: The name of a RolloutAnalysis in the agent's namespace.
                            type: string
                            minLength: 1
                          args:
                            description: Arguments that are passed to the template and override its defaults.
                            type: array
                            x-kubernetes-list-type: atomic
                            items:
                              type: object
                              required: [name, value]
                              properties:
                                name: { type: string, minLength: 1, description: The name of the argument. }
                                value: { type: string, description: The value of the argument. }
                    rollback:
                      description: The rollback policy. If omitted, the mode is automatic with the safe preset, and manual otherwise.
                      type: object
                      properties:
                        mode:
                          description: >-
                            The rollback mode. With automatic, Serin rolls back if an analysis fails or the candidate pods exceed their
                            progress deadline. With manual, the rollout waits instead. The value disabled is equivalent to manual.
                          type: string
                          enum: [automatic, manual, disabled]
                          default: manual
                        cooldown:
                          description: How long `trigger` waits after a rollback. A manually added candidate starts immediately.
                          type: string
                          maxLength: 64
                          default: 5m
                          x-kubernetes-validations:
                            - rule: self.matches(r'^\+?((([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+|0)$')
                              message: must be a duration that is not negative, such as 30s, 5m or 1h30m
                    stickySession:
                      description: >-
                        Configures consistent hashing during a rollout, in the DestinationRule that trafficRouting.istio names. See also
                        pinVersion.
                      type: object
                      required: [hashOn]
                      properties:
                        pinVersion: # not in Omnia
                          description: >-
                            Pins each user to one version, based on the last two characters of the header value. Requires Istio or Gateway
                            API.
                          type: boolean
                        hashOn:
                          description: The request header that identifies the user, such as x-user-id.
                          type: string
                          minLength: 1
                          maxLength: 256
                          x-kubernetes-validations:
                            - rule: self.matches(r"^[-!#$%&'*+.^_`|~0-9A-Za-z]+$")
                              message: must be the name of an HTTP header, such as x-user-id
                    trafficRouting:
                      description: >-
                        Configures traffic splitting. If set to an empty object, the mode is mesh for pods in an Istio mesh, and
                        replicaWeighted otherwise. The safe preset defaults this field to an empty object. Without the preset, weights are
                        not applied if this field is omitted.
                      type: object
                      x-kubernetes-validations:
                        - rule: "!has(self.mode) || self.mode != 'external' || has(self.istio)"
                          message: mode external requires trafficRouting.istio
                      properties:
                        mode:
                          description: >-
                            The routing mode. With mesh, Serin creates Istio objects that split the traffic. With external, Serin sets the
                            weights in your Istio objects. With replicaWeighted, new connections are split by replica count, and persistent
                            connections stay on the same pod.
                          type: string
                          enum: [mesh, replicaWeighted, external]
                        previewHeader: # not in Omnia
                          description: A header that routes requests to the candidate, even at weight 0 unless the agent follows a Deployment. The header does not provide access control.
                          type: object
                          required: [name, value]
                          properties:
                            name: { type: string, maxLength: 256, pattern: "^[-_0-9A-Za-z]+$", description: The name of the header. }
                            value: { type: string, maxLength: 256, pattern: "^[-_.:/+=0-9A-Za-z]+$", description: The exact header value to match. }
                        gateway: # not in Omnia
                          description: Splits traffic with a Gateway API HTTPRoute. Set either parentRefs or httpRoute.
                          type: object
                          properties:
                            parentRefs:
                              description: The parent Gateways of the HTTPRoute that Serin creates.
                              type: array
                              maxItems: 32
                              x-kubernetes-list-type: atomic
                              items:
                                type: object
                                required: [name]
                                properties:
                                  name: { type: string, minLength: 1, maxLength: 253, description: The name of the Gateway. }
                                  namespace: { type: string, minLength: 1, description: The Gateway's namespace. Defaults to the agent's namespace. }
                                  sectionName: { type: string, minLength: 1, description: The name of a listener on the Gateway. }
                                  port: { type: integer, format: int32, minimum: 1, maximum: 65535, description: The port of the Gateway listeners to attach to. }
                                  group: { type: string, enum: [gateway.networking.k8s.io], description: The API group of the parent. }
                                  kind: { type: string, enum: [Gateway, ListenerSet], description: The kind of the parent. Defaults to Gateway. }
                            hostnames:
                              description: The hostnames of the HTTPRoute that Serin creates. Defaults to all hostnames of the listeners.
                              type: array
                              maxItems: 16
                              x-kubernetes-list-type: atomic
                              items: { type: string, maxLength: 253, pattern: '^(\*\.)?[a-z0-9]([-.a-z0-9]*[a-z0-9])?$' }
                            timeout: # not in Omnia
                              description: >-
                                The request timeout of the HTTPRoute that Serin creates, such as 10m. A value of 0s disables the timeout.
                                Defaults to 0s with Envoy Gateway, Contour and kgateway, and otherwise to the gateway's timeout.
                              type: string
                              pattern: '^([0-9]{1,5}(h|m|s|ms)){1,4}$'
                            backendFilters: # not in Omnia
                              description: >-
                                Whether Serin uses backend filters. Set to false if the gateway does not support them. Requests then lack
                                the x-omnia-variant header. Defaults to true.
                              type: boolean
                            httpRoute:
                              description: An existing HTTPRoute that Serin modifies during a rollout and restores afterwards.
                              type: object
                              required: [name]
                              properties:
                                name: { type: string, minLength: 1, maxLength: 253, description: The name of the HTTPRoute. }
                                copyNamedRules: # not in Omnia
                                  description: >-
                                    Confirms that no policy targets any of the agent's rules by name. Required to use pinVersion or
                                    previewHeader with named rules.
                                  type: boolean
                                rules:
                                  description: The names of the rules to split. Defaults to all rules whose backend is the agent's Service.
                                  type: array
                                  x-kubernetes-list-type: atomic
                                  items: { type: string }
                        mesh:
                          description: Settings for the Istio objects that Serin creates in mesh mode.
                          type: object
                          x-kubernetes-validations:
                            - rule: self.stableSubset != self.candidateSubset
                              message: stableSubset and candidateSubset must differ
                          properties:
                            hosts:
                              description: The hosts of the VirtualService. Defaults to the DNS name of the agent's Service.
                              type: array
                              x-kubernetes-list-type: atomic
                              items: { type: string }
                            stableSubset: { type: string, default: stable, description: The subset name for stable pods. }
                            candidateSubset: { type: string, default: canary, description: The subset name for candidate pods. }
                            waypoint:
                              description: The name of the waypoint in an ambient mesh.
                              type: string
                        istio:
                          description: >-
                            The existing Istio objects to use in external mode. Serin sets the weights of the listed routes, and copies
                            these routes to create header rules.
                          type: object
                          required: [virtualService, destinationRule]
                          properties:
                            virtualService:
                              description: The VirtualService that contains the routes.
                              type: object
                              required: [name, routes]
                              properties:
                                name: { type: string, minLength: 1, maxLength: 253, description: The name of the VirtualService. }
                                routes:
                                  description: The names of the HTTP routes to split.
                                  type: array
                                  minItems: 1
                                  x-kubernetes-list-type: atomic
                                  items: { type: string }
                            destinationRule:
                              description: The DestinationRule that defines both subsets.
                              type: object
                              required: [name]
                              x-kubernetes-validations:
                                - rule: self.stableSubset != self.candidateSubset
                                  message: stableSubset and candidateSubset must differ
                              properties:
                                name: { type: string, minLength: 1, maxLength: 253, description: The name of the DestinationRule. }
                                stableSubset: { type: string, default: stable, description: The subset name for stable pods. }
                                candidateSubset: { type: string, default: canary, description: The subset name for candidate pods. }
                    trigger:
                      description: >-
                        Automatically sets each newer version of the pack as the candidate. Requires a pinned version in spec.promptPackRef.
                      type: object
                      required: [promptPackChannel]
                      properties:
                        promptPackChannel:
                          description: The release channel to watch.
                          type: string
                          enum: [stable, prerelease]
                mode:
                  description: The interaction mode. An agent handles conversations, and a function handles individual requests.
                  type: string
                  enum: [agent, function]
                  default: agent
                facades:
                  description: The protocols that the agent serves. At most one facade of each type is allowed.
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
                        description: The protocol that the facade serves.
                        type: string
                        enum: [websocket, a2a, rest, mcp, custom]
                        default: websocket
                      port: { type: integer, format: int32, minimum: 1, maximum: 65535, default: 8080, description: The port that the agent's Service exposes. }
                      handler: { type: string, enum: [echo, demo, runtime], default: runtime, description: The handler that responds to requests. }
                      image: { type: string, description: Overrides the default facade image. }
                      drainTimeout: { type: string, description: How long a terminating pod continues to serve in-flight requests. }
                      clientToolTimeout: { type: string, description: "How long a turn waits for the result of a client-side tool, such as 60s." }
                      managementPlane: { type: boolean, description: Whether the facade exposes an internal port for the Omnia dashboard. Defaults to true. }
                      expose: { type: object, x-kubernetes-preserve-unknown-fields: true, description: Requests an HTTPRoute from the Omnia operator. Serin does not create a route from this field. }
                      extraEnv: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true }, description: Extra environment variables to set in the facade container. Only the main facade's variables are used. }
                      a2a:
                        description: Settings for an a2a facade.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          enabled: { type: boolean, description: Ignored by Serin. An a2a facade is always enabled. }
                          port: { type: integer, format: int32, default: 9999, description: The port that serves A2A alongside a WebSocket facade. }
                          taskTTL: { type: string, default: 1h, description: How long a finished task is retained. }
                          conversationTTL: { type: string, default: 30m, description: How long an idle conversation is retained. }
                          taskStore:
                            description: The storage backend for tasks.
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            properties:
                              type: { type: string, enum: [memory, redis], default: memory, description: "The backend type. With memory, tasks are lost on restart." }
                              redisURL: { type: string, description: The Redis URL. }
                              redisSecretRef: { type: object, x-kubernetes-preserve-unknown-fields: true, description: A Secret whose url key contains the Redis URL. Takes precedence over redisURL. }
                          agentCard: { type: object, x-kubernetes-preserve-unknown-fields: true, description: "The agent card, which describes this agent to other agents." }
                          clients: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true }, description: The other agents that this agent calls. Each entry specifies an AgentRuntime or a URL. }
                      mcp:
                        description: Settings for an mcp facade.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          enabled: { type: boolean, description: Ignored by Serin. An mcp facade is always enabled. }
                          port: { type: integer, format: int32, minimum: 1, maximum: 65535, description: The MCP port. Defaults to 9998. }
                inputSchema: { type: object, x-kubernetes-preserve-unknown-fields: true, description: The JSON Schema for requests in function mode. }
                outputSchema: { type: object, x-kubernetes-preserve-unknown-fields: true, description: The JSON Schema for responses in function mode. }
                outputFormat: { type: string, enum: [text, json, json_schema], description: The response format in function mode. }
                framework:
                  description: The agent framework, which determines the runtime image.
                  type: object
                  required: [type]
                  x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-validations:
                    - rule: "!has(self.standalone) || (self.type == 'custom' && has(self.image) && self.image != '')"
                      message: spec.framework.standalone requires the type 'custom' and an image
                  properties:
                    type: { type: string, enum: [promptkit, langchain, custom], default: promptkit, description: The framework type. Only promptkit has a default image. }
                    image: { type: string, description: Overrides the default runtime image. }
                    version: { type: string, description: The framework version. Does not affect which image is used. }
                    standalone: # not in Omnia
                      description: Runs the image as the pod's only container. The container must serve HTTP on the facade's port.
                      type: object
                      required: [healthPath]
                      properties:
                        healthPath:
                          description: The health check path. A GET request must return status 200 while the container is able to serve.
                          type: string
                          maxLength: 1024
                          pattern: '^/[!-~]*$'
                        command: { type: array, items: { type: string }, description: Overrides the image's ENTRYPOINT. }
                        args: { type: array, items: { type: string }, description: Overrides the image's CMD. }
                        metricsPort:
                          description: The Prometheus metrics port. Defaults to the facade's port if only metricsPath is set.
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 65535
                        metricsPath:
                          description: The Prometheus metrics path. Defaults to /metrics if only metricsPort is set.
                          type: string
                          maxLength: 1024
                          pattern: '^/[!-~]*$'
                context:
                  description: The storage backend for conversations.
                  type: object
                  required: [type]
                  x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-validations:
                    - rule: self.type == 'memory' || has(self.storeRef)
                      message: spec.context.storeRef is required when context.type is 'redis'
                  properties:
                    type: { type: string, enum: [memory, redis], default: memory, description: "The backend type. With memory, conversations are not shared between pods." }
                    ttl: { type: string, default: 24h, description: How long a conversation is retained. }
                    storeRef: { type: object, x-kubernetes-map-type: atomic, x-kubernetes-preserve-unknown-fields: true, description: A Secret whose url key contains the Redis URL. }
                runtime:
                  description: Settings for the agent's pods.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    replicas:
                      description: The total number of pods, including candidate pods. Ignored if autoscaling is enabled.
                      type: integer
                      format: int32
                      minimum: 0
                      # Two pods on each node of the largest cluster that Kubernetes supports.
                      maximum: 10000
                      default: 1
                    minAvailable: # not in Omnia
                      description: >-
                        The `minAvailable` of the agent's PodDisruptionBudget. Defaults to half of the replicas, with a minimum of 1. No
                        budget is created for an agent with one pod.
                      type: integer
                      format: int32
                      minimum: 0
                    autoscaling:
                      description: >-
                        Configures an autoscaler for the agent's total replica count. Serin divides the replicas between stable and
                        candidate.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        enabled: { type: boolean, default: false, description: Whether Serin creates the autoscaler. }
                        type: { type: string, enum: [hpa, keda], default: hpa, description: "The autoscaler to create, either a HorizontalPodAutoscaler or a KEDA ScaledObject." }
                        minReplicas: { type: integer, format: int32, minimum: 0, maximum: 10000, default: 1, description: The minimum number of pods. Only KEDA can scale to 0. }
                        maxReplicas: { type: integer, format: int32, minimum: 1, maximum: 10000, default: 100, description: The maximum number of pods. }
                        scaleDownStabilizationSeconds: { type: integer, format: int32, default: 300, description: How long the load must stay low before the agent is scaled down. Applies only to hpa. }
                        targetCPUUtilizationPercentage: { type: integer, format: int32, default: 90, description: "The average CPU utilization target, as a percentage of the requested CPU. Applies only to hpa." }
                        targetMemoryUtilizationPercentage: { type: integer, format: int32, default: 70, description: "The average memory utilization target, as a percentage of the requested memory. Applies only to hpa." }
                        keda:
                          description: Settings for the keda autoscaler type.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            cooldownPeriod: { type: integer, format: int32, default: 300, description: The number of seconds without an active trigger before KEDA scales to 0. }
                            pollingInterval: { type: integer, format: int32, default: 30, description: The number of seconds between trigger checks. }
                            connectionThreshold: { type: integer, format: int32, description: The default trigger's target number of open connections per pod. Defaults to 200. }
                            triggers: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true }, description: "The scaling triggers, in the same format as in a ScaledObject. The default trigger counts open connections." }
                    resources:
                      description: The compute resources of the runtime container.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        requests: { type: object, x-kubernetes-preserve-unknown-fields: true, description: "The resource requests, in the same format as in a container spec." }
                        limits: { type: object, x-kubernetes-preserve-unknown-fields: true, description: The container's resource limits. }
                        claims: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true }, description: The resource claims that the container uses. }
                    nodeSelector: { type: object, x-kubernetes-preserve-unknown-fields: true, description: The node labels required to schedule the pods. }
                    affinity: { type: object, x-kubernetes-preserve-unknown-fields: true, description: "The pods' affinity rules, in the same format as in a pod spec." }
                    tolerations: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true }, description: The pods' tolerations for node taints. }
                    extraEnv: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true }, description: Extra environment variables to set in the runtime container or your own container. }
                    volumes: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true }, description: Additional pod volumes. Serin rejects hostPath volumes. }
                    volumeMounts: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true }, description: Extra volumes to mount in the runtime container or your own container. }
                podOverrides:
                  description: Fields to add to the pods.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    serviceAccountName: { type: string, description: Overrides the pods' ServiceAccount. The source's settings must allow this ServiceAccount. }
                    priorityClassName: { type: string, description: The PriorityClass of the pods. }
                    enableServiceLinks: # not in Omnia
                      description: >-
                        Whether the containers receive environment variables for the Services in the namespace. Defaults to false for a
                        standalone agent, and to true otherwise.
                      type: boolean
                    labels: { type: object, x-kubernetes-preserve-unknown-fields: true, description: Additional pod labels. }
                    annotations: { type: object, x-kubernetes-preserve-unknown-fields: true, description: Additional pod annotations. }
                    nodeSelector: { type: object, x-kubernetes-preserve-unknown-fields: true, description: Additional node labels required to schedule the pods. }
                    tolerations: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true }, description: Additional tolerations for node taints. }
                    imagePullSecrets: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true }, description: The Secrets that contain image registry credentials. }
                    extraEnv: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true }, description: Extra environment variables to set in the containers. }
                    extraEnvFrom: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true }, description: ConfigMaps and Secrets whose keys become environment variables in the containers. }
                    extraVolumes: { x-kubernetes-preserve-unknown-fields: true, description: Additional pod volumes. Serin rejects hostPath volumes. }
                    extraVolumeMounts: { x-kubernetes-preserve-unknown-fields: true, description: Extra volumes to mount in the containers. }
                extraPodAnnotations:
                  description: Annotations to set on the pods.
                  type: object
                  additionalProperties: { type: string }
                serviceGroup:
                  type: string
                  default: default
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                  maxLength: 63
                  description: The group of shared services that the agent uses.
                console:
                  description: Settings for the chat console in the Omnia dashboard.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    maxFiles: { type: integer, format: int32, default: 5, description: The maximum number of attachments per message. }
                    maxFileSize: { type: integer, format: int64, default: 10485760, description: "The maximum size of an attachment, in bytes." }
                    allowedAttachmentTypes: { type: array, items: { type: string }, description: "The MIME types allowed for attachments, such as image/png." }
                    allowedExtensions: { type: array, items: { type: string }, description: The file extensions allowed for attachments whose MIME type the browser cannot determine. }
                    mediaRequirements: { type: object, x-kubernetes-preserve-unknown-fields: true, description: The provider's requirements for each media type. }
                duplex:
                  description: Settings for voice conversations. Applies to Omnia's images.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    enabled: { type: boolean, description: Whether voice conversations are enabled. }
                    mode: { type: string, default: audio, description: The type of media to stream. }
                    audio: { type: object, x-kubernetes-preserve-unknown-fields: true, description: The audio format that the runtime requires. }
                evals:
                  description: Settings for session evaluations. Applies to Omnia's images.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    enabled: { type: boolean, description: Whether sessions are evaluated. }
                    inline: { type: object, x-kubernetes-preserve-unknown-fields: true, description: The evaluation groups that run inside the runtime. }
                    worker: { type: object, x-kubernetes-preserve-unknown-fields: true, description: The evaluation groups that run in an eval worker. }
                    podOverrides: { type: object, x-kubernetes-preserve-unknown-fields: true, description: Fields that the Omnia operator adds to the eval worker pods. Serin does not add these fields. }
                    rateLimit:
                      description: Limits on the load that evaluations generate.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        maxConcurrentJudgeCalls: { type: integer, format: int32, default: 5, description: The limit on concurrent calls to a judge. }
                        maxEvalsPerSecond: { type: integer, format: int32, default: 50, description: The limit on evaluations per second. }
                    sampling:
                      description: The sampling rates for evaluations.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        defaultRate: { type: integer, format: int32, default: 100, description: The percentage of evaluations to run. }
                        extendedRate: { type: integer, format: int32, default: 10, description: The percentage of model-based evaluations to run. }
                    sessionCompletion:
                      description: Determines when a session is considered complete.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        inactivityTimeout: { type: string, default: 5m, description: The period without messages after which a session ends. }
                externalAuth:
                  description: The client authentication methods for Omnia's facade. If no method is set, the facade rejects all clients.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    clientKeys:
                      description: >-
                        Accepts client keys that Omnia has stored in Secrets. Setting this field allows the pods to read all Secrets in the
                        namespace.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        defaultRole: { type: string, default: viewer, description: The role assigned to a key without claims. }
                        trustEndUserHeader: { type: boolean, description: Whether a client may identify its end user in the X-End-User-Id header. }
                    oidc: { type: object, x-kubernetes-preserve-unknown-fields: true, description: Accepts tokens from an OIDC issuer. }
                    edgeTrust: { type: object, x-kubernetes-preserve-unknown-fields: true, description: Trusts the user identity in the request headers without verifying it. The agent must be reachable only through an authenticating proxy. }
                media:
                  description: Settings for files in conversations. Applies to Omnia's images.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    basePath: { type: string, default: /etc/omnia/media, description: The directory that contains the files referenced by the mock provider's responses. }
                    storage:
                      description: The storage backend for uploaded files.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        type: { type: string, enum: [none, local, s3, gcs, azure], default: none, description: The backend type. }
                        local: { type: object, x-kubernetes-preserve-unknown-fields: true, description: Settings for a directory in the pod. }
                        s3: { type: object, x-kubernetes-preserve-unknown-fields: true, description: Settings for an S3 bucket. }
                        gcs: { type: object, x-kubernetes-preserve-unknown-fields: true, description: Settings for Google Cloud Storage. }
                        azure: { type: object, x-kubernetes-preserve-unknown-fields: true, description: Settings for Azure Blob Storage. }
                        secretRef: { type: object, x-kubernetes-preserve-unknown-fields: true, description: A Secret that contains the S3 or Azure credentials. }
                        defaultTTL: { type: string, description: How long a file is retained. }
                        downloadURLTTL: { type: string, description: How long a download URL is valid. }
                        uploadURLTTL: { type: string, description: How long an upload URL is valid. }
                        maxFileSizeBytes: { type: integer, format: int64, description: "The size limit for a file, in bytes." }
                memory: { type: object, x-kubernetes-preserve-unknown-fields: true, description: Settings for memory that persists across sessions. Applies to Omnia's images. }
                privacyPolicyRef: { type: object, x-kubernetes-map-type: atomic, x-kubernetes-preserve-unknown-fields: true, description: A reference to an Omnia SessionPrivacyPolicy in the agent's namespace. }
            status:
              description: The observed state of the agent.
              type: object
              x-kubernetes-preserve-unknown-fields: true
              properties:
                phase: { type: string, enum: [Pending, Running, Failed], description: "The agent's phase, which is Running if at least one stable or candidate pod is ready." }
                observedGeneration: { type: integer, format: int64, description: The generation of the spec that this status describes. }
                activeVersion: { type: string, description: The stable version of the prompt pack. }
                serviceEndpoint: { type: string, description: The address of the agent inside the cluster. }
                replicas:
                  description: The replica counts of the stable version.
                  type: object
                  required: [desired, ready, available]
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    desired: { type: integer, format: int32, description: The Deployment's desired number of pods. }
                    ready: { type: integer, format: int32, description: The number of ready pods. }
                    available: { type: integer, format: int32, description: The number of available pods. }
                conditions:
                  description: The conditions of the agent.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type: { type: string, maxLength: 316, description: "The condition type, such as Ready." }
                      status: { type: string, enum: ["True", "False", Unknown], description: The status of the condition. }
                      observedGeneration: { type: integer, format: int64, minimum: 0, description: The generation of the spec that the condition describes. }
                      lastTransitionTime: { type: string, format: date-time, description: The time when the condition's status last changed. }
                      reason: { type: string, minLength: 1, maxLength: 1024, description: A one-word identifier of the reason for the status. }
                      message: { type: string, maxLength: 32768, description: A human-readable explanation of the status. }
                rollout:
                  description: The status of the current or most recent rollout.
                  type: object
                  properties:
                    active: { type: boolean, description: Whether a rollout is in progress. }
                    promoting: { type: boolean, description: Whether the stable Deployment is being updated to the candidate. }
                    currentStep: { type: integer, format: int32, description: The zero-based index of the current step. }
                    currentWeight: { type: integer, format: int32, description: "The desired traffic weight of the candidate, as a percentage." }
                    stableVersion: { type: string, description: The stable version. }
                    candidateVersion: { type: string, description: The version of the candidate. }
                    startedAt: { type: string, description: The time when the rollout started. }
                    stepStartedAt: { type: string, description: The time when the current step started. }
                    message: { type: string, description: The progress of the rollout. }
                    waitsFor:
                      description: Describes what the agent is waiting for. Not set while the agent is idle.
                      type: object
                      properties:
                        reason: { type: string, description: "The reason for waiting. One of Pods, Routes, Connections, Pause, Resume, Measurements, MetricValue, Undecided, Freeze, EarlierStage, Git, Suspension, Commit, Review, Problem or State. Future releases may add values." }
                        what: { type: string, description: A human-readable description of the reason for waiting. }
                        needsPerson: { type: boolean, description: Whether manual intervention is required to continue. }
                        until: { type: string, description: The time when the pause or freeze ends. }
                        problem: { type: string, description: The reason why a metric has no value. }
                        maxSamples: { type: object, additionalProperties: { type: integer }, description: The `maxSamples` value of the metrics that are still collecting samples. }
                    trafficWeightEnforced: { type: boolean, description: Whether a mesh or gateway enforces the exact traffic weight. }
                    trafficRoutingMode: { type: string, description: The traffic routing mode. }
                    analysis: { type: object, x-kubernetes-preserve-unknown-fields: true, description: Measurements of the current analysis step. }
                details:
                  description: Machine-readable facts behind the messages. Serin's commands read this field.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
