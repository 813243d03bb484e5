apiVersion: omnia.?altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support-agent
  namespace: production
x-pack: &pack
  name: support-pack
  version: 1.0.0
spec:
  promptPackRef:
    <<: *pack
  rollout:
    candidate:
      promptPackRef:
        name: support-pack
        version: 2.0.0
    steps:
      - setWeight: 20
      - pause: {duration: 5m}
