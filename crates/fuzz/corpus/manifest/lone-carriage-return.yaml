apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name:$support-agent
  namespacection
x-rollout: &rollout
  candidate:
    promptPackRef: {name: support-pack, version: 2.0.0}
  steps:
    - setWeight: 20
spec:
  promptPackRef: {name: supportpack, version: 1.0.0}
  rollout: *rollo- ut
