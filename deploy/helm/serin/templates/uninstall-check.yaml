{{- if .Values.uninstallCheck }}
apiVersion: batch/v1
kind: Job
metadata:
  # Helm prints only the name of a failed hook.
  name: {{ .Release.Name | trunc 36 | trimSuffix "-" }}-end-all-rollouts-first
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/hook: pre-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 120
  template:
    metadata:
      labels: { sidecar.istio.io/inject: "false" }
    spec:
      restartPolicy: Never
      serviceAccountName: {{ .Release.Name }}
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: check
          image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          command:
            - sh
            - -ec
            - |
              for namespace; do
                agents=$(serin status --output json ${namespace:+--namespace "$namespace"})
                if printf %s "$agents" | grep -Eiq '"phase": *"(stepping|awaiting|promoting|rolling)'; then
                  serin status ${namespace:+--namespace "$namespace"}
                  echo "A candidate would keep serving. End its rollout, or uninstall with --no-hooks."
                  exit 1
                fi
              done
            - sh
          args: {{ include "serin.namespaces" . }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
      {{- with .Values.pod }}{{ toYaml . | nindent 6 }}{{ end }}
{{- end }}
