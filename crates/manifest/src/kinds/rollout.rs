//! Checks of `spec.rollout` that a schema cannot express.
//!
//! Most of them are warnings: such a rollout runs, but most likely not as the author wants.

use serin_api::candidate::equals_spec;
use serin_api::names::is_service_of;
use serin_api::preset::default_steps;
use serin_api::workload::{adopts_objects, has_workload_ref, workload_kind};
use serin_api::{AgentRuntime, AnalysisStep, HeaderRouting, Pause, Rollout, Step, TrafficMode, TrafficRouting};
use serin_base::ids::{AgentKey, Weight};
use serin_base::object::Object;
use serin_base::text::counted;

use crate::syntax::names::{MAX_LABEL, check_label};
use crate::syntax::{CheckRule, Diagnostic, Node, quote};

/// The message and the hint for an analysis without pods.
pub(crate) const NO_PODS: (&str, &str) =
    ("the candidate has no pods at this step, so there is nothing to measure", "increase the weight before this step");

/// Checks the rollout of `agent`, which is `object` in the document `root`.
pub(crate) fn check(agent: &AgentRuntime, object: &Object, root: &Node) -> Vec<Diagnostic> {
    let Some(rollout) = &agent.rollout else { return Vec::new() };
    let mut check = Check { about: &|rule, field, message| root.diagnostic(rule, field, message), found: Vec::new() };
    if equals_spec(object) {
        let message = "the candidate equals the spec, so there is nothing to roll out";
        check.warn("candidate", message, "remove it, or set the version to try");
    }
    check.headers(rollout);
    if object.text("/spec/context/type") == Some("memory") {
        let message = "conversations are lost when a rollout replaces their pod";
        let warning = root.diagnostic(CheckRule::Suspicious, "spec.context.type", message);
        check.found.push(warning.hint("use `redis`"));
    }
    // The steps of a preset are not in the manifest, so no warning could point at them.
    let has_own_steps = root.get("spec").and_then(|spec| spec.get("rollout")).is_some_and(|it| it.is_set("steps"));
    if has_own_steps {
        check.steps(rollout);
    }
    if let Some(routing) = &rollout.traffic_routing {
        let service = workload_kind(object).service_name(object);
        check.istio(routing, service.map(|name| AgentKey::new(object.namespace(), name)).as_ref());
    }
    if let Some(rollout) = split_by_fixed_pods(agent).filter(|_| has_own_steps && !has_workload_ref(object)) {
        check.pods(rollout, agent.total_replicas().max(1), "`spec.runtime.replicas`");
    }
    check.found
}

/// The warnings for an agent with a `workloadRef` that need the number of its pods.
pub(crate) fn check_with_deployment(agent: &AgentRuntime, object: &Object, about: About<'_>) -> Vec<Diagnostic> {
    let mut check = Check { about, found: Vec::new() };
    let has_own_steps = || object.spec()["rollout"]["steps"] != default_steps(object.spec());
    if let Some(rollout) = split_by_fixed_pods(agent).filter(|_| adopts_objects(object) && has_own_steps()) {
        check.pods(rollout, agent.total_replicas().max(1), "`replicas` of the Deployment");
    }
    check.found
}

/// The rollout of an agent whose weights become a known number of pods.
fn split_by_fixed_pods(agent: &AgentRuntime) -> Option<&Rollout> {
    let rollout = agent.rollout.as_ref().filter(|rollout| rollout.external_routing().is_none())?;
    let routing = rollout.traffic_routing.as_ref().filter(|routing| routing.gateway.is_none())?;
    let is_by_replicas = matches!(routing.mode, None | Some(TrafficMode::ReplicaWeighted));
    (is_by_replicas && agent.autoscaling.is_none()).then_some(rollout)
}

/// The analysis steps after `setWeight: 0` of such an agent, with their index. Whether the
/// candidate has a pod there depends on the template.
pub(crate) fn analyses_at_weight_zero(agent: &Object) -> Vec<(usize, AnalysisStep)> {
    let agent = AgentRuntime::read(agent).ok();
    let steps = agent.as_ref().and_then(split_by_fixed_pods).into_iter().flat_map(|rollout| &rollout.steps);
    let (mut found, mut is_zero) = (Vec::new(), false);
    for (i, step) in steps.enumerate() {
        match step {
            Step::SetWeight(weight) => is_zero = *weight == Weight::ZERO,
            Step::Analysis(analysis) if is_zero => found.push((i, analysis.clone())),
            Step::Analysis(_) | Step::Pause(_) => {}
        }
    }
    found
}

/// Makes a diagnostic about a field, with a message.
type About<'a> = &'a dyn Fn(CheckRule, &str, String) -> Diagnostic;

struct Check<'a> {
    about: About<'a>,
    found: Vec<Diagnostic>,
}

impl Check<'_> {
    fn warn(&mut self, field: &str, message: impl Into<String>, hint: impl Into<String>) {
        self.warn_of(CheckRule::Suspicious, field, message, hint);
    }

    fn warn_of(&mut self, rule: CheckRule, field: &str, message: impl Into<String>, hint: impl Into<String>) {
        let field = format!("spec.rollout.{field}");
        self.found.push((self.about)(rule, &field, message.into()).hint(hint));
    }

    fn steps(&mut self, rollout: &Rollout) {
        let (steps, weights) = (&rollout.steps, weights(rollout));
        match (steps.last(), weights.last()) {
            // A fixed split that a person promotes by hand.
            (Some(Step::Pause(Pause::Indefinite)), _) => {}
            (_, Some((i, weight))) if *weight < Weight::FULL => self.warn_of(
                CheckRule::SuddenPromotion,
                &format!("steps[{i}].setWeight"),
                format!("the last weight is {weight}, so the promotion moves the remaining traffic at once"),
                "end with `setWeight: 100` to run the candidate under full load first",
            ),
            _ => {}
        }
        if matches!(steps.last(), Some(Step::Pause(Pause::For(_)))) {
            self.warn_of(
                CheckRule::SuddenPromotion,
                &format!("steps[{}].pause", steps.len() - 1),
                "the candidate is promoted as soon as this pause ends",
                "add a step after it, or remove `duration` to promote by hand",
            );
        }
        if rollout.trigger.is_some() {
            let waits = steps.iter().enumerate().filter(|(_, step)| matches!(step, Step::Pause(Pause::Indefinite)));
            for (i, _) in waits {
                let message = "`trigger` starts rollouts by itself, and each of them waits here for `serin resume`";
                let (rule, field) = (CheckRule::WaitsForPerson, format!("steps[{i}].pause"));
                self.warn_of(rule, &field, message, "set `duration`, or use an analysis");
            }
        }
        // Test conversations keep the weight 0 without it.
        let is_for_tests =
            |i: usize, weight| weight == Weight::ZERO && matches!(steps.get(i + 1), Some(Step::Analysis(_)));
        let first = weights.iter().find(|(i, weight)| !is_for_tests(*i, *weight));
        if let (None, Some((i, _))) = (&rollout.traffic_routing, first) {
            let message = "weights have no effect without `trafficRouting`";
            self.warn(&format!("steps[{i}].setWeight"), message, "add `trafficRouting: {}`");
        }
    }

    /// Finds the fields about request headers that the routing mode ignores.
    fn headers(&mut self, rollout: &Rollout) {
        let is_by_pods =
            rollout.traffic_routing.as_ref().is_none_or(|it| it.mode == Some(TrafficMode::ReplicaWeighted));
        let HeaderRouting { user_header, preview } = &rollout.headers;
        let fields =
            [("stickySession.pinVersion", user_header.is_some()), ("trafficRouting.previewHeader", preview.is_some())];
        for (field, _) in fields.into_iter().filter(|(_, is_set)| *is_set && is_by_pods) {
            let hint = "set `trafficRouting.gateway` or `trafficRouting.mode: mesh`, or remove it";
            self.warn_of(CheckRule::StickySession, field, "this field has no effect without routes", hint);
        }
        if rollout.sticky_session.is_some() && rollout.external_routing().is_none() && user_header.is_none() {
            let message = "this field has no effect without `trafficRouting.mode: external`";
            let hint = if is_by_pods { "remove it" } else { "add `pinVersion: true` to keep each user on one version" };
            self.warn_of(CheckRule::StickySession, "stickySession", message, hint);
        }
    }

    /// Checks the names that Istio gets in the mode of `routing`.
    fn istio(&mut self, routing: &TrafficRouting, service: Option<&AgentKey>) {
        if let Some(istio) = routing.external() {
            self.subsets("istio.destinationRule", &istio.stable_subset, &istio.candidate_subset);
        } else if matches!(routing.mode, None | Some(TrafficMode::Mesh)) {
            self.subsets("mesh", &routing.mesh.stable_subset, &routing.mesh.candidate_subset);
            service.into_iter().for_each(|service| self.hosts(&routing.mesh.hosts, service));
        }
    }

    fn subsets(&mut self, parent: &str, stable: &str, candidate: &str) {
        for (field, name) in [("stableSubset", stable), ("candidateSubset", candidate)] {
            // Unlike Kubernetes, Istio allows upper case in a DNS label.
            if check_label(&name.to_ascii_lowercase()).is_err() {
                let field = format!("spec.rollout.trafficRouting.{parent}.{field}");
                let message = format!("invalid value {}: Istio requires a DNS label", quote(name));
                let hint =
                    format!("use up to {MAX_LABEL} letters, digits and '-', with no '-' at the start or the end");
                self.found.push((self.about)(CheckRule::InvalidField, &field, message).hint(hint));
            }
        }
    }

    fn hosts(&mut self, hosts: &[String], agent: &AgentKey) {
        let AgentKey { namespace, name } = agent;
        // DNS completes these names. Istio completes only a name without a dot.
        let partial = [format!("{name}.{namespace}"), format!("{name}.{namespace}.svc")];
        if let Some(i) = hosts.iter().position(|host| partial.contains(host)) {
            let message = format!("Istio does not take {} for the agent's Service", quote(&hosts[i]));
            let hint = format!("write `{name}`, or the full name with the domain of the cluster");
            self.warn_of(CheckRule::MeshHosts, &format!("trafficRouting.mesh.hosts[{i}]"), message, hint);
        } else if !hosts.is_empty() && !hosts.iter().any(|host| is_service_of(agent, host)) {
            let message = "the agent's Service is not in this list, so the weights do not apply to its requests";
            self.warn_of(CheckRule::MeshHosts, "trafficRouting.mesh.hosts", message, format!("add `{name}`"));
        }
    }

    /// Compares the weights with those that `total` pods can deliver. `replicas` names their field.
    fn pods(&mut self, rollout: &Rollout, total: u32, replicas: &str) {
        let mut has_pods = true;
        for (i, step) in rollout.steps.iter().enumerate() {
            match step {
                // See `analyses_at_weight_zero`.
                Step::SetWeight(weight) => has_pods = *weight == Weight::ZERO || weight.nearest_pods(total) > 0,
                Step::Analysis(_) if !has_pods => {
                    self.warn_of(CheckRule::NothingToMeasure, &format!("steps[{i}].analysis"), NO_PODS.0, NO_PODS.1);
                }
                Step::Analysis(_) | Step::Pause(_) => {}
            }
        }
        if !matches!(rollout.steps.first(), None | Some(Step::SetWeight(_))) {
            let message = "the candidate gets as much traffic as stable until the first `setWeight`";
            self.warn("steps[0]", message, "begin with `setWeight`");
        }
        let weights = weights(rollout);
        let has_mode = rollout.traffic_routing.as_ref().is_some_and(|routing| routing.mode.is_some());
        let in_mesh = if has_mode { "" } else { "; with Istio, set `mode: mesh` in `trafficRouting`" };
        let last = weights.last().map(|(i, _)| *i);
        for (i, weight) in weights {
            let (rule, field) = (CheckRule::UnreachableWeight, format!("steps[{i}].setWeight"));
            let candidate = weight.nearest_pods(total);
            let delivered = Weight::from_pods(candidate, total - candidate);
            let possible = Weight::from_pods(candidate.max(1), total - candidate.max(1));
            if candidate == 0 && Some(i) == last {
                let message = format!(
                    "the candidate gets 0 of {total} pods at the last weight, so it is promoted without a test"
                );
                self.warn_of(rule, &field, message, format!("use {possible}, or increase {replicas}{in_mesh}"));
            } else if delivered != weight {
                let message = format!(
                    "{weight}% is not possible with {}: the candidate gets {candidate} of {total} ({delivered}%)",
                    counted(total, "pod")
                );
                self.warn_of(rule, &field, message, format!("use {possible}, or increase {replicas}{in_mesh}"));
            }
        }
    }
}

/// The weights with the index of their step.
fn weights(rollout: &Rollout) -> Vec<(usize, Weight)> {
    let weight = |(i, step): (usize, &Step)| match step {
        Step::SetWeight(weight) => Some((i, *weight)),
        Step::Pause(_) | Step::Analysis(_) => None,
    };
    rollout.steps.iter().enumerate().filter_map(weight).collect()
}
