//! Simulates what an agent does after a push.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde::Serialize;
use serde_json::json;

use super::rendered::RenderedObjects;
use crate::cli::common::gaps::gaps_of;
use crate::cli::common::rollout_row::{RolloutRow, message_of, view_of};
use crate::cli::preview::metric::PreviewedMetric;
use serin_api::analysis::RolloutAnalysis;
use serin_api::duration::after;
use serin_api::preset::Preset;
use serin_api::references::read_by_pods;
use serin_api::version::FIELDS;
use serin_api::version::content::with_content_of;
use serin_api::workload::{as_agent, progress_deadline};
use serin_api::{AgentRuntime, AnalysisStep, Pause, Rollout, Step, Version};
use serin_base::ids::{AgentKey, CommitSha, TreePath, Weight};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_base::text::one_line;
use serin_cluster::simulated::PodBehaviour;
use serin_controller::settings::SourceOptions;
use serin_controller::simulation::scenario_file::Scenario;
use serin_controller::simulation::{
    FileTexts, ScenarioError, ScenarioResult, Simulation, commit_diff, find_manifest, passing_value,
};
use serin_engine::ClusterManifest;
use serin_engine::rules::waiting::WaitCause;
use serin_engine::state::active::{ActiveRollout, Phase};
use serin_engine::state::recorded::RolloutState;
use serin_git::simulated::LoggedCommit;
use serin_io::clock::Clock;
use serin_manifest::decision::edit::{ObjectInFile, find_object};
use serin_manifest::rules::{KindRule, Rules};
use serin_measurement::summary::AnalysisPlace;
use serin_report::status::AgentStatus;
use serin_report::status_branch::status_path;
use serin_report::view::AgentView;

/// How long a simulated pod takes to become available, if nothing delays it. Shorter than any
/// deadline.
const POD_START: SignedDuration = SignedDuration::from_secs(1);

/// How long an agent needs to start, with some time to spare.
const SETTLED: SignedDuration = SignedDuration::from_hours(1);

/// The longest time that is simulated. Bounds the work for pauses of many years.
const LONGEST: SignedDuration = SignedDuration::from_hours(10 * 365 * 24);

/// After the longest wait of a manifest and this time without a change, nothing more happens.
const QUIET: SignedDuration = SignedDuration::from_hours(1);

/// A rollout with a measurement every minute for a day has fewer events. More would take too long.
const MAX_EVENTS: usize = 2_000;

/// A simulation needs no polls and no resyncs, because it notifies Serin of each change.
const NEVER: SignedDuration = SignedDuration::from_hours(24 * 365);

/// A push, as far as it concerns one agent.
pub(super) struct PlannedPush<'a> {
    pub(super) agent: &'a AgentKey,
    /// The source that the manifests belong to.
    pub(super) options: &'a SourceOptions,
    /// The files of the branch now.
    pub(super) before: &'a FileTexts,
    /// The files after the push.
    pub(super) after: &'a FileTexts,
    pub(super) rendered: &'a RenderedObjects,
    /// The last known status of the agent.
    pub(super) status: Option<&'a AgentStatus>,
    /// The manifests with the content that stable keeps instead of that in `before`.
    pub(super) proven_content: &'a [(TreePath, Arc<Object>)],
    /// How long the pause in progress still takes, if that is known.
    pub(super) pause_left: Option<SignedDuration>,
    /// The time of the push.
    pub(super) at: Timestamp,
}

/// How fast the pods of a simulation start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PodSpeed {
    /// Without any delay.
    Fast,
    /// At the progress deadline.
    Slow,
}

/// Something that happens after the push.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Moment {
    /// The time since the push, in seconds.
    pub(super) seconds: i64,
    #[serde(flatten)]
    pub(super) event: PreviewEvent,
}

/// What happens.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum PreviewEvent {
    /// The rollout proceeds.
    Rollout(RolloutRow),
    /// Serin commits a decision.
    #[serde(rename_all = "camelCase")]
    Commit { subject: String, diff: String },
    /// A rollout of other pods begins. The rows only have the versions of the pack.
    Edit { title: String },
    /// An analysis begins.
    Measurements(PreviewedMetric),
    /// A metric of the background analysis is measured from now on.
    Background(PreviewedMetric),
    /// A pause waits for a person. The simulation resumes it at once.
    #[serde(rename_all = "camelCase")]
    Resume { step: usize },
}

/// What happens to an agent after a push.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct SimulatedOutcome {
    pub(super) moments: Vec<Moment>,
    /// The last message of the agent.
    pub(super) message: String,
    /// What keeps the agent from running.
    pub(super) problem: Option<String>,
}

impl PlannedPush<'_> {
    /// Simulates the push with fast pods. The returned function simulates it with slow pods.
    pub(super) fn simulate(&self) -> (SimulatedOutcome, impl FnOnce() -> SimulatedOutcome) {
        let run = self.start(PodSpeed::Fast);
        // A rollout in progress needs a run of its own, because its pods start before the push.
        let at_rest = active_rollout(&run.simulation, self.agent).is_none().then(|| run.fork(PodSpeed::Slow));
        (run.push_and_run(), move || at_rest.unwrap_or_else(|| self.start(PodSpeed::Slow)).push_and_run())
    }

    /// Simulates the push and then the events of a scenario. Returns the timeline.
    pub(super) fn run_scenario(&self, scenario: &Scenario) -> Result<ScenarioResult, ScenarioError> {
        scenario.run_after(self.start(PodSpeed::Fast).simulation, |simulation| self.push_to(simulation))
    }

    /// Simulates what has happened before the push.
    pub(super) fn start(&self, speed: PodSpeed) -> PreviewRun<'_> {
        let mut run = PreviewRun::new(self, speed);
        deploy(&run.simulation, &secrets_read_by(&self.rendered.before));
        deploy(&run.simulation, &self.rendered.before);
        let is_installed = self.proven_files().is_some_and(|proven| run.install(&proven));
        run.simulation.push_files("before", &FileTexts::new(), self.before);
        if is_installed && self.is_held() {
            // The simulation would roll out the held version now. It starts with the push instead.
            return run;
        }
        run.run_until(self.step_in_progress());
        if let Some(left) = self.pause_left {
            run.shorten_pause(left);
        }
        run
    }

    fn push_to(&self, simulation: &mut Simulation) {
        simulation.repository.refuse_pushes(None);
        deploy(simulation, &self.rendered.after);
        simulation.push_files("after", self.before, self.after);
    }

    /// The step that the rollout in progress has reached. Without a status, it may have just begun.
    fn step_in_progress(&self) -> Option<usize> {
        match self.status {
            Some(status) => status.rollout.as_ref()?.step,
            None => Some(1),
        }
    }

    /// Whether a version in git may be waiting for an earlier stage, for the end of a freeze, or
    /// for a trigger to make it the candidate.
    fn is_held(&self) -> bool {
        let Some(status) = self.status.filter(|status| status.rollout.is_none()) else { return false };
        let awaits_trigger = |agent: &Object| {
            agent.at("/spec/rollout/trigger").is_some() && agent.at("/spec/rollout/candidate").is_none()
        };
        status.waits_for.as_ref().is_some_and(|it| matches!(it.reason, WaitCause::EarlierStage | WaitCause::Freeze))
            || self.find_manifest(self.before).is_some_and(|(_, found)| awaits_trigger(found.object()))
    }

    /// Whether a version was rolled back, and Serin could not take it out of git.
    fn has_rejected_edit(&self) -> bool {
        let mut state = self.status.and_then(|status| status.state.clone()).unwrap_or_default();
        state.forget_removed_rejections();
        state.active.is_none() && !state.rejected.is_empty()
    }

    /// The files of the version that stable runs, if git has an edit on trial or a held version.
    fn proven_files(&self) -> Option<FileTexts> {
        let (mut files, namespace) = (self.before.clone(), &self.options.rules.default_namespace);
        files.extend(self.proven_manifest().map(|(path, text)| (path, text.into())));
        for (index, (file, earlier)) in self.proven_content.iter().enumerate() {
            let replaced = files.iter().find_map(|(path, text)| {
                let found = find_object(path, text, &earlier.key(), namespace).ok()?;
                Some((path.clone(), found.replace(&with_content_of(found.object(), earlier)).ok()?))
            });
            let added = || (TreePath::new(format!("{file}.{index}.json")), json!(earlier.fields()).to_string().into());
            let (path, text) = replaced.unwrap_or_else(added);
            files.insert(path, text.into());
        }
        (files != *self.before).then_some(files)
    }

    /// The file of the agent with the version that stable runs. `None`: git has that version.
    fn proven_manifest(&self) -> Option<(TreePath, Vec<u8>)> {
        let state = self.status?.state.clone().unwrap_or_default();
        let (path, found) = self.find_manifest(self.before)?;
        let mut agent = found.object().clone();
        let applied = ClusterManifest::of(Arc::new(self.options.rules.translate(agent.clone())), &state);
        if applied.edit.is_some() {
            Version::of(&applied.object).write(&mut agent, &FIELDS);
        } else if !self.is_held() {
            return None;
        }
        // A trigger would roll out a newer version while stable is being installed.
        agent.merge(&json!({"spec": {"rollout": {"candidate": null, "trigger": null}}}));
        Some((path.clone(), found.replace(&agent).ok()?))
    }

    /// The manifest of the agent, and its file.
    fn find_manifest<'f>(&self, files: &'f FileTexts) -> Option<(&'f TreePath, ObjectInFile<'f>)> {
        find_manifest(files, self.agent, &self.options.rules.default_namespace)
    }

    /// The manifest of the agent after the push, with its preset and the settings of its source.
    pub(super) fn manifest(&self) -> Option<Object> {
        let mut agent = self.find_manifest(self.after)?.1.object().clone();
        agent.set(&["metadata", "namespace"], self.agent.namespace.as_str());
        Some(self.options.rules.translate(agent))
    }

    /// What no analysis checks after the push, if the agent's promotions say so.
    pub(super) fn gaps(&self) -> Option<String> {
        let namespace = &self.options.rules.default_namespace;
        gaps_of(&self.manifest().filter(|agent| Preset::of(agent).safeguards().names_gaps)?, |key| {
            self.after
                .iter()
                .find_map(|(path, text)| Some(find_object(path, text, key, namespace).ok()?.object().clone()))
        })
    }

    /// Gives new pods this speed, and lets all measurements pass.
    fn set_scripts(&self, simulation: &Simulation, speed: PodSpeed) {
        let pod_start = self.pod_start(speed);
        simulation.cluster.set_pod_script(Box::new(move |_, _| PodBehaviour::ReadyAfter(pod_start)));
        let cluster = Arc::clone(&simulation.cluster);
        simulation.metrics.set_script(Box::new(move |request| passing_value(&cluster, request)));
    }

    /// How long each pod takes to become available.
    fn pod_start(&self, speed: PodSpeed) -> SignedDuration {
        match (speed, self.manifest()) {
            (PodSpeed::Slow, Some(agent)) => progress_deadline(&agent),
            (PodSpeed::Slow, None) | (PodSpeed::Fast, _) => POD_START,
        }
    }

    /// The longest time in which nothing changes during a rollout.
    fn longest_wait(&self) -> SignedDuration {
        let spec = self.manifest().and_then(|agent| AgentRuntime::read(&agent).ok());
        let steps = spec.and_then(|spec| spec.rollout).map(|rollout| rollout.steps).unwrap_or_default();
        let pauses = steps.iter().filter_map(|step| match step {
            Step::Pause(Pause::For(duration)) => Some(*duration),
            _ => None,
        });
        pauses.max().unwrap_or_default() + QUIET
    }
}

/// Applies the objects of another tool. One that is refused is missing, and the status says so.
fn deploy(simulation: &Simulation, objects: &[Arc<Object>]) {
    objects
        .iter()
        .filter(|it| !it.is_of(&Kind::AGENT_RUNTIME))
        .for_each(|object| drop(simulation.cluster.deploy(object)));
}

/// Stand-ins for the Secrets of the running pods, which are rarely among the rendered objects.
/// Without them, a release that names another Secret would seem to have broken stable.
fn secrets_read_by(objects: &[Arc<Object>]) -> Vec<Arc<Object>> {
    let mut secrets = BTreeMap::<ObjectKey, Object>::new();
    for deployment in objects.iter().filter(|object| object.is_of(&Kind::DEPLOYMENT)) {
        let pods = as_agent(deployment);
        for reference in read_by_pods(&pods, pods.namespace()).filter(|found| found.key.kind == Kind::SECRET) {
            let secret = secrets.entry(reference.key.clone()).or_insert_with(|| Object::bare(&reference.key));
            for key in reference.data_keys(&pods) {
                secret.set(&["data", key], "");
            }
        }
    }
    secrets.into_values().map(Arc::new).collect()
}

/// When the pause in progress ends, if it has a duration.
fn end_of_pause(view: AgentView) -> Option<Timestamp> {
    view.pause_ends_at.filter(|_| view.status.rollout.is_some_and(|rollout| rollout.is_paused))
}

/// One simulation of a push, with measurements that pass.
pub(super) struct PreviewRun<'a> {
    push: &'a PlannedPush<'a>,
    simulation: Simulation,
    /// The longest time in which nothing changes during a rollout.
    longest_wait: SignedDuration,
}

fn active_rollout(simulation: &Simulation, agent: &AgentKey) -> Option<ActiveRollout> {
    let recorded = simulation.cluster.live(&ObjectKey::agent_rollout(agent));
    RolloutState::read(&*simulation.cluster.live(&ObjectKey::agent(agent))?, recorded.as_deref()).ok()?.active
}

impl<'a> PreviewRun<'a> {
    fn new(push: &'a PlannedPush<'a>, speed: PodSpeed) -> Self {
        let simulated = SourceOptions::unrestricted("main", push.options.root.as_str());
        let rules = push.options.rules.clone();
        let options = SourceOptions {
            rules: Rules { kinds: vec![KindRule::Any], build: None, waits_for_others: false, ..rules },
            author: push.options.author.clone(),
            annotates_outcomes: push.options.annotates_outcomes,
            // The simulation only has a part of the source.
            max_prune_percent: 100,
            poll_interval: NEVER,
            ..simulated
        };
        let status_branch = options.status.clone().map(|(branch, _)| branch);
        let mut simulation = Simulation::new(push.at, vec![options]);
        let mode = push.manifest().and_then(|agent| agent.text("/spec/rollout/trafficRouting/mode").map(str::to_owned));
        if mode.as_deref() == Some("mesh") {
            simulation.set_mesh(&push.agent.namespace, true);
        }
        simulation.resync_interval = NEVER.unsigned_abs();
        push.set_scripts(&simulation, speed);
        if let (Some(branch), Some(status)) = (status_branch, push.status) {
            // A new cluster takes over what the status branch has, such as rejected candidates.
            let mut status = status.clone();
            // Forget the rejected versions that a person has removed from git. They start again if
            // the push adds them.
            if let Some(state) = &mut status.state {
                state.forget_removed_rejections();
            }
            let text = serde_json::to_vec(&status).unwrap_or_default();
            let files = BTreeMap::from([(status_path(push.agent), Some(text))]);
            simulation.repository.person("Serin").commit(&branch, files, "status");
        }
        Self { push, simulation, longest_wait: push.longest_wait() }
    }

    /// Pushes the version that stable runs. Returns whether its pods are available now.
    fn install(&mut self, proven: &FileTexts) -> bool {
        self.simulation.push_files("proven", &FileTexts::new(), proven);
        if self.push.has_rejected_edit() {
            // The edit has to stay rejected, and in git.
            self.simulation.repository.refuse_pushes(Some("the preview has not begun"));
            return false;
        }
        self.simulation.run_until(self.push.at + SETTLED);
        true
    }

    /// A copy in which new pods have another speed.
    fn fork(&self, speed: PodSpeed) -> Self {
        let simulation = self.simulation.fork();
        self.push.set_scripts(&simulation, speed);
        Self { simulation, ..*self }
    }

    /// Pushes, and runs until nothing changes any more.
    pub(super) fn push_and_run(mut self) -> SimulatedOutcome {
        self.push.push_to(&mut self.simulation);
        self.run_until(None)
    }

    fn view(&self) -> Option<AgentView> {
        view_of(&self.simulation.cluster, self.push.agent, self.simulation.clock.now())
    }

    /// Runs the passes that are due. Stops at the start of a rollback, which takes no simulated
    /// time and would have no row. A rollback that only restarts the rollout is of interest only if
    /// stable needs pods back.
    fn settle(&mut self) {
        let agent = self.push.agent;
        let lacks_pods = |simulation: &Simulation| {
            let stable = simulation.cluster.live(&ObjectKey::new(
                Kind::DEPLOYMENT,
                &agent.namespace,
                simulation.cluster.stable_name(agent),
            ));
            stable.is_some_and(|it| it.integer("/status/availableReplicas") < it.integer("/spec/replicas"))
        };
        let is_rolling_back = |simulation: &Simulation| match active_rollout(simulation, agent).map(|it| it.phase) {
            Some(Phase::RollingBack { reason }) if reason.is_replacement() => lacks_pods(simulation),
            phase => matches!(phase, Some(Phase::RollingBack { .. })),
        };
        let has_begun = is_rolling_back(&self.simulation);
        self.simulation.settle_until(|simulation| !has_begun && is_rolling_back(simulation));
    }

    /// Lets the time pass until the current pause only takes this long.
    fn shorten_pause(&mut self, left: SignedDuration) {
        let end_of_pause = |run: &Self| end_of_pause(run.view()?);
        // In the first step, the pods have to become available.
        let latest = self.simulation.clock.now() + SETTLED;
        while end_of_pause(self).is_none() && self.simulation.advance_to_next_event(latest) {
            self.simulation.settle();
        }
        if let Some(end) = end_of_pause(self) {
            self.simulation.run_until(end - left);
        }
    }

    /// Runs until the agent reaches `step`, or until nothing changes any more.
    fn run_until(&mut self, step: Option<usize>) -> SimulatedOutcome {
        let started = self.simulation.clock.now();
        let latest = started + LONGEST;
        let mut last_commit = self.simulation.repository.tip(&self.simulation.branch);
        let mut outcome = SimulatedOutcome::default();
        let (mut last, mut changed_at) = (None, started);
        let (mut measured, mut watched, mut titled) = (None, None, None);
        for _ in 0..MAX_EVENTS {
            self.settle();
            let now = self.simulation.clock.now();
            let mut add = |event| {
                outcome.moments.push(Moment { seconds: now.duration_since(started).as_secs(), event });
            };
            for commit in self.decisions_since(&mut last_commit) {
                let diff = commit_diff(&self.simulation.repository, &commit);
                add(PreviewEvent::Commit { subject: commit.subject().to_owned(), diff });
            }
            let view = self.view();
            let rollout = view.as_ref().and_then(|view| view.status.rollout.as_ref());
            let reached = rollout.and_then(|rollout| rollout.step);
            let wait = if rollout.is_some() { self.longest_wait } else { QUIET };
            let current =
                view.as_ref().map(|view| (RolloutRow::new(&self.simulation.cluster, view), view.metrics.clone()));
            if current != last {
                let is_same_row = current.as_ref().map(|(row, _)| row) == last.as_ref().map(|(row, _)| row);
                let title = self.edit_of_pods();
                if title != titled {
                    title.iter().for_each(|title| add(PreviewEvent::Edit { title: title.clone() }));
                    titled = title;
                }
                // Test conversations take no simulated time, so their step has no row.
                let passed = measured.unwrap_or(0) + 1..reached.unwrap_or(0);
                let of_passed = passed.flat_map(|step| self.measurements(Some(step)));
                of_passed.filter(|metric| metric.has_conversations).map(PreviewEvent::Measurements).for_each(&mut add);
                current.iter().filter(|_| !is_same_row).for_each(|(row, _)| add(PreviewEvent::Rollout(row.clone())));
                if reached != measured {
                    for metric in self.measurements(reached) {
                        self.longest_wait = self.longest_wait.max(metric.longest_wait() + QUIET);
                        add(PreviewEvent::Measurements(metric));
                    }
                    measured = reached;
                }
                let with_traffic = rollout.filter(|rollout| rollout.delivered_weight > Weight::ZERO);
                if let Some(rollout) = with_traffic.filter(|rollout| watched.as_ref() != Some(&rollout.id)) {
                    for metric in self.in_background() {
                        self.longest_wait = self.longest_wait.max(metric.longest_wait() + QUIET);
                        add(PreviewEvent::Background(metric));
                    }
                    watched = Some(rollout.id.clone());
                }
                (last, changed_at) = (current, now);
            }
            outcome.message = message_of(&self.simulation.cluster, self.push.agent);
            let problem = view.as_ref().and_then(|view| view.status.problems().next());
            outcome.problem = problem.map(|problem| one_line(&problem.message));
            if step.is_some() && reached >= step || now.duration_since(changed_at) > wait {
                return outcome;
            }
            match self.resume_pause(view.as_ref()) {
                Some(step) => add(PreviewEvent::Resume { step }),
                None if now >= latest => {
                    outcome.message = "the preview stops here, because the rollout takes more than 10 years".to_owned();
                    return outcome;
                }
                None => {
                    // Measurements that pass change nothing, and a long pause can have thousands.
                    let is_watched =
                        |view: &AgentView| view.metrics.iter().any(|it| it.place() == AnalysisPlace::Background);
                    if let Some(end) = view.filter(is_watched).and_then(end_of_pause) {
                        self.simulation.clock.set(end.min(latest));
                        self.simulation.follow();
                        continue;
                    }
                    self.simulation.advance_to_next_event(latest.min(after(now, wait)));
                }
            }
        }
        outcome.message = format!("the preview stops after {MAX_EVENTS} events");
        outcome
    }

    /// The title of the version on trial, if it has other pods or other content than stable.
    fn edit_of_pods(&self) -> Option<String> {
        let rollout = active_rollout(&self.simulation, self.push.agent)?;
        let version = rollout.version().filter(|version| version.has_pods() && rollout.steps_done().is_some())?;
        Some(rollout.candidate.title).filter(|title| *title != version.name())
    }

    /// The commits of Serin on the config branch after `last`, which becomes the newest one.
    fn decisions_since(&self, last: &mut Option<CommitSha>) -> Vec<LoggedCommit> {
        let log = self.simulation.repository.log(&self.simulation.branch);
        let mut new: Vec<_> = log.into_iter().take_while(|commit| Some(&commit.sha) != last.as_ref()).collect();
        *last = new.first().map(|commit| commit.sha.clone()).or(last.take());
        new.retain(|commit| commit.author == self.push.options.author);
        new.reverse();
        new
    }

    /// The measurements that begin with a step.
    fn measurements(&self, step: Option<usize>) -> Vec<PreviewedMetric> {
        let step = self.rollout().and_then(|rollout| rollout.steps.into_iter().nth(step?.checked_sub(1)?));
        let Some(Step::Analysis(analysis)) = step else { return Vec::new() };
        self.metrics_of(&analysis)
    }

    /// The measurements that begin with the first traffic.
    fn in_background(&self) -> Vec<PreviewedMetric> {
        let analyses = self.rollout().map(|rollout| rollout.background_analysis).unwrap_or_default();
        analyses.iter().flat_map(|analysis| self.metrics_of(analysis)).collect()
    }

    fn rollout(&self) -> Option<Rollout> {
        let live = self.simulation.cluster.live(&ObjectKey::agent(self.push.agent))?;
        AgentRuntime::read(&live).ok()?.rollout
    }

    fn metrics_of(&self, analysis: &AnalysisStep) -> Vec<PreviewedMetric> {
        let template = ObjectKey::new(Kind::ROLLOUT_ANALYSIS, &self.push.agent.namespace, &analysis.template);
        let template = self.simulation.cluster.live(&template).and_then(|it| RolloutAnalysis::read(&it).ok());
        template.iter().flat_map(|template| &template.metrics).map(PreviewedMetric::of).collect()
    }

    /// Ends a pause that waits for a person. Returns the number of the step.
    fn resume_pause(&mut self, view: Option<&AgentView>) -> Option<usize> {
        let rollout = view?.status.rollout.as_ref().filter(|rollout| rollout.is_paused)?;
        let steps = AgentRuntime::read(&self.push.manifest()?).ok()?.rollout?.steps;
        let Step::Pause(Pause::Indefinite) = steps.get(rollout.step?.checked_sub(1)?)? else { return None };
        self.simulation.resume(self.push.agent).ok()
    }
}
