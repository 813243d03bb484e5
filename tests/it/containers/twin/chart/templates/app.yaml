apiVersion: v1
kind: Secret
metadata:
  name: {{ .Values.secretName }}
data:
  key: {{ .Values.key | b64enc | quote }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Values.promptName }}
data:
  PROMPT: {{ .Values.prompt }}
---
apiVersion: v1
kind: Service
metadata:
  name: assistant
spec:
  {{- with .Values.clusterIP }}
  clusterIP: {{ . }}
  {{- end }}
  selector:
    app: assistant
    {{- with .Values.component }}
    component: {{ . }}
    {{- end }}
  ports:
    - name: http
      port: 8080
      targetPort: {{ .Values.port }}
{{- with .Values.account }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ . }}
{{- end }}
{{- with .Values.tool }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: switches
data:
  tool: {{ . }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: assistant
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      app: assistant
      {{- with .Values.instance }}
      instance: {{ . }}
      {{- end }}
  template:
    metadata:
      labels:
        app: assistant
        {{- with .Values.component }}
        component: {{ . }}
        {{- end }}
        {{- with .Values.instance }}
        instance: {{ . }}
        {{- end }}
      annotations:
        checksum/config: {{ .Values.prompt | sha256sum }}
        checksum/secret: {{ .Values.key | sha256sum }}
    spec:
      securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
      {{- with .Values.account }}
      serviceAccountName: {{ . }}
      {{- end }}
      {{- if .Values.tool }}
      volumes: [{ name: switches, configMap: { name: switches } }]
      {{- end }}
      containers:
        - name: assistant
          image: {{ .Values.repository }}:{{ .Values.tag }}
          ports:
            - name: http
              containerPort: {{ .Values.port }}
          {{- if .Values.tool }}
          volumeMounts: [{ name: switches, mountPath: /switches }]
          {{- end }}
          envFrom:
            - configMapRef:
                name: {{ .Values.promptName }}
          env:
            - name: PORT
              value: {{ .Values.port | quote }}
            - name: MODEL_URL
              value: {{ .Values.modelUrl }}
            - name: MODEL_KEY
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.secretName }}
                  key: key
          # The kernel answers this probe, so a busy node cannot make the pod unready.
          readinessProbe: { tcpSocket: { port: http }, periodSeconds: 1, timeoutSeconds: 5 }
          lifecycle: { preStop: { sleep: { seconds: 5 } } }
          resources:
            requests: { cpu: 20m, ephemeral-storage: {{ .Values.storage | quote }} }
            {{- with .Values.slots }}
            limits: { example.com/{{ $.Release.Namespace }}: {{ . }} }
            {{- end }}
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
