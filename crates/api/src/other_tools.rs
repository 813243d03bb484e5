//! The annotations and labels that Helm, Argo CD and Flux define.

use crate::names::{ON_DELETE_ANNOTATION, ON_DELETE_RELEASE};
use serin_base::object::Object;

/// Whether an object must outlive its manifest. `serin.dev/on-delete` overrides the other tools.
pub fn is_kept(object: &Object) -> bool {
    if let Some(own) = object.annotation(ON_DELETE_ANNOTATION) {
        return own == ON_DELETE_RELEASE;
    }
    let has = |name: &str, values: &[&str]| items(object.annotation(name)).any(|item| is_one_of(item, values));
    has("helm.sh/resource-policy", &["keep"])
        || has("argocd.argoproj.io/sync-options", &["Prune=false", "Prune=confirm", "Delete=false", "Delete=confirm"])
        || [("prune", "disabled"), ("reconcile", "disabled"), ("ssa", "Ignore")]
            .into_iter()
            .any(|it| has_flux_option(object, it))
}

/// Whether Flux never overwrites the live object, so that the manifest may be a placeholder.
pub fn is_never_updated(object: &Object) -> bool {
    [("reconcile", "disabled"), ("ssa", "Ignore"), ("ssa", "IfNotPresent")]
        .into_iter()
        .any(|it| has_flux_option(object, it))
}

/// An object that its tool creates only at an event. Serin applies no hook.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HookTime {
    /// It runs with an install, an upgrade or a sync, so the application may depend on it.
    Release,
    /// It runs for a test, a failure or a deletion, or never.
    OtherEvent,
}

impl HookTime {
    /// `None`: the object with these annotations is no hook.
    pub fn of<'a>(annotation: impl Fn(&str) -> Option<&'a str>) -> Option<Self> {
        const OTHER_EVENTS: [&str; 11] = [
            "test",
            "test-success",
            "test-failure",
            "pre-delete",
            "post-delete",
            "pre-rollback",
            "post-rollback",
            "PreDelete",
            "PostDelete",
            "SyncFail",
            "Skip",
        ];
        let mut events =
            ["helm.sh/hook", "argocd.argoproj.io/hook"].into_iter().flat_map(|name| items(annotation(name))).peekable();
        events.peek()?;
        Some(if events.all(|event| is_one_of(event, &OTHER_EVENTS)) { Self::OtherEvent } else { Self::Release })
    }
}

/// Flux reads its options from labels and from annotations.
fn has_flux_option(object: &Object, (name, value): (&str, &str)) -> bool {
    let name = format!("kustomize.toolkit.fluxcd.io/{name}");
    [object.label(&name), object.annotation(&name)].into_iter().flatten().any(|it| it.eq_ignore_ascii_case(value))
}

pub(super) fn items(list: Option<&str>) -> impl Iterator<Item = &str> {
    list.into_iter().flat_map(|list| list.split(',')).map(str::trim)
}

fn is_one_of(item: &str, values: &[&str]) -> bool {
    values.iter().any(|value| value.eq_ignore_ascii_case(item))
}
