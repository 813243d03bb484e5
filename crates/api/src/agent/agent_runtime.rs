//! AgentRuntime: the fields of `spec` that rollouts depend on.

use std::collections::BTreeMap;
use std::fmt;

use jiff::SignedDuration;
use serde_json::Value;

use crate::agent::after::After;
use crate::agent::candidate::Candidate;
use crate::duration::render_duration;
use crate::preset;
use crate::reader::{InvalidFields, SpecReader, text};
use crate::routing::istio::IstioRouting;
use crate::routing::split::HeaderRouting;
use crate::workload::autoscaling::Autoscaling;
use crate::workload::{ISTIO_VOLUMES, NO_NODE_FILES, workload_kind};
use serin_base::ids::Weight;
use serin_base::object::{Object, non_null};

pub use crate::reader::FieldError;
pub use crate::references::of_version::DEFAULT_ROLE;
pub use crate::references::of_version::PackTrack;
pub use crate::references::of_version::PromptPackRef;
pub use crate::references::of_version::ProviderRef;
pub use crate::references::of_version::ToolRegistryRef;
pub use crate::routing::MeshRouting;
pub use crate::routing::TrafficMode;
pub use crate::routing::TrafficRouting;

/// A read-only view of an AgentRuntime.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentRuntime {
    /// `spec.promptPackRef`. With a `workloadRef`, its name is empty.
    pub prompt_pack_ref: PromptPackRef,
    /// `spec.providers`.
    pub providers: Vec<ProviderRef>,
    /// `spec.toolRegistryRef`.
    pub tool_registry_ref: Option<ToolRegistryRef>,
    /// `spec.runtime.replicas`.
    pub(crate) replicas: Option<u32>,
    /// `spec.runtime.autoscaling`, if it is enabled.
    pub autoscaling: Option<Autoscaling>,
    /// `spec.rollout`.
    pub rollout: Option<Rollout>,
}

/// `spec.rollout`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rollout {
    /// The fields of the spec that the candidate overrides.
    pub candidate: Option<Candidate>,
    /// The steps, at least one.
    pub steps: Vec<Step>,
    /// The analyses that measure from the first traffic until the promotion.
    pub background_analysis: Vec<AnalysisStep>,
    /// The agent that has to run a version before it starts here.
    pub after: Option<After>,
    /// What happens if the candidate fails.
    pub rollback: Rollback,
    /// How traffic is split. Without it, weights have no effect.
    pub traffic_routing: Option<TrafficRouting>,
    /// `stickySession.hashOn`: the request header that identifies a user.
    pub sticky_session: Option<String>,
    /// The headers that choose a version.
    pub headers: HeaderRouting,
    /// `trigger.promptPackChannel`: new versions on this release channel become the candidate.
    pub trigger: Option<PackTrack>,
}

impl Rollout {
    /// The warning for a `stickySession` that keeps no user on a version.
    pub fn why_not_sticky(&self) -> Option<&'static str> {
        (self.sticky_session.is_some() && self.headers.user_header.is_none()).then_some(
            "Istio chooses the version for each request, so users see both despite `stickySession`; \
             add `pinVersion: true`",
        )
    }

    /// The analyses of the steps and of the background, each with its field.
    pub fn analyses(&self) -> impl Iterator<Item = (String, &AnalysisStep)> {
        let of_steps = self.steps.iter().enumerate().filter_map(|(i, step)| match step {
            Step::Analysis(analysis) => Some((format!("spec.rollout.steps[{i}].analysis"), analysis)),
            Step::SetWeight(_) | Step::Pause(_) => None,
        });
        of_steps.chain(self.in_background())
    }

    /// The analyses of the background, each with its field.
    pub fn in_background(&self) -> impl Iterator<Item = (String, &AnalysisStep)> {
        let numbered = self.background_analysis.iter().enumerate();
        numbered.map(|(i, analysis)| (format!("spec.rollout.backgroundAnalysis[{i}]"), analysis))
    }

    /// The Istio objects of the user, if the mode is `external`.
    pub fn external_routing(&self) -> Option<&IstioRouting> {
        self.traffic_routing.as_ref()?.external()
    }
}

/// An entry of `spec.rollout.steps`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Changes the desired weight of the candidate.
    SetWeight(Weight),
    /// Waits.
    Pause(Pause),
    /// Measures the candidate.
    Analysis(AnalysisStep),
}

/// `analysis` of a step, or an entry of `backgroundAnalysis`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnalysisStep {
    /// The name of a RolloutAnalysis in the agent's namespace.
    pub template: String,
    /// The arguments. They override the defaults of the template.
    pub arguments: BTreeMap<String, String>,
}

impl Step {
    /// The field that each kind of step sets.
    pub const KINDS: [&str; 3] = ["setWeight", "pause", "analysis"];

    /// Its kind, the name of its field.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::SetWeight(_) => "setWeight",
            Self::Pause(_) => "pause",
            Self::Analysis(_) => "analysis",
        }
    }

    /// Reads an entry of `spec.rollout.steps`. `None` if it is invalid.
    pub fn read(value: &Value) -> Option<Self> {
        SpecReader::default().step("", value)
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SetWeight(weight) => write!(f, "setWeight {weight}"),
            Self::Pause(Pause::For(duration)) => write!(f, "pause {}", render_duration(*duration)),
            Self::Pause(Pause::Indefinite) => f.write_str("pause until resumed"),
            Self::Analysis(analysis) => write!(f, "analysis {}", analysis.template),
        }
    }
}

/// The length of a pause, from the start of its step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// A fixed time.
    For(SignedDuration),
    /// Until a person resumes the rollout.
    Indefinite,
}

/// `spec.rollout.rollback`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rollback {
    /// Whether a failed candidate is rolled back.
    pub mode: RollbackMode,
    /// How long triggers add no candidate after a rollback. Candidates of people start at once.
    /// Zero without a `rollback` block.
    pub cooldown: SignedDuration,
}

/// `spec.rollout.rollback.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RollbackMode {
    /// Roll back when an analysis fails or the progress deadline is exceeded.
    Automatic,
    /// Wait for a person. Also the meaning of `disabled`.
    Manual,
}

/// The default of `spec.rollout.rollback.cooldown`, as in the CRD.
const DEFAULT_COOLDOWN: SignedDuration = SignedDuration::from_mins(5);

impl AgentRuntime {
    /// Reads the view from an object.
    ///
    /// # Errors
    /// All invalid fields.
    pub fn read(object: &Object) -> Result<Self, Vec<FieldError>> {
        Self::read_with_hints(object).map_err(|invalid| invalid.errors)
    }

    pub fn read_with_hints(object: &Object) -> Result<Self, InvalidFields> {
        let mut reader = SpecReader::default();
        let spec = object.at("/spec").unwrap_or(&Value::Null);
        let kind = workload_kind(object);
        let replicas = kind.replicas(spec).map(|value| {
            let replicas = value.as_u64().and_then(|n| i32::try_from(n).ok()).map(i32::unsigned_abs);
            replicas.unwrap_or_else(|| {
                reader.error("spec.runtime.replicas", "must be an integer that is not negative");
                0
            })
        });
        let view = Self {
            prompt_pack_ref: match kind.has_pack() {
                true => reader.pack_ref("spec.promptPackRef", &spec["promptPackRef"]),
                false => PromptPackRef { name: String::new(), version: None, track: None },
            },
            providers: reader.provider_refs("spec.providers", non_null(spec, "/providers")),
            tool_registry_ref: reader.registry_ref("spec.toolRegistryRef", non_null(spec, "/toolRegistryRef")),
            replicas,
            autoscaling: Autoscaling::read(spec),
            rollout: preset::rollout_of(spec).map(|rollout| reader.rollout(&rollout)),
        };
        reader.check_trigger(&view);
        reader.check_volumes(spec);
        reader.check_lists(spec);
        kind.check(spec, &mut reader);
        reader.finish(view)
    }

    /// The number of pods. One if `spec.runtime.replicas` is not set.
    pub fn total_replicas(&self) -> u32 {
        self.replicas.unwrap_or(1)
    }
}

/// The maximum length of a list in the spec. Each reconcile compares the items of some lists with
/// each other.
const MAX_ITEMS: usize = 250;

/// The path of the first list with more than [`MAX_ITEMS`] items.
fn long_list(value: &Value) -> Option<String> {
    match value {
        Value::Array(items) if items.len() > MAX_ITEMS => Some(String::new()),
        Value::Array(items) => {
            items.iter().enumerate().find_map(|(i, item)| Some(format!("[{i}]{}", long_list(item)?)))
        }
        Value::Object(fields) => fields.iter().find_map(|(name, value)| Some(format!(".{name}{}", long_list(value)?))),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}

impl SpecReader {
    /// Refuses a trigger without a pinned version: such an agent gets new versions at once.
    fn check_trigger(&mut self, agent: &AgentRuntime) {
        let Some(rollout) = agent.rollout.as_ref().filter(|rollout| rollout.trigger.is_some()) else { return };
        if agent.prompt_pack_ref.version.is_none() {
            let why =
                "needs `spec.promptPackRef.version`; without it, the agent gets each new version without a rollout";
            self.error("spec.rollout.trigger", why);
        }
        let candidate = rollout.candidate.as_ref().and_then(|candidate| candidate.prompt_pack_ref.as_ref());
        if candidate.is_some_and(|reference| reference.version.is_none()) {
            let why =
                "needs a version, because a promotion moves it to the spec, where `spec.rollout.trigger` needs one";
            self.error("spec.rollout.candidate.promptPackRef", why);
        }
    }

    /// Refuses volumes with which a pod could read the files of its node.
    fn check_volumes(&mut self, spec: &Value) {
        for list in ["/runtime/volumes", "/podOverrides/extraVolumes"] {
            let volumes = non_null(spec, list).and_then(Value::as_array).into_iter().flatten();
            for (i, _) in volumes.enumerate().filter(|(_, volume)| non_null(volume, "/hostPath").is_some()) {
                let path = format!("spec{}[{i}].hostPath", list.replace('/', "."));
                self.error(path, NO_NODE_FILES);
            }
        }
        for field in ["/extraPodAnnotations", "/podOverrides/annotations"] {
            let found = non_null(spec, field);
            for name in ISTIO_VOLUMES.iter().filter(|name| found.is_some_and(|found| found.get(**name).is_some())) {
                let path = format!("spec{}", field.replace('/', "."));
                self.error(path, format!("{name} is not supported: {NO_NODE_FILES}"));
            }
        }
    }

    /// Refuses long lists.
    fn check_lists(&mut self, spec: &Value) {
        if let Some(path) = long_list(spec) {
            self.error(format!("spec{path}"), format!("must have at most {MAX_ITEMS} items"));
        }
    }

    fn rollout(&mut self, value: &Value) -> Rollout {
        let path = "spec.rollout";
        let candidate = non_null(value, "/candidate").map(|candidate| Candidate::read(self, candidate));
        let steps = value.get("steps").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
        if steps.is_empty() {
            self.error(format!("{path}.steps"), "must have at least one step");
        }
        let steps = steps.iter().enumerate().filter_map(|(i, step)| self.step(&format!("{path}.steps[{i}]"), step));
        Rollout {
            candidate,
            steps: steps.collect(),
            background_analysis: self.background_analysis(&format!("{path}.backgroundAnalysis"), value),
            after: non_null(value, "/after").map(|after| After::read(self, after)),
            rollback: self.rollback(&format!("{path}.rollback"), non_null(value, "/rollback")),
            traffic_routing: non_null(value, "/trafficRouting").map(|routing| self.traffic_routing(routing)),
            headers: HeaderRouting::read(value),
            sticky_session: text(value, "/stickySession/hashOn"),
            trigger: self.choice(
                format!("{path}.trigger.promptPackChannel"),
                non_null(value, "/trigger/promptPackChannel"),
                &PackTrack::CHOICES,
            ),
        }
    }

    /// `backgroundAnalysis` of a `rollout`.
    fn background_analysis(&mut self, path: &str, rollout: &Value) -> Vec<AnalysisStep> {
        let mut all = Vec::new();
        for (i, value) in rollout["backgroundAnalysis"].as_array().into_iter().flatten().enumerate() {
            let path = format!("{path}[{i}]");
            let analysis = self.analysis(&path, value);
            if all.contains(&analysis) {
                self.error(path, format!("duplicate analysis {:?} with the same arguments", analysis.template));
            }
            all.push(analysis);
        }
        all
    }

    /// A template with its arguments.
    fn analysis(&mut self, path: &str, value: &Value) -> AnalysisStep {
        let template = self.name(path, value, "/templateName");
        let arguments = self.arguments(&format!("{path}.args"), non_null(value, "/args"));
        let arguments = arguments.into_iter().map(|(name, value)| (name, value.unwrap_or_default())).collect();
        AnalysisStep { template, arguments }
    }

    fn step(&mut self, path: &str, value: &Value) -> Option<Step> {
        let found: Vec<_> = Step::KINDS
            .iter()
            .filter_map(|kind| Some((*kind, value.get(kind).filter(|step| !step.is_null())?)))
            .collect();
        match found[..] {
            [("setWeight", weight)] => {
                let percent = weight.as_u64().and_then(Weight::new);
                if percent.is_none() {
                    self.error(format!("{path}.setWeight"), format!("must be between 0 and 100, got {weight}"));
                }
                percent.map(Step::SetWeight)
            }
            [("pause", pause)] => match non_null(pause, "/duration") {
                None => Some(Step::Pause(Pause::Indefinite)),
                Some(duration) => {
                    let duration = self.duration(format!("{path}.pause.duration"), duration)?;
                    Some(Step::Pause(Pause::For(duration)))
                }
            },
            [("analysis", analysis)] => Some(Step::Analysis(self.analysis(&format!("{path}.analysis"), analysis))),
            [] if value.get("pause").is_some() => {
                self.error(
                    format!("{path}.pause"),
                    "has no value; for a pause until a person resumes, write `pause: {}`",
                );
                None
            }
            _ => {
                let found = found.iter().map(|(kind, _)| *kind).collect::<Vec<_>>().join(" and ");
                let found = if found.is_empty() { "none" } else { &found };
                let kinds = Step::KINDS.join(", ");
                self.error(path, format!("a step must set exactly one of {kinds}; got {found}"));
                None
            }
        }
    }

    fn rollback(&mut self, path: &str, value: Option<&Value>) -> Rollback {
        let Some(value) = value else {
            return Rollback { mode: RollbackMode::Manual, cooldown: SignedDuration::ZERO };
        };
        let modes = [
            ("automatic", RollbackMode::Automatic),
            ("manual", RollbackMode::Manual),
            ("disabled", RollbackMode::Manual),
        ];
        let mode = self.choice(format!("{path}.mode"), value.get("mode"), &modes);
        let cooldown =
            non_null(value, "/cooldown").and_then(|cooldown| self.duration(format!("{path}.cooldown"), cooldown));
        Rollback { mode: mode.unwrap_or(RollbackMode::Manual), cooldown: cooldown.unwrap_or(DEFAULT_COOLDOWN) }
    }
}
