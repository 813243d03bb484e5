# Flux deploys `web` only after the release of `assistant` has passed.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: { name: assistant, namespace: flux-system }
spec:
  sourceRef: { kind: GitRepository, name: flux-system }
  path: apps/assistant
  interval: 10m
  prune: true
  retryInterval: 1m # after a failure: how soon Flux recreates a deleted Job
  wait: true
  timeout: 1h # longer than a rollout
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: { name: web, namespace: flux-system }
spec:
  # Flux compares the revisions of both only if they have the same source.
  sourceRef: { kind: GitRepository, name: flux-system }
  dependsOn: [{ name: assistant }]
  path: apps/web
  interval: 10m
  prune: true
