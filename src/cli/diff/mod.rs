//! `serin diff`: shows what a push would change in the cluster.
//!
//! It makes the same plan as the daemon (`manifest/apply/plan.rs`) and tries each write
//! as a dry run. So the result includes defaults, CEL rules and admission webhooks.
//!
//! It never writes to the cluster or to git, and never prints a value of a Secret.

mod entry;
mod hand_over;
pub(super) mod input;
mod object_diff;
mod outlook;
mod report;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::Arc;

use clap::ValueEnum;

use crate::cli::common::connect::{connect, connection_of, with_cluster_timeout};
use crate::cli::common::live_objects::LiveObjects;
use crate::cli::common::overlay::revealing_notes;
use crate::cli::common::paint::Paint;
use crate::cli::common::recorded_sources::{Reach, with_recorded_settings};
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::common::source::on_edit_note;
use crate::cli::diff::entry::{DiffEntry, SyncAction, entries};
use crate::cli::diff::input::DiffInput;
use crate::cli::diff::outlook::{ClusterAfterSync, outlook};
use crate::cli::diff::report::DiffReport;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::{print_note, print_result};
use serin_api::version::{OnEdit, skipped_edit};
use serin_api::workload::{RolloutMode, WorkloadOwner, followed_deployment, stable_name, tested_workload};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::Cluster;
use serin_controller::reconcile::PassError;
use serin_controller::reconcile::follow::live::{foreign, joined};
use serin_controller::reconcile::sync::live_reader::of_unused_kinds;
use serin_controller::reconcile::sync::{UNREADABLE, plan_whole, synced_kinds};
use serin_controller::settings::{Environment, GivenSettings, setting_flags};
use serin_engine::routing::owned_fields::RoutedFields;
use serin_engine::rules::on_edit::rolls_out_edits;
use serin_io::clock::{Clock, SystemClock};
use serin_manifest::apply::packs_in_use::refuse_pack_edits;
use serin_manifest::apply::plan::KeptFields as _;
use serin_manifest::apply::{release_with_agents, tracked_by};
use serin_manifest::{Diagnostic, restart_note};
use serin_report::AgentCondition;
use serin_report::preset::ResolvedPreset;

pub(crate) const EXAMPLES: &str = "\
Examples:
  serin diff . --config .serin-values.yaml   compare the working tree with the cluster
  serin diff clusters/prod                   compare one directory
  serin diff --revision my-branch            compare a branch, tag or commit";

pub(crate) const HELP: &str = "\
The command uses server-side dry runs, so it changes nothing. You still need permission to list,
create and patch the objects.";

/// Flags of `serin diff`.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(args(setting_flags("diff")))]
#[command(mut_arg("repo", |arg| arg.help("URL or path of a repository to compare, instead of a local directory")))]
pub(crate) struct DiffArgs {
    /// Manifest directory in a git clone [default: the current directory, or the repository that
    /// --repo or --config names]
    #[arg(value_name = "PATH")]
    pub(crate) directory: Option<String>,

    /// Branch, tag or commit to compare [default: the working tree]
    #[arg(long, visible_alias = "rev", value_name = "REV")]
    pub(crate) revision: Option<String>,

    /// Output format: text or json
    #[arg(short, long, value_enum, default_value_t = DiffFormat::Text, hide_possible_values = true, value_name = "FORMAT")]
    pub(crate) output: DiffFormat,

    /// Settings file for serin run
    #[arg(long, value_name = "FILE", env = "SERIN_CONFIG", help_heading = "Source")]
    pub(crate) config: Option<String>,

    /// Source of the manifests [default: the only source, or the source that owns the live objects]
    #[arg(long, value_name = "NAME", env = "SERIN_SOURCE", help_heading = "Source")]
    pub(crate) source: Option<String>,
}

/// `--output`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum DiffFormat {
    /// For people.
    #[default]
    Text,
    /// One JSON object.
    Json,
}

/// Compares the manifests with the cluster and prints the differences.
///
/// # Errors
/// If the settings are invalid, or the manifests or the cluster cannot be read.
pub(crate) fn run(args: DiffArgs, given: GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let runtime = single_thread_runtime()?;
    let given = match args.config.as_deref().filter(|config| !config.is_empty()) {
        Some(_) => given,
        None => with_recorded_settings(
            &given,
            environment,
            args.directory.as_deref().map(Path::new),
            Reach::MirrorAndCluster,
        ),
    };
    let output = args.output;
    let report = runtime.block_on(async {
        let input = DiffInput::read(args, given, environment).await?;
        input.loaded.desired.diagnostics.iter().for_each(|problem| print_note(&render_problem(problem)));
        revealing_notes(&input.loaded).iter().for_each(|note| print_note(note));
        compare(&connect(&connection_of(&input.settings.cluster)?).await?, input, &SystemClock).await
    })?;
    print_result(&match output {
        DiffFormat::Text => report.text(Paint::for_stdout()),
        DiffFormat::Json => report.json()?,
    })?;
    Ok(report.status())
}

/// Renders a problem in a manifest. The hint for a Secret may contain its values.
fn render_problem(problem: &Diagnostic) -> String {
    match &problem.object {
        Some(key) if key.kind.is_secret() => problem.to_string(),
        _ => problem.render(),
    }
}

async fn compare(cluster: &dyn Cluster, mut input: DiffInput, clock: &dyn Clock) -> Result<DiffReport, Failure> {
    let mut live = with_cluster_timeout(read_live(cluster, &input)).await?;
    input.find_source_name(&live);
    print_note(&format!("comparing {} as source {}", input.place, input.source.options.name));
    let (input, loaded) = (&input, &input.loaded);
    let mut plan = plan_whole(loaded, &live.objects, &input.source.options.name, &input.sources());
    refuse_pack_edits(&mut plan, &live.objects, input.source.options.publish_command().as_deref());
    for refusal in &mut plan.refused {
        let owner =
            live.objects.iter().find(|object| object.is_named_by(&refusal.key)).and_then(|live| tracked_by(live));
        refusal.why =
            owner.and_then(|owner| input.why_foreign(&refusal.key, owner)).unwrap_or_else(|| refusal.why.clone());
    }
    let hand_overs = hand_over::HandOvers::plan(cluster, &mut plan, input, &live.objects, clock.now());
    let mut hand_overs = hand_overs.await.map_err(Failure::unavailable)?;
    live.notes.append(&mut hand_overs.notes);
    let others = input.other_sources().join(", ");
    if !others.is_empty() {
        live.notes.push(format!("sources {others} were not read; objects that they also contain are not pruned"));
    }
    let prune_stop = input.prune_stop(plan.clone()).await;
    release_with_agents(&mut plan, &live.objects);
    let (mut entries, unchanged) = entries(cluster, loaded, &plan, &live.objects).await;
    live.notes.extend(loaded.policies.note().into_iter().chain(loaded.skipped.note()));
    live.notes.extend(plan.terminating.iter().map(|key| format!("{key} is being deleted, and will be created again")));
    live.notes.extend(plan.prune_suspended.iter().map(|key| format!("{key} is not pruned: {UNREADABLE}")));
    live.notes.extend(prune_stop);
    let changed = entries.iter().filter(|entry| entry.action == SyncAction::Change);
    live.notes.extend(changed.filter_map(|entry| restart_note(&loaded.desired, &entry.object)));
    live.notes.extend(pending_edits(&live.objects, &entries));
    let find = |agent: &AgentKey| live.objects.iter().find(|object| object.is_named_by(&ObjectKey::agent(agent)));
    let without_preset = |live: &&Arc<Object>| ResolvedPreset::of(live).is_none();
    let note = on_edit_note(&loaded.desired, |agent| find(agent).filter(without_preset).map(|live| OnEdit::of(live)));
    live.notes.extend(note);
    add_outlooks(cluster, input, &mut entries, &mut live, clock).await;
    hand_overs.explain(cluster, &mut entries, &live.objects).await;
    let problems = loaded.desired.diagnostics.iter().filter(|problem| problem.is_error()).count();
    Ok(DiffReport::new(entries, unchanged, problems, live.notes))
}

/// The unchanged agents whose spec has proven versions instead of those in git, with the reason.
fn pending_edits(live: &[Arc<Object>], entries: &[DiffEntry]) -> Vec<String> {
    let pending = live.iter().filter(|object| object.is_of(&Kind::AGENT_RUNTIME)).filter_map(|agent| {
        let condition = AgentCondition::of_edit_on_trial(agent)?;
        let is_unchanged = entries.iter().all(|entry| !agent.is_named_by(&entry.object));
        is_unchanged.then(|| format!("agent {}/{}: {}", agent.namespace(), agent.name(), condition.message))
    });
    pending.collect()
}

async fn read_live(cluster: &dyn Cluster, input: &DiffInput) -> Result<LiveObjects, Failure> {
    let loaded = &input.loaded;
    // The state of rollouts tells which fields of Istio objects belong to them, and which versions
    // stable has proven.
    let has_edits = loaded.desired.objects.values().any(|manifest| rolls_out_edits(&manifest.object()));
    let needs_states = has_edits || synced_kinds(loaded).iter().any(RoutedFields::are_in);
    let states = needs_states.then_some(Kind::AGENT_ROLLOUT);
    let mut live = LiveObjects::read(cluster, loaded, &input.source.options.rules.namespaces, states).await?;
    live.objects.extend(of_unused_kinds(cluster, &input.source.options.rules, &synced_kinds(loaded)).await);
    Ok(live)
}

/// Adds to each changed agent what the rollout engine would do.
async fn add_outlooks(
    cluster: &dyn Cluster,
    input: &DiffInput,
    entries: &mut [DiffEntry],
    live: &mut LiveObjects,
    clock: &dyn Clock,
) {
    let after = ClusterAfterSync::new(cluster, &live.objects, &input.loaded, &input.source.options.name);
    for entry in entries.iter_mut().filter(|entry| entry.object.kind == Kind::AGENT_RUNTIME) {
        let before = live.objects.iter().find(|object| object.is_named_by(&entry.object)).map(AsRef::as_ref);
        if entry.action == SyncAction::Prune {
            entry.rollout = Some(outlook_of_removal(before).to_owned());
        }
        let Some(agent) = &entry.after else { continue };
        if !input.loaded.desired.objects.contains_key(&entry.object) {
            entry.rollout = Some("keeps the agent, which is no longer in git".to_owned());
            continue;
        }
        let outlook = match followed_deployment(agent) {
            Some(key) if before.is_none_or(|before| RolloutMode::of(before) != RolloutMode::of(agent)) => {
                outlook_of_join(cluster, agent, before, &key, input).await
            }
            _ => match tested_workload(agent) {
                Some(key) => Ok(outlook_in_place(&key)),
                None => outlook(&after, agent, input, clock.now()).await,
            },
        };
        match outlook {
            Ok(outlook) => {
                let skipped = before.and_then(|before| skipped_edit(before, agent)).map(|edit| {
                    format!("; this skips the steps, and reaches all pods at once: {}; {}", edit.changes, edit.hint)
                });
                entry.rollout = Some(outlook + &skipped.unwrap_or_default());
            }
            Err(error) => {
                live.notes.push(format!("cannot tell which rollouts would start: {error}"));
                return;
            }
        }
    }
}

fn outlook_of_removal(agent: Option<&Object>) -> &'static str {
    if agent.and_then(tested_workload).is_some() {
        return "stops testing the workload, which stays unchanged";
    }
    match agent.map(WorkloadOwner::of) {
        Some(WorkloadOwner::Source) => "ends the candidate, and leaves the Deployment with its last good version",
        Some(WorkloadOwner::OtherTool) => {
            "ends the candidate, and deletes stable once the followed Deployment has ready pods"
        }
        Some(WorkloadOwner::Agent) | None => "deletes all objects of the agent",
    }
}

fn outlook_in_place(workload: &ObjectKey) -> String {
    format!("tests each release of {workload}, which stays unchanged")
}

/// What an `agent` does with the workload `key`, if the agent is new or had another mode `before`.
async fn outlook_of_join(
    cluster: &dyn Cluster,
    agent: &Object,
    before: Option<&Object>,
    key: &ObjectKey,
    input: &DiffInput,
) -> Result<String, PassError> {
    let deployment = foreign(cluster, key).await?;
    Ok(match joined(cluster, agent, None, deployment.as_deref(), &input.source.options.rules).await? {
        Err(why) if before.is_some() => format!("cannot switch yet: {why}"),
        Err(why) => format!("is not created yet: {why}"),
        Ok(_) if tested_workload(agent).is_none() => {
            format!("starts {} from the template of {key}, which stays unchanged", stable_name(agent))
        }
        Ok(_) if before.is_some() => format!("{}; {}", outlook_of_removal(before), outlook_in_place(key)),
        Ok(_) => outlook_in_place(key),
    })
}
