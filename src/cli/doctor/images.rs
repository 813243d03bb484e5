//! Whether the images of the agents can change without a commit.

use std::sync::Arc;

use super::report::DoctorCheck;
use serin_api::workload::workload_kind;
use serin_base::object::{ImageRef, Object};
use serin_controller::settings::ImageSettings;
use serin_manifest::apply::omitted_fields;
use serin_workload::{DEFAULT_FACADE_IMAGE, DEFAULT_FRAMEWORK, DEFAULT_RUNTIME_IMAGE};

/// Reports images without a version or digest, for agents that do not set one. A cluster without
/// `agents` may get such agents later.
pub(super) fn check(images: &ImageSettings, agents: &[Arc<Object>]) -> Option<DoctorCheck> {
    if !agents.is_empty() && agents.iter().all(|agent| is_own_container(agent)) {
        return None;
    }
    let facade = images.facade.as_deref().unwrap_or(DEFAULT_FACADE_IMAGE);
    let runtime = (!images.frameworks.contains_key(DEFAULT_FRAMEWORK)).then_some(DEFAULT_RUNTIME_IMAGE);
    let all = [facade].into_iter().chain(runtime).chain(images.frameworks.values().map(String::as_str));
    let moving: Vec<&str> = all.filter(|image| ImageRef::parse(image).is_latest()).collect();
    if moving.is_empty() {
        return None;
    }
    let message = format!(
        "stable and candidate may run different code, because these images have no fixed version: {}",
        moving.join(" and ")
    );
    let hint = "set `images` to images with a version or a digest, unless all agents are your own containers";
    Some(DoctorCheck::unknown("images", message, hint))
}

fn is_own_container(agent: &Object) -> bool {
    !workload_kind(agent).runs_omnia() || omitted_fields(agent).any(|path| path == "spec.framework.standalone")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn images_without_a_version_are_reported() {
        let with = |facade: Option<&str>, runtime: &str| {
            let frameworks = BTreeMap::from([(DEFAULT_FRAMEWORK.to_owned(), runtime.to_owned())]);
            check(&ImageSettings { facade: facade.map(str::to_owned), frameworks }, &[]).map(|check| check.message)
        };
        assert_eq!(with(Some("a/facade:1.2"), "host:5000/runtime@sha256:12"), None);
        let message = with(None, "host:5000/runtime").expect("a finding");
        assert!(message.ends_with("ghcr.io/altairalabs/omnia-facade:latest and host:5000/runtime"), "{message}");
    }
}
