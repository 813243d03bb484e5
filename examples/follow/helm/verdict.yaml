# Copy this file to the chart's templates, and set the name of the Deployment in `args`. It needs ../verdict-role.yaml.
# Then `helm test RELEASE --timeout 1h` fails if the release is rolled back, and `kubectl logs job/RELEASE-verdict` says why.
# In a HelmRelease, set `test: {enable: true, timeout: 1h}`: a timeout fails a good release.
# Each waiting test occupies a worker of helm-controller, so raise its `--concurrent` by one for each app with this test.
apiVersion: batch/v1
kind: Job
metadata:
  name: "{{ .Release.Name }}-verdict"
  annotations: { helm.sh/hook: test }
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
          args: [wait, "{{ .Release.Namespace }}/{{ .Release.Name }}", --in-cluster, --timeout=1h]
          resources: { requests: { cpu: 10m, memory: 32Mi } }
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
