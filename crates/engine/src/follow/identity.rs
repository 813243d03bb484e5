//! Decides which version a live template is. Pure.
//!
//! One template can have several digests:
//!
//! * If a restart has found that a floating tag has moved, the version has the digest of that image
//!   in its reference. A version that came with a new template has only the tag.
//! * The versions of Serin 0.4.0 include restart markers. A new version inherits those of stable,
//!   so that the markers are never a difference.
//! * A version keeps the [`ReleaseStamp`] with which it first appeared.
//!
//! So the template is written in the way of each known version, and the state decides among them.

use serde_json::Value;

use crate::state::recorded::RolloutState;
use serin_api::version::{Edit, Version, WORKLOAD_IMAGE, WORKLOAD_TEMPLATE, annotate_pods, maintains_stable};
use serin_api::workload::{ImagePins, ReleaseStamp, RestartMarkers, pod_source};
use serin_base::object::Object;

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
    /// It has appeared with another stamp, and has no verdict.
    Undecided,
}

/// The `joined` manifest with the version that its `deployment` stands for. `live` is the agent in
/// the cluster.
pub fn identified(mut joined: Object, deployment: &Object, live: Option<&Object>, state: &RolloutState) -> Object {
    let plain = Version::of(&joined);
    let is_maintained = maintains_stable(&joined);
    let own = ReleaseStamp::of(&plain.pod_template());
    if !is_maintained && own.is_empty() {
        return joined;
    }
    let edit = live.and_then(Edit::of).map(|edit| edit.version);
    let templates = Vec::from_iter(state.proven_versions().iter().chain(&edit).map(Version::pod_template));
    let mut known = VersionSearch { state, deployment, forms: vec![TemplateAdditions::default()] };
    if is_maintained {
        known.forms.splice(0..0, templates.iter().chain([&deployment.spec()["template"]]).map(TemplateAdditions::of));
        known.forms.dedup();
    }

    let recorded = state.followed.iter().flat_map(|record| record.delivery.stamps.values().cloned());
    let mut stamped = vec![plain.clone()];
    for stamp in templates.iter().map(ReleaseStamp::of).chain(recorded).filter(|stamp| *stamp != own) {
        let version = plain.with_pod_template(|template| stamp.write_to(template));
        // A Service that selects the label reaches only pods with its new value.
        if pod_source(&joined).template().is_some_and(|workload| workload.cuts_off(&version.pod_template()).is_none()) {
            stamped.push(version);
        }
    }
    let version = known.best_of(&stamped).or_else(|| is_maintained.then(|| known.new_version(&stamped)));
    if let Some(version) = version {
        version.write(&mut joined, [WORKLOAD_IMAGE, WORKLOAD_TEMPLATE]);
        annotate_pods(&mut joined);
    }
    joined
}

struct VersionSearch<'a> {
    state: &'a RolloutState,
    deployment: &'a Object,
    forms: Vec<TemplateAdditions>,
}

impl VersionSearch<'_> {
    /// `stamped` has the live template with its own stamp, and then with the known ones.
    fn best_of(&self, stamped: &[Version]) -> Option<Version> {
        let namespace = self.deployment.namespace();
        let images = &self.state.pods.running.images;
        let pulled = self.pulled(stamped).1;
        if let ([plain], [_]) = (stamped, &self.forms[..])
            && pulled.is_empty()
        {
            return Some(plain.clone());
        }
        let versions = stamped.iter().flat_map(|plain| self.forms.iter().map(|form| form.added_to(plain)));
        let current = versions.filter(|version| images.moved(&images.run_by(version, namespace), &pulled).is_none());
        let known = current.filter_map(|version| Some((self.known_as(&version)?, version)));
        known.min_by(|(one, _), (other, _)| one.cmp(other)).map(|(_, version)| version)
    }

    fn new_version(&self, stamped: &[Version]) -> Version {
        let (plain, pins) = self.pulled(stamped);
        let markers = self.state.last_proven().map(|stable| RestartMarkers::of(&stable.pod_template()));
        TemplateAdditions { markers: markers.unwrap_or_default(), pins }.added_to(plain)
    }

    /// The version whose tags were last pulled, with their digests. By default, the first one.
    fn pulled<'v>(&self, stamped: &'v [Version]) -> (&'v Version, ImagePins) {
        let images = &self.state.pods.running.images;
        let mut all = stamped.iter().map(|plain| (plain, images.pulled_for(plain, self.deployment.namespace())));
        all.find(|(_, pins)| !pins.is_empty()).unwrap_or_else(|| (&stamped[0], ImagePins::default()))
    }

    fn known_as(&self, version: &Version) -> Option<KnownAs> {
        let state = self.state;
        let namespace = self.deployment.namespace();
        let digest = version.digest(namespace);
        let template = version.pod_template();
        let deployed = &self.deployment.spec()["template"];
        let has_live_stamp = ReleaseStamp::of(&template) == ReleaseStamp::of(deployed);
        let record = state.followed.as_deref();
        let is_recorded = record.is_some_and(|record| record.digest() == Some(&digest));
        if is_recorded && has_live_stamp && TemplateAdditions::of(&template) == TemplateAdditions::of(deployed) {
            return Some(KnownAs::Unchanged);
        }
        if state.active.as_ref().is_some_and(|rollout| rollout.candidate.digest == digest) {
            return Some(KnownAs::OnTrial);
        }
        let proven = state.proven_versions();
        if let Some(newer_versions) = proven.iter().rev().position(|version| version.digest(namespace) == digest) {
            return Some(KnownAs::Proven { newer_versions });
        }
        if state.rejection(&digest).is_some() {
            return Some(KnownAs::Rejected);
        }
        let has_appeared = is_recorded || record.is_some_and(|record| record.delivery.stamps.contains_key(&digest));
        (has_appeared && !has_live_stamp).then_some(KnownAs::Undecided)
    }
}
