//! The Helm chart and the manifests for kustomize.

mod chart;
mod follow_role;
mod rights;
