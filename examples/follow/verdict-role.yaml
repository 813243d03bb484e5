# The permissions of `serin wait --in-cluster`. Apply this once in the namespace of the app.
apiVersion: v1
kind: ServiceAccount
metadata: { name: serin-wait }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: serin-wait }
rules:
  - { apiGroups: [omnia.altairalabs.ai], resources: [agentruntimes], verbs: [get] }
  - { apiGroups: [apps], resources: [deployments, statefulsets], verbs: [get] }
  - { apiGroups: [""], resources: [configmaps], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: serin-wait }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: serin-wait }
subjects: [{ kind: ServiceAccount, name: serin-wait }]
