//! Runs all scenario files with `serin test`, and tests the command itself.

use std::fs;
use std::path::Path;

use crate::cli::program::{Output, serin, serin_in};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

const SCENARIO: &str = "\
apiVersion: serin.dev/v1alpha1
kind: Scenario
description: An agent starts.
manifests: quickstart
agent: quickstart/support-agent
events:
  - wait: 1m
";

#[test]
fn each_scenario_has_its_timeline() {
    let Output { code, stdout, stderr } =
        serin(&["test", &format!("{ROOT}/tests/scenarios"), &format!("{ROOT}/examples")]);
    assert_eq!(code, 0, "{stdout}{stderr}");
}

/// A directory with the manifests of a followed Deployment, and a scenario with these `events`.
fn followed(events: &str) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    for part in ["app", "serin"] {
        copy_files(&Path::new(ROOT).join("tests/scenarios/followed").join(part), &directory.path().join(part));
    }
    let head = "apiVersion: serin.dev/v1alpha1\nkind: Scenario\ndescription: An app.\nmanifests: .\n";
    let scenario = format!("{head}path: serin\nagent: shop/bot\nevents: [{events}]\n");
    fs::write(directory.path().join("test.yaml"), scenario).unwrap();
    directory
}

#[test]
fn a_version_that_no_pod_ever_has_gets_a_warning() {
    let directory = followed(
        "{answer: {version: 'bot:1.3', text: days}}, {answer: {version: 'bot:1.03', text: Soon}}, {failPods: 'bot:9'}, \
         {deploy: app}, {wait: 1m}",
    );
    let Output { code, stderr, .. } = serin_in(directory.path(), &["test", "--update"]);
    let warning = |event, version| {
        format!(
            "warning: test.yaml: event {event} has no effect, because no workload runs version \"{version}\"; \
             expected a pack version, or an image such as `bot:1.4`\n"
        )
    };
    assert_eq!((code, stderr), (0, warning(2, "bot:1.03") + &warning(3, "bot:9")));
}

fn copy_files(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

/// A directory with the quickstart and a scenario.
fn directory(scenario: &str) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    copy_files(&Path::new(ROOT).join("examples/quickstart"), &directory.path().join("quickstart"));
    fs::write(directory.path().join("starts.yaml"), scenario).unwrap();
    directory
}

#[test]
fn a_timeline_that_differs_is_shown_and_can_be_updated() {
    let directory = directory(SCENARIO);
    let run = |args: &[&str]| serin_in(directory.path(), args);
    let missing = run(&["test"]);
    assert_eq!(missing.code, 1, "{}", missing.stderr);
    let expected = "failed: starts.yaml\n  --- starts.timeline\n  +++ this run\n";
    assert!(missing.stdout.starts_with(expected), "{}", missing.stdout);
    assert!(missing.stdout.ends_with(
        "0 scenarios passed, 1 failed\nif the new timelines are right, write them with serin test --update\n"
    ));
    let report = run(&["test", "-o", "junit"]).stdout;
    assert!(
        report.contains(r#"<testsuite name="scenarios" tests="1" skipped="0" errors="0" failures="1">"#),
        "{report}"
    );

    assert_eq!(run(&["test", "--update"]).code, 0);
    let timeline = fs::read_to_string(directory.path().join("starts.timeline")).unwrap();
    assert!(timeline.ends_with("available pods: stable 4 x 1.0.0\n"), "{timeline}");
    assert_eq!(run(&["test", "starts.yaml"]).stdout, "1 scenario passed, 0 failed\n");

    // As git writes it on Windows.
    fs::write(directory.path().join("starts.timeline"), timeline.replace('\n', "\r\n")).unwrap();
    assert_eq!(run(&["test"]).code, 0);

    // As PowerShell writes them.
    for (file, text) in [("starts.yaml", SCENARIO), ("starts.timeline", &timeline)] {
        let utf16: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        fs::write(directory.path().join(file), utf16).unwrap();
    }
    assert_eq!(run(&["test", "starts.yaml"]).stdout, "1 scenario passed, 0 failed\n");
}

#[test]
fn an_invalid_scenario_fails_with_the_reason() {
    for (old, new, expected) in [
        ("wait: 1m", "wiat: 1m", "line 7 column 5: unknown"),
        ("manifests: quickstart", "manifests: other", "/other: No such file"),
        ("wait: 1m", "revert: Nothing", "event 1: commit with subject \"Nothing\" not found"),
        ("wait: 1m", "deploy: app", "event 1: cannot deploy \"app\", because Serin applies files there"),
        ("wait: 1m", "restart: other", "Deployment quickstart/other"),
        (
            "wait: 1m",
            "edit: {path: agent.yaml, from: nothing, to: x}",
            "must contain \"nothing\" once, found it 0 times",
        ),
        ("events:", "path: other\nevents:", "path: directory \"other\" not found"),
        ("events:", "path: .\nbuild: kustomize\nevents:", "path: cannot be combined with `build`"),
        ("wait: 1m", "resume: pause", "event 1: quickstart/support-agent is not paused"),
        ("wait: 1m", "wait: 2000000h", "line 7 column 11: must be at most 720h, got 2000000h"),
    ] {
        let directory = directory(&SCENARIO.replace(old, new));
        let Output { code, stdout, .. } = serin_in(directory.path(), &["test"]);
        assert!(code == 1 && stdout.contains(expected), "{stdout}");
        assert!(!stdout.contains("--update"), "a new timeline is no help here: {stdout}");
    }
}

#[test]
fn a_scenario_stays_in_its_repository() {
    let directory = directory(SCENARIO);
    let (link, private) = (directory.path().join("starts.timeline"), directory.path().join("private"));
    fs::write(&private, "secret").unwrap();
    std::os::unix::fs::symlink(&private, &link).unwrap();
    for args in [&["test"][..], &["test", "--update"]] {
        let output = serin_in(directory.path(), args);
        assert!(output.code == 1 && output.stdout.contains("starts.timeline is a symbolic link"), "{}", output.stdout);
    }
    assert_eq!(fs::read_to_string(&private).unwrap(), "secret");
    fs::write(directory.path().join("starts.yaml"), SCENARIO.replace("quickstart\nagent", "..\nagent")).unwrap();
    let outside = serin_in(directory.path(), &["test"]).stdout;
    assert!(outside.contains("manifests: .. must be inside of"), "{outside}");
}

#[test]
fn a_directory_without_scenarios_is_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let Output { code, stderr, .. } = serin_in(directory.path(), &["test"]);
    assert!(code == 3 && stderr.contains("no scenarios found"), "{stderr}");
}

#[test]
fn a_deploy_event_accepts_a_service_account_prunes_and_locates_an_invalid_file() {
    let directory = followed("");
    let deployment = directory.path().join("app/deployment.yaml");
    let text = fs::read_to_string(&deployment).unwrap();
    fs::write(&deployment, text.replace("automountServiceAccountToken: false", "serviceAccountName: bot")).unwrap();
    let run = |events: &str| {
        let head = "apiVersion: serin.dev/v1alpha1\nkind: Scenario\ndescription: An app.\nmanifests: .\n";
        let scenario = format!("{head}path: serin\nagent: shop/bot\nevents: [{events}]\n");
        fs::write(directory.path().join("test.yaml"), scenario).unwrap();
        serin_in(directory.path(), &["test", "--update"]).stdout
    };

    run("{deploy: app}, {wait: 1m}, {delete: app/service.yaml}, {deploy: app}, {wait: 1m}");
    let timeline = fs::read_to_string(directory.path().join("test.timeline")).unwrap();
    assert!(timeline.contains("stable 4 x 1.3") && timeline.contains("Guarded: False (StableCutOff)"), "{timeline}");

    let invalid = run("{write: {path: app/prompt.yaml, text: 'a: ]'}}, {deploy: app}");
    assert!(invalid.contains("event 2: cannot deploy \"app\": app/prompt.yaml:1:"), "{invalid}");
    let misspelt = run("{edit: {path: app/prompt.yaml, from: ConfigMap, to: Configmap}}, {deploy: app}");
    assert!(misspelt.contains("app/prompt.yaml: unknown kind \"Configmap\"; did you mean `ConfigMap`?"), "{misspelt}");
    let missing = run("{deploy: other}");
    assert!(missing.contains("cannot deploy \"other\": file or directory not found"), "{missing}");
    let undeployed = run("{wait: 1m}");
    assert!(undeployed.contains("was not created: followed Deployment shop/bot not found"), "{undeployed}");
}
