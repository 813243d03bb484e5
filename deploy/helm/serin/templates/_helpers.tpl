{{- define "serin.labels" -}}
app.kubernetes.io/name: serin
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "serin.metadata" -}}
name: {{ .Release.Name }}
namespace: {{ .Release.Namespace }}
labels: {{- include "serin.labels" . | nindent 2 }}
{{- end }}

{{- /* Whether a source has a webhook: "true" or empty. */}}
{{- define "serin.hasWebhook" -}}
{{- range .Values.settings.sources }}{{ if .webhook }}true{{ break }}{{ end }}{{ end }}
{{- end }}

{{- /* The names of the CRDs that exist and do not belong to this release, each followed by a space. */}}
{{- define "serin.foreignCrds" -}}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $name := ($.Files.Get $path | fromYaml).metadata.name }}
{{- with lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" $name }}
{{- $found := dig "annotations" dict .metadata }}
{{- $isName := eq (get $found "meta.helm.sh/release-name") $.Release.Name }}
{{- $isNamespace := eq (get $found "meta.helm.sh/release-namespace") $.Release.Namespace }}
{{- if not (and $isName $isNamespace) }}
{{- $name }} {{ end }}
{{- end }}
{{- end }}
{{- end }}

{{- /*
Whether the release has the CRDs of Provider and ToolRegistry, unless they are foreign: "true" or empty.
Without a cluster, `lookup` returns nothing even for a list, and Omnia's CRDs would seem to be missing.
*/}}
{{- define "serin.hasProviderCrds" -}}
{{- $mode := .Values.crds.providers | default "auto" }}
{{- if eq $mode "always" }}true
{{- else if eq $mode "auto" }}
{{- /* The list of all CRDs can be large, so only the first installation reads it. */}}
{{- $version := "apiextensions.k8s.io/v1" }}
{{- if or (lookup $version "CustomResourceDefinition" "" "agentrollouts.serin.dev") (lookup $version "CustomResourceDefinition" "" "") }}true{{ end }}
{{- end }}
{{- end }}

{{- /*
The namespaces that Serin watches, as a JSON list. An empty name stands for all namespaces.
The controller derives the same list in `settings/namespaces.rs`.
*/}}
{{- define "serin.namespaces" -}}
{{- $names := dig "kubernetes" "namespaces" list .Values.settings }}
{{- if not $names }}
{{- $defaults := .Values.settings.defaults | default dict }}
{{- range .Values.settings.sources }}
{{- $own := append (.namespaces | default $defaults.namespaces | default list) (.defaultNamespace | default $defaults.defaultNamespace) }}
{{- $names = concat $names (compact $own | default (list "default")) }}
{{- end }}
{{- end }}
{{- if has "*" $names }}[""]{{ else }}{{ toStrings $names | uniq | toJson }}{{ end }}
{{- end }}
