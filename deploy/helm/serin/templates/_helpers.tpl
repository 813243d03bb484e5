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
Whether the release has the role for followed Deployments: "true" or empty.
Users can only grant permissions that they hold, so an upgrade does not add the role unless the values ask for it.
Without a cluster, `lookup` finds neither role, and the release counts as new.
*/}}
{{- define "serin.hasFollowRole" -}}
{{- if kindIs "bool" .Values.rbac.follow }}
{{- if .Values.rbac.follow }}true{{ end }}
{{- else if or .Release.IsInstall (include "serin.revertsFollowedApps" .) }}true
{{- else if include "serin.roleExists" (dict "root" . "feature" "follow") }}true
{{- else if not (include "serin.roleExists" (dict "root" . "feature" "agents")) }}true
{{- end }}
{{- end }}

{{- /* Whether a source without a build has `revertPaths`, which only followed Deployments use: "true" or empty. */}}
{{- define "serin.revertsFollowedApps" -}}
{{- range .Values.settings.sources }}
{{- $build := .build | default ($.Values.settings.defaults).build | default "none" | toString }}
{{- if and .revertPaths (eq $build "none") }}true{{ break }}{{ end }}
{{- end }}
{{- end }}

{{- /* Whether the role of `feature` exists for any watched namespace: "true" or empty. */}}
{{- define "serin.roleExists" -}}
{{- $name := print .root.Release.Name "-" .feature }}
{{- range $namespace := dig "kubernetes" "namespaces" (list "") .root.Values.settings }}
{{- $kind := ternary "Role" "ClusterRole" (ne $namespace "") }}
{{- if lookup "rbac.authorization.k8s.io/v1" $kind $namespace $name }}true{{ break }}{{ end }}
{{- end }}
{{- end }}
