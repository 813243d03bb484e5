apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support-agent
  namespace: production
spec:
  promptPackRef:
    name: support-pack
    version: 1.0.0	# a tab before this comment
  extra: "a	b	c"
  block: |
    	a tab first
    candidate: not this
  rollout:
    candidateGGGGGGGGGGGGGGGGGGG:
      promptPackRef:
        name: support-pack
        version: "2.0.0"
    steps:
      - setWeight: 20
      - pause: {duration: 5m}
