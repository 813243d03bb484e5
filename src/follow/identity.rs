//! Decides which version a live template is. Pure.
//!
//! One template can have several digests:
//!
//! * If a restart has found that a floating tag has moved, the version has the digest of that image
//!   in its reference. A version that came with a new template has only the tag.
//! * The versions of Serin 0.4.0 include restart markers. A new version inherits those of stable,
//!   so that the markers are never a difference.
//!
//! So the template is written in the way of each known version, and the state decides among them.

use serde_json::Value;

use crate::api::version::{Edit, Version, WORKLOAD_IMAGE, WORKLOAD_TEMPLATE, annotate_pods, maintains_stable};
use crate::api::workload::{ImagePins, RestartMarkers};
use crate::ids::Digest;
use crate::object::Object;
use crate::rollout::state::recorded::RolloutState;

/// What a version adds to a template without markers.
#[derive(Default, PartialEq)]
struct TemplateAdditions {
    markers: RestartMarkers,
    pins: ImagePins,
}

impl TemplateAdditions {
    fn of(template: &Value) -> Self {
        Self { markers: RestartMarkers::of(template), pins: ImagePins::written_in(template) }
    }

    fn added_to(&self, version: &Version) -> Version {
        version.with_pod_template(|template| {
            self.markers.add_to(template);
            self.pins.pin(template);
        })
    }
}

/// What the state knows about a version. Of several forms of a template, the first applies.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum KnownAs {
    /// The Deployment has exactly the recorded version, so that an upgrade changes nothing.
    Unchanged,
    OnTrial,
    Proven {
        newer_versions: usize,
    },
    Rejected,
}

/// The `joined` manifest with the version that its `deployment` stands for. `live` is the agent in
/// the cluster.
pub(crate) fn identified(
    mut joined: Object,
    deployment: &Object,
    live: Option<&Object>,
    state: &RolloutState,
) -> Object {
    if maintains_stable(&joined) {
        let version = identify(&Version::of(&joined), deployment, live, state);
        version.write(&mut joined, [WORKLOAD_IMAGE, WORKLOAD_TEMPLATE]);
        annotate_pods(&mut joined);
    }
    joined
}

fn identify(plain: &Version, deployment: &Object, live: Option<&Object>, state: &RolloutState) -> Version {
    let namespace = deployment.namespace();
    let images = &state.pods.running.images;
    let pulled = images.pulled_for(plain, namespace);
    let proven = state.proven_versions();
    let edit = live.and_then(Edit::of).map(|edit| edit.version);
    let as_deployed = TemplateAdditions::of(&deployment.spec()["template"]);
    let of_known = Vec::from_iter(proven.iter().chain(&edit).map(|known| TemplateAdditions::of(&known.pod_template())));
    let none = TemplateAdditions::default();
    let mut forms = Vec::from_iter(of_known.iter().chain([&as_deployed, &none]));
    forms.dedup();
    if forms.len() == 1 && pulled.is_empty() {
        return plain.clone();
    }

    let known_as = |form: &TemplateAdditions, digest: &Digest| {
        if *form == as_deployed && state.followed.as_ref().is_some_and(|record| record.digest() == Some(digest)) {
            return Some(KnownAs::Unchanged);
        }
        if state.active.as_ref().is_some_and(|rollout| rollout.candidate.digest == *digest) {
            return Some(KnownAs::OnTrial);
        }
        match proven.iter().rev().position(|version| version.digest(namespace) == *digest) {
            Some(newer_versions) => Some(KnownAs::Proven { newer_versions }),
            None => state.rejection(digest).map(|_| KnownAs::Rejected),
        }
    };
    let known = forms.into_iter().filter_map(|form| {
        let version = form.added_to(plain);
        if images.moved(&images.run_by(&version, namespace), &pulled).is_some() {
            return None;
        }
        Some((known_as(form, &version.digest(namespace))?, version))
    });
    if let Some((_, version)) = known.min_by(|(one, _), (other, _)| one.cmp(other)) {
        return version;
    }
    let markers = proven.last().map(|stable| RestartMarkers::of(&stable.pod_template())).unwrap_or_default();
    TemplateAdditions { markers, pins: pulled }.added_to(plain)
}
