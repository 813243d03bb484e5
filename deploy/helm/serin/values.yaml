# Serin's settings file. See docs/reference/settings.md. `clusterName` and `sources` are required.
# Serin gets permissions only in the namespaces that the sources name in `defaultNamespace` and `namespaces`. They must exist.
settings:
  defaults:
    credentials: { dir: /etc/serin/secrets/serin-git }
  # Reach agent pods through the API server, for example with strict mTLS. Adds the role for `pods/portforward`. See SECURITY.md.
  # portForward: true

# Secrets to mount from the release namespace. Each Secret is mounted at /etc/serin/secrets/<name>.
secrets: [serin-git]

image:
  # Image repository, including the registry.
  repository: serin
  # Image tag. Defaults to the chart's Serin version.
  tag: ""

# Number of controller pods. One pod is the leader, and a standby pod takes over if the leader fails.
replicas: 2

# CPU and memory for each pod. The requests are sufficient for 1000 idle agents (see benches/README.md). The memory limit
# allows for repositories with large files: 512 MiB for Serin and 384 MiB for git.
resources:
  requests: { cpu: 100m, memory: 128Mi }
  limits: { memory: 1Gi }

# Size limit of the repository cache. Kubernetes evicts and replaces a pod that exceeds this limit.
cacheSize: 5Gi

# Environment variables to set in the container, such as HTTPS_PROXY.
env: []

# Additional pod spec fields: nodeSelector, tolerations, affinity, priorityClassName or imagePullSecrets.
pod: {}

# Block `helm uninstall` while a rollout is in progress, because the candidate would keep serving traffic.
# `--no-hooks` skips this check.
uninstallCheck: true

crds:
  # Install and upgrade the CRDs. CRDs that belong to another release are left unchanged.
  install: true
  # Whether `install` includes the Provider and ToolRegistry CRDs: auto, always or never. `auto` skips these CRDs if Helm cannot
  # detect whether Omnia's are already installed, as with `helm template` and Argo CD.
  providers: auto

rbac:
  # Allow Serin to list and watch Secrets. Without this permission, pods restart up to ten minutes after a Provider's
  # credentials change, and agents cannot use `externalAuth.clientKeys`.
  watchSecrets: true
  # Allow Serin to write Secrets. Required to store the issuer's signing keys for agents with `externalAuth.oidc`.
  writeSecrets: false
  # Allow Serin to write HTTPRoutes and read EndpointSlices. Required for agents with `trafficRouting.gateway`.
  gateway: true
  # Allow Serin to set readiness gates and read the status of Flux and Argo CD resources. Required for `workloadRef.follow`.
  follow: true
  # Allow Serin to read the logs of pods. Without this, it names the logs of each release as unchecked.
  logs: true
  # Allow Serin to watch NetworkPolicies and other objects around a Deployment or Istio routes. Only warnings in the status depend on this.
  neighbours: true
  # Allow Serin to read StatefulSets. Required to test one in place, or as a part of a release.
  statefulSets: true
  # Allow Serin to write Deployments, Services, routes, autoscalers and Roles. Only agents with `follow.inPlace` work without this.
  writeWorkloads: true
  # Additional RBAC rules for Serin, to cover the resource kinds that you allow with the `kinds` setting.
  rules: []

# The Omnia Workspaces whose agents record sessions, for example [{ name: shop, namespace: shop }].
workspaces: []

networkPolicy:
  # Restrict ingress to webhooks and to metrics requests from within the cluster.
  enabled: true
  # Egress rules for Serin. An empty list allows all egress. Serin must be able to reach the API server, DNS, git and metric
  # providers. Test conversations also require access to the agent pods and the judge.
  egress: []
