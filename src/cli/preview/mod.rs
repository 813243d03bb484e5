//! `serin preview`: simulates what a push would do, before it is pushed.
//!
//! The simulation is Serin itself with another cluster, repository and clock
//! ([`serin_controller::simulation`]). It changes nothing, and only reads a cluster with
//! `--context`.

mod holds;
mod input;
mod live;
mod manifests;
mod metric;
mod problems;
mod rendered;
mod report;
mod simulate;
mod source;
#[cfg(test)]
mod tests;
mod watch;

use std::fmt::Display;
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use indicatif::{ProgressBar, ProgressStyle};
use rayon::iter::{IntoParallelIterator as _, ParallelIterator as _};
use rendered::RenderedFlags;

use crate::cli::common::paint::Paint;
use crate::cli::common::recorded_sources::{Reach, with_recorded_settings};
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::{print_note, print_result, to_json, to_yaml};
use crate::cli::preview::input::PreviewInput;
use crate::cli::preview::report::{AgentPreview, ChangedObject, PreviewReport};
use crate::cli::preview::simulate::{Moment, PlannedPush, PreviewEvent, SimulatedOutcome};
use crate::setup::values::VALUES_FILE;
use serin_api::workload::{VersionSource, referenced_kind};
use serin_base::encoding::text_of;
use serin_base::ids::AgentKey;
use serin_controller::settings::{Environment, GivenSettings, setting_flags};
use serin_controller::simulation::FileTexts;
use serin_controller::simulation::scenario_file::Scenario;
use serin_io::files;
use serin_manifest::DEFAULT_MAX_FILE_BYTES;
use serin_manifest::Diagnostic;
use serin_report::preset::ResolvedPreset;

pub(crate) const EXAMPLES: &str = "\
Examples:
  helm template bot apps/bot -n shop | serin preview --rendered - --rendered-before before.yaml
  serin preview                          preview the working tree
  serin preview --watch                  rerun whenever a file changes
  serin preview --rev main...my-branch   preview merging a branch
  serin preview --context prod           compare with a cluster
  serin preview --scenario bad.yaml      simulate failing pods or metrics
  serin preview --rendered app.yaml      include a Deployment that another tool applies
  serin preview -o markdown              print a pull request comment";

pub(crate) const HELP: &str = "\
The preview assumes that all pods become available and all measurements pass. To simulate
failures, use --scenario.";

/// Flags of `serin preview`.
#[derive(Debug, clap::Args)]
#[command(args(setting_flags("preview")))]
#[command(mut_arg("branch", |arg| arg.help("Branch that Serin follows [default: read from the status branch, or main]")))]
#[command(mut_arg("status-branch", |arg| arg.help("Status branch [default: the only branch under serin/status/]")))]
#[command(mut_arg("context", |arg| arg.help("Kubeconfig context to compare with [default: compare with git]")))]
pub(crate) struct PreviewArgs {
    /// Manifest directory in a git clone [default: the current directory]
    #[arg(value_name = "PATH")]
    pub(crate) directory: Option<String>,

    /// Commits to compare [default: compare the remote branch with the working tree]
    #[arg(long = "rev", value_name = "A..B")]
    pub(crate) revisions: Option<String>,

    /// Scenario file that describes the events after the push
    #[arg(long, value_name = "FILE", conflicts_with = "output")]
    pub(crate) scenario: Option<PathBuf>,

    /// Rerun the preview whenever a file changes
    #[arg(short, long, conflicts_with = "revisions")]
    pub(crate) watch: bool,

    /// Maximum number of agents to simulate
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub(crate) limit: usize,

    /// Output format: text, json, yaml or markdown
    #[arg(short, long, value_enum, default_value_t = PreviewFormat::Text, hide_possible_values = true, value_name = "FORMAT")]
    pub(crate) output: PreviewFormat,

    /// Settings file for serin run
    #[arg(long, value_name = "FILE", env = "SERIN_CONFIG", help_heading = "Source")]
    pub(crate) config: Option<String>,

    /// Source of the manifests [default: the only source]
    #[arg(long, value_name = "NAME", env = "SERIN_SOURCE", help_heading = "Source")]
    pub(crate) source: Option<String>,

    #[command(flatten)]
    rendered: RenderedFlags,
}

impl PreviewArgs {
    /// An empty `SERIN_CONFIG` counts as unset.
    fn config_file(&self) -> Option<&str> {
        self.config.as_deref().filter(|config| !config.is_empty())
    }
}

/// `--output`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum PreviewFormat {
    /// For people.
    #[default]
    Text,
    /// JSON.
    Json,
    /// YAML.
    Yaml,
    /// For a pull request.
    Markdown,
}

/// Simulates a push and prints what happens.
///
/// # Errors
/// If the settings or a revision are invalid, or the manifests cannot be read.
pub(crate) fn run(args: &PreviewArgs, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let reach = if is_live(given) { Reach::GitAndCluster } else { Reach::Git };
    let given = &match args.config_file() {
        Some(_) => given.clone(),
        None => with_recorded_settings(given, environment, args.directory.as_deref().map(Path::new), reach),
    };
    let runtime = single_thread_runtime()?;
    if args.watch {
        return runtime.block_on(watch::run(args, given, environment));
    }
    let mut input = runtime.block_on(PreviewInput::read(args, given, environment, None))?;
    input.add_rendered(args.rendered.read(&environment.current_dir, &input.options.rules.default_namespace)?);
    input.notes().iter().for_each(|note| print_note(note));
    print_result(&render(&input, args, environment, Paint::for_stdout())?)?;
    if !input.problems.iter().any(Diagnostic::is_error) {
        return Ok(ExitStatus::Ok);
    }
    if args.config_file().is_none() && input.root.join(VALUES_FILE).exists() {
        print_note(&format!("note: to use the settings in {VALUES_FILE}, pass that file with --config"));
    }
    Ok(ExitStatus::Findings)
}

/// Simulates the push, and renders what happens.
fn render(
    input: &PreviewInput,
    args: &PreviewArgs,
    environment: &Environment,
    paint: Paint,
) -> Result<String, Failure> {
    if let Some(scenario) = &args.scenario {
        return run_scenario(input, &environment.current_dir.join(scenario));
    }
    let report = preview(input, args.limit);
    match args.output {
        PreviewFormat::Text => Ok(report.text(paint)),
        PreviewFormat::Markdown => Ok(report.markdown()),
        PreviewFormat::Json => to_json(&report),
        PreviewFormat::Yaml => to_yaml(&report),
    }
}

/// The timeline of the push, followed by the events of a scenario.
fn run_scenario(input: &PreviewInput, file: &Path) -> Result<String, Failure> {
    let problem = |status, why: &dyn Display| Failure::message(status, format!("{}: {why}", file.display()));
    let text =
        text_of(files::read(file, DEFAULT_MAX_FILE_BYTES)).map_err(|error| problem(ExitStatus::NotFound, &error))?;
    let scenario = Scenario::parse(&text).map_err(|error| problem(ExitStatus::Findings, &error))?;
    if let Some(refusal) = input.refusal(&scenario.agent) {
        return Ok(refusal);
    }
    let files = input.files_of(&scenario.agent);
    let result = planned_push(input, &scenario.agent, &files).run_scenario(&scenario);
    let result = result.map_err(|error| problem(ExitStatus::Findings, &error))?;
    result.warnings.iter().for_each(|warning| print_note(&format!("warning: {}: {warning}", file.display())));
    Ok(result.timeline)
}

fn preview(input: &PreviewInput, limit: usize) -> PreviewReport {
    let objects = input.changes.iter().map(|(key, change)| ChangedObject { change: *change, object: key.to_string() });
    let mut agents = input.agents.iter();
    PreviewReport {
        objects: objects.collect(),
        problems: input.problems.iter().map(ToString::to_string).collect(),
        agents: preview_agents(input, agents.by_ref().take(limit).collect()),
        not_simulated: agents.cloned().collect(),
        notes: input.notes.clone(),
    }
}

/// Simulates agents on all cores, and keeps their order. Shows the progress on a terminal.
fn preview_agents(input: &PreviewInput, agents: Vec<&AgentKey>) -> Vec<AgentPreview> {
    let style = ProgressStyle::with_template("simulating agents {wide_bar} {pos}/{len}").expect("a valid template");
    let progress = ProgressBar::new(agents.len() as u64).with_style(style);
    let previews = agents.into_par_iter().map(|agent| preview_agent(input, agent));
    let previews = previews.inspect(|_| progress.inc(1)).collect();
    progress.finish_and_clear();
    previews
}

fn preview_agent(input: &PreviewInput, agent: &AgentKey) -> AgentPreview {
    let agent = agent.clone();
    if let Some(message) = input.refusal(&agent) {
        return AgentPreview::without_timeline(agent, message);
    }
    let files = input.files_of(&agent);
    let push = planned_push(input, &agent, &files);
    AgentPreview { preset: push.manifest().as_ref().and_then(ResolvedPreset::of), ..simulate_agent(&push) }
}

fn simulate_agent(push: &PlannedPush<'_>) -> AgentPreview {
    let agent = push.agent.clone();
    if let Some(manifest) = push.manifest()
        && VersionSource::of(&manifest) == VersionSource::Cluster
        && push.rendered.deployment_of(&manifest).is_none()
    {
        let kind = referenced_kind(&manifest).kind;
        return AgentPreview::without_timeline(agent, format!("not simulated without its {kind}"));
    }
    let (SimulatedOutcome { moments, message, problem }, with_slow_pods) = push.simulate();
    if moments.is_empty() {
        return AgentPreview::without_timeline(agent, "the agent is deleted, with its pods".to_owned());
    }
    if let [Moment { event: PreviewEvent::Rollout(row), .. }] = &moments[..]
        && row.is_idle()
        && message.is_empty()
    {
        let problem = problem.map(|problem| format!(", and the agent has a problem: {problem}")).unwrap_or_default();
        return AgentPreview::without_timeline(agent, format!("no rollout starts{problem}"));
    }
    let end = |moments: &[Moment]| moments.last().map_or(0, |moment| moment.seconds);
    AgentPreview {
        earliest_end: end(&moments),
        latest_end: end(&with_slow_pods().moments),
        timeline: moments,
        message,
        agent,
        preset: None,
        gaps: push.gaps(),
    }
}

fn planned_push<'a>(
    input: &'a PreviewInput,
    agent: &'a AgentKey,
    [before, after]: &'a [FileTexts; 2],
) -> PlannedPush<'a> {
    PlannedPush {
        agent,
        options: &input.options,
        rendered: &input.rendered,
        before,
        after,
        status: input.known.statuses.get(agent),
        proven_content: input.known.proven_content.get(agent).map_or(&[], Vec::as_slice),
        pause_left: input.known.pauses.get(agent).copied(),
        at: input.time_for(agent),
    }
}

/// Whether the manifests are compared with a cluster.
fn is_live(given: &GivenSettings) -> bool {
    given.first_flag(|key| ["kubernetes.context", "kubernetes.kubeconfig"].contains(&key)).is_some()
}
