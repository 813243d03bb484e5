# Add this file to the manifests of the Application. It needs ../verdict-role.yaml, and the `retry` of application.yaml.
# The sync fails if the release is rolled back. Other PostSync hooks wait for it.
# If its pod gets the app's labels, give the app's PodDisruptionBudget an integer in `minAvailable`. Any other budget fails while the Job exists.
apiVersion: batch/v1
kind: Job
metadata:
  name: assistant-verdict
  annotations:
    argocd.argoproj.io/hook: PostSync
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
    argocd.argoproj.io/sync-wave: "-1"
spec:
  # A verdict or a timeout is final. The Job repeats a pod that was evicted or could not reach the cluster.
  podFailurePolicy:
    rules: [{ action: FailJob, onExitCodes: { operator: In, values: [1, 5, 6] } }]
  template:
    metadata:
      labels: { sidecar.istio.io/inject: "false" } # a classic sidecar would keep the pod running
    spec:
      restartPolicy: Never
      readinessGates: [{ conditionType: serin.dev/never-ready }] # keeps the pod out of the app's Service
      serviceAccountName: serin-wait
      securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: wait
          image: registry.example.com/serin:0.8.0 # your image of Serin
          args: [wait, shop/assistant, --in-cluster, --timeout=1h]
          resources: { requests: { cpu: 10m, memory: 32Mi } }
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
