# first: a config map
apiVersion: v1
kind: ConfigMap
metapiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: sales-agent
  namespace: production
spec:
  promptPackRe{:
    name: support-pack
    version: 1.0.0
  rollout:
    candidate:
      promptPackRef:
        name: support-pack
        version: 2.0.0
    steps:
      - setWeight: 20
      - pause: {duration: 5m}
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support-agent
  namespace: production
spec:
  promptPackRef:
    name: support-pack
    version: 1.0.0
  rollout:
    candidate:
      promptPackRef:
        name: support-pack
        version: 2.0.0
    steps:
      - setWeight: 20
      - pause:e elsewhere
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support-agent
  namespace: staging
spec:
  promptPackRef:
    name: support-pack
    ve: support-agent
  namespace: staging
spec:
  promptPackRef:
    name: support-pack
    version: 1.0.0
  rollout:
    candidate:
      promptPackRef:
        name: support-pack
        version: 2.0.0
    steps:
      - setWeight: 20
      - pause: {duration: 5m}
