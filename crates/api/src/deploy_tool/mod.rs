//! Which tool applies an object, and which commit that tool has applied.
//!
//! | File | Contents |
//! |---|---|
//! | `status` | the revisions that Flux or Argo CD has attempted and applied |
//! | `activity`, `argo_cd`, `flux` | what the tool is doing now, and why it cannot deploy |
//! | `paths` | the files that it renders |
//! | `position` | how far the tool has come in the repository |
//! | `hooks` | the pods that wait for the verdict, and the settings with which they do harm |

mod activity;
mod argo_cd;
mod flux;
mod hooks;
mod paths;
mod position;
mod status;

use crate::names::AGENT_LABEL;
use crate::other_tools::HookTime;
use serin_base::object::{Kind, Object, ObjectKey};

pub use activity::{ErrorScope, MissingPart, ProblemState, ToolActivity, ToolError, ToolPhase, VersionParts};
pub use argo_cd::ParameterOverride;
pub use hooks::{VerdictSetup, asks_for_verdict};
pub use paths::local_paths;
pub use status::{ToolRevision, ToolStatus};

pub const TRACKING_ID: &str = "argocd.argoproj.io/tracking-id";

/// The label by which Argo CD tracks if its Helm chart has installed it.
pub(crate) const ARGO_LABEL: &str = "argocd.argoproj.io/instance";

/// Where Argo CD runs by default, and on OpenShift. Its marks name only other namespaces.
const ARGO_NAMESPACES: [&str; 2] = ["argocd", "openshift-gitops"];

/// The field managers with which Argo CD applies objects: since version 2.5, and before.
const ARGO_MANAGERS: [&str; 2] = ["argocd-controller", "argocd-application-controller"];

#[derive(PartialEq, Eq)]
pub enum DeployTool {
    /// With its Kustomization or HelmRelease.
    Flux(ObjectKey),
    /// With its Application, as `NAME` or `NAMESPACE_NAME`.
    ArgoCd(String),
    Helm,
}

impl DeployTool {
    pub fn of(object: &Object) -> Option<Self> {
        let flux = |group: &str, version: &str, kind: &str| {
            let [name, namespace] =
                ["name", "namespace"].map(|field| object.label(&format!("{group}.toolkit.fluxcd.io/{field}")));
            let kind = Kind::from_api_version(&format!("{group}.toolkit.fluxcd.io/{version}"), kind);
            Some(Self::Flux(ObjectKey::new(kind, namespace?, name?)))
        };
        let tracked = object.annotation(TRACKING_ID).and_then(|id| id.split(':').next());
        let argo = tracked.or(object.label(ARGO_LABEL)).and_then(Self::argo_cd);
        let helm = object.annotation("meta.helm.sh/release-name").map(|_| Self::Helm);
        flux("helm", "v2", "HelmRelease").or_else(|| flux("kustomize", "v1", "Kustomization")).or(argo).or(helm)
    }

    fn argo_cd(name: &str) -> Option<Self> {
        let is_name = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-._".contains(letter));
        (is_name && !name.is_empty()).then(|| Self::ArgoCd(name.to_owned()))
    }

    /// Like [`Self::of`], but also counts Argo CD 2's default label, which any object can have.
    fn presumed(object: &Object) -> Option<Self> {
        Self::of(object).or_else(|| Self::argo_cd(object.label(AGENT_LABEL)?))
    }

    pub fn may_be_argo_cd(object: &Object) -> bool {
        matches!(Self::presumed(object), Some(Self::ArgoCd(_)))
    }

    /// Whether there is evidence that Argo CD applies an `object`.
    pub fn is_argo_cd(object: &Object) -> bool {
        let has_manager = object.texts("/metadata/managedFields/*/manager").any(|name| ARGO_MANAGERS.contains(&name));
        Self::may_be_argo_cd(object) && (has_manager || Self::of(object).is_some())
    }

    /// Whether the tool of a `deployment` is known not to apply a `config_map`.
    pub fn has_other_tool(config_map: &Object, deployment: &Object) -> bool {
        let own = Self::of(deployment);
        match Self::of(config_map) {
            // Flux and Argo CD can take over a Helm release.
            Some(Self::Helm) => false,
            // Flux labels all that it applies, except for Helm's hooks.
            None => matches!(own, Some(Self::Flux(_))) && HookTime::of(|name| config_map.annotation(name)).is_none(),
            other => other != own,
        }
    }

    /// The keys that the release of an `object` may have, if Argo CD may also run in `namespaces`.
    pub fn release_keys(object: &Object, namespaces: &[String]) -> Vec<ObjectKey> {
        Self::presumed(object).map(|tool| tool.keys_in(namespaces)).unwrap_or_default()
    }

    pub fn name(&self) -> &'static str {
        match self {
            Self::Flux(_) => "Flux",
            Self::ArgoCd(_) => "Argo CD",
            Self::Helm => "`helm upgrade`",
        }
    }

    /// The objects that may say what it has applied.
    pub fn into_keys(self) -> Vec<ObjectKey> {
        self.keys_in(&[])
    }

    fn keys_in(self, namespaces: &[String]) -> Vec<ObjectKey> {
        let application = match self {
            Self::Flux(key) => return vec![key],
            Self::Helm => return Vec::new(),
            Self::ArgoCd(application) => application,
        };
        if let Some((namespace, name)) = application.split_once('_') {
            return vec![ObjectKey::new(application_kind(), namespace, name)];
        }
        let namespaces = namespaces.iter().map(String::as_str).chain(ARGO_NAMESPACES);
        namespaces.map(|namespace| ObjectKey::new(application_kind(), namespace, &application)).collect()
    }
}

pub fn application_kind() -> Kind {
    Kind::from_api_version("argoproj.io/v1alpha1", "Application")
}
