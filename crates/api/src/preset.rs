//! `spec.rollout.preset`: one switch for the settings that make a rollout safe.
//!
//! Only this file knows what a preset means. It fills the fields that a manifest does not set, and
//! gives the rules their [`Safeguards`].

use std::borrow::Cow;
use std::sync::Arc;

use jiff::SignedDuration;
use serde_json::{Value, json};

use crate::names::{ON_EDIT_ANNOTATION, ON_EDIT_ROLLOUT_ALL};
use crate::workload::autoscaling::Autoscaling;
use crate::workload::{PodSource, adopts_objects, kind_in, pod_source};
use serin_base::object::{Kind, Object, non_null};

/// Long enough for a registry or a dependency that fails for a moment.
const FAILURE_DEADLINE: SignedDuration = SignedDuration::from_mins(2);

/// Two health checks at the default interval of the AWS and GKE ingress controllers.
const REGISTRATION_DELAY: SignedDuration = SignedDuration::from_secs(30);

/// A value of `spec.rollout.preset`, or of the setting of a source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Preset {
    /// Only the fields of the manifest count.
    #[default]
    None,
    /// Whatever reaches the pods from git is tested first, and reverted if it fails.
    Safe,
}

/// The protections that have no field of their own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Safeguards {
    /// How long pods of a candidate may definitely fail. `None`: for the progress deadline.
    pub failure_deadline: Option<SignedDuration>,
    /// Whether a rejection needs proof and a control. Without them, the release is held.
    pub needs_proof: bool,
    /// Whether a candidate that cannot be measured loses its traffic.
    pub withholds_traffic: bool,
    /// Whether the content of the objects that the pods read is part of a version.
    pub includes_content: bool,
    /// Whether the weight rises only while git answers.
    pub needs_git: bool,
    /// Whether a promotion says what no analysis has checked.
    pub names_gaps: bool,
    /// Whether a new or edited case that both versions fail holds the release for review.
    pub reviews_new_cases: bool,
    /// How long a load balancer gets to register a pod of a `workloadRef` after its isolation.
    pub registration_delay: SignedDuration,
    /// Whether Serin answers for the stable version that it holds back from another tool's release:
    /// it restarts, pins and tests that version, and replaces it if it cannot serve.
    pub maintains_stable: bool,
    /// Whether a step ends although the candidate keeps extra pods, because stable lacks some.
    pub outlasts_stable: bool,
    /// Whether Istio routes use no subset between rollouts. Another team's rule can hide a subset.
    pub avoids_subsets: bool,
    /// Whether Serin's DestinationRule repeats the `trafficPolicy` of the rule that it hides.
    pub keeps_traffic_policy: bool,
    /// Whether an Istio sidecar outlives the streams of a generated pod without a `drainTimeout`.
    pub drains_sidecar: bool,
    /// Whether a rollback is committed only while the pods of stable do not fail.
    pub checks_revert_target: bool,
}

impl Preset {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Safe => "safe",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        [Self::None, Self::Safe].into_iter().find(|preset| preset.as_str() == text)
    }

    /// The preset that a spec names.
    pub fn named_in(spec: &Value) -> Option<Self> {
        Self::parse(spec["rollout"]["preset"].as_str()?)
    }

    /// The preset of a spec, whatever its source says. The seeds have no `workloadRef`, so such an
    /// agent has no other behaviour to keep.
    fn in_spec(spec: &Value) -> Option<Self> {
        Self::named_in(spec).or(non_null(spec, "/workloadRef").map(|_| Self::Safe))
    }

    pub fn of(agent: &Object) -> Self {
        Self::in_spec(agent.spec()).unwrap_or_default()
    }

    /// Gives an agent this preset, unless it has one.
    pub fn set_default(self, agent: &mut Object) {
        let preset = Self::in_spec(agent.spec()).unwrap_or(self);
        if preset != Self::None && agent.is_of(&Kind::AGENT_RUNTIME) && Self::named_in(agent.spec()).is_none() {
            agent.set(&["spec", "rollout", "preset"], preset.as_str());
        }
    }

    pub fn safeguards(self) -> Safeguards {
        match self {
            Self::None => Safeguards::default(),
            Self::Safe => Safeguards {
                failure_deadline: Some(FAILURE_DEADLINE),
                needs_proof: true,
                withholds_traffic: true,
                includes_content: true,
                needs_git: true,
                names_gaps: true,
                reviews_new_cases: true,
                registration_delay: REGISTRATION_DELAY,
                maintains_stable: true,
                outlasts_stable: true,
                avoids_subsets: true,
                keeps_traffic_policy: true,
                drains_sidecar: true,
                checks_revert_target: true,
            },
        }
    }

    /// The value of `serin.dev/on-edit` for an agent without this annotation.
    pub(crate) fn on_edit(self) -> Option<&'static str> {
        (self == Self::Safe).then_some(ON_EDIT_ROLLOUT_ALL)
    }
}

/// `rollout` of a spec, with the fields of its preset. `None`: the agent has no rollouts.
pub fn rollout_of(spec: &Value) -> Option<Cow<'_, Value>> {
    let written = &spec["rollout"];
    match Preset::in_spec(spec) {
        Some(Preset::None) if written.as_object().is_some_and(|fields| fields.len() == 1) => None,
        Some(Preset::None) | None => non_null(spec, "/rollout").map(Cow::Borrowed),
        Some(Preset::Safe) => {
            let mut rollout = written.clone();
            let defaults = [("trafficRouting", json!({})), ("rollback", json!({})), ("steps", default_steps(spec))];
            for (field, value) in defaults.into_iter().filter(|(field, _)| written[field].is_null()) {
                rollout[field] = value;
            }
            if let Some(rollback) =
                rollout["rollback"].as_object_mut().filter(|_| written["rollback"]["mode"].is_null())
            {
                rollback.insert("mode".to_owned(), "automatic".into());
            }
            Some(Cow::Owned(rollout))
        }
    }
}

/// Whether a spec asks for routes, so that the ratio of pods is not the weight.
pub fn has_routes(spec: &Value) -> bool {
    let routing = &spec["rollout"]["trafficRouting"];
    routing["mode"] == "mesh" || !routing["gateway"].is_null() || !routing["istio"].is_null()
}

/// The steps of an agent that has none.
pub fn default_steps(spec: &Value) -> Value {
    let has_one_pod =
        kind_in(spec).replicas(spec).and_then(Value::as_u64).unwrap_or(1) <= 1 && Autoscaling::read(spec).is_none();
    // A quarter of one pod is no pod, so that step would test nothing.
    let weights: &[u8] = if has_one_pod && !has_routes(spec) { &[50] } else { &[25, 50] };
    let steps = weights.iter().flat_map(|weight| [json!({"setWeight": weight}), json!({"pause": {"duration": "5m"}})]);
    steps.chain([json!({"setWeight": 100})]).collect()
}

/// Undoes [`Preset::set_default`].
pub fn unset(agent: &mut Object) {
    if Preset::named_in(agent.spec()).is_some() {
        let has_more = agent.spec()["rollout"].as_object().is_some_and(|fields| fields.len() > 1);
        agent.merge(&json!({"spec": {"rollout": has_more.then(|| json!({"preset": null}))}}));
    }
}

/// Writes the fields of its preset into an agent.
pub fn resolve(agent: &mut Object) {
    let Some(preset) = Preset::in_spec(agent.spec()) else { return };
    // The steps depend on the number of pods, which an adopted Deployment sets.
    let lacks_pods = matches!(pod_source(agent), PodSource::Template(None)) && adopts_objects(agent);
    match rollout_of(agent.spec()).map(Cow::into_owned) {
        Some(_) if lacks_pods => {}
        Some(rollout) => agent.set(&["spec", "rollout"], rollout),
        None => agent.merge(&json!({"spec": {"rollout": null}})),
    }
    if let Some(on_edit) = preset.on_edit().filter(|_| agent.annotation(ON_EDIT_ANNOTATION).is_none()) {
        agent.set(&["metadata", "annotations", ON_EDIT_ANNOTATION], on_edit);
    }
}

/// A live agent with the fields of its preset. An agent from git has them already.
pub fn resolved(live: Arc<Object>) -> Arc<Object> {
    if rollout_of(live.spec()).as_deref() == non_null(live.spec(), "/rollout") {
        return live;
    }
    let mut agent = Arc::unwrap_or_clone(live);
    resolve(&mut agent);
    Arc::new(agent)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::object::ObjectKey;

    fn agent(spec: Value) -> Object {
        let mut agent = Object::bare(&ObjectKey::new(Kind::AGENT_RUNTIME, "shop", "bot"));
        agent.set(&["spec"], spec);
        agent
    }

    fn with_preset(mut agent: Object) -> Object {
        Preset::Safe.set_default(&mut agent);
        resolve(&mut agent);
        agent
    }

    #[test]
    fn the_preset_fills_what_the_manifest_does_not_set() {
        let filled = with_preset(agent(json!({"runtime": {"replicas": 4}})));
        let pause = json!({"pause": {"duration": "5m"}});
        let steps = json!([{"setWeight": 25}, pause, {"setWeight": 50}, pause, {"setWeight": 100}]);
        let expected =
            json!({"preset": "safe", "steps": steps, "trafficRouting": {}, "rollback": {"mode": "automatic"}});
        assert_eq!(filled.at("/spec/rollout"), Some(&expected));
        assert_eq!(filled.annotation(ON_EDIT_ANNOTATION), Some("rollout-all"));
        assert_eq!(with_preset(filled.clone()), filled);
        assert_eq!(with_preset(agent(json!({}))).integer("/spec/rollout/steps/0/setWeight"), Some(50));
    }

    #[test]
    fn the_fields_of_the_manifest_win() {
        let rollout = json!({
            "preset": "safe", "steps": [{"setWeight": 1}], "trafficRouting": {"mode": "mesh"},
            "rollback": {"mode": "manual"},
        });
        let mut written = agent(json!({"rollout": rollout}));
        written.set(&["metadata", "annotations", ON_EDIT_ANNOTATION], "apply");
        assert_eq!(with_preset(written.clone()), written);
        let with_cooldown = with_preset(agent(json!({"rollout": {"rollback": {"cooldown": "1h"}}})));
        assert_eq!(with_cooldown.spec()["rollout"]["rollback"], json!({"cooldown": "1h", "mode": "automatic"}));
    }

    #[test]
    fn an_agent_can_refuse_the_preset_of_its_source() {
        assert_eq!(with_preset(agent(json!({"rollout": {"preset": "none"}}))), agent(json!({})));
        let own_steps = agent(json!({"rollout": {"preset": "none", "steps": [{"setWeight": 1}]}}));
        assert_eq!(with_preset(own_steps.clone()), own_steps);
    }
}
