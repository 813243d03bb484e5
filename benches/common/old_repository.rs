//! The commands that need no cluster, in an old repository.
//!
//! Each commit adds a file, and each 25th is a release of the app, with three commits on the status
//! branch. With `REPOSITORY=PATH`, the commits follow those of a real repository.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use serin_base::ids::BranchName;
use serin_engine::state::releases::MAX_RELEASES;
use serin_git::mirror::{Mirror, MirrorSettings};
use serin_git::{Access, NetworkLimits, RepoAddress, Repository as _, Revision};
use serin_test_support::git_clone::git_with_input;
use serin_test_support::manifests::{Manifest, app, config_map, pack};

use crate::common::Goal;
use crate::timed::{Place, Rows, cpu_with_children};

const COMMITS_PER_RELEASE: usize = 25;
const AGENT: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: {name: bot, namespace: shop}
spec: {workloadRef: {kind: Deployment, name: bot, follow: {revertPaths: [app]}}}
";
const SCENARIO: &str = "\
apiVersion: serin.dev/v1alpha1
kind: Scenario
description: The agent starts.
manifests: ../serin/generated
agent: shop/assistant
events: [{wait: 1m}]
";

pub(crate) async fn measure(rows: &mut Rows<'_>) {
    let directory = tempfile::tempdir().expect("a directory");
    let server = directory.path().join("server");
    let middle = create(&server, 5000 * rows.scale);
    git_with_input(directory.path(), &["clone", "--quiet", "server", "clone"], b"");
    let clone = Place::without_cluster(directory.path().join("clone"));

    let status = clone.cpu("git", "status");
    let fetch = clone.cpu("git", "fetch") + clone.cpu("git", "show origin/serin/status/prod:shop/bot/status.yaml");
    for (command, words, baseline) in [
        ("check teams/1", "no problems", status),
        ("preview serin/generated", "", status),
        ("test --update", "1 scenario passed", status),
        ("crds", "AgentRollout", status),
        ("completion bash", "serin", status),
        ("wait", "is live", fetch),
        (&format!("wait --commit={middle}"), "was live", fetch),
        ("status --from-git", "bot", fetch),
        ("history shop/bot --from-git", "(live)", fetch),
        ("rollback shop/bot --dry-run --path=serin", "+tag", fetch),
        ("pack publish prompts --path=serin --dry-run", "1.1.0", fetch),
    ] {
        let name = command.replace(&middle, "OLD");
        rows.add(&name, clone.serin(command, words), Some(baseline), Goal::AtMost(1.0));
    }
    rows.add(
        "ui --from-git, to its first page",
        clone.serve_page("ui --from-git", "bot").await,
        Some(fetch),
        Goal::AtMost(1.0),
    );
    rows.add("eval of one case", crate::evals::one_case(&clone), Some(status), Goal::AtMost(1.0));

    clone.cpu("git", "rm -r serin");
    let init = "init --follow --rendered=helper/all.yaml -n shop";
    rows.add(init, clone.serin(init, "restore helper/all.yaml"), Some(status), Goal::AtMost(1.0));

    let of_git = clone.cpu("git", "clone --bare --no-local --single-branch ../server ../copy");
    let before = cpu_with_children();
    first_fetch(&server, directory.path().join("mirror")).await;
    rows.add_time("run: the first fetch", cpu_with_children() - before, Some(of_git), Goal::Ratio(1.5));
}

/// Returns a release in the middle of the history.
fn create(server: &Path, commits: usize) -> String {
    std::fs::create_dir(server).expect("a directory");
    let git = |arguments: &[&str], input: &str| git_with_input(server, arguments, input.as_bytes());
    git(&["init", "--quiet", "--bare", "--initial-branch=main"], "");
    let base = std::env::var("REPOSITORY").ok();
    if let Some(base) = &base {
        git(&["fetch", "--quiet", base, "HEAD:refs/heads/main"], "");
    }
    let commits = if base.is_some() { 10 * COMMITS_PER_RELEASE } else { commits };
    git(&["fast-import", "--quiet"], &config_branch(commits, base.is_some()));
    let listed = git(&["rev-list", "--reverse", "--first-parent", &format!("--max-count={commits}"), "main"], "");
    let releases = Vec::from_iter(listed.lines().skip(COMMITS_PER_RELEASE - 1).step_by(COMMITS_PER_RELEASE));
    git(&["fast-import", "--quiet"], &status_branch(&releases));
    git(&["repack", "-adq"], "");
    releases[releases.len() / 2].to_owned()
}

async fn first_fetch(server: &Path, directory: PathBuf) {
    let mirror = Mirror::open(MirrorSettings {
        address: RepoAddress::parse(&server.to_string_lossy(), Path::new("/")).expect("a path"),
        revision: Revision::Branch(BranchName::new("main")),
        directory,
        access: Access::default(),
        limits: NetworkLimits::default(),
    })
    .expect("a mirror");
    mirror.fetch().await.expect("the tip");
    mirror.fetch_history().await.expect("the history");
}

/// A followed agent, an app without one, and an agent with a prompt pack and a scenario.
fn first_files() -> Vec<(String, String)> {
    let helper = Vec::from_iter(app("shop", "helper", "1.0.0").map(|(_, object)| object.to_string())).join("\n---\n");
    let prompts = crate::common::PACK_JSON.replace("brief", "kind");
    let files = [
        ("serin/bot.yaml", AGENT.to_owned()),
        ("helper/all.yaml", helper),
        ("serin/generated/agent.yaml", Manifest::new(&["100"]).render("shop")),
        ("serin/generated/pack.yaml", pack("shop", "1.0.0")),
        ("prompts/pack.json", prompts),
        ("scenarios/start.yaml", SCENARIO.to_owned()),
    ];
    files.map(|(path, text)| (path.to_owned(), text)).into()
}

fn time_of(number: usize) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_hours(400_000 + number as i64)
}

/// Adds a commit in the format of `git fast-import`.
fn add_commit(stream: &mut String, branch: &str, number: usize, files: &[(String, String)]) {
    let time = time_of(number).as_second();
    write!(stream, "commit refs/heads/{branch}\ncommitter P <p@example.com> {time} +0000\ndata 8\na change\n")
        .expect("a string");
    for (path, text) in files {
        write!(stream, "M 100644 inline {path}\ndata {}\n{text}\n", text.len()).expect("a string");
    }
}

fn config_branch(commits: usize, has_base: bool) -> String {
    let mut stream = String::from(if has_base { "reset refs/heads/main\nfrom refs/heads/main^0\n" } else { "" });
    for number in 1..=commits {
        let file = match number {
            1 => {
                add_commit(&mut stream, "main", number, &first_files());
                continue;
            }
            _ if number % COMMITS_PER_RELEASE == 0 => ("app/values.yaml".to_owned(), format!("tag: {number}\n")),
            _ => (
                format!("teams/{}/{number}.yaml", number % 200),
                config_map("teams", &format!("settings-{number}"), "enabled"),
            ),
        };
        add_commit(&mut stream, "main", number, &[file]);
    }
    stream
}

fn status_branch(releases: &[&str]) -> String {
    let mut stream = String::new();
    let agent = json!({"namespace": "shop", "name": "bot"});
    let cluster = json!({"version": 2, "cluster": "prod", "activeOn": "9000-01-01", "decides": [{"branch": "main", "path": "serin"}]});
    for (index, commit) in releases.iter().enumerate() {
        let record = json!({
            "version": 2, "branch": "main", "path": "serin", "defaultNamespace": "shop", "revertPaths": "app", "commit": commit,
        });
        let rollout = format!("{}-{index:08}-{index}", time_of(index).strftime("%Y%m%dt%H%M%S"));
        for (state, cause) in [("Pending", "Settling"), ("Pending", "OnTrial"), ("Live", "Stable")] {
            let history = json!({
                "version": 2, "agent": agent, "rollout": rollout, "candidate": "image", "configCommit": commit,
                "startedAt": time_of(index), "detail": cause.repeat(400),
            });
            let status =
                status(&agent, &releases[..=index], &json!({"state": state, "cause": cause, "message": cause}));
            let files = [
                (serin_report::status_branch::CLUSTER.to_owned(), cluster.to_string()),
                ("_sources/main.yaml".to_owned(), record.to_string()),
                ("shop/bot/status.yaml".to_owned(), status.to_string()),
                (format!("shop/bot/history/{rollout}.yaml"), history.to_string()),
            ];
            add_commit(&mut stream, "serin/status/prod", index, &files);
        }
    }
    stream
}

/// The status during the last one of these `releases`.
fn status(agent: &Value, releases: &[&str], verdict: &Value) -> Value {
    let listed = || releases.iter().enumerate().rev().take(MAX_RELEASES);
    let state = |index| if index + 1 == releases.len() { "Deployed" } else { "Released" };
    let commits = Vec::from_iter(listed().map(|(index, commit)| json!({"commit": commit, "state": state(index)})));
    let release = |(index, commit): (usize, _)| {
        json!({
            "number": index + 1, "at": time_of(index), "digest": format!("{index:016}"), "title": "image", "outcome": "promoted",
            "commits": [commit], "revision": commit, "profile": {"cases": 12, "milliseconds": 900, "tokens": 400},
        })
    };
    json!({
        "version": 2, "agent": agent, "phase": "idle",
        "details": {"release": {"id": "1", "message": "", "verdict": verdict, "commits": commits}},
        "state": {"releases": Vec::from_iter(listed().rev().map(release)), "followed": {"changes": {"pushed": releases.last()}}},
    })
}
