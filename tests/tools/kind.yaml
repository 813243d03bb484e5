# A kind cluster with the kubelet settings of tests/tools/node that the container tests depend on.
apiVersion: kind.x-k8s.io/v1alpha4
kind: Cluster
nodes:
  - role: control-plane
    image: kindest/node:v1.34.3
featureGates: { KubeletCrashLoopBackOffMax: true }
kubeadmConfigPatches:
  - |
    kind: KubeletConfiguration
    maxPods: 250
    crashLoopBackOff: { maxContainerRestartPeriod: 10s }
