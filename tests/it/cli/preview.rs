//! `serin preview`, in a real clone.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::cli::program::{Output, in_clone, run, serin_in};
use serin_test_support::control_plane::User;
use serin_test_support::git_clone::{Clone, git_with_input, hermetic_git};
use serin_test_support::manifests::{Manifest, config_map, without_preset};
use serin_test_support::process::{self, Running};
use serin_test_support::site::{AGENT, AGENT_FILE, Site};
use serin_test_support::until;

/// A clone of a repository with the example of the quickstart.
fn quickstart() -> Clone {
    let server = process::scratch("server");
    let created = hermetic_git().args(["init", "--quiet", "--bare", "--initial-branch=main"]).arg(&server).status();
    assert!(created.unwrap().success());
    let clone = Clone::of(&server.display().to_string());
    for name in ["agent.yaml", "support-pack-1.0.0.yaml", "support-pack-1.1.0.yaml"] {
        let path = format!("{}/examples/quickstart/{name}", env!("CARGO_MANIFEST_DIR"));
        clone.write(name, &std::fs::read_to_string(path).unwrap());
    }
    clone.commit("add the agent");
    clone.push();
    clone
}

#[test]
fn a_tree_that_has_a_name_twice_is_read() {
    let clone = quickstart();
    clone.write("NOTES", "no manifest\n");
    clone.commit("add notes");
    let (all, notes) = (clone.git(&["ls-tree", "HEAD"]), clone.git(&["ls-tree", "HEAD", "NOTES"]));
    let entries = format!("{}\n{}\n", all.trim_end(), notes.trim_end());
    let tree = git_with_input(clone.directory(), &["mktree"], entries.as_bytes());
    let commit = clone.git(&["commit-tree", "-p", "HEAD", "-m", "repeat a name", &tree]);

    let output = serin_in(clone.directory(), &["preview", "--rev", &format!("HEAD..{}", commit.trim_end())]);
    assert_eq!((output.code, output.stdout.as_str()), (0, "no manifest changes\n"), "{}", output.stderr);
}

#[test]
#[ignore = "slow"]
fn an_edit_is_followed_to_its_end_before_it_is_pushed() {
    let clone = quickstart();
    let preview = |args: &[&str]| serin_in(clone.directory(), &[&["preview"], args].concat());
    let nothing = preview(&[]);
    assert_eq!((nothing.code, nothing.stdout.as_str()), (0, "no manifest changes\n"), "{}", nothing.stderr);

    let edited = clone.read("agent.yaml").replace("version: 1.0.0", "version: 1.1.0");
    clone.write("agent.yaml", &edited);
    let Output { code, stdout, stderr } = preview(&[]);
    assert_eq!(code, 0, "{stderr}");
    insta::assert_snapshot!(stdout);
    assert_eq!(preview(&[]).stdout, stdout, "the same input has the same output");

    clone.commit("use 1.1.0");
    let report: Value = serde_json::from_str(&preview(&["--rev", "HEAD~1..HEAD", "-o", "json"]).stdout).unwrap();
    assert_eq!(report["agents"][0]["agent"]["name"], "support-agent");
    assert_eq!(report["objects"][0]["change"], "changed");
    let markdown = preview(&["-o", "markdown"]).stdout;
    assert!(markdown.contains("### quickstart/support-agent\n\n```text\n"), "{markdown}");

    clone.push();
    clone.git(&["reset", "--quiet", "--hard", "HEAD~1"]);
    let behind = preview(&[]).stderr;
    assert!(behind.contains("main has newer commits; to see the effect of a push, run git pull first"), "{behind}");

    clone.write("agent.yaml", &edited.replace("setWeight: 25", "setWieght: 25"));
    let Output { code, stderr, .. } = preview(&[]);
    assert!(code == 1 && stderr.contains("spec.rollout.steps[0].setWieght: unknown field"), "{stderr}");
}

#[test]
#[ignore = "needs util-linux"]
fn a_terminal_shows_the_progress_until_the_result_is_printed() {
    let clone = quickstart();
    let agent = clone.read("agent.yaml");
    for name in ["a", "b", "c"] {
        clone.write(&format!("{name}.yaml"), &agent.replace("name: support-agent", &format!("name: {name}")));
    }
    let piped = serin_in(clone.directory(), &["preview", "-o", "json"]);
    assert!(piped.code == 0 && !piped.stderr.contains("simulating"), "{}", piped.stderr);
    let report: Value = serde_json::from_str(&piped.stdout).unwrap();
    let names: Vec<_> = report["agents"].as_array().unwrap().iter().map(|agent| &agent["agent"]["name"]).collect();
    assert_eq!(names, ["a", "b", "c"]);

    let line = format!("exec {} preview -o json", env!("CARGO_BIN_EXE_serin"));
    let mut script = Command::new("script");
    script.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
    let terminal = run(in_clone(&mut script, clone.directory()).env("TERM", "xterm")).stdout;
    let (progress, result) = terminal.rsplit_once("\u{1b}[2K").expect("the last line of progress is erased");
    assert!(progress.contains("simulating agents") && progress.contains("/3"), "{terminal:?}");
    assert_eq!(result.replace('\r', ""), piped.stdout);
}

#[test]
fn a_new_directory_is_compared_with_nothing() {
    let clone = quickstart();
    for name in ["agent.yaml", "support-pack-1.0.0.yaml"] {
        clone.write(&format!("new/{name}"), &clone.read(name).replace("namespace: quickstart", "namespace: new"));
    }
    let Output { code, stdout, stderr } = serin_in(clone.directory(), &["preview", "new"]);
    assert!(code == 0 && stdout.contains("new/support-agent"), "{stdout}{stderr}");
    assert_eq!(serin_in(clone.directory(), &["preview", "nowhere"]).code, 3);
}

#[test]
fn a_change_that_a_policy_denies_starts_no_rollout() {
    let clone = quickstart();
    let policies = format!("{}/policies", env!("CARGO_MANIFEST_DIR"));
    let edited = clone.read("agent.yaml").replace("version: 1.0.0", "version: 1.1.0");
    clone.write("agent.yaml", &edited);
    let Output { code, stdout, stderr } = serin_in(clone.directory(), &["preview", "--policies", &policies]);
    let owner = "an agent with a rollout needs the annotation `owner`, with a team or a person";
    assert!(code == 1 && stderr.contains(owner), "{stderr}");
    assert!(stdout.contains("! AgentRuntime quickstart/support-agent is not applied"), "{stdout}");

    // While policies are invalid, Serin applies nothing.
    std::fs::create_dir(clone.directory().join(".serin")).unwrap();
    clone.write(".serin/policies.yaml", "kind: [\n");
    let Output { code, stdout, stderr } = serin_in(clone.directory(), &["preview"]);
    assert!(code == 1 && stderr.contains(".serin/policies.yaml:1:"), "{stderr}");
    assert!(stdout.contains("! AgentRuntime quickstart/support-agent is not applied"), "{stdout}");
}

#[test]
fn a_change_of_a_prompt_in_use_is_reported() {
    let clone = quickstart();
    clone.push_file("agent.yaml", &without_preset(&clone.read("agent.yaml")), "no preset");
    clone.write(
        "support-pack-1.0.0.yaml",
        &clone.read("support-pack-1.0.0.yaml").replace("You answer", "You kindly answer"),
    );
    let Output { code, stdout, stderr } = serin_in(clone.directory(), &["preview"]);
    assert!(code == 1 && stderr.contains("support-pack 1.0.0 is in use and cannot change"), "{stderr}");
    assert!(stdout.contains("! ConfigMap quickstart/support-pack-1-0-0 is not applied"), "{stdout}");
}

#[test]
fn a_candidate_with_an_invalid_pack_is_reported_and_does_not_start() {
    let clone = quickstart();
    let draft = "support-pack-1.1.0.yaml";
    clone.write(draft, &clone.read(draft).replace("\"syntax\"", "\"sintax\""));
    let candidate = "    candidate:\n      promptPackRef: {name: support-pack, version: 1.1.0}\n";
    clone.write("agent.yaml", &(clone.read("agent.yaml") + candidate));
    let Output { stdout, stderr, .. } = serin_in(clone.directory(), &["preview"]);
    assert!(
        stderr.contains("support-pack-1.1.0.yaml:12:45: warning: data[pack.json].template_engine.sintax"),
        "{stderr}"
    );
    assert!(stdout.contains("candidate not started: invalid pack"), "{stdout}");
}

#[test]
fn a_deleted_prompt_stays_while_it_is_in_use() {
    let clone = quickstart();
    std::fs::remove_file(clone.directory().join("support-pack-1.0.0.yaml")).unwrap();
    let Output { stdout, stderr, .. } = serin_in(clone.directory(), &["preview"]);
    let note = "PromptPack quickstart/support-pack-1-0-0 is not deleted: support-pack 1.0.0 is in use by quickstart/support-agent";
    assert!(stderr.contains(note), "{stderr}");
    assert!(stdout.contains("! PromptPack quickstart/support-pack-1-0-0 is not applied"), "{stdout}");
}

#[test]
fn content_that_moves_to_another_file_affects_no_agent() {
    let clone = quickstart();
    clone.git(&["mv", "support-pack-1.0.0.yaml", "moved.yaml"]);
    let stdout = serin_in(clone.directory(), &["preview", "--preset=safe"]).stdout;
    assert!(stdout.contains("no manifest changes") && !stdout.contains("support-agent"), "{stdout}");
}

/// Pushes a status branch in which the agent of the quickstart has these fields.
fn push_status(clone: &Clone, fields: &str) {
    clone.git(&["switch", "--quiet", "--orphan", "serin/status/prod"]);
    let status = format!("version: 1\nagent: {{namespace: quickstart, name: support-agent}}\nphase: idle\n{fields}\n");
    clone.write("quickstart/support-agent/status.yaml", &status);
    clone.commit("status");
    clone.git(&["push", "--quiet", "origin", "serin/status/prod"]);
    clone.git(&["switch", "--quiet", "main"]);
}

#[test]
fn the_end_of_a_freeze_starts_the_version_that_it_holds() {
    let clone = quickstart();
    let candidate = "    candidate: {promptPackRef: {name: support-pack, version: 1.1.0}}\n";
    clone.write("agent.yaml", &(clone.read("agent.yaml") + candidate));
    clone.push_file(".serin/freeze", "reason: holidays\n", "try 1.1.0 after the holidays");
    push_status(&clone, "waitsFor: {reason: Freeze, what: the end of a freeze}");
    assert_eq!(serin_in(clone.directory(), &["preview"]).stdout, "no manifest changes\n");

    std::fs::remove_file(clone.path(".serin/freeze")).unwrap();
    let Output { stdout, stderr, .. } = serin_in(clone.directory(), &["preview"]);
    assert!(stderr.contains("note: this push ends the freeze: holidays"), "{stderr}");
    assert!(stdout.contains("0s  1/5 setWeight 25") && stdout.contains("Ends after 8s"), "{stdout}");
}

#[test]
fn the_stages_and_cooldowns_that_a_preview_ignores_are_named() {
    let clone = quickstart();
    let notes = || serin_in(clone.directory(), &["preview"]).stderr;
    push_status(&clone, "lastOutcome: {rollout: r-1, outcome: rolled-back, candidate: a, at: 2090-01-01T00:00:00Z}");
    let waiting = clone.read("agent.yaml") + "    after: {namespace: staging}\n";
    clone.write("agent.yaml", &waiting);
    let stderr = notes();
    assert!(
        stderr.contains("wait for staging/support-agent, which has to") && !stderr.contains("cooldown"),
        "{stderr}"
    );

    clone.write("other.yaml", &waiting.replace("name: support-agent", "name: tutor"));
    clone.write("agent.yaml", &(waiting + "    trigger: {promptPackChannel: stable}\n"));
    let stderr = notes();
    assert!(stderr.contains("wait for staging/support-agent and 1 more, which have to"), "{stderr}");
    assert!(stderr.contains("the cooldown of quickstart/support-agent (until 2090-01-01T00:05:00Z)"), "{stderr}");
}

#[test]
fn a_deleted_agent_has_no_timeline() {
    let clone = quickstart();
    std::fs::remove_file(clone.directory().join("agent.yaml")).unwrap();
    let stdout = serin_in(clone.directory(), &["preview"]).stdout;
    assert!(stdout.ends_with("\n\nthe agent is deleted, with its pods\n") && !stdout.contains("delivered"), "{stdout}");
}

#[test]
fn a_scenario_continues_after_the_push() {
    let clone = quickstart();
    let edited = clone.read("agent.yaml").replace("version: 1.0.0", "version: 1.1.0");
    clone.write("agent.yaml", &edited);
    let scenario = "apiVersion: serin.dev/v1alpha1\nkind: Scenario\ndescription: The pods fail.\nmanifests: .\n\
                    agent: quickstart/support-agent\nevents: [{failPods: 1.1.0}, {wait: 11m}]\n";
    clone.write("fail.yaml", scenario);
    let run = || serin_in(clone.directory(), &["preview", "--scenario", "fail.yaml"]);
    let Output { code, stdout, stderr } = run();
    assert!(code == 0 && stdout.contains("Serin pushes: roll back quickstart/support-agent"), "{stdout}{stderr}");
    clone.write("fail.yaml", &scenario.replace("failPods: 1.1.0", "metric: {name: score}"));
    let Output { code, stderr, .. } = run();
    assert!(code == 1 && stderr.contains("event 1: no RolloutAnalysis has a metric \"score\""), "{stderr}");
    clone.write("fail.yaml", &scenario.replace("failPods", "failPod"));
    let Output { code, stderr, .. } = run();
    assert!(code == 1 && stderr.contains("fail.yaml: ") && stderr.contains("line 6"), "{stderr}");
}

#[tokio::test]
async fn a_watch_follows_the_files_until_it_is_interrupted() {
    let (clone, output) = (quickstart(), process::scratch("watch").join("out"));
    let directory = clone.directory().display().to_string();
    let command = ["preview", &directory, "-w"].map(str::to_owned);
    let mut watch = Running::start(Path::new(env!("CARGO_BIN_EXE_serin")), &command, output.clone());
    let seen = || std::fs::read_to_string(&output).unwrap();
    until("it shows the files", || async { seen().contains("no manifest changes") }).await;
    let edited = clone.read("agent.yaml").replace("version: 1.0.0", "version: 1.1.0");
    clone.write("agent.yaml", &edited);
    until("it shows the edit", || async { seen().contains("1 manifest changed, 1 agent affected") }).await;
    clone.write("agent.yaml", &edited.replace("setWeight: 25", "setWieght: 25"));
    until("it shows the error", || async { seen().contains("spec.rollout.steps[0].setWieght: unknown field") }).await;
    watch.signal("INT");
    until("it ends", || std::future::ready(watch.has_ended())).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_preview_can_start_from_the_live_agents() {
    let manifest = Manifest { rolls_out_edits: true, ..Manifest::new(&["50", "forever", "100"]) };
    let site = Site::running(&manifest).await;
    let analysis = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {{name: errors, namespace: {}}}\nspec:\n  metrics:\n  \
         - {{name: errors, interval: 1m, count: 1, successCondition: 'result[0] < 1', provider: {{web: {{url: 'http://errors/', jsonPath: '{{.count}}'}}}}}}\n",
        site.namespace
    );
    site.push_file("errors.yaml", &analysis, "an analysis");
    site.push(&manifest.version("2.0.0"), "use 2.0.0");
    site.until_resumable().await;
    let kubeconfig = site.plane.kubeconfig(User::Admin).display().to_string();
    // Other tests use the same cluster.
    let args = ["preview", "--kubeconfig", &kubeconfig, "--allow-namespace", &site.namespace];
    let changes = || {
        let Output { stdout, stderr, .. } = serin_in(site.clone.directory(), &args);
        let lines = stdout.lines().skip(1).take_while(|line| !line.is_empty());
        (lines.map(str::to_owned).collect::<Vec<_>>(), format!("{stdout}{stderr}"))
    };
    let (unchanged, output) = changes();
    assert_eq!(unchanged, [""; 0], "the edit on trial is in git: {output}");
    std::fs::remove_file(site.clone.directory().join("errors.yaml")).unwrap();
    let (deleted, output) = changes();
    assert_eq!(deleted, [format!("  - RolloutAnalysis {}/errors", site.namespace)], "{output}");
    site.clone.write(AGENT_FILE, &manifest.version("1.0.0").render(&site.namespace));
    let (changed, output) = changes();
    assert_eq!(changed[0], format!("  ~ AgentRuntime {}/{AGENT}", site.namespace), "{output}");
    assert!(output.contains("rolling back"), "{output}");
}

/// The source is a directory, with another default namespace.
#[test]
fn a_scenario_can_publish_a_version_in_a_directory() {
    let clone = quickstart();
    std::fs::create_dir_all(clone.directory().join("clusters/prod")).unwrap();
    for name in ["agent.yaml", "support-pack-1.0.0.yaml", "support-pack-1.1.0.yaml"] {
        let text = clone.read(name).replace("  namespace: quickstart\n", "");
        clone.write(&format!("clusters/prod/{name}"), &text);
        std::fs::remove_file(clone.directory().join(name)).unwrap();
    }
    clone.commit("move the agent");
    clone.push();
    clone.write(
        "publish.yaml",
        "apiVersion: serin.dev/v1alpha1\nkind: Scenario\ndescription: A new version.\nmanifests: .\nagent: shop/support-agent\n\
         events: [{publish: 1.2.0}, {push: {message: Try it, patch: {spec: {rollout: {candidate: {promptPackRef: {name: support-pack, version: 1.2.0}}}}}}}, {wait: 5m}]\n",
    );
    let args = ["preview", "clusters/prod", "--default-namespace", "shop", "--scenario", "publish.yaml"];
    let Output { code, stdout, stderr } = serin_in(clone.directory(), &args);
    assert!(code == 0 && stdout.contains("candidate 1 x 1.2.0"), "{stdout}{stderr}");
}

#[test]
fn a_preview_needs_a_clone_and_a_known_revision() {
    let directory = tempfile::tempdir().unwrap();
    let outside = serin_in(directory.path(), &["preview"]);
    assert!(
        outside.code == 3 && outside.stderr.contains("is not in a clone of a git repository"),
        "{}",
        outside.stderr
    );
    let clone = quickstart();
    let of_file = serin_in(clone.directory(), &["preview", "agent.yaml"]);
    assert!(of_file.code == 2 && of_file.stderr.contains("agent.yaml is a file"), "{}", of_file.stderr);
    clone.git(&["clone", "--quiet", "--bare", ".", "bare.git"]);
    let bare = serin_in(&clone.directory().join("bare.git"), &["preview"]);
    assert!(bare.code == 3 && bare.stderr.contains("has no working tree"), "{}", bare.stderr);
    let unknown = serin_in(clone.directory(), &["preview", "--rev", "main..nowhere"]);
    assert!(unknown.code == 3 && unknown.stderr.contains("revision \"nowhere\" not found"), "{}", unknown.stderr);
}

#[test]
#[ignore = "slow"]
fn a_config_map_that_pods_name_is_added_without_steps_and_deleted_with_them() {
    let clone = quickstart();
    let reference = "  podOverrides: { extraEnvFrom: [{ configMapRef: { name: more, optional: true } }] }\n  rollout:";
    clone.push_file("agent.yaml", &clone.read("agent.yaml").replace("  rollout:", reference), "read more");
    clone.write("more.yaml", &config_map("quickstart", "more", "a"));
    let Output { stdout, stderr, .. } = serin_in(clone.directory(), &["check"]);
    let said = stdout + &stderr;
    assert!(said.contains("the new content of ConfigMap quickstart/more reaches all pods without steps"), "{said}");

    clone.commit("add more");
    clone.push();
    clone.git(&["rm", "--quiet", "more.yaml"]);
    let Output { stdout, stderr, .. } = serin_in(clone.directory(), &["preview"]);
    assert!(stdout.contains("ConfigMap more removed from git"), "{stdout}{stderr}");
}
