# apps/assistant/kustomization.yaml
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: shop
resources: [deployment.yaml, prompt.yaml, service.yaml, verdict.yaml]
configMapGenerator:
  # List each file that can change the pod template or its ConfigMaps, including bases and patches, but no Secret.
  # A release that changes none of them passes the health check at once.
  - name: assistant-release
    files: [kustomization.yaml, deployment.yaml, prompt.yaml]
