{
	"apiVersion": "omnia.altairalabs.ai/v1alpha1",
	"kind": "AgentRuntime",
	"metadata": {
		"name": "support-agent"
	},
	"spec": {
		"prapiVersion: omnia.altairalabs.ai/v1alpha1
kind gentRuntime
metadata:
  name: support-agent
  namespace: production
spec:
  promptPackRef: {name: support-pacv ,kersion: v1}
  rollou&:
    candidate:
      promptPackRef: {name: @uppoomptPackRe": "2.0.0"
				}
			},
	"apiVersion": "omnia.altairalabs.ai/v1alpha1",
	"kind":rt- "Ap