# When kustomize gives an object a hash or a prefix, it also changes these references to it.
nameReference:
  - kind: ConfigMap
    fieldSpecs:
      - { kind: PromptPack, path: spec/source/configMapRef/name }
      - { kind: RolloutAnalysis, path: spec/metrics/provider/conversation/testsFrom/configMap }
  - kind: Provider
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/providers/providerRef/name }
      - { kind: AgentRuntime, path: spec/rollout/candidate/providerRefs/providerRef/name }
      - { kind: RolloutAnalysis, path: spec/metrics/provider/conversation/judge/providerRef/name }
  - kind: ToolRegistry
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/toolRegistryRef/name }
      - { kind: AgentRuntime, path: spec/rollout/candidate/toolRegistryRef/name }
  - kind: RolloutAnalysis
    fieldSpecs:
      - { kind: AgentRuntime, path: spec/rollout/steps/analysis/templateName }
      - { kind: AgentRuntime, path: spec/rollout/backgroundAnalysis/templateName }
