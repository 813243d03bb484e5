# Tells kustomize the images and the references of these resources. Name it in `configurations`.
replicas:
  - { kind: AgentRuntime, path: spec/runtime/replicas, create: true }
images:
  - { kind: AgentRuntime, path: spec/framework/image }
  - { kind: AgentRuntime, path: spec/facades/image }
nameReference:
  - kind: AgentRuntime
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/facades/a2a/clients/agentRuntimeRef/name }
  - kind: ConfigMap
    version: v1
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/facades/extraEnv/valueFrom/configMapKeyRef/name }
      - { kind: AgentRuntime, path: spec/runtime/extraEnv/valueFrom/configMapKeyRef/name }
      - { kind: AgentRuntime, path: spec/podOverrides/extraEnv/valueFrom/configMapKeyRef/name }
      - { kind: AgentRuntime, path: spec/evals/podOverrides/extraEnv/valueFrom/configMapKeyRef/name }
      - { kind: AgentRuntime, path: spec/podOverrides/extraEnvFrom/configMapRef/name }
      - { kind: AgentRuntime, path: spec/evals/podOverrides/extraEnvFrom/configMapRef/name }
      - { kind: AgentRuntime, path: spec/runtime/volumes/configMap/name }
      - { kind: AgentRuntime, path: spec/runtime/volumes/projected/sources/configMap/name }
      - { kind: AgentRuntime, path: spec/podOverrides/extraVolumes/configMap/name }
      - { kind: AgentRuntime, path: spec/podOverrides/extraVolumes/projected/sources/configMap/name }
      - { kind: AgentRuntime, path: spec/evals/podOverrides/extraVolumes/configMap/name }
      - { kind: AgentRuntime, path: spec/evals/podOverrides/extraVolumes/projected/sources/configMap/name }
      - { kind: PromptPack, path: spec/source/configMapRef/name }
      - { kind: RolloutAnalysis, path: spec/metrics/provider/conversation/testsFrom/configMap }
  - kind: DestinationRule
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/rollout/trafficRouting/istio/destinationRule/name }
  - kind: Gateway
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/rollout/trafficRouting/gateway/parentRefs/name }
  - kind: HTTPRoute
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/rollout/trafficRouting/gateway/httpRoute/name }
  - kind: PersistentVolumeClaim
    version: v1
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/runtime/volumes/persistentVolumeClaim/claimName }
      - { kind: AgentRuntime, path: spec/podOverrides/extraVolumes/persistentVolumeClaim/claimName }
      - { kind: AgentRuntime, path: spec/evals/podOverrides/extraVolumes/persistentVolumeClaim/claimName }
  - kind: Provider
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/providers/providerRef/name }
      - { kind: AgentRuntime, path: spec/rollout/candidate/providerRefs/providerRef/name }
      - { kind: RolloutAnalysis, path: spec/metrics/provider/conversation/judge/providerRef/name }
  - kind: RolloutAnalysis
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/rollout/steps/analysis/templateName }
      - { kind: AgentRuntime, path: spec/rollout/backgroundAnalysis/templateName }
  - kind: Secret
    version: v1
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/facades/extraEnv/valueFrom/secretKeyRef/name }
      - { kind: AgentRuntime, path: spec/runtime/extraEnv/valueFrom/secretKeyRef/name }
      - { kind: AgentRuntime, path: spec/podOverrides/extraEnv/valueFrom/secretKeyRef/name }
      - { kind: AgentRuntime, path: spec/evals/podOverrides/extraEnv/valueFrom/secretKeyRef/name }
      - { kind: AgentRuntime, path: spec/podOverrides/extraEnvFrom/secretRef/name }
      - { kind: AgentRuntime, path: spec/podOverrides/imagePullSecrets/name }
      - { kind: AgentRuntime, path: spec/evals/podOverrides/extraEnvFrom/secretRef/name }
      - { kind: AgentRuntime, path: spec/evals/podOverrides/imagePullSecrets/name }
      - { kind: AgentRuntime, path: spec/runtime/volumes/secret/secretName }
      - { kind: AgentRuntime, path: spec/runtime/volumes/projected/sources/secret/name }
      - { kind: AgentRuntime, path: spec/runtime/volumes/csi/nodePublishSecretRef/name }
      - { kind: AgentRuntime, path: spec/podOverrides/extraVolumes/secret/secretName }
      - { kind: AgentRuntime, path: spec/podOverrides/extraVolumes/projected/sources/secret/name }
      - { kind: AgentRuntime, path: spec/podOverrides/extraVolumes/csi/nodePublishSecretRef/name }
      - { kind: AgentRuntime, path: spec/evals/podOverrides/extraVolumes/secret/secretName }
      - { kind: AgentRuntime, path: spec/evals/podOverrides/extraVolumes/projected/sources/secret/name }
      - { kind: AgentRuntime, path: spec/evals/podOverrides/extraVolumes/csi/nodePublishSecretRef/name }
      - { kind: AgentRuntime, path: spec/context/storeRef/name }
      - { kind: AgentRuntime, path: spec/media/storage/secretRef/name }
      - { kind: AgentRuntime, path: spec/facades/a2a/taskStore/redisSecretRef/name }
      - { kind: AgentRuntime, path: spec/facades/a2a/clients/authentication/secretRef/name }
      - { kind: Provider, path: spec/credential/secretRef/name }
      - { kind: Provider, path: spec/auth/credentialsSecretRef/name }
      - { kind: ToolRegistry, path: spec/handlers/auth/secretRef/name }
      - { kind: ToolRegistry, path: spec/handlers/httpConfig/authSecretRef/name }
      - { kind: ToolRegistry, path: spec/handlers/openAPIConfig/authSecretRef/name }
      - { kind: RolloutAnalysis, path: spec/metrics/provider/conversation/secretRef/name }
  - kind: ServiceAccount
    version: v1
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/podOverrides/serviceAccountName }
      - { kind: AgentRuntime, path: spec/evals/podOverrides/serviceAccountName }
  - kind: SessionPrivacyPolicy
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/privacyPolicyRef/name }
  - kind: ToolRegistry
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/toolRegistryRef/name }
      - { kind: AgentRuntime, path: spec/rollout/candidate/toolRegistryRef/name }
  - kind: VirtualService
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/rollout/trafficRouting/istio/virtualService/name }
