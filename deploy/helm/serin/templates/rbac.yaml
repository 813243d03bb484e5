{{- define "serin.workloadVerbs" -}}
[get, list, watch{{ if dig "writeWorkloads" true .Values.rbac }}, create, patch, delete{{ end }}]
{{- end }}

{{- define "serin.rules.agents" -}}
# The objects in git. Server-side apply needs `create` for new objects.
- apiGroups: [omnia.altairalabs.ai]
  resources: [agentruntimes, promptpacks, rolloutanalyses, providers, toolregistries]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [omnia.altairalabs.ai]
  resources: [agentruntimes/status]
  verbs: [get, patch]
# The state of rollouts. Grant this to nobody else.
- apiGroups: [serin.dev]
  resources: [agentrollouts]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [serin.dev]
  resources: [agentrollouts/status]
  verbs: [patch]
# The admission plugin OwnerReferencesPermissionEnforcement, which OpenShift uses, requires this right for owner
# references with blockOwnerDeletion.
- apiGroups: [omnia.altairalabs.ai]
  resources: [agentruntimes/finalizers]
  verbs: [update]
# The objects that Serin creates for agents. ConfigMaps can also be in git. The same plugin requires `delete` to give
# an object from a backup its owner again.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [apps]
  resources: [deployments]
  verbs: {{ include "serin.workloadVerbs" . }}
- apiGroups: [""]
  resources: [services, serviceaccounts]
  verbs: {{ include "serin.workloadVerbs" . }}
- apiGroups: [rbac.authorization.k8s.io]
  resources: [roles, rolebindings]
  verbs: {{ include "serin.workloadVerbs" . }}
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create]
# The autoscalers and PodDisruptionBudgets of agents.
- apiGroups: [autoscaling]
  resources: [horizontalpodautoscalers]
  verbs: {{ include "serin.workloadVerbs" . }}
- apiGroups: [keda.sh]
  resources: [scaledobjects]
  verbs: {{ include "serin.workloadVerbs" . }}
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: {{ include "serin.workloadVerbs" . }}
# The restarts, readiness and addresses of the pods of agents. Without `watch`, Serin lists them during rollouts.
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
# Credentials of Providers and of metric servers. Serin allows the pods of each agent to get its own.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get]
# Serin grants these permissions to the pods of agents. Kubernetes allows that only to users who have them.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
- apiGroups: [omnia.altairalabs.ai]
  resources: [toolpolicies]
  verbs: [get, list, watch]
{{- end }}

{{- define "serin.rules.secrets" -}}
# Serin restarts pods when a credential changes. It grants this right to agents with `externalAuth.clientKeys`.
- apiGroups: [""]
  resources: [secrets]
  verbs: [list, watch]
{{- end }}

{{- define "serin.rules.routes" -}}
# The routes of agents in an Istio mesh.
- apiGroups: [networking.istio.io]
  resources: [virtualservices, destinationrules]
  verbs: {{ include "serin.workloadVerbs" . }}
{{- end }}

{{- define "serin.rules.gateway" -}}
# The routes of agents behind a gateway, and whether their Services have ready pods.
- apiGroups: [gateway.networking.k8s.io]
  resources: [httproutes]
  verbs: {{ include "serin.workloadVerbs" . }}
# `serin doctor` reads the features of the gateways.
- apiGroups: [gateway.networking.k8s.io]
  resources: [gateways, gatewayclasses]
  verbs: [get]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch]
{{- end }}

{{- define "serin.rules.follow" -}}
{{- if dig "writeWorkloads" true .Values.rbac -}}
# The readiness gate of the candidate pods of a followed Deployment.
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
{{ end -}}
# Whether two versions can mount its volumes.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [get]
# Whether a load balancer of AWS ignores the gate.
- apiGroups: [elbv2.k8s.aws]
  resources: [targetgroupbindings]
  verbs: [list, watch]
{{ include "serin.rules.tools" . }}
{{- end }}

{{- define "serin.rules.tools" -}}
# The commit that Flux or Argo CD has applied.
- apiGroups: [kustomize.toolkit.fluxcd.io]
  resources: [kustomizations]
  verbs: [get]
- apiGroups: [helm.toolkit.fluxcd.io]
  resources: [helmreleases]
  verbs: [get]
- apiGroups: [argoproj.io]
  resources: [applications]
  verbs: [get]
{{- end }}

{{- define "serin.rules.neighbours" -}}
# The objects around an adopted or a followed Deployment, and around Istio routes. Only warnings in the status depend on them.
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies, ingresses]
  verbs: [list, watch]
- apiGroups: [networking.istio.io]
  resources: [sidecars]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkpolicies]
  verbs: [list, watch]
- apiGroups: [security.istio.io]
  resources: [authorizationpolicies, peerauthentications]
  verbs: [list, watch]
- apiGroups: [monitoring.coreos.com]
  resources: [podmonitors]
  verbs: [list, watch]
- apiGroups: [autoscaling.k8s.io]
  resources: [verticalpodautoscalers]
  verbs: [list, watch]
- apiGroups: [flagger.app]
  resources: [canaries]
  verbs: [list, watch]
- apiGroups: [argoproj.io]
  resources: [rollouts]
  verbs: [list, watch]
- apiGroups: [eks.amazonaws.com]
  resources: [targetgroupbindings]
  verbs: [list, watch]
{{- end }}

{{- define "serin.rules.statefulsets" -}}
# A StatefulSet that is tested in place, or that is released together with an agent.
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch]
{{- end }}

{{- define "serin.rules.logs" -}}
# The errors that the pods of an agent log. Serin keeps only their kinds and counts.
- apiGroups: [""]
  resources: [pods/log]
  verbs: [get]
{{- end }}

{{- define "serin.rules.port-forward" -}}
# Test conversations and connection counts, with the setting `portForward`. Kubernetes 1.35 and later require both verbs.
- apiGroups: [""]
  resources: [pods/portforward]
  verbs: [get, create]
{{- end }}

{{- define "serin.rules.workspaces" -}}
# The Workspaces of Omnia say where agents record their sessions.
- apiGroups: [omnia.altairalabs.ai]
  resources: [workspaces]
  verbs: [get, list, watch]
{{- end }}

{{- define "serin.rules.oidc" -}}
# The Secrets with the signing keys of OIDC issuers.
- apiGroups: [""]
  resources: [secrets]
  verbs: [create, patch]
{{- end }}

{{- define "serin.rules.lease" -}}
# The Lease for leader election.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, create, patch]
# The state of the sources, for `serin status`.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list, create, patch]
{{- end }}

{{- define "serin.rules.more" -}}
{{ toYaml .Values.rbac.rules }}
{{- end }}

{{- /* A role for each feature, and the namespaces that it applies to. An empty name stands for all namespaces. */}}
{{- $watched := include "serin.namespaces" . | fromJsonArray }}
{{- $features := dict "agents" $watched }}
{{- if .Values.rbac.watchSecrets }}{{ $_ := set $features "secrets" $watched }}{{ end }}
{{- if ne (dig "mesh" "detect" .Values.settings) "never" }}{{ $_ := set $features "routes" $watched }}{{ end }}
{{- if dig "gateway" true .Values.rbac }}{{ $_ := set $features "gateway" $watched }}{{ end }}
{{- if dig "follow" true .Values.rbac }}{{ $_ := set $features "follow" $watched }}{{ end }}
{{- $tools := list }}
{{- range .Values.settings.sources }}
{{- $tools = concat $tools (.toolNamespaces | default (dig "toolNamespaces" list ($.Values.settings.defaults | default dict)) | default list) }}
{{- end }}
{{- if not (has "" $watched) }}{{ $_ := set $features "tools" (toStrings $tools | uniq) }}{{ end }}
{{- if .Values.rbac.statefulSets }}{{ $_ := set $features "statefulsets" $watched }}{{ end }}
{{- if dig "logs" true .Values.rbac }}{{ $_ := set $features "logs" $watched }}{{ end }}
{{- if .Values.rbac.neighbours }}{{ $_ := set $features "neighbours" $watched }}{{ end }}
{{- if eq (toString .Values.settings.portForward) "true" }}{{ $_ := set $features "port-forward" $watched }}{{ end }}
{{- if .Values.rbac.rules }}{{ $_ := set $features "more" $watched }}{{ end }}
{{- if .Values.rbac.writeSecrets }}{{ $_ := set $features "oidc" $watched }}{{ end }}
{{- if .Values.workspaces }}{{ $_ := set $features "workspaces" (list "") }}{{ end }}
{{- if dig "lease" "enabled" true .Values.settings }}{{ $_ := set $features "lease" (list .Release.Namespace) }}{{ end }}

{{- /* With `kubernetes.namespaces`, the release must work for a user without cluster-wide permissions. */}}
{{- if or (has "" $watched) (not (dig "kubernetes" "namespaces" list .Values.settings)) }}
---
# Allows users with the ClusterRole `view`, `edit` or `admin` to run `serin status`.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Name }}-view
  labels:
    {{- include "serin.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [omnia.altairalabs.ai]
    resources: [agentruntimes, promptpacks, rolloutanalyses, providers, toolregistries]
    verbs: [get, list, watch]
  - apiGroups: [serin.dev]
    resources: [agentrollouts]
    verbs: [get, list, watch]
  {{- if hasKey $features "gateway" }}
  - apiGroups: [gateway.networking.k8s.io]
    resources: [httproutes]
    verbs: [get, list, watch]
  {{- end }}
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ dig "lease" "name" "serin" .Values.settings }}]
    verbs: [get]
{{- end }}

{{- range $feature, $namespaces := $features }}
{{- range $namespace := $namespaces }}
{{- $scope := ternary "" "Cluster" (ne $namespace "") }}
{{- $name := print $.Release.Name "-" $feature }}
{{- /* Installations share the namespace of their tool, and can have the same release name. */}}
{{- if and (eq $feature "tools") (ne $.Release.Name $.Release.Namespace) }}{{ $name = print $name "-" $.Release.Namespace }}{{ end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $scope }}Role
metadata:
  name: {{ $name }}
  {{- with $namespace }}
  namespace: {{ quote . }}
  {{- end }}
  labels: {{- include "serin.labels" $ | nindent 4 }}
rules:
  {{- include (print "serin.rules." $feature) $ | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $scope }}RoleBinding
metadata:
  name: {{ $name }}
  {{- with $namespace }}
  namespace: {{ quote . }}
  {{- end }}
  labels: {{- include "serin.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $scope }}Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $.Release.Name }}
    namespace: {{ $.Release.Namespace }}
{{- end }}
{{- end }}
