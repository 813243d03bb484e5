apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: { app.kubernetes.io/instance: {{ .Release.Name }} }
  template:
    metadata:
      labels: { app.kubernetes.io/instance: {{ .Release.Name }} }
      annotations: { checksum/prompt: {{ .Values.prompt | sha256sum | quote }} }
    spec:
      automountServiceAccountToken: false
      securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: agent
          image: {{ .Values.image.repository }}:{{ .Values.image.tag }}
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          ports: [{ name: http, containerPort: 8000 }]
          env:
            - { name: PORT, value: "8000" }
            - { name: OMNIA_AGENT_NAME, value: {{ .Release.Name }} }
            - { name: OMNIA_NAMESPACE, value: {{ .Release.Namespace }} }
            - name: OMNIA_VARIANT
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['omnia.altairalabs.ai/track']" } }
            - { name: OMNIA_PROMPTPACK_PATH, value: /etc/prompt }
            - { name: OMNIA_PROVIDER_DEFAULT_MODEL, value: {{ .Values.model.name | quote }} }
            - { name: OMNIA_PROVIDER_DEFAULT_BASE_URL, value: {{ .Values.model.url | quote }} }
            {{- with .Values.model.maxTokens }}
            - { name: MAX_TOKENS, value: {{ int . | quote }} }
            {{- end }}
            - name: OMNIA_PROVIDER_DEFAULT_API_KEY
              valueFrom: { secretKeyRef: { name: {{ .Values.model.secret }}, key: api-key, optional: true } }
          volumeMounts: [{ name: prompt, mountPath: /etc/prompt }]
          readinessProbe: { httpGet: { path: /healthz, port: http }, periodSeconds: 2, timeoutSeconds: 5 }
          # A pod that ends still gets requests for a moment.
          lifecycle: { preStop: { sleep: { seconds: 5 } } }
          resources: { requests: { cpu: 20m, memory: 32Mi } }
      volumes:
        - { name: prompt, configMap: { name: {{ .Release.Name }}-prompt } }
