//! AgentRuntime: the fields of `spec` that rollouts depend on.

use std::collections::BTreeMap;
use std::fmt;

use jiff::SignedDuration;
use serde_json::Value;

use crate::api::duration::{parse_duration, render_duration};
use crate::api::names::CANARY;
use crate::api::workload::pod_template::{ISTIO_VOLUMES, NO_NODE_FILES};
use crate::api::workload::workload_kind;
use crate::api::{After, Autoscaling, Candidate, GatewaySpec, HeaderRouting, IstioRouting, preset};
use crate::ids::Weight;
use crate::object::{Object, non_null};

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
    pub replicas: Option<u32>,
    /// `spec.runtime.autoscaling`, if it is enabled.
    pub autoscaling: Option<Autoscaling>,
    /// `spec.rollout`.
    pub rollout: Option<Rollout>,
}

/// Selects a PromptPack by version or track. Without both, the track is `stable`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PromptPackRef {
    /// `spec.packName` of the PromptPack, not the name of the object.
    pub name: String,
    /// A version.
    pub version: Option<String>,
    /// A release channel.
    pub track: Option<PackTrack>,
}

impl PromptPackRef {
    /// Reads a `promptPackRef`. `None`: it is invalid.
    pub fn read(value: &Value) -> Option<Self> {
        let mut reader = SpecReader::default();
        let reference = reader.pack_ref("", value);
        reader.errors.is_empty().then_some(reference)
    }
}

impl fmt::Display for PromptPackRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        match (&self.version, self.track) {
            (Some(version), _) => write!(f, "{name} {version}"),
            (None, Some(track)) => write!(f, "{name} ({} track)", track.as_str()),
            (None, None) => f.write_str(name),
        }
    }
}

/// A release channel of PromptPacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PackTrack {
    /// No prereleases.
    Stable,
    /// All versions.
    Prerelease,
}

impl PackTrack {
    const CHOICES: [(&'static str, Self); 2] = [("stable", Self::Stable), ("prerelease", Self::Prerelease)];

    /// The value in manifests.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Stable => "stable",
            Self::Prerelease => "prerelease",
        }
    }
}

/// The role of a reference to a Provider that sets none.
pub const DEFAULT_ROLE: &str = "llm";

/// A reference to a Provider.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProviderRef {
    /// The name in the agent, such as `default`.
    pub name: String,
    /// The name of the Provider.
    pub provider: String,
    /// The namespace of the Provider. `None` is the agent's namespace.
    pub namespace: Option<String>,
    /// The use of the provider. `None` is [`DEFAULT_ROLE`].
    pub role: Option<String>,
    /// Capabilities that the Provider must have.
    pub required_capabilities: Vec<String>,
}

/// A reference to a ToolRegistry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolRegistryRef {
    /// The name of the ToolRegistry.
    pub name: String,
    /// The namespace. Only the agent's own namespace is allowed, which is also the default.
    pub namespace: Option<String>,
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
    /// The analyses of the steps and of the background, each with its field.
    pub(crate) fn analyses(&self) -> impl Iterator<Item = (String, &AnalysisStep)> {
        let of_steps = self.steps.iter().enumerate().filter_map(|(i, step)| match step {
            Step::Analysis(analysis) => Some((format!("spec.rollout.steps[{i}].analysis"), analysis)),
            Step::SetWeight(_) | Step::Pause(_) => None,
        });
        of_steps.chain(self.in_background())
    }

    /// The analyses of the background, each with its field.
    pub(crate) fn in_background(&self) -> impl Iterator<Item = (String, &AnalysisStep)> {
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

/// `spec.rollout.trafficRouting`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrafficRouting {
    /// The mode. `None` means `external` if `istio` is set, else `mesh` if Istio routes the traffic
    /// of the agent, else `replicaWeighted`.
    pub mode: Option<TrafficMode>,
    /// `mesh`.
    pub mesh: MeshRouting,
    /// `istio`.
    pub istio: Option<IstioRouting>,
    /// `gateway`. It excludes `mode` and `istio`.
    pub gateway: Option<GatewaySpec>,
}

impl TrafficRouting {
    /// The Istio objects of the user, if the mode is `external`.
    pub fn external(&self) -> Option<&IstioRouting> {
        self.istio.as_ref().filter(|_| matches!(self.mode, None | Some(TrafficMode::External)))
    }
}

/// `spec.rollout.trafficRouting.mesh`, with its defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeshRouting {
    /// The hosts of the VirtualService. Empty: the DNS name of the agent's Service.
    pub hosts: Vec<String>,
    /// The subset of stable pods in the DestinationRule.
    pub stable_subset: String,
    /// The subset of candidate pods.
    pub candidate_subset: String,
    /// The waypoint of an ambient mesh.
    pub waypoint: Option<String>,
}

impl Default for MeshRouting {
    fn default() -> Self {
        Self::read(&Value::Null)
    }
}

impl MeshRouting {
    pub(super) fn read(value: &Value) -> Self {
        let hosts = value.get("hosts").and_then(Value::as_array).into_iter().flatten();
        Self {
            hosts: hosts.filter_map(Value::as_str).map(str::to_owned).collect(),
            stable_subset: text(value, "/stableSubset").unwrap_or_else(|| "stable".to_owned()),
            candidate_subset: text(value, "/candidateSubset").unwrap_or_else(|| CANARY.to_owned()),
            waypoint: text(value, "/waypoint"),
        }
    }
}

/// `spec.rollout.trafficRouting.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrafficMode {
    /// Serin creates Istio objects.
    Mesh,
    /// The weight is the ratio of pods.
    ReplicaWeighted,
    /// Serin changes Istio objects of the user.
    External,
}

/// The default of `spec.rollout.rollback.cooldown`, as in the CRD.
const DEFAULT_COOLDOWN: SignedDuration = SignedDuration::from_mins(5);

/// An invalid field of an object.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {why}")]
pub struct FieldError {
    /// Such as `spec.rollout.steps[1]`.
    pub path: String,
    /// The reason.
    pub why: String,
}

impl AgentRuntime {
    /// Reads the view from an object.
    ///
    /// # Errors
    /// All invalid fields.
    pub fn read(object: &Object) -> Result<Self, Vec<FieldError>> {
        Self::read_with_hints(object).map_err(|invalid| invalid.errors)
    }

    pub(crate) fn read_with_hints(object: &Object) -> Result<Self, InvalidFields> {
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

/// The string at a JSON pointer, unless it is empty.
pub(super) fn text(value: &Value, pointer: &str) -> Option<String> {
    non_null(value, pointer).and_then(Value::as_str).filter(|text| !text.is_empty()).map(str::to_owned)
}

/// Reads fields, and collects the errors in them.
#[derive(Default)]
pub(crate) struct SpecReader {
    pub(super) errors: Vec<FieldError>,
    hints: BTreeMap<String, String>,
}

/// The errors in an object.
pub(crate) struct InvalidFields {
    pub(crate) errors: Vec<FieldError>,
    /// How to correct some of the errors, by path.
    pub(crate) hints: BTreeMap<String, String>,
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
    /// `view`, unless a field was invalid.
    pub(super) fn finish<T>(self, view: T) -> Result<T, InvalidFields> {
        if self.errors.is_empty() { Ok(view) } else { Err(InvalidFields { errors: self.errors, hints: self.hints }) }
    }

    pub(super) fn error(&mut self, path: impl Into<String>, why: impl Into<String>) {
        self.errors.push(FieldError { path: path.into(), why: why.into() });
    }

    /// The required string at `pointer` in `value`, which is the field `path`.
    pub(super) fn name(&mut self, path: &str, value: &Value, pointer: &str) -> String {
        text(value, pointer).unwrap_or_else(|| {
            self.error(format!("{path}{}", pointer.replace('/', ".")), "must be a string that is not empty");
            String::new()
        })
    }

    /// The value of an enumeration.
    pub(super) fn choice<T: Copy>(&mut self, path: String, value: Option<&Value>, choices: &[(&str, T)]) -> Option<T> {
        let name = value?.as_str().filter(|name| !name.is_empty())?;
        let found = choices.iter().find(|(choice, _)| *choice == name);
        if found.is_none() {
            let supported = choices.iter().map(|(choice, _)| format!("{choice:?}")).collect::<Vec<_>>().join(", ");
            self.error(path, format!("unsupported value {name:?}: supported values: {supported}"));
        }
        found.map(|(_, choice)| *choice)
    }

    pub(super) fn pack_ref(&mut self, path: &str, value: &Value) -> PromptPackRef {
        if non_null(value, "/version").is_some() && non_null(value, "/track").is_some() {
            self.error(path, "version and track are mutually exclusive");
        }
        PromptPackRef {
            name: self.name(path, value, "/name"),
            version: text(value, "/version"),
            track: self.choice(format!("{path}.track"), value.get("track"), &PackTrack::CHOICES),
        }
    }

    pub(super) fn provider_refs(&mut self, path: &str, value: Option<&Value>) -> Vec<ProviderRef> {
        let Some(value) = value else { return Vec::new() };
        let Some(list) = value.as_array() else {
            self.error(path, "must be a list");
            return Vec::new();
        };
        let mut references: Vec<ProviderRef> = Vec::new();
        for (i, item) in list.iter().enumerate() {
            let path = format!("{path}[{i}]");
            let capabilities = item.get("requiredCapabilities").and_then(Value::as_array).into_iter().flatten();
            let reference = ProviderRef {
                name: self.name(&path, item, "/name"),
                provider: self.name(&path, item, "/providerRef/name"),
                namespace: text(item, "/providerRef/namespace"),
                role: text(item, "/role"),
                required_capabilities: capabilities.filter_map(Value::as_str).map(str::to_owned).collect(),
            };
            if references.iter().any(|other| other.name == reference.name) {
                self.error(&path, format!("duplicate name {:?}", reference.name));
            }
            references.push(reference);
        }
        references
    }

    pub(super) fn registry_ref(&mut self, path: &str, value: Option<&Value>) -> Option<ToolRegistryRef> {
        let value = value?;
        Some(ToolRegistryRef { name: self.name(path, value, "/name"), namespace: text(value, "/namespace") })
    }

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

    pub(super) fn duration(&mut self, path: String, value: &Value) -> Option<SignedDuration> {
        let duration = match value.as_str() {
            Some(text) => parse_duration(text).map_err(|error| {
                self.hints.extend(error.hint().map(|hint| (path.clone(), hint)));
                error.to_string()
            }),
            None => Err(format!("must be a duration such as \"5m\", got {value}")),
        };
        duration.map_err(|why| self.error(path, why)).ok()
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
