---
# Source: serin/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: serin
  namespace: serin
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: serin
      app.kubernetes.io/instance: serin
  policyTypes: [Ingress]
  ingress:
    - from: [{ namespaceSelector: {} }]
      ports: [{ port: metrics }]

---
# Source: serin/templates/poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: serin
  namespace: serin
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: serin
      app.kubernetes.io/instance: serin

---
# Source: serin/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: serin
  namespace: serin
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin

---
# Source: serin/templates/settings.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: serin
  namespace: serin
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
data:
  serin.yaml: |
    clusterName: example
    defaults:
      credentials:
        dir: /etc/serin/secrets/serin-git
    kubernetes:
      namespaces:
      - '*'
    sources:
    - name: agents
      repo: https://git.example.com/team/agents.git

---
# Source: serin/templates/rbac.yaml
# Allows users with the ClusterRole `view`, `edit` or `admin` to run `serin status`.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: serin-view
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [omnia.altairalabs.ai]
    resources: [agentruntimes, promptpacks, rolloutanalyses, providers, toolregistries]
    verbs: [get, list, watch]
  - apiGroups: [serin.dev]
    resources: [agentrollouts]
    verbs: [get, list, watch]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [httproutes]
    verbs: [get, list, watch]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [serin]
    verbs: [get]
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: serin-agents
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
rules:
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
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services, serviceaccounts]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles, rolebindings]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
  # The autoscalers and PodDisruptionBudgets of agents.
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [keda.sh]
    resources: [scaledobjects]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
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
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: serin-follow
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
rules:
  # The readiness gate of the candidate pods of a followed Deployment.
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [patch]
  # Whether two versions can mount its volumes.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get]
  # Whether a load balancer of AWS ignores the gate.
  - apiGroups: [elbv2.k8s.aws]
    resources: [targetgroupbindings]
    verbs: [list, watch]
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
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: serin-gateway
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
rules:
  # The routes of agents behind a gateway, and whether their Services have ready pods.
  - apiGroups: [gateway.networking.k8s.io]
    resources: [httproutes]
    verbs: [get, list, watch, create, patch, delete]
  # `serin doctor` reads the features of the gateways.
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gateways, gatewayclasses]
    verbs: [get]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, watch]
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: serin-logs
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
rules:
  # The errors that the pods of an agent log. Serin keeps only their kinds and counts.
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: serin-neighbours
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
rules:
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
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: serin-routes
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
rules:
  # The routes of agents in an Istio mesh.
  - apiGroups: [networking.istio.io]
    resources: [virtualservices, destinationrules]
    verbs: [get, list, watch, create, patch, delete]
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: serin-secrets
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
rules:
  # Serin restarts pods when a credential changes. It grants this right to agents with `externalAuth.clientKeys`.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [list, watch]
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: serin-statefulsets
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
rules:
  # A StatefulSet that is tested in place, or that is released together with an agent.
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch]
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: serin-agents
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: serin-agents
subjects:
  - kind: ServiceAccount
    name: serin
    namespace: serin
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: serin-follow
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: serin-follow
subjects:
  - kind: ServiceAccount
    name: serin
    namespace: serin
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: serin-gateway
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: serin-gateway
subjects:
  - kind: ServiceAccount
    name: serin
    namespace: serin
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: serin-logs
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: serin-logs
subjects:
  - kind: ServiceAccount
    name: serin
    namespace: serin
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: serin-neighbours
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: serin-neighbours
subjects:
  - kind: ServiceAccount
    name: serin
    namespace: serin
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: serin-routes
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: serin-routes
subjects:
  - kind: ServiceAccount
    name: serin
    namespace: serin
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: serin-secrets
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: serin-secrets
subjects:
  - kind: ServiceAccount
    name: serin
    namespace: serin
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: serin-statefulsets
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: serin-statefulsets
subjects:
  - kind: ServiceAccount
    name: serin
    namespace: serin

---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: serin-lease
  namespace: "serin"
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
rules:
  # The Lease for leader election.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, patch]
  # The state of the sources, for `serin status`.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, create, patch]
---
# Source: serin/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: serin-lease
  namespace: "serin"
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: serin-lease
subjects:
  - kind: ServiceAccount
    name: serin
    namespace: serin
---
# Source: serin/templates/deployment.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: serin
  namespace: serin
  labels:
    app.kubernetes.io/name: serin
    app.kubernetes.io/instance: serin
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: serin
      app.kubernetes.io/instance: serin
  template:
    metadata:
      labels:
        app.kubernetes.io/name: serin
        app.kubernetes.io/instance: serin
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8080"
    spec:
      serviceAccountName: serin
      # Kubernetes would add variables such as SERIN_PORT for the Service.
      enableServiceLinks: false
      # The user is that of the image. OpenShift chooses another one.
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: serin
          image: serin:0.8.0
          args: [run]
          # Variables, so that `kubectl exec ... -- serin doctor` has the same settings.
          env:
            - { name: SERIN_CONFIG, value: /etc/serin/settings/serin.yaml }
            - { name: SERIN_MIRROR_DIR, value: /var/cache/serin }
            - { name: SERIN_LEASE_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: SERIN_LISTEN, value: ":8080" }
            - { name: SERIN_WEBHOOK_LISTEN, value: ":8081" }
          ports:
            - { name: metrics, containerPort: 8080 }
            - { name: webhooks, containerPort: 8081 }
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            timeoutSeconds: 5
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 128Mi
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: settings, mountPath: /etc/serin/settings }
            - { name: cache, mountPath: /var/cache/serin }
            - { name: secret-0, mountPath: /etc/serin/secrets/serin-git }
      volumes:
        - { name: settings, configMap: { name: serin } }
        - { name: cache, emptyDir: { sizeLimit: 5Gi } }
        - { name: secret-0, secret: { secretName: serin-git } }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: serin
              app.kubernetes.io/instance: serin
