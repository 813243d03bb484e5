{{- /* Helm neither updates nor deletes CRDs in the directory `crds`, so they are templates. */}}
{{- if .Values.crds.install }}
{{- $skipped := include "serin.foreignCrds" . | splitList " " }}
{{- if not (include "serin.hasProviderCrds" .) }}
{{- $skipped = concat $skipped (list "providers.omnia.altairalabs.ai" "toolregistries.omnia.altairalabs.ai") }}
{{- end }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $text := $.Files.Get $path }}
{{- if not (has (fromYaml $text).metadata.name $skipped) }}
---
{{ $text }}
{{- end }}
{{- end }}
{{- end }}
