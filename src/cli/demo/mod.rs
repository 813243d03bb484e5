//! `serin demo`: five rollouts on this machine, printed as they happen.
//!
//! The repository, the git commands and the daemon are real. The cluster is the simulated one, in
//! which the pods of one version never become ready. Answers and their scores are simulated too.

mod daemon;
mod directory;
mod git;
mod screen;
mod snapshot;

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cli::demo::daemon::{AGENT, BROKEN_VERSION, DemoDaemon, REFUND_RULE};
use crate::cli::demo::directory::DemoDirectory;
use crate::cli::demo::git::{create_repository, git};
use crate::cli::demo::screen::{Screen, TIMEOUT, print};
use crate::cli::exit::{ExitStatus, Failure};
use crate::ids::AgentKey;
use crate::settings::{GivenSettings, LogSettings};
use crate::telemetry::start_logging_to;

/// The files of `examples/quickstart`, and the templates of the last rollouts.
const EXAMPLE: [(&str, &str); 7] = [
    ("agent.yaml", include_str!("../../../examples/quickstart/agent.yaml")),
    ("scores.yaml", ANALYSIS),
    ("smoke.yaml", CONVERSATIONS),
    ("support-pack-1.0.0.yaml", include_str!("../../../examples/quickstart/support-pack-1.0.0.yaml")),
    ("support-pack-1.1.0.yaml", include_str!("../../../examples/quickstart/support-pack-1.1.0.yaml")),
    ("support-pack-1.2.0.yaml", include_str!("../../../examples/quickstart/support-pack-1.2.0.yaml")),
    ("support-pack-1.3.0.yaml", include_str!("../../../examples/quickstart/support-pack-1.3.0.yaml")),
];

/// The template of the fourth rollout. The demo simulates the scores.
const ANALYSIS: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata:
  name: scores
  namespace: quickstart
spec:
  metrics:
    - name: answer-quality
      interval: 1s
      count: 3
      failureLimit: 1
      successCondition: \"result[0] >= 0.8\"
      provider:
        web:
          url: http://scores.quickstart/api/score
          jsonPath: \"{.data.score}\"
";

/// The template of the fifth rollout. The demo simulates the answers.
const CONVERSATIONS: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata:
  name: smoke
  namespace: quickstart
spec:
  metrics:
    - name: smoke
      interval: 1m
      count: 1
      initialDelay: 2s
      successCondition: \"result[0] >= 0.9\"
      provider:
        conversation:
          tests:
            - description: refund time
              turns:
                - message: When do I get my money?
                  assert: [{ type: icontains, value: 5 days }]
            - description: greeting
              turns:
                - message: Hello
                  assert: [{ type: not-icontains, value: refund }]
";

/// The steps that the fifth rollout begins with.
const TESTS_FIRST: &str = "    steps:\n      - setWeight: 0\n      - analysis: { templateName: smoke }\n";

/// An annotation for the agent, so that nobody waits ten minutes for pods that never start.
const SHORT_DEADLINE: &str = "    serin.dev/progress-deadline: 5s # enough for simulated pods; the default is 10m\n";

const STATUS_BRANCH: &str = "serin/status/demo";

/// Flags of `serin demo`.
#[derive(Clone, Debug, clap::Args)]
pub struct DemoArgs {
    /// Directory for the repository and its clone. An earlier demo in it is replaced, unless it has
    /// commits of yours
    #[arg(long, value_name = "DIR", default_value = "./serin-demo")]
    pub dir: PathBuf,

    /// Serve the web page, and keep running at the end, so that you can push from the clone
    #[arg(long)]
    pub keep_running: bool,
}

/// Runs the demo. The log goes to a file in its directory.
///
/// # Errors
/// If git is not installed, the directory cannot be used, or a rollout does not end as expected.
pub fn run(args: &DemoArgs, log: &LogSettings) -> Result<ExitStatus, Failure> {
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
  The agent quickstart/support-agent runs version 1.0.0 of its prompt pack in 4 pods. You push
  other versions to git. Serin rolls them out step by step, and reverts those that fail.
  The cluster and the answers of the agent are simulated.

  {directory}/config.git   the repository
  {directory}/clone        your clone
  {directory}/serin.log    the log of Serin

  ● available pod   ○ starting pod"
    ))
}

fn show_page(daemon: &DemoDaemon) -> Result<(), Failure> {
    daemon
        .page
        .iter()
        .try_for_each(|address| print(&format!("\n  Follow the rollouts in your browser: http://{address}/")))
}

fn push_example(directory: &DemoDirectory) -> Result<(), Failure> {
    let with_rule = |text: &str| text.replace("orders and refunds.", &format!("orders and refunds. {REFUND_RULE}"));
    EXAMPLE.iter().try_for_each(|(name, text)| directory.write(&format!("clone/{name}"), &with_rule(text)))?;
    let forgetful = directory.read("clone/support-pack-1.1.0.yaml")?.replace(&format!(" {REFUND_RULE}"), "");
    let forgetful = forgetful.replace("1.1.0", "1.4.0").replace("1-1-0", "1-4-0");
    directory.write("clone/support-pack-1.4.0.yaml", &forgetful)?;
    let agent = directory.read("clone/agent.yaml")?;
    directory.write("clone/agent.yaml", &agent.replacen("\nspec:\n", &format!("\n{SHORT_DEADLINE}spec:\n"), 1))?;
    let clone = directory.clone_directory();
    git(&clone, &["add", "."])?;
    git(&clone, &["commit", "--quiet", "-m", "run support-pack 1.0.0"])?;
    git(&clone, &["push", "--quiet", "-u", "origin", "main"]).map(drop)
}

fn run_chapters(directory: &DemoDirectory, daemon: &DemoDaemon, keep_running: bool) -> Result<(), Failure> {
    let mut screen = Screen::new(directory, daemon, AgentKey::new(AGENT.0, AGENT.1))?;
    screen.header()?;
    screen.follow("the agent runs", TIMEOUT, |agent| agent.available_stable_pods == 4)?;
    edit(directory, &mut screen)?;
    edit_badly(directory, &mut screen)?;
    revert(directory, &mut screen)?;
    analyze(directory, &mut screen)?;
    converse(directory, &mut screen)?;
    show_git(directory, &mut screen)?;
    if keep_running { run_until_signal(directory, daemon, &mut screen) } else { Ok(()) }
}

fn edit(directory: &DemoDirectory, screen: &mut Screen<'_>) -> Result<(), Failure> {
    screen.title("1. Change the version, and push")?;
    push_edit(directory, screen, "1.1.0")?;
    screen.follow("1.1.0 is promoted", TIMEOUT, |agent| !agent.is_active && agent.message.contains("promoted"))?;
    print("\n  1.1.0 is promoted. Git already has it, so Serin commits nothing.")
}

fn edit_badly(directory: &DemoDirectory, screen: &mut Screen<'_>) -> Result<(), Failure> {
    screen.title("2. Change it to a version whose pods never become ready: Serin reverts that")?;
    push_edit(directory, screen, BROKEN_VERSION)?;
    let manifest = || git(&directory.repository(), &["show", "main:agent.yaml"]).unwrap_or_default();
    let broken = format!("version: {BROKEN_VERSION}");
    screen.follow("1.3.0 is rolled back", TIMEOUT, |agent| {
        !agent.is_active && !agent.has_candidate_pods && !manifest().contains(&broken)
    })?;
    print("\n  Rolled back. 1.3.0 never received traffic, and Serin's commit puts 1.1.0 back:\n")?;
    show_last_commit(screen)
}

fn revert(directory: &DemoDirectory, screen: &mut Screen<'_>) -> Result<(), Failure> {
    screen.title("3. Add a candidate beside the stable version, and revert it during its rollout")?;
    push_candidate(directory, screen, "1.2.0")?;
    screen.follow("1.2.0 receives traffic", TIMEOUT, |agent| agent.is_paused)?;
    print("")?;
    screen.git(&["revert", "--no-edit", "HEAD"])?;
    screen.push()?;
    screen.follow("1.2.0 is rolled back", TIMEOUT, |agent| !agent.is_active && agent.available_stable_pods == 4)?;
    print("\n  Rolled back. The stable version has all traffic again.")
}

fn analyze(directory: &DemoDirectory, screen: &mut Screen<'_>) -> Result<(), Failure> {
    screen.title("4. Push a candidate whose answers are worse: its analysis fails")?;
    print("  The pods of 1.2.0 are healthy, but its answers get a score of about 0.6. A new step requires 0.8:\n")?;
    let manifest = directory.read("clone/agent.yaml")?;
    directory.write("clone/agent.yaml", &add_analysis(&manifest))?;
    push_candidate(directory, screen, "1.2.0")?;
    let manifest = || git(&directory.repository(), &["show", "main:agent.yaml"]).unwrap_or_default();
    screen.follow("1.2.0 is rolled back", TIMEOUT, |agent| {
        !agent.is_active && agent.available_stable_pods == 4 && !manifest().contains("\n    candidate:")
    })?;
    print("\n  Rolled back. Serin's commit has the measurement:\n")?;
    show_last_commit(screen)
}

fn converse(directory: &DemoDirectory, screen: &mut Screen<'_>) -> Result<(), Failure> {
    screen.title("5. Push a prompt that forgets the refund rule: test conversations stop it first")?;
    print("  At the weight 0, the candidate gets a pod that only Serin talks to. smoke.yaml has the test:\n")?;
    let test = CONVERSATIONS.lines().skip_while(|line| !line.contains("description")).take(4);
    screen.output(&test.map(|line| format!("{}\n", &line[line.len().min(12)..])).collect::<String>())?;
    print("")?;
    let manifest = directory.read("clone/agent.yaml")?;
    directory.write("clone/agent.yaml", &manifest.replacen("    steps:\n", TESTS_FIRST, 1))?;
    push_edit(directory, screen, "1.4.0")?;
    let manifest = || git(&directory.repository(), &["show", "main:agent.yaml"]).unwrap_or_default();
    screen.follow("1.4.0 is rolled back", TIMEOUT, |agent| {
        !agent.is_active && !agent.has_candidate_pods && manifest().contains("\n    version: 1.1.0")
    })?;
    print("\n  Rolled back, and no user has met 1.4.0. Serin's commit names the case:\n")?;
    show_last_commit(screen)
}

fn show_git(directory: &DemoDirectory, screen: &mut Screen<'_>) -> Result<(), Failure> {
    screen.title("All of this is in git")?;
    let status_file = format!("{STATUS_BRANCH}:quickstart/support-agent/status.yaml");
    // `git show` fails until the branch exists.
    let status = || git(&directory.repository(), &["show", &status_file]).unwrap_or_default();
    screen.follow("the status branch is complete", TIMEOUT, |_| {
        let status = status();
        status.contains("candidate: support-pack 1.4.0") && status.contains("decisionCommit")
    })?;
    print("  The config branch has what you and Serin decided:\n")?;
    screen.output(&screen.git(&["log", "--format=%h %an: %s", "main"])?)?;
    print("\n  The status branch has the state and the history of each agent:\n")?;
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
    print("\n  In agent.yaml, change `version: 1.1.0` to 1.2.0. Its answers get a good score this time.\n")?;
    screen.command(&["git", "commit", "-am", "use support-pack 1.2.0"])?;
    screen.command(&["git", "push"])?;
    print("\n  To return to 1.1.0, during the rollout or after it, revert your commit.")?;
    show_page(daemon)?;
    print("  Press Ctrl-C to stop.")?;
    screen.header()?;
    let signal = daemon.wait_for_signal()?;
    screen.follow("Ctrl-C is pressed", Duration::MAX, |_| signal.is_finished())
}

/// Changes the version of the agent, and pushes it.
fn push_edit(directory: &DemoDirectory, screen: &mut Screen<'_>, version: &str) -> Result<(), Failure> {
    let manifest = directory.read("clone/agent.yaml")?;
    directory.write("clone/agent.yaml", &with_version(&manifest, version))?;
    screen.output(&screen.git(&["diff", "-U1"])?)?;
    screen.commit_and_push(&format!("use support-pack {version}"))
}

/// Replaces the first version in the manifest, which is that of the spec.
fn with_version(manifest: &str, version: &str) -> String {
    let is_version = |line: &&str| line.trim_start().starts_with("version: ");
    let line = manifest.lines().find(is_version).unwrap_or_default();
    manifest.replacen(line, &format!("    version: {version}"), 1)
}

/// Adds a candidate to the manifest, and pushes it.
fn push_candidate(directory: &DemoDirectory, screen: &mut Screen<'_>, version: &str) -> Result<(), Failure> {
    let manifest = directory.read("clone/agent.yaml")?;
    directory.write("clone/agent.yaml", &add_candidate(&manifest, version))?;
    screen.output(&screen.git(&["diff", "-U1"])?)?;
    screen.commit_and_push(&format!("try support-pack {version}"))
}

fn add_candidate(manifest: &str, version: &str) -> String {
    manifest.replacen("\n  rollout:\n", &format!("\n  rollout:\n{}", candidate(version)), 1)
}

/// Replaces the first pause by an analysis.
fn add_analysis(manifest: &str) -> String {
    let is_pause = |line: &&str| line.trim_start().starts_with("- pause:");
    let pause = manifest.lines().find(is_pause).map(str::trim_start).unwrap_or_default();
    manifest.replacen(pause, "- analysis: { templateName: scores }", 1)
}

fn candidate(version: &str) -> String {
    format!("    candidate:\n      promptPackRef:\n        name: support-pack\n        version: {version}\n")
}

fn show_last_commit(screen: &Screen<'_>) -> Result<(), Failure> {
    screen.git(&["pull", "--quiet"])?;
    screen.output(&screen.git(&["show"])?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manifest_of_the_example_takes_other_versions() {
        let (_, manifest) = EXAMPLE[0];
        assert!(with_version(manifest, "1.1.0").contains("\n    name: support-pack\n    version: 1.1.0\n  runtime:"));
        assert!(add_candidate(manifest, "1.1.0").contains("\n  rollout:\n    candidate:\n      promptPackRef:"));
        assert!(add_analysis(manifest).contains("\n      - setWeight: 25\n      - analysis:"));
    }
}
