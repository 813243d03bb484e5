//! Which tool applies an object, and which commit that tool has applied.

mod status;

use crate::object::{Kind, Object, ObjectKey};

pub(crate) use status::{ToolRevision, ToolStatus};

/// Where Argo CD runs by default, and on OpenShift. Its marks name only other namespaces.
const ARGO_NAMESPACES: [&str; 2] = ["argocd", "openshift-gitops"];

pub(crate) enum DeployTool {
    /// With its Kustomization or HelmRelease.
    Flux(ObjectKey),
    /// With the keys that its Application may have.
    ArgoCd(Vec<ObjectKey>),
    Helm,
}

impl DeployTool {
    pub(crate) fn of(object: &Object) -> Option<Self> {
        let flux = |group: &str, version: &str, kind: &str| {
            let [name, namespace] =
                ["name", "namespace"].map(|field| object.label(&format!("{group}.toolkit.fluxcd.io/{field}")));
            let kind = Kind::from_api_version(&format!("{group}.toolkit.fluxcd.io/{version}"), kind);
            Some(Self::Flux(ObjectKey::new(kind, namespace?, name?)))
        };
        let tracked = object.annotation("argocd.argoproj.io/tracking-id").and_then(|id| id.split(':').next());
        let is_name = |name: &&str| name.chars().all(|it| it.is_ascii_alphanumeric() || "-._".contains(it));
        let argo = tracked.or(object.label("argocd.argoproj.io/instance")).filter(is_name).map(|name| {
            let (namespaces, name) = name
                .split_once('_')
                .map_or((ARGO_NAMESPACES.to_vec(), name), |(namespace, name)| (vec![namespace], name));
            let key = |namespace| {
                ObjectKey::new(Kind::from_api_version("argoproj.io/v1alpha1", "Application"), namespace, name)
            };
            Self::ArgoCd(namespaces.into_iter().map(key).collect())
        });
        let helm = object.annotation("meta.helm.sh/release-name").map(|_| Self::Helm);
        flux("helm", "v2", "HelmRelease").or_else(|| flux("kustomize", "v1", "Kustomization")).or(argo).or(helm)
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Flux(_) => "Flux",
            Self::ArgoCd(_) => "Argo CD",
            Self::Helm => "`helm upgrade`",
        }
    }

    /// The objects that may say what it has applied.
    pub(crate) fn into_keys(self) -> Vec<ObjectKey> {
        match self {
            Self::Flux(key) => vec![key],
            Self::ArgoCd(keys) => keys,
            Self::Helm => Vec::new(),
        }
    }
}
