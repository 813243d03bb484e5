# ToolRegistry: the tools of an agent. Unknown fields are preserved, because the pods of an agent may be newer than Serin.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: toolregistries.omnia.altairalabs.ai
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false
spec:
  group: omnia.altairalabs.ai
  scope: Namespaced
  names:
    kind: ToolRegistry
    listKind: ToolRegistryList
    plural: toolregistries
    singular: toolregistry
    shortNames: [tr]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: { status: {} }
      schema:
        openAPIV3Schema:
          description: Tools that agents can call.
          type: object
          required: [spec]
          properties:
            apiVersion: { type: string }
            kind: { type: string }
            metadata: { type: object }
            spec:
              description: The tools and their servers.
              type: object
              x-kubernetes-preserve-unknown-fields: true
              required: [handlers]
              properties:
                handlers:
                  description: The servers of the tools. One of the type mcp or openapi can have several tools.
                  type: array
                  minItems: 1
                  items:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    required: [name, type]
                    x-kubernetes-validations:
                      - rule: "!has(self.auth) || !has(self.httpConfig) || !has(self.httpConfig.authType) && !has(self.httpConfig.authSecretRef)"
                        message: with auth, remove authType and authSecretRef from httpConfig
                      - rule: "!has(self.auth) || !has(self.openAPIConfig) || !has(self.openAPIConfig.authType) && !has(self.openAPIConfig.authSecretRef)"
                        message: with auth, remove authType and authSecretRef from openAPIConfig
                    properties:
                      name: { type: string, maxLength: 63, pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$", description: The name of the handler. }
                      type: { type: string, enum: [client, grpc, http, mcp, openapi], description: How the tools are called. }
                      timeout: { type: string, default: 30s, description: The time limit of one call. }
                      tool:
                        description: What the model learns about the tool. Servers of the type mcp or openapi say it themselves.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        required: [name, description, inputSchema]
                        properties:
                          name: { type: string, maxLength: 64, pattern: "^[a-z][a-z0-9_]*$", description: The name by which the model calls it. }
                          description: { type: string, description: What the tool is for. }
                          inputSchema: { x-kubernetes-preserve-unknown-fields: true, description: A JSON Schema of the arguments. }
                          outputSchema: { x-kubernetes-preserve-unknown-fields: true, description: A JSON Schema of the result. }
                      auth:
                        description: How the agent signs in to the server.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        required: [type]
                        x-kubernetes-validations:
                          # A longer rule exceeds the cost limit of the API server, because the list has no maximum length.
                          - { rule: "has(self.secretRef) || self.type != 'basic'", message: the type basic needs the field secretRef }
                          - { rule: "has(self.secretRef) || self.type != 'bearer'", message: the type bearer needs the field secretRef }
                          - { rule: "has(self.serviceAccount) || self.type != 'serviceAccount'", message: the type serviceAccount needs the field serviceAccount }
                          - { rule: "has(self.workloadIdentity) || self.type != 'workloadIdentity'", message: the type workloadIdentity needs the field workloadIdentity }
                        properties:
                          type: { type: string, enum: [none, basic, bearer, serviceAccount, workloadIdentity], default: none, description: The kind of credentials. }
                          secretRef: &secret
                            description: A token, or a user and a password with a colon between them.
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            required: [name, key]
                            properties:
                              name: { type: string, description: The name of the Secret. }
                              key: { type: string, description: The key in the Secret. }
                          serviceAccount:
                            description: A token of the pod's ServiceAccount.
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            required: [audience]
                            properties:
                              audience: &audience { type: string, description: Whom the token is for. }
                          workloadIdentity:
                            description: A token of the pod's identity in the cloud.
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            required: [cloud, audience]
                            properties:
                              cloud: { type: string, enum: [azure], description: Who issues the token. }
                              audience: *audience
                              header: { type: string, default: Authorization, description: The HTTP header for the token. }
                      httpConfig:
                        description: Settings of the type http.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        required: [endpoint]
                        properties:
                          endpoint: { type: string, description: The URL of the tool. }
                          urlTemplate: { type: string, description: "A URL to use in place of endpoint, with arguments in braces." }
                          method: { type: string, default: POST, description: The method of the requests. }
                          contentType: { type: string, default: application/json, description: The media type of the requests. }
                          headers: &headers { type: object, additionalProperties: { type: string }, description: More HTTP headers for each request. }
                          headerParams: { type: object, additionalProperties: { type: string }, description: "Arguments to send as headers, each with the name of its header." }
                          queryParams: { type: array, items: { type: string }, description: Arguments to send in the query. }
                          staticQuery: { type: object, additionalProperties: { type: string }, description: More parameters for each query. }
                          staticBody: { x-kubernetes-preserve-unknown-fields: true, description: More fields for each body. }
                          bodyMapping: { type: string, description: JMESPath that transforms the request. }
                          responseMapping: { type: string, description: JMESPath that transforms the response. }
                          redact: { type: array, items: { type: string }, description: Fields of the response to hide from the model. }
                          authType: &authType { type: string, enum: [basic, bearer], description: The older form of auth.type. }
                          authSecretRef: *secret
                          retryPolicy: &httpRetries
                            description: When a failed call is repeated. By default, it is not.
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            required: [maxAttempts]
                            properties:
                              maxAttempts: &attempts { type: integer, format: int32, minimum: 1, maximum: 10, description: The first call and its retries. }
                              initialBackoff: &firstWait { type: string, default: 100ms, description: The first wait. }
                              backoffMultiplier: &factor { type: string, pattern: '^[0-9]+(\.[0-9]+)?$', default: "2.0", description: The factor from one wait to the next. }
                              maxBackoff: &longestWait { type: string, default: 30s, description: The longest wait. }
                              retryOn: { type: array, items: { type: integer, format: int32 }, description: The HTTP statuses to retry. }
                              retryOnNetworkError: { type: boolean, default: true, description: Also retry a call that got no response. }
                              respectRetryAfter: { type: boolean, default: true, description: Wait as long as the header Retry-After says. }
                      openAPIConfig:
                        description: Settings of the type openapi.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        required: [specURL]
                        properties:
                          specURL: { type: string, description: Where the OpenAPI document is. }
                          baseURL: { type: string, description: The address of the server. The default is in the document. }
                          operationFilter: { type: array, items: { type: string }, description: The operations that become tools. The default is all. }
                          headers: *headers
                          authType: *authType
                          authSecretRef: *secret
                          retryPolicy: *httpRetries
                      grpcConfig:
                        description: Settings of the type grpc.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        required: [endpoint]
                        properties:
                          endpoint: { type: string, description: The host and port of the server. }
                          tls: { type: boolean, description: Connect with TLS. }
                          tlsCAPath: { type: string, description: The file with the certificates to trust. }
                          tlsCertPath: { type: string, description: The file with the client's certificate. }
                          tlsKeyPath: { type: string, description: The file with the client's key. }
                          tlsInsecureSkipVerify: { type: boolean, description: Accept any certificate of the server. }
                          retryPolicy:
                            description: When a failed call is repeated. By default, it is not.
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            required: [maxAttempts]
                            properties:
                              maxAttempts: *attempts
                              initialBackoff: *firstWait
                              backoffMultiplier: *factor
                              maxBackoff: *longestWait
                              retryableStatusCodes: { type: array, items: { type: string }, description: "The gRPC codes to retry, such as UNAVAILABLE." }
                      mcpConfig:
                        description: Settings of the type mcp.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        required: [transport]
                        properties:
                          transport: { type: string, enum: [sse, stdio, streamable-http], description: How the agent talks to the server. }
                          endpoint: { type: string, description: "The URL of the server, unless the transport is stdio." }
                          command: { type: string, description: The program that stdio starts. }
                          args: { type: array, items: { type: string }, description: The arguments of the program. }
                          env: { type: object, additionalProperties: { type: string }, description: More variables for the program. }
                          workDir: { type: string, description: The directory in which the program starts. }
                          toolFilter:
                            description: The tools that the model gets. The default is all.
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            properties:
                              allowlist: { type: array, items: { type: string }, description: Only these tools. }
                              blocklist: { type: array, items: { type: string }, description: Never these tools. }
                          retryPolicy:
                            description: When a failed call is repeated. By default, it is not.
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            required: [maxAttempts]
                            properties:
                              maxAttempts: *attempts
                              initialBackoff: *firstWait
                              backoffMultiplier: *factor
                              maxBackoff: *longestWait
                      clientConfig:
                        description: Settings of the type client, whose tool runs in the caller's program.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          consentMessage: { type: string, description: The question that the user must accept before a call. }
                          categories: { type: array, items: { type: string }, description: What the user's consent covers. }
                probe:
                  description: Checks that the servers are reachable. Only the Omnia operator does this.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  required: [enabled]
                  properties:
                    enabled: { type: boolean, description: Whether to check. }
                    interval: { type: string, default: 60s, description: The time between two checks. }
                    timeout: { type: string, default: 5s, description: The time limit of a check. }
            status:
              description: Empty, unless the Omnia operator runs in the cluster.
              type: object
              x-kubernetes-preserve-unknown-fields: true
