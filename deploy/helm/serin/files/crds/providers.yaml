# Provider: a model, and how to reach it. Unknown fields are preserved, because the pods of an agent may be newer than Serin.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: providers.omnia.altairalabs.ai
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false
spec:
  group: omnia.altairalabs.ai
  scope: Namespaced
  names:
    kind: Provider
    listKind: ProviderList
    plural: providers
    singular: provider
    shortNames: [prov]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: { status: {} }
      additionalPrinterColumns:
        - { name: Type, type: string, jsonPath: .spec.type }
        - { name: Model, type: string, jsonPath: .spec.model }
        - { name: Age, type: date, jsonPath: .metadata.creationTimestamp }
      schema:
        openAPIV3Schema:
          description: A model that agents can use.
          type: object
          required: [spec]
          properties:
            apiVersion: { type: string }
            kind: { type: string }
            metadata: { type: object }
            spec:
              description: The model, its server and its credentials.
              type: object
              x-kubernetes-preserve-unknown-fields: true
              required: [type]
              x-kubernetes-validations:
                - rule: "has(self.model) && self.model != '' || self.type == 'mock'"
                  message: set spec.model; only the type mock works without it
                - rule: >-
                    self.type in {
                    'llm': ['claude', 'gemini', 'mock', 'ollama', 'openai', 'vllm'],
                    'embedding': ['gemini', 'ollama', 'openai', 'voyageai'],
                    'tts': ['cartesia', 'elevenlabs', 'openai'],
                    'stt': ['openai'], 'image': ['imagen'], 'inference': ['huggingface']}[self.role]
                  message: >-
                    spec.type does not fit spec.role: llm has claude, gemini, mock, ollama, openai and vllm; embedding has gemini,
                    ollama, openai and voyageai; tts has cartesia, elevenlabs and openai; stt has openai; image has imagen;
                    inference has huggingface
                - rule: >-
                    (self.role == 'embedding' || !has(self.embedding)) && (self.role == 'stt' || !has(self.stt)) &&
                    (self.role == 'tts' || !has(self.tts))
                  message: spec.embedding, spec.stt and spec.tts each need the spec.role of the same name
                - rule: >-
                    !has(self.platform) || self.role in ['embedding', 'llm'] && self.type in {
                    'azure': ['claude', 'openai'], 'bedrock': ['claude', 'openai'], 'vertex': ['claude', 'gemini']}[self.platform.type]
                  message: >-
                    spec.platform does not have this model: azure and bedrock have claude and openai, and vertex has claude and
                    gemini, in the roles llm and embedding
                - rule: "has(self.auth) ? has(self.platform) : !has(self.platform)"
                  message: set both spec.platform and spec.auth, or neither
                - rule: >-
                    !has(self.auth) || !has(self.platform) || self.auth.type == 'workloadIdentity' || self.auth.type == {
                    'azure': 'servicePrincipal', 'bedrock': 'accessKey', 'vertex': 'serviceAccount'}[self.platform.type]
                  message: >-
                    spec.auth.type must be workloadIdentity, or servicePrincipal on azure, accessKey on bedrock, or serviceAccount
                    on vertex
              properties:
                type:
                  description: The API of the model. Use openai for each server with an OpenAI-compatible API.
                  type: string
                  enum: [cartesia, claude, elevenlabs, gemini, huggingface, imagen, mock, ollama, openai, vllm, voyageai]
                role: { type: string, enum: [llm, embedding, tts, stt, image, inference], default: llm, description: What the model is for. }
                model: { type: string, description: The name of the model on its server. }
                baseURL: { type: string, description: The address of the server. The default is that of the vendor. }
                headers:
                  description: More HTTP headers for each request.
                  type: object
                  additionalProperties: { type: string }
                capabilities:
                  description: What the model can do.
                  type: array
                  items: { type: string, enum: [audio, documents, duplex, json, streaming, text, tools, video, vision] }
                credential:
                  description: Where the API key is.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-validations:
                    - rule: "has(self.secretRef) ? !has(self.envVar) && !has(self.filePath) : !has(self.envVar) || !has(self.filePath)"
                      message: secretRef, envVar and filePath are mutually exclusive
                  properties:
                    secretRef: &secret
                      description: A Secret in the same namespace.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      required: [name]
                      properties:
                        name: { type: string, minLength: 1, description: The name of the Secret. }
                        key: { type: string, description: "The key in the Secret. The default depends on the type, such as OPENAI_API_KEY." }
                    envVar: { type: string, pattern: "^[A-Za-z_][A-Za-z0-9_]*$", description: A variable of the agent's container. }
                    filePath: { type: string, pattern: ^/, description: The absolute path of a file in the agent's container. }
                platform:
                  description: The cloud that runs the model in place of its vendor.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  required: [type]
                  x-kubernetes-validations:
                    - rule: "has(self.endpoint) && self.endpoint != '' || self.type != 'azure'"
                      message: azure needs an endpoint
                    - rule: "has(self.project) && self.project != '' || self.type != 'vertex'"
                      message: vertex needs a project
                  properties:
                    type: { type: string, enum: [azure, bedrock, vertex], description: The service of the cloud. }
                    region: { type: string, description: "The region, for bedrock and vertex." }
                    project: { type: string, description: "The project, for vertex." }
                    endpoint: { type: string, description: The address of the service. }
                auth:
                  description: How the agent signs in to the platform.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  required: [type]
                  x-kubernetes-validations:
                    - rule: "has(self.credentialsSecretRef) != (self.type == 'workloadIdentity')"
                      message: workloadIdentity has no credentialsSecretRef, and each other type needs one
                  properties:
                    type: { type: string, enum: [workloadIdentity, accessKey, serviceAccount, servicePrincipal], description: The kind of credentials. }
                    credentialsSecretRef: *secret
                    roleArn: { type: string, description: "The IAM role of the agent, for bedrock." }
                    serviceAccountEmail: { type: string, description: "The Google account of the agent, for vertex." }
                defaults:
                  description: Parameters of the requests to the model.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    temperature: { type: string, description: 'The sampling temperature, such as "0.2".' }
                    topP: { type: string, description: 'The share of likely tokens to sample from, such as "0.95".' }
                    maxTokens: { type: integer, format: int32, description: "The longest answer, in tokens." }
                    contextWindow: { type: integer, format: int32, description: The number of tokens above which a conversation is shortened. }
                    truncationStrategy: { type: string, enum: [sliding, summarize, custom], default: sliding, description: How a conversation is shortened. }
                    requestTimeout: { type: string, description: "The time limit of a request without streaming, such as 45s." }
                    streamIdleTimeout: { type: string, description: "The longest silence in a streamed answer, such as 1m." }
                pricing:
                  description: 'Prices of 1000 tokens, such as "0.002".'
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    inputCostPer1K: { type: string, description: The price of input. }
                    cachedCostPer1K: { type: string, description: The price of input from the cache. }
                    outputCostPer1K: { type: string, description: The price of output. }
                embedding:
                  description: Settings of the role embedding.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    dimensions: { type: integer, format: int32, minimum: 1, maximum: 4096, description: The length of a vector. }
                    distance: { type: string, enum: [cosine, dot, l2], description: How vectors are compared. }
                stt:
                  description: Settings of the role stt, speech to text.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    language: { type: string, pattern: "^[a-z]{2}(-[A-Z]{2})?$", description: "The spoken language, such as nl or pt-BR." }
                    sampleRate: &sampleRate { type: integer, format: int32, minimum: 8000, maximum: 48000, description: Samples per second. }
                tts:
                  description: Settings of the role tts, text to speech.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    voice: { type: string, description: The name or id of the voice. }
                    format: { type: string, enum: [flac, mp3, opus, pcm, wav], description: The format of the audio. }
                    sampleRate: *sampleRate
                    audioFiles: { type: array, items: { type: string }, description: Recordings that a mock plays. }
            status:
              description: Empty, unless the Omnia operator runs in the cluster.
              type: object
              x-kubernetes-preserve-unknown-fields: true
