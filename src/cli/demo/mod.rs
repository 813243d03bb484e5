//! `serin demo`: four edits of a prompt on this machine, printed as they roll out.
//!
//! The repository, the git commands and the daemon are real. The cluster, the deployment tool, the
//! answers and their scores are simulated.

mod daemon;
mod directory;
mod git;
mod screen;
mod snapshot;
mod tool;

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cli::demo::daemon::{AGENT, DemoDaemon, SOURCE_RULE, STRICT_RULE, UNPOPULAR_RULE};
use crate::cli::demo::directory::DemoDirectory;
use crate::cli::demo::git::{create_repository, git, serin};
use crate::cli::demo::screen::{Screen, TIMEOUT, print};
use crate::cli::exit::{ExitStatus, Failure};
use serin_base::ids::AgentKey;
use serin_controller::settings::{GivenSettings, LogSettings};
use serin_controller::telemetry::start_logging_to;

const AGENT_MANIFESTS: &str = include_str!("agent.yaml");

/// The files of the first commit.
const EXAMPLE: [(&str, &str); 3] = [
    ("serin/agent.yaml", AGENT_MANIFESTS),
    ("app.yaml", include_str!("app.yaml")),
    ("prompt.yaml", include_str!("prompt.yaml")),
];

/// The sentence that the second rollout adds to the prompt.
const HARMLESS_RULE: &str = "Be brief.";

const STATUS_BRANCH: &str = "serin/status/demo";

/// Flags of `serin demo`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct DemoArgs {
    /// Directory for the repository and its clone. Replaces an earlier demo, unless that contains
    /// your own commits or changes
    #[arg(long, value_name = "DIR", default_value = "./serin-demo")]
    pub(crate) dir: PathBuf,

    /// Serve the web page and print its address, and keep running at the end, so that you can push
    /// from the clone
    #[arg(long)]
    pub(crate) keep_running: bool,
}

/// Runs the demo. The log goes to a file in its directory.
///
/// # Errors
/// If git is not installed, the directory cannot be used, or a rollout does not end as expected.
pub(crate) fn run(args: &DemoArgs, log: &LogSettings) -> Result<ExitStatus, Failure> {
    git(Path::new("/"), &["--version"])?;
    let directory = DemoDirectory::claim(&args.dir)?;
    create_repository(&directory.repository(), &directory.clone_directory())?;
    start_logging_to(log, directory.create_log()?).map_err(Failure::internal)?;
    introduce(&directory)?;
    push_example(&directory)?;
    let given = GivenSettings::default();
    let given = if args.keep_running { given.with("ui.listen", "127.0.0.1:0") } else { given };
    let daemon = DemoDaemon::start(&directory.settings(), given)?;
    let outcome = show_page(&daemon).and_then(|()| run_chapters(&directory, &daemon, args.keep_running));
    // The daemon's threads are stopped after a failure too.
    let stopped = daemon.stop();
    outcome.and(stopped)?;
    Ok(ExitStatus::Ok)
}

fn introduce(directory: &DemoDirectory) -> Result<(), Failure> {
    let directory = directory.shown();
    print(&format!(
        "
  A tool such as Argo CD or Flux deploys quickstart/support-agent from git: a Deployment with
  0 replicas, and a ConfigMap with the prompt. Serin follows that Deployment, and runs 4 pods.
  You edit the prompt four times. Serin runs each as a canary, and promotes, holds or rejects it.
  Serin and git are real. The cluster, the tool, the answers and their scores are simulated.

  {directory}/config.git   the repository
  {directory}/clone        your clone
  {directory}/serin.log    Serin's log

  ● available pod   ○ pod that is starting, or is being tested without traffic"
    ))
}

fn show_page(daemon: &DemoDaemon) -> Result<(), Failure> {
    daemon
        .page
        .iter()
        .try_for_each(|address| print(&format!("\n  Follow the rollouts in your browser: http://{address}/")))
}

fn push_example(directory: &DemoDirectory) -> Result<(), Failure> {
    EXAMPLE.iter().try_for_each(|(name, text)| directory.write(&format!("clone/{name}"), text))?;
    let clone = directory.clone_directory();
    git(&clone, &["add", "."])?;
    git(&clone, &["commit", "--quiet", "-m", "add the support agent"])?;
    git(&clone, &["push", "--quiet", "-u", "origin", "main"]).map(drop)
}

fn run_chapters(directory: &DemoDirectory, daemon: &DemoDaemon, keep_running: bool) -> Result<(), Failure> {
    let mut screen = Screen::new(directory, daemon, AgentKey::new(AGENT.0, AGENT.1))?;
    screen.header()?;
    screen.watch("the agent runs", TIMEOUT, |agent| agent.available_stable_pods == 4)?;
    fail_test(directory, &mut screen)?;
    promote(directory, &mut screen)?;
    hold(directory, &mut screen)?;
    fail_metric(directory, &mut screen)?;
    show_git(directory, &screen)?;
    if keep_running { run_until_signal(directory, daemon, &mut screen) } else { Ok(()) }
}

fn fail_test(directory: &DemoDirectory, screen: &mut Screen<'_>) -> Result<(), Failure> {
    screen.title("1. A strict rule makes the agent refuse, and Serin rejects it")?;
    print("  Before a candidate receives traffic, Serin runs this test, which has no assertion:\n")?;
    let test = AGENT_MANIFESTS.lines().skip_while(|line| !line.contains("tests:")).take(4);
    screen.output(&test.map(|line| format!("{}\n", &line[line.len().min(10)..])).collect::<String>())?;
    print("")?;
    push_edit(directory, screen, [SOURCE_RULE, &format!("{SOURCE_RULE} {STRICT_RULE}")], "stop guessing")?;
    watch_rollout(directory, screen, 1)?;
    print("\n  The candidate received no traffic. Serin keeps the answers of both versions in the cluster:\n")?;
    screen.failed_answers()?;
    print("\n  Serin also reverted the edit, and your tool deployed the revert:\n")?;
    screen.git(&["pull", "--quiet"])?;
    screen.output(&screen.git(&["show", "-U0"])?)
}

fn promote(directory: &DemoDirectory, screen: &mut Screen<'_>) -> Result<(), Failure> {
    screen.title("2. A harmless edit passes every step")?;
    push_edit(directory, screen, [SOURCE_RULE, &format!("{SOURCE_RULE} {HARMLESS_RULE}")], "answer briefly")?;
    watch_rollout(directory, screen, 2)?;
    print("\n  The edit is promoted. It is already in git, so Serin commits nothing.")
}

fn hold(directory: &DemoDirectory, screen: &mut Screen<'_>) -> Result<(), Failure> {
    screen.title("3. An edit changes much, and Serin holds it for your review")?;
    push_edit(directory, screen, [&format!(" {SOURCE_RULE}"), ""], "stop citing policies")?;
    let is_recorded = || git(&directory.repository(), &["grep", "-q", "hold: review", STATUS_BRANCH]).is_ok();
    screen.watch("the release is held", TIMEOUT, |_| is_recorded())?;
    print("\n  Nothing proves this edit broken, so users keep the stable version, and git is unchanged:\n")?;
    screen.review()?;
    print("\n  You have intended that, so you approve it:\n")?;
    screen.command(&["serin", "resume", AGENT.1, "--yes"])?;
    serin(&directory.clone_directory(), &["resume", AGENT.1, "--yes"])?;
    screen.header()?;
    watch_rollout(directory, screen, 3)
}

fn fail_metric(directory: &DemoDirectory, screen: &mut Screen<'_>) -> Result<(), Failure> {
    screen.title("4. An edit passes the test, but scores badly in live traffic")?;
    push_edit(directory, screen, [HARMLESS_RULE, UNPOPULAR_RULE], "sell more")?;
    watch_rollout(directory, screen, 4)?;
    print("\n  The stable version serves all traffic again. The revert contains the measurement:\n")?;
    screen.git(&["pull", "--quiet"])?;
    screen.output(&screen.git(&["show", "-U0"])?)
}

fn show_git(directory: &DemoDirectory, screen: &Screen<'_>) -> Result<(), Failure> {
    screen.title("All of this is in git")?;
    print("  The config branch contains your changes and Serin's decisions:\n")?;
    screen.output(&screen.git(&["log", "--format=%h %an: %s", "main"])?)?;
    print("\n  The status branch contains the state and the history of each agent:\n")?;
    screen.git(&["fetch", "--quiet"])?;
    screen.output(&screen.git(&["ls-tree", "-r", "--name-only", &format!("origin/{STATUS_BRANCH}")])?)?;
    let clone = format!("{}/clone", directory.shown());
    print(&format!("\n  To see more, run this in {clone}: serin status --from-git support-agent"))
}

fn run_until_signal(directory: &DemoDirectory, daemon: &DemoDaemon, screen: &mut Screen<'_>) -> Result<(), Failure> {
    screen.title("Your turn")?;
    print("  Serin keeps running. In another terminal:\n")?;
    screen.command(&["cd", &format!("{}/clone", directory.shown())])?;
    screen.command(&["git", "pull"])?;
    print(&format!("\n  Edit prompt.yaml. The test fails if you add {STRICT_RULE:?}\n"))?;
    screen.command(&["git", "commit", "-am", "edit the prompt"])?;
    screen.command(&["git", "push"])?;
    print("\n  To roll back yourself, during the rollout or after it, revert your commit.")?;
    show_page(daemon)?;
    print("  Press Ctrl-C to stop.")?;
    screen.header()?;
    let signal = daemon.wait_for_signal()?;
    screen.watch("Ctrl-C is pressed", Duration::MAX, |_| signal.is_finished())
}

/// Replaces a sentence of the prompt, and pushes it.
fn push_edit(
    directory: &DemoDirectory,
    screen: &mut Screen<'_>,
    [old, new]: [&str; 2],
    message: &str,
) -> Result<(), Failure> {
    directory.write("clone/prompt.yaml", &directory.read("clone/prompt.yaml")?.replace(old, new))?;
    screen.output(&screen.git(&["diff", "-U0"])?)?;
    screen.commit_and_push(message)
}

/// Prints the rollout with this `number`, until the status branch has the commit that decided it.
fn watch_rollout(directory: &DemoDirectory, screen: &mut Screen<'_>, number: usize) -> Result<(), Failure> {
    let history = format!("*/history/*-{number}.yaml");
    let is_recorded =
        || git(&directory.repository(), &["grep", "-q", "decisionCommit:", STATUS_BRANCH, "--", &history]).is_ok();
    screen.watch(&format!("rollout {number} ends"), TIMEOUT, |agent| {
        let is_at_rest = !agent.has_edit && !agent.is_active && !agent.has_candidate_pods;
        is_at_rest && agent.available_stable_pods == 4 && is_recorded()
    })
}
