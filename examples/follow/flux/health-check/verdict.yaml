# apps/assistant/verdict.yaml. It needs ../../verdict-role.yaml. Flux applies a Job after Deployments and ConfigMaps.
# Do not set `ttlSecondsAfterFinished`: Flux counts a deleted Job as healthy.
apiVersion: batch/v1
kind: Job
metadata:
  name: assistant-verdict
  annotations: { kustomize.toolkit.fluxcd.io/force: enabled } # replaces the Job when its template changes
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
      # This name gets a new hash in each release, so Flux never reads the result of the previous Job.
      volumes: [{ name: release, configMap: { name: assistant-release } }]
