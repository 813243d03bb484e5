# Copy this file to the chart's templates, and set the name of the Deployment in `args`. It needs ../verdict-role.yaml.
# Then `helm test RELEASE --logs --timeout 1h` fails if the release is rolled back.
# In a HelmRelease, set `test: {enable: true, timeout: 1h}`.
apiVersion: v1
kind: Pod
metadata:
  name: "{{ .Release.Name }}-verdict"
  labels: { sidecar.istio.io/inject: "false" } # a classic sidecar would keep the pod running
  annotations: { helm.sh/hook: test }
spec:
  restartPolicy: Never
  serviceAccountName: serin-wait
  securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: wait
      image: registry.example.com/serin:0.6.0 # your image of Serin
      args: [wait, "{{ .Release.Namespace }}/{{ .Release.Name }}", --in-cluster, --timeout=1h]
      resources: { requests: { cpu: 10m, memory: 32Mi } }
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
