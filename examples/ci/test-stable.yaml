# Runs test conversations against the agent's Service every day. See docs/reference/live-scores.md.
apiVersion: batch/v1
kind: CronJob
metadata: { name: test-stable, namespace: shop }
spec:
  schedule: "0 6 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0 # a retry that passes would hide the failure
      activeDeadlineSeconds: 1800
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
          containers:
            - name: eval
              image: registry.example.com/serin:0.8.0 # your image of Serin
              workingDir: /tests
              args: [eval, smoke.yaml, "--url=http://assistant:8080"]
              # For SERIN_AGENT_TOKEN and SERIN_JUDGE_API_KEY.
              envFrom: [{ secretRef: { name: test-stable, optional: true } }]
              volumeMounts: [{ name: tests, mountPath: /tests/smoke.yaml, subPath: smoke.yaml }]
              resources: { requests: { cpu: 10m, memory: 32Mi } }
              securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumes: [{ name: tests, configMap: { name: test-stable } }]
