apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-prompt
data:
  prompt.md: {{ .Values.prompt | quote }}
