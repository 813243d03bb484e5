//! This version offers to scripts all that `offered.yaml` of each release lists.
//!
//! Unit tests check the rest of these files: `src/telemetry/tests.rs` the metrics,
//! `src/cli/diff/tests.rs` the keys of `serin diff`, and `src/notification/payload.rs` those of
//! notifications.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};

use clap::CommandFactory as _;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use serin::cli::Cli;
use serin::cli::exit::ExitStatus;
use serin::cli::status::{UnreadyPod, agent_views};
use serin::clock::Clock as _;
use serin::ids::CommitSha;
use serin::object::Kind;
use serin::settings::GivenSettings;

use super::repository::{Branches, Files, serin_without_cluster, write};
use super::{FIRST_RELEASE, recover, releases, releases_with, restore, run};
use crate::cli::program::serin;
use crate::support::http_server::HttpServer;
use crate::support::process::{Running, free_port, scratch, wait_for_port};
use crate::support::until;

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
struct Offered {
    commands: BTreeMap<String, Vec<String>>,
    variables: Vec<String>,
    settings: Vec<String>,
    chart_values: Vec<String>,
    routes: Vec<String>,
    page_routes: BTreeMap<String, Vec<String>>,
    decision_trailers: BTreeMap<String, Vec<String>>,
    prune_trailer: Option<String>,
    status_json: Vec<String>,
    runs: Vec<Run>,
    #[serde(rename = "metrics")]
    _metrics: IgnoredAny,
    #[serde(rename = "diffJson")]
    _diff_json: IgnoredAny,
    #[serde(rename = "notificationJson")]
    _notification_json: IgnoredAny,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
struct Run {
    command: String,
    committed: Files,
    files: Files,
    exit_code: i32,
    json: Vec<String>,
    trailers: Vec<String>,
}

fn read(release: &Path) -> Offered {
    serde_saphyr::from_str(&std::fs::read_to_string(release.join("offered.yaml")).unwrap()).unwrap()
}

fn all_offered() -> impl Iterator<Item = (PathBuf, Offered)> {
    releases_with("offered.yaml").map(|release| (release.clone(), read(&release)))
}

#[track_caller]
fn assert_offered(what: &str, promised: &[String], today: &BTreeSet<String>) {
    let gone: Vec<&String> = promised.iter().filter(|name| !today.contains(*name)).collect();
    assert!(gone.is_empty(), "{what}: scripts may use these, so bring them back: {gone:?}");
}

/// The flags, arguments and variables of a command, and their possible values.
fn names_of(command: &clap::Command) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for argument in command.get_arguments() {
        let long = argument.get_long().into_iter().chain(argument.get_all_aliases().unwrap_or_default());
        let mut names: Vec<String> = long.map(|name| format!("--{name}")).collect();
        names.extend(argument.get_short().map(|name| format!("-{name}")));
        names.extend(argument.get_index().map(|index| format!("<{index}>")));
        names.extend(argument.get_env().map(|name| format!("${}", name.display())));
        for value in argument.get_possible_values() {
            found.extend(names.iter().map(|name| format!("{name}={}", value.get_name())));
        }
        found.extend(names);
    }
    found
}

/// The path of each value in a JSON document, without and with its type. `*` is any index.
fn json_keys(path: &str, value: &Value) -> BTreeSet<String> {
    let (kind, mut keys): (_, BTreeSet<String>) = match value {
        Value::Object(fields) => {
            ("object", fields.iter().flat_map(|(key, value)| json_keys(&format!("{path}/{key}"), value)).collect())
        }
        Value::Array(items) => ("list", items.iter().flat_map(|item| json_keys(&format!("{path}/*"), item)).collect()),
        Value::String(_) => ("string", BTreeSet::new()),
        Value::Number(_) => ("number", BTreeSet::new()),
        Value::Bool(_) => ("boolean", BTreeSet::new()),
        Value::Null => ("null", BTreeSet::new()),
    };
    keys.extend([path.to_owned(), format!("{path} {kind}")]);
    keys
}

/// The trailers of a commit message, without and with their values.
fn trailers(message: &str) -> BTreeSet<String> {
    let lines = message.trim_end().rsplit("\n\n").next().unwrap().lines();
    lines.flat_map(|line| [line.split(':').next().unwrap().to_owned(), line.to_owned()]).collect()
}

/// The status and the body of the response to a route such as `GET /`.
fn request(port: u16, route: &str) -> (String, String) {
    let (mut stream, mut answer) = (TcpStream::connect(("127.0.0.1", port)).unwrap(), String::new());
    let headers = "Host: localhost\r\nConnection: close\r\nContent-Length: 0";
    stream.write_all(format!("{route} HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes()).unwrap();
    stream.read_to_string(&mut answer).unwrap();
    (answer.split(' ').nth(1).unwrap().to_owned(), answer.split_once("\r\n\r\n").unwrap().1.to_owned())
}

#[test]
fn each_command_has_its_flags() {
    let mut cli = Cli::command();
    cli.build();
    for (line, promised) in all_offered().flat_map(|(_, offered)| offered.commands) {
        let command = line.split(' ').skip(1).try_fold(&cli, |command, name| command.find_subcommand(name));
        assert_offered(&line, &promised, &names_of(command.unwrap_or_else(|| panic!("{line} is gone"))));
    }
}

#[test]
fn each_variable_is_read() {
    let (matches, read) = (Cli::command().get_matches_from(["serin", "run"]), RefCell::new(BTreeSet::new()));
    let _given = GivenSettings::from_matches(matches.subcommand().unwrap().1, |name| {
        read.borrow_mut().insert(name.to_owned());
        None
    });
    all_offered().for_each(|(_, offered)| assert_offered("variables", &offered.variables, &read.borrow()));
}

#[test]
fn each_key_of_the_settings_file_is_known() {
    for (_, offered) in all_offered() {
        let mut settings = json!({"noSetting": "?", "sources": [{}], "notifications": [{}]});
        for key in &offered.settings {
            let at = key.split('.').fold(&mut settings, |at, name| match name.strip_suffix("[]") {
                Some(list) => &mut at[list][0],
                None => &mut at[name],
            });
            *at = "?".into();
        }
        let file = scratch("settings").join("serin.yaml");
        std::fs::write(&file, serde_saphyr::to_string(&settings).unwrap()).unwrap();
        let problems = serin(&["run", "--print-config", "--config", file.to_str().unwrap()]).stderr;
        // The key that is no setting shows that Serin reports such keys.
        let unknown: Vec<&str> = problems.lines().filter(|line| line.contains("unknown field")).collect();
        assert!(matches!(unknown[..], [only] if only.contains("noSetting")), "{problems}");
    }
}

#[test]
fn the_chart_has_each_value() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/helm/serin/values.schema.json");
    let schema: Value = serde_json::from_str(&std::fs::read_to_string(file).unwrap()).unwrap();
    for value in all_offered().flat_map(|(_, offered)| offered.chart_values) {
        let pointer = format!(".{value}").replace("[]", "/items").replace('.', "/properties/");
        assert!(schema.pointer(&pointer).is_some(), "{value} is gone");
    }
}

#[test]
#[ignore = "slow"]
fn each_command_has_its_exit_code_its_json_keys_and_its_trailers() {
    let answer = || async { json!({"choices": [{"message": {"content": "Hello"}}]}).to_string() };
    let agent = HttpServer::start(0, None, axum::Router::new().fallback(answer));
    for (release, offered) in all_offered() {
        let clone = Branches::read(&release).to_clone();
        for Run { command, committed, files, exit_code, json, trailers: promised } in offered.runs {
            clone.git(&["reset", "--hard", "origin/main"]);
            clone.git(&["clean", "--force", "-d"]);
            if !committed.is_empty() {
                write(&clone, &committed);
                clone.commit("Prepare");
            }
            write(&clone, &files);
            let command = command.replace("AGENT_URL", &format!("http://127.0.0.1:{}", agent.port));
            let output = serin_without_cluster(&clone, &command);
            assert_eq!(output.code, exit_code, "{command}: {}", output.stderr);
            if !json.is_empty() {
                assert_offered(&command, &json, &json_keys("", &serde_json::from_str(&output.stdout).unwrap()));
            }
            assert_offered(&command, &promised, &trailers(&clone.git(&["log", "-1", "--format=%B"])));
        }
    }
    assert_eq!(ExitStatus::Internal as u8, 70, "no input leads to it");
}

#[test]
fn the_status_from_the_cluster_has_its_json_keys() {
    let simulation = restore(&releases().join(FIRST_RELEASE));
    let (objects, now) = (simulation.cluster.all_objects(), simulation.clock.now());
    let agents: Vec<_> = objects.iter().filter(|object| object.is_of(&Kind::AGENT_RUNTIME)).cloned().collect();
    let mut keys = BTreeSet::new();
    for mut view in agent_views(&agents, &objects, now) {
        // These come from pods and from git.
        let (text, commit) = (|| "text".to_owned(), Some(CommitSha::new("c1")));
        view.unready_pods.push(UnreadyPod { name: text(), reason: text(), message: text() });
        for pods in view.pods.iter_mut().flat_map(|pods| [&mut pods.stable, &mut pods.candidate]).flatten() {
            pods.connections = Some(1);
        }
        for decision in &mut view.decisions {
            (decision.commit, decision.subject, decision.committed_at) = (commit.clone(), Some(text()), Some(now));
        }
        view.status.last_outcome.iter_mut().for_each(|last| last.decision_commit.clone_from(&commit));
        view.status.rolls_out_edits = true;
        keys.extend(json_keys("", &json!(view)));
    }
    all_offered().for_each(|(_, offered)| assert_offered("serin status", &offered.status_json, &keys));
}

#[test]
fn the_commits_of_the_daemon_have_their_trailers() {
    let mut simulation = restore(&releases().join(FIRST_RELEASE));
    let known = simulation.repository.log(&simulation.branch).len();
    recover(&mut simulation);
    run(&mut simulation, 2);
    let commits = simulation.repository.log(&simulation.branch);
    for (_, offered) in all_offered() {
        for (outcome, promised) in offered.decision_trailers {
            let mut new = commits.iter().rev().skip(known).map(|commit| trailers(&commit.message));
            let found = new.find(|trailers| trailers.contains(&format!("Rollout-Outcome: {outcome}")));
            assert_offered(&outcome, &promised, &found.unwrap_or_default());
        }
        assert!(offered.prune_trailer.is_none_or(|name| name == serin::apply::CONFIRM_PRUNE));
    }
}

#[test]
fn the_daemon_answers_on_each_route() {
    let (directory, port) = (scratch("routes"), free_port());
    let remote = Branches::read(&releases().join(FIRST_RELEASE)).to_clone().git(&["remote", "get-url", "origin"]);
    std::fs::write(directory.join("secret"), "a secret of some length").unwrap();
    let arguments = [
        "run".to_owned(),
        "--simulate".to_owned(),
        "--no-decisions".to_owned(),
        format!("--repo={remote}"),
        format!("--listen=127.0.0.1:{port}"),
        format!("--mirror-dir={}", directory.join("mirrors").display()),
        format!("--webhook-secret-file={}", directory.join("secret").display()),
    ];
    let mut daemon = Running::start(Path::new(env!("CARGO_BIN_EXE_serin")), &arguments, directory.join("log"));
    wait_for_port(port, &mut daemon);
    let is_served = |route: &str| !["404", "405"].contains(&request(port, route).0.as_str());
    assert!(!is_served("GET /no-route"));
    for route in all_offered().flat_map(|(_, offered)| offered.routes) {
        assert!(is_served(&route), "{route} is gone");
    }
}

#[tokio::test]
async fn the_web_page_answers_on_each_route_with_its_json_keys() {
    for (release, offered) in all_offered().filter(|(_, offered)| !offered.page_routes.is_empty()) {
        let (directory, port) = (scratch("page"), free_port());
        let remote = Branches::read(&release).to_clone().git(&["remote", "get-url", "origin"]);
        let mirrors = format!("--mirror-dir={}", directory.join("mirrors").display());
        let (repo, listen) = (format!("--repo={remote}"), format!("--port={port}"));
        let arguments = ["ui".to_owned(), "--from-git".to_owned(), repo, listen, mirrors];
        let mut page = Running::start(Path::new(env!("CARGO_BIN_EXE_serin")), &arguments, directory.join("log"));
        wait_for_port(port, &mut page);
        until("the page has read the status branch", || async { request(port, "GET /api/agents").0 != "503" }).await;
        for (route, promised) in offered.page_routes {
            let (status, body) = request(port, &route);
            assert_eq!(status, "200", "{route}: {body}");
            assert_offered(&route, &promised, &json_keys("", &serde_json::from_str(&body).unwrap_or_default()));
        }
    }
}
