apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: assistant
spec:
  runtime:
    replicas: 4
  rollout:
    # A version starts here only after staging has promoted it, and has run it for this long.
    after:
      cluster: staging
      namespace: shop-staging
      soak: 2h
