# apps/assistant/values.yaml sets `replicaCount: 0`. If a parent Application applies this file from
# apps/assistant, Serin also reverts a failed `targetRevision`.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: { name: assistant, namespace: argocd }
spec:
  project: default
  destination: { server: https://kubernetes.default.svc, namespace: shop }
  sources:
    - repoURL: https://charts.example.com
      chart: assistant
      targetRevision: 1.0.0
      helm:
        valueFiles: [$config/apps/assistant/values.yaml]
    - repoURL: https://git.example.com/team/config.git
      targetRevision: main
      ref: config
  syncPolicy:
    automated: { prune: true, selfHeal: true }
    # With verdict.yaml: each retry takes the newest commit, such as a revert. `refresh` needs Argo CD 3.2.
    retry: { limit: 5, refresh: true, backoff: { maxDuration: 30s } }
