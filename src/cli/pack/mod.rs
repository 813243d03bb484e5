//! `serin pack publish`: commits a new version of a prompt pack, as the candidate of its agents.

mod content;
mod copied;
mod manifests;
mod plan;
mod refusal;
mod request;

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::cli::commit::{CommitFlags, DecidingCluster, DuringFreeze, ManualCommit, find_live_agent, print_diff};
use crate::cli::common::clone::{CloneDepth, not_ready};
use crate::cli::common::connect::repository_failure;
use crate::cli::common::recorded_sources::{Reach, with_recorded_settings};
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use crate::cli::output::print_note;
use crate::cli::pack::content::PACK_FILE;
use crate::cli::pack::plan::{PlannedVersion, plan};
use crate::cli::pack::request::PublishRequest;
use serin_base::ids::{AgentKey, TreePath};
use serin_controller::settings::resolve::load;
use serin_controller::settings::{Environment, GivenSettings, SettingsUse, setting_flags};
use serin_git::checkout::Checkout;
use serin_manifest::OnEdit;
use serin_manifest::decision::publish_message;
use serin_manifest::decision::publish_pack::EditChoice;

pub(crate) const EXAMPLES: &str = "\
Examples:
  serin pack publish prompts/support   publish the files in this directory
  serin pack publish .                 publish your edits to a pack's ConfigMap";

pub(crate) const HELP: &str = "\
The commit adds a ConfigMap and a PromptPack for the new version next to the latest version, and
sets the new version as the agents' candidate. For agents with on-edit: rollout-all, it updates the
spec instead. If you edited the ConfigMap of a version that is in use, your edit becomes the new
version, and the old version is restored. If git tracks the files in DIR, they are committed too.

Without a pack.json, the pack consists of all files in DIR, except hidden and git-ignored files.
The command rejects a pack that would leave a promptkit agent unable to respond.";

/// Flags of `serin pack`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct PackArgs {
    #[command(subcommand)]
    #[doc = "What to do."]
    pub(crate) command: PackCommand,
}

/// The commands for prompt packs.
#[derive(Clone, Debug, clap::Subcommand)]
pub(crate) enum PackCommand {
    /// Commit a new version of a prompt pack, and roll it out
    #[command(before_help = EXAMPLES, after_help = HELP)]
    Publish(PublishArgs),
}

/// Flags of `serin pack publish`.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(args(setting_flags("publish")))]
#[command(mut_arg("repo", |arg| arg.help("URL or path of a repository to commit to, instead of a local clone")))]
#[command(mut_arg("branch", |arg| arg.help("Branch that Serin follows [default: read from the status branch, or main]")))]
#[command(mut_arg("path", |arg| arg.help(
    "Manifest directory [default: DIR, or the current directory if DIR is a pack]"
)))]
#[command(mut_arg("cluster-name", |arg| arg.help("Cluster that promotes the candidates")))]
pub(crate) struct PublishArgs {
    /// Directory containing a pack's files, or the edited manifests of a PromptPack
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,

    /// Pack name [default: the id in pack.json, the name of DIR, or the edited pack]
    #[arg(long, value_name = "NAME")]
    pub(crate) pack: Option<String>,

    /// Version to publish [default: the version in pack.json if it is new, otherwise the next minor
    /// version after the latest]
    #[arg(long, value_name = "VERSION")]
    pub(crate) version: Option<String>,

    /// Agent to roll the new version out to; can be repeated [default: all agents with rollout
    /// steps that use the pack, or its edited version]
    #[arg(long = "agent", value_name = "NAME")]
    pub(crate) agents: Vec<String>,

    /// Update the spec of agents with on-edit: rollout, as for agents with rollout-all
    #[arg(long)]
    pub(crate) as_edit: bool,

    /// Namespace of the pack and its agents
    #[arg(short, long, value_name = "NAME")]
    pub(crate) namespace: Option<String>,

    #[command(flatten)]
    #[doc = "What to do with the commit."]
    pub(crate) commit: CommitFlags,
}

/// Runs a command for prompt packs.
///
/// # Errors
/// If there is nothing to publish, or the commit cannot be made or pushed.
pub(crate) fn run(args: &PackArgs, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let PackCommand::Publish(args) = &args.command;
    let is_content = content::is_pack(&environment.current_dir.join(&args.directory));
    let manifests = (!is_content && given.text("sources[].repo").is_none()).then_some(args.directory.as_path());
    let given = &with_recorded_settings(given, environment, manifests, Reach::GitAndCluster);
    let (clone, base) = args.commit.open_clone(given, environment, CloneDepth::All)?;
    let checkout = Checkout::find(clone.root()).map_err(repository_failure)?;
    if checkout.head().as_ref() != Some(&base) {
        return Err(not_ready("the clone is not up to date".to_owned()).hint("run git pull first"));
    }

    // 1. Find the directories.
    let mut directory = environment.current_dir.join(&args.directory);
    // With `--repo`, a local directory can have the name of one with manifests by chance.
    let is_remote = clone.is_temporary() && content::has_manifests(&clone.root().join(&args.directory));
    let has_content = directory.join(PACK_FILE).is_file() || !is_remote && content::is_pack(&directory);
    if clone.is_temporary() && !has_content {
        directory = clone.root().join(&args.directory);
    }
    if !directory.is_dir() {
        let message = format!("directory {} not found", args.directory.display());
        return Err(not_found(message));
    }
    let mut given = given.clone().with("sources[].repo", clone.root().display().to_string());
    if given.text("sources[].path").is_none() {
        let manifests = if content::is_pack(&directory) { &environment.current_dir } else { &directory };
        given = given.with("sources[].path", checkout.path_of(manifests).unwrap_or_default());
    }
    let loaded = load(None, given.clone(), environment, SettingsUse::Files).map_err(Failure::usage)?;
    let options = loaded.settings.sources[0].options.clone();
    if options.publish_command().is_none() {
        let failure = usage("a pack cannot be published to a source with `build: helm`");
        return Err(failure.hint("with `rollout.preset: safe`, edit the prompt in place"));
    }
    let is_built = options.rules.build.is_some();

    // 2. Plan the commit, and show it.
    let mut request = PublishRequest {
        directory,
        pack: args.pack.clone(),
        namespace: args.namespace.clone(),
        version: args.version.clone(),
        agents: args.agents.clone(),
        edits: EditChoice { is_asked_for: args.as_edit, ..EditChoice::default() },
    };
    let runtime = single_thread_runtime()?;
    let (planned, cluster) = runtime.block_on(async {
        let mut planned = plan(&request, clone.root(), &base, options.clone()).await?;
        let live = match planned.agents.first() {
            Some(agent) => find_live_agent(agent, &given, environment).await.ok(),
            None => None,
        };
        let source = live.and_then(|live| live.source);
        let cluster = DecidingCluster::find(&clone, &base, &planned.pack_file, source.as_ref(), &given)?;
        request.edits.of_source = on_edit_of_source(&cluster, &planned.without_on_edit, &given, environment).await;
        if !request.edits.of_source.is_empty() {
            planned = plan(&request, clone.root(), &base, options).await?;
        }
        Ok::<_, Failure>((planned, cluster))
    })?;
    for file in &planned.agent_files {
        clone.check_unchanged(file)?;
    }
    for (path, after) in &planned.files {
        print_diff(path, planned.before.get(path).map(Vec::as_slice).unwrap_or_default(), after)?;
    }
    // Several overlays can have this base, so the message names no cluster and no namespace.
    let cluster = if is_built { cluster.without_name() } else { cluster };
    let built_from = is_built.then_some(&loaded.settings.sources[0].options.root);
    print_note(&format!("{}, {}.", args.commit.when(&cluster, DuringFreeze::Waits), effect(&planned, built_from)));
    planned.notes.iter().for_each(|note| print_note(&format!("  note: {note}")));

    // 3. Commit and push. The user may edit the files while the command asks.
    let read = |path: &TreePath| std::fs::read(clone.root().join(path.as_str())).ok();
    let planned_from: Vec<_> = planned.files.keys().map(|path| (path, read(path))).collect();
    let paths: Vec<TreePath> = planned.files.keys().cloned().collect();
    let message = publish_message(&planned.title, &planned.agents, args.commit.message.as_deref());
    let commit = ManualCommit::new(&base, &message, &paths);
    args.commit.finish(&clone, &cluster, &commit, (&given, environment), || {
        match planned_from.iter().find(|(path, text)| read(path) != *text) {
            Some((path, _)) => {
                Err(not_ready(format!("{path} has changed, so nothing was committed")).hint("run the command again"))
            }
            None => Ok(planned.files.clone()),
        }
    })
}

/// The setting `onEdit` of the source of these agents, as far as their status shows one.
async fn on_edit_of_source(
    cluster: &DecidingCluster,
    agents: &[AgentKey],
    given: &GivenSettings,
    environment: &Environment,
) -> BTreeMap<AgentKey, OnEdit> {
    let mut found = BTreeMap::new();
    for agent in agents {
        let status =
            cluster.status_of(agent, find_live_agent(agent, given, environment).await, given, environment).await;
        match status.map(|status| status.on_edit()) {
            // Stop asking. The other agents most likely have the same source, and a candidate is
            // never wrong.
            Ok(OnEdit::Apply) | Err(_) => break,
            Ok(setting) => found.insert(agent.clone(), setting),
        };
    }
    found
}

fn effect(planned: &PlannedVersion, built_from: Option<&TreePath>) -> String {
    let name = |agent: &AgentKey| if built_from.is_some() { agent.name.clone() } else { agent.to_string() };
    let (agents, title): (Vec<String>, _) = (planned.agents.iter().map(name).collect(), &planned.title);
    let place =
        built_from.map(|path| format!(" in each environment that is built from {path}, as `rollout.after` allows"));
    let place = place.unwrap_or_default();
    match &agents[..] {
        [] => format!("{title} exists, and no agent names it yet"),
        [agent] => format!("{agent} starts to roll out {title}{place}"),
        _ => format!("{} start to roll out {title}{place}", agents.join(", ")),
    }
}
