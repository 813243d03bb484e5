//! The Helm chart and the manifests for kustomize.

mod chart;
mod optional_roles;
mod rights;
