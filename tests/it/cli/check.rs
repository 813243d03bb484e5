//! `serin check`.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use crate::cli::program::{Output, serin};

const GOOD: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: { name: settings, namespace: shop }\ndata: { a: b }\n";

const BAD: &str = "apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: { name: support, namespace: shop }
spec:
  facades: [{ type: websocket }]
  promptPackRef: { name: pack, version: 1.0.0 }
  rollout:
    candidate:
      promptPackRef: { name: pack, version: 1.1.0 }
    steps:
      - setWeight: 101
      - pause: { duration: 5 minutes }
      - setWieght: 50
";

/// Creates a repository whose working tree has these files.
fn tree(files: &[(&str, &str)]) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    git(directory.path(), &["init", "-q"]);
    for (path, text) in files {
        let path = directory.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    directory
}

fn git(directory: &Path, args: &[&str]) {
    let done = Command::new("git").current_dir(directory).args(args).status().unwrap();
    assert!(done.success(), "git {args:?}");
}

/// Runs `serin check` in `directory`.
fn check(directory: &Path, args: &[&str]) -> Output {
    let output = Command::new(env!("CARGO_BIN_EXE_serin"))
        .current_dir(directory)
        .arg("check")
        .args(args)
        .env_clear()
        .output()
        .unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Output { code: output.status.code().unwrap(), stdout: text(output.stdout), stderr: text(output.stderr) }
}

#[test]
fn manifests_without_problems_end_with_0_and_a_line() {
    let tree = tree(&[("prod/a.yaml", GOOD), ("README.md", "# x"), (".github/workflows/ci.yaml", "on: push\n")]);
    let output = check(tree.path(), &[]);
    assert_eq!(
        (output.code, output.stdout.as_str(), output.stderr.as_str()),
        (0, "no problems in 1 file, 1 object\n", "")
    );
}

#[test]
fn findings_are_printed_and_end_with_1() {
    let tree = tree(&[("prod/agent.yaml", BAD), ("prod/map.yaml", GOOD), ("prod/copy.yml", GOOD)]);
    let output = check(&tree.path().join("prod"), &["."]);
    assert_eq!((output.code, output.stderr.as_str()), (1, ""));
    insta::assert_snapshot!(output.stdout);
    // The current directory makes no difference.
    let again = check(tree.path(), &["prod"]);
    assert_eq!(again.stdout, output.stdout);
    let one = check(tree.path(), &["prod/map.yaml"]);
    assert_eq!((one.code, one.stdout.as_str()), (0, "no problems in 1 file, 1 object\n"));
}

#[test]
fn json_has_the_documented_fields() {
    let tree = tree(&[("agent.yaml", BAD)]);
    let output = check(tree.path(), &["-o", "json"]);
    assert_eq!(output.code, 1);
    let report: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(
        (&report["version"], &report["files"], &report["objects"], &report["errors"]),
        (&1.into(), &1.into(), &1.into(), &report["findings"].as_array().unwrap().len().into())
    );
    let weight = report["findings"].as_array().unwrap().iter().find(|finding| finding["line"] == 11).unwrap();
    assert_eq!(
        *weight,
        serde_json::json!({
            "rule": "invalid-field",
            "severity": "error",
            "file": "agent.yaml",
            "line": 11,
            "column": 20,
            "endColumn": 23,
            "object": "AgentRuntime shop/support",
            "field": "spec.rollout.steps[0].setWeight",
            "message": weight["message"],
            "hint": null,
        })
    );
}

#[test]
fn each_finding_is_a_workflow_command() {
    let tree = tree(&[("clusters/prod/agent.yaml", BAD)]);
    let output = check(tree.path(), &["-o", "github", "clusters"]);
    assert_eq!(output.code, 1);
    insta::assert_snapshot!(output.stdout);
}

/// The requirements of <https://docs.oasis-open.org/sarif/sarif/v2.1.0/> and of GitHub.
#[test]
fn sarif_has_the_properties_that_code_scanning_requires() {
    let tree = tree(&[("clusters/prod/agent.yaml", BAD), ("large.yaml", &" ".repeat((4 << 20) + 1))]);
    let output = check(tree.path(), &["-o", "sarif"]);
    assert_eq!(output.code, 1);
    let log: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(log["version"], "2.1.0");
    assert!(log["$schema"].as_str().unwrap().ends_with("sarif-2.1.0.json"));
    let [run] = &log["runs"].as_array().unwrap()[..] else { panic!("one run") };
    assert_eq!(run["columnKind"], "unicodeCodePoints");
    let driver = &run["tool"]["driver"];
    assert_eq!((&driver["name"], &driver["semanticVersion"]), (&"serin".into(), &env!("CARGO_PKG_VERSION").into()));
    let rules = driver["rules"].as_array().unwrap();
    for rule in rules {
        assert!(rule["id"].as_str().is_some_and(|id| !id.is_empty()));
        assert!(rule["shortDescription"]["text"].as_str().is_some_and(|text| text.ends_with('.')));
        assert!(rule["help"]["text"].is_string());
        assert!(["error", "warning"].contains(&rule["defaultConfiguration"]["level"].as_str().unwrap()));
    }
    let results = run["results"].as_array().unwrap();
    assert!(results.len() >= 4, "{results:?}");
    for result in results {
        let index = usize::try_from(result["ruleIndex"].as_u64().unwrap()).unwrap();
        assert_eq!(rules[index]["id"], result["ruleId"]);
        assert!(["error", "warning"].contains(&result["level"].as_str().unwrap()));
        assert!(result["message"]["text"].as_str().is_some_and(|text| !text.is_empty()));
        let [location] = &result["locations"].as_array().unwrap()[..] else { panic!("one location") };
        let place = &location["physicalLocation"];
        let uri = place["artifactLocation"]["uri"].as_str().unwrap();
        assert!(!uri.starts_with('/') && !uri.contains(['\\', ' ']) && tree.path().join(uri).is_file(), "{uri}");
        let region = &place["region"];
        let number = |name: &str| region[name].as_u64();
        assert!(number("startLine").unwrap() >= 1 && number("startColumn").unwrap() >= 1);
        assert!(number("endColumn").is_none_or(|end| end > number("startColumn").unwrap()));
    }
    let known = |object: &Value, names: &[&str]| object.as_object().unwrap().keys().all(|key| names.contains(&&**key));
    assert!(known(&log, &["$schema", "version", "runs"]));
    assert!(known(run, &["tool", "columnKind", "results"]));
    assert!(results.iter().all(|result| known(result, &["ruleId", "ruleIndex", "level", "message", "locations"])));
}

#[test]
fn kinds_and_namespaces_come_from_flags_or_from_the_source() {
    let tree = tree(&[
        ("clusters/prod/a.yaml", GOOD),
        ("clusters/dev/broken.yaml", "a: [\n"),
        (
            "serin.yaml",
            "sources:\n- {name: prod, repo: 'https://git.example.com/a.git', path: clusters/prod, namespaces: [shop]}\n\
             - {name: dev, repo: 'https://git.example.com/b.git', path: clusters/dev}\n\
             - {name: gone, repo: 'https://git.example.com/c.git', path: clusters/gone, namespaces: [other]}\n",
        ),
    ]);
    let run = |args: &[&str]| check(tree.path(), args);
    let refused = run(&["--allow-namespace", "other", "clusters/prod"]);
    assert_eq!(refused.code, 1);
    assert!(refused.stdout.contains("\"shop\" is not allowed for this source"), "{}", refused.stdout);
    let refused = run(&["--allow-kind", "Secret", "clusters/prod"]);
    assert!(refused.stdout.contains("ConfigMap is not allowed for this source"), "{}", refused.stdout);

    // The directory of the source is relative to the root of the repository.
    let inner = check(&tree.path().join("clusters"), &["--config", "../serin.yaml", "--source", "prod"]);
    assert_eq!((inner.code, inner.stdout.as_str()), (0, "no problems in 1 file, 1 object\n"), "{}", inner.stderr);
    assert_eq!(run(&["--config", "serin.yaml", "--source", "dev"]).code, 1);
    let path_wins = run(&["--config", "serin.yaml", "--source", "gone", "clusters/prod"]);
    assert!(path_wins.stdout.contains("\"shop\" is not allowed"), "{}", path_wins.stdout);

    let missing = run(&["--config", "serin.yaml", "--source", "gone"]);
    assert_eq!(missing.code, 3);
    assert!(missing.stderr.ends_with("clusters/gone not found\n"), "{}", missing.stderr);
    let which = run(&["--config", "serin.yaml"]);
    assert_eq!(which.code, 2);
    assert!(which.stderr.contains("use one of prod, dev, gone"), "{}", which.stderr);
    let unknown = run(&["--config", "serin.yaml", "--source", "prd"]);
    assert_eq!(unknown.code, 2);
    assert!(unknown.stderr.contains("source \"prd\" not found in the settings"), "{}", unknown.stderr);
    assert_eq!(run(&["--source", "prod"]).code, 2);
}

#[test]
fn findings_without_settings_point_to_the_file_of_serin_init() {
    let values = "settings:\n  sources:\n  - {name: prod, repo: 'https://h/a.git', path: prod, namespaces: [shop]}\n";
    let tree = tree(&[("prod/a.yaml", GOOD), ("other/agent.yaml", BAD), (".serin-values.yaml", values)]);
    let bare = check(tree.path(), &[]);
    assert!(bare.code == 1 && bare.stderr.ends_with("pass --config .serin-values.yaml\n"), "{}", bare.stderr);
    for (args, code) in [(&["--config", ".serin-values.yaml"][..], 0), (&["other"], 1)] {
        let output = check(tree.path(), args);
        assert_eq!((output.code, output.stderr.as_str()), (code, ""), "{args:?}");
    }
}

#[test]
fn a_check_does_not_need_the_credentials_of_the_daemon() {
    let tree = tree(&[
        ("prod/a.yaml", GOOD),
        (
            "serin.yaml",
            "defaults: {credentials: {tokenEnv: NOT_SET, caFile: /not/there}}\nsources:\n\
             - {name: prod, repo: 'https://h/a.git', path: prod, namespaces: [shop], credentials: {tokenFile: /not/there}}\n\
             - {name: packs, repo: 'git@h:b.git', path: packs, credentials: {dir: /not/there}}\n\
             - {name: keys, repo: 'git@h:c.git', path: keys, webhook: {secretFile: /not/there}}\n",
        ),
    ]);
    let output = check(tree.path(), &["--config", "serin.yaml", "--source", "prod"]);
    assert_eq!((output.code, output.stdout.as_str()), (0, "no problems in 1 file, 1 object\n"), "{}", output.stderr);
}

#[test]
#[ignore = "needs root, to change the owner of a file"]
fn as_root_a_clone_of_another_user_is_an_error() {
    let tree = tree(&[("a.yaml", GOOD), ("ignored.yaml", "a: [\n"), (".gitignore", "ignored.yaml\n")]);
    let root = tree.path().canonicalize().unwrap();
    for path in [".git", "."] {
        std::os::unix::fs::chown(root.join(path), Some(4_242), Some(4_242)).unwrap();
    }
    let output = check(&root, &[]);
    assert_eq!((output.code, output.stdout.as_str()), (4, ""), "{}", output.stderr);
    let add = format!("git config --global --add safe.directory {}", root.display());
    assert!(output.stderr.contains("it is owned by another user") && output.stderr.contains(&add), "{}", output.stderr);
    // Follow the hint.
    let home = tempfile::tempdir().unwrap();
    fs::write(home.path().join(".gitconfig"), format!("[safe]\n\tdirectory = {}\n", root.display())).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_serin"))
        .current_dir(&root)
        .arg("check")
        .env_clear()
        .env("HOME", home.path())
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn wrong_settings_end_with_2() {
    let tree = tree(&[("a.yaml", GOOD), ("serin.yaml", "sources:\n- {name: a, repo: x, pth: y}\n")]);
    let output = check(tree.path(), &["--config", "serin.yaml"]);
    assert_eq!((output.code, output.stdout.as_str()), (2, ""));
    assert!(output.stderr.contains("serin.yaml:2:22: unknown field `pth`"), "{}", output.stderr);
    let kind = check(tree.path(), &["--allow-kind", "a b"]);
    assert_eq!(kind.code, 2);
    assert!(kind.stderr.starts_with("error: --allow-kind: "), "{}", kind.stderr);
}

#[test]
fn a_missing_file_ends_with_3() {
    let tree = tree(&[("docs/README.md", "# x")]);
    for (path, said) in [
        ("gone.yaml", "gone.yaml not found\n"),
        ("docs", "no manifests found in "),
        ("docs/README.md", "no manifests found in "),
    ] {
        let output = check(tree.path(), &[path]);
        assert_eq!((output.code, output.stdout.as_str()), (3, ""), "{path}");
        assert!(output.stderr.contains(said), "{}", output.stderr);
    }
    let outside = serin(&["check", "/not/there"]);
    assert_eq!((outside.code, outside.stderr.as_str()), (3, "error: /not/there not found\n"));
}

#[test]
fn links_and_submodules_are_reported_and_not_followed() {
    let tree = tree(&[
        ("prod/a.yaml", GOOD),
        ("shared/b.yaml", GOOD),
        ("prod/sub/.git", "gitdir: x\n"),
        ("prod/sub/c.yaml", "a: [\n"),
    ]);
    let link = |target: &str, path: &str| std::os::unix::fs::symlink(target, tree.path().join(path)).unwrap();
    link("../shared/b.yaml", "prod/b.yaml");
    link("../shared", "prod/shared");
    link("/etc", "prod/etc");
    link("a.yaml", "prod/README");
    let output = check(tree.path(), &["prod"]);
    assert_eq!(output.code, 1);
    insta::assert_snapshot!(output.stdout);
}

#[test]
fn ignored_files_are_not_checked() {
    let tree =
        tree(&[("prod/a.yaml", GOOD), ("prod/values.yaml", "replicas: 3\n"), ("prod/.serinignore", "values.yaml\n")]);
    let output = check(tree.path(), &["prod"]);
    assert_eq!((output.code, output.stdout.as_str()), (0, "no problems in 1 file, 1 object\n"), "{}", output.stderr);
    assert_eq!(check(tree.path(), &["prod/values.yaml"]).code, 1);
    // The ignore files above a directory apply too.
    std::fs::write(tree.path().join(".serinignore"), "a.yaml\n").unwrap();
    assert_eq!(check(tree.path(), &["prod"]).code, 3);
}

#[test]
fn a_diff_of_a_file_names_its_directory() {
    let tree = tree(&[("prod/a.yaml", GOOD)]);
    let output = serin(&["diff", tree.path().join("prod/a.yaml").to_str().unwrap()]);
    assert_eq!(output.code, 2);
    assert!(
        output.stderr.ends_with("prod/a.yaml is a file\n  hint: use the path of its directory\n"),
        "{}",
        output.stderr
    );
}

#[test]
fn a_minus_reads_stdin() {
    let run = |input: &str| {
        let mut serin = Command::new(env!("CARGO_BIN_EXE_serin"))
            .args(["check", "-"])
            .env_clear()
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        serin.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        let output = serin.wait_with_output().unwrap();
        (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
    };
    assert_eq!(run(GOOD), (0, "no problems in 1 file, 1 object\n".to_owned()));
    let (code, told) = run(BAD);
    assert!(code == 1 && told.starts_with("<stdin>:11:20: "), "{code} {told}");
    assert_eq!(run(""), (3, String::new()));
}

#[test]
fn warnings_end_with_0_if_only_errors_fail() {
    let warning = GOOD.replace("metadata: {", "metadata: { annotations: { serin.dev/x: z },");
    let warned = tree(&[("a.yaml", &warning)]);
    assert_eq!(check(warned.path(), &[]).code, 1);
    let output = check(warned.path(), &["--fail-on", "error"]);
    assert_eq!(output.code, 0);
    assert!(output.stdout.ends_with("1 warning in 1 file, 1 object\n"), "{}", output.stdout);
    assert_eq!(check(tree(&[("a.yaml", BAD)]).path(), &["--fail-on", "error"]).code, 1);
}

#[test]
fn a_check_says_what_the_last_change_does() {
    let provider = |model: &str| {
        format!(
            "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: Provider\nmetadata: {{ name: large, namespace: shop }}\n\
             spec: {{ type: claude, model: {model} }}\n"
        )
    };
    let agent = |version: &str, candidate: &str| {
        format!(
            "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata:\n  name: support\n  namespace: shop\n  \
             annotations: {{ serin.dev/on-edit: rollout }}\nspec:\n  facades: [{{ type: websocket }}]\n  \
             promptPackRef: {{ name: pack, version: {version} }}\n  providers:\n    \
             - {{ name: default, providerRef: {{ name: large }} }}\n  externalAuth: {{ edgeTrust: {{}} }}\n  \
             rollout:\n{candidate}    steps: [{{ setWeight: 100 }}]\n    \
             trafficRouting: {{}}\n    rollback: {{ mode: automatic }}\n"
        )
    };
    let tree = tree(&[("agent.yaml", &agent("1.0.0", "")), ("provider.yaml", &provider("small"))]);
    let first = check(tree.path(), &[]);
    assert_eq!((first.code, first.stderr.as_str()), (0, ""), "{}", first.stdout);
    git(tree.path(), &["add", "."]);
    let commit = ["-c", "user.name=a", "-c", "user.email=a@b.c", "commit", "-qm", "x"];
    git(tree.path(), &commit);

    fs::write(tree.path().join("provider.yaml"), provider("large")).unwrap();
    let changed = check(tree.path(), &[]);
    assert_eq!(changed.code, 0, "{}", changed.stdout);
    assert_eq!(
        changed.stderr,
        "note: the change of Provider shop/large restarts 1 agent at once: shop/support; to test the change on \
         one agent first, add a copy of the Provider with another name, and refer to the copy in `providers`\n"
    );
    git(tree.path(), &[&commit[..], &["-a"]].concat());
    assert_eq!(check(tree.path(), &[]).stderr, "");

    let candidate = "    candidate: { promptPackRef: { name: pack, version: 1.2.0 } }\n";
    fs::write(tree.path().join("agent.yaml"), agent("1.1.0", candidate)).unwrap();
    let waits = check(tree.path(), &[]);
    assert_eq!(waits.code, 1);
    insta::assert_snapshot!(waits.stdout, @r"
    agent.yaml:9:3: warning: spec.promptPackRef: this edit waits until the rollout of the candidate ends
      9 |   promptPackRef: { name: pack, version: 1.1.0 }
        |   ^^^^^^^^^^^^^
      hint: remove the candidate, or push the edit later

    1 warning in 2 files, 2 objects
    ");
}

#[test]
fn policies_are_evaluated_from_the_repository_and_from_a_flag() {
    let shipped = format!("{}/policies", env!("CARGO_MANIFEST_DIR"));
    let files = ["agent-rollouts", "parameters", "production-agents"];
    let all = files.map(|name| fs::read_to_string(format!("{shipped}/{name}.yaml")).unwrap()).concat();
    let agent = "apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support
  namespace: production
spec:
  facades: [{ type: websocket }]
  promptPackRef: { name: pack, version: 1.0.0 }
  rollout:
    steps:
      - setWeight: 50
      - pause: { duration: 10s }
  providers: [{ name: default, providerRef: { name: small } }]
  externalAuth: { edgeTrust: {} }
";
    let with_file = tree(&[("prod/agent.yaml", agent), (".serin/policies.yaml", &all)]);
    let output = check(with_file.path(), &[]);
    assert_eq!(output.code, 1, "{}", output.stderr);
    insta::assert_snapshot!(output.stdout + &output.stderr);
    let elsewhere = check(Path::new("/"), &[with_file.path().join("prod").to_str().unwrap()]);
    assert_eq!(elsewhere.code, 1, "{}", elsewhere.stderr);
    let with_flag = tree(&[("prod/agent.yaml", agent)]);
    assert_eq!(check(with_flag.path(), &["--policies", &shipped]).stdout, check(with_file.path(), &[]).stdout);
    let missing = check(with_flag.path(), &["--policies", "nowhere"]);
    assert_eq!(missing.code, 2);
    assert!(missing.stderr.contains("invalid value \"nowhere\": No such file"), "{}", missing.stderr);
}

#[test]
fn the_files_of_a_sha256_repository_are_checked() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    git(root, &["init", "-q", "--object-format=sha256"]);
    fs::create_dir_all(root.join("prod/build")).unwrap();
    for (path, text) in [
        (".gitignore", "build/\ntracked.yaml\n"),
        ("prod/a.yaml", GOOD),
        ("prod/build/out.yaml", "a: ["),
        ("prod/tracked.yaml", "a: ["),
    ] {
        fs::write(root.join(path), text).unwrap();
    }
    git(root, &["add", "--force", "prod/tracked.yaml"]);
    let output = check(&root.join("prod"), &[]);
    assert_eq!(output.code, 1, "{}", output.stderr);
    assert!(output.stdout.starts_with("prod/tracked.yaml:1:4: "), "{}", output.stdout);
    assert!(output.stdout.ends_with("1 error in 2 files, 1 object\n"), "{}", output.stdout);
    assert!(output.stderr.contains("cannot read the commits"), "{}", output.stderr);
}

#[test]
fn many_files_with_nested_aliases_are_refused_together() {
    let levels = (1..12).map(|i| format!("a{i}: &a{i} [*a{0}, *a{0}, *a{0}]\n", i - 1));
    let bomb = format!("a0: &a0 [x, x]\n{}", levels.collect::<String>());
    let tree = tree(&[("z.yaml", GOOD)]);
    (0..200).for_each(|i| fs::write(tree.path().join(format!("{i}.yaml")), &bomb).unwrap());
    let output = check(tree.path(), &[]);
    assert!(output.stdout.contains("more files were not read: the source is too large"), "{}", output.stdout);
    assert!(output.stdout.ends_with("in 201 files, 1 object\n"), "{}", output.stdout);
}

/// Checks an agent with the preset, this value of `serin.dev/on-edit`, and this `minAvailable`.
fn check_with_preset(on_edit: &str, kept: &str) -> Output {
    let agent = include_str!("../../scenarios/preset/agent.yaml")
        .replace("shop}", &format!("shop, annotations: {{serin.dev/on-edit: {on_edit}}}}}"))
        .replace("replicas: 4", &format!("replicas: 4, minAvailable: {kept}"));
    check(tree(&[("agent.yaml", &agent)]).path(), &[])
}

#[test]
fn an_annotation_that_weakens_the_preset_and_a_budget_that_blocks_drains_are_notes() {
    let (good, weak) = (check_with_preset("rollout-all", "3"), check_with_preset("rollout", "4"));
    for note in ["overrides `preset: safe`", "blocks node drains"] {
        assert!(weak.stderr.contains(note) && !good.stderr.contains(note), "{}", weak.stderr);
    }
    assert_eq!((weak.code, weak.stdout.lines().last()), (good.code, good.stdout.lines().last()));
}

#[test]
fn the_default_margin_is_no_wider_than_the_condition_allows() {
    for (condition, needs_more) in [("<= 0.01", true), (">= 0.9", false)] {
        let template = format!(
            "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {{name: a}}\n\
             spec: {{metrics: [{{name: m, interval: 1m, successCondition: 'result[0] {condition}', \
             verdict: {{compareWithStable: {{}}}}, provider: {{arenaEval: {{workspace: w, evalDef: e}}}}}}]}}"
        );
        let Output { stdout, stderr, .. } = check(tree(&[("a.yaml", &template)]).path(), &[]);
        assert_eq!((stdout.contains("needs 368 samples to pass"), stderr.as_str()), (needs_more, ""), "{stdout}");
    }
}

#[test]
fn no_hint_turns_a_percentage_into_a_number_of_pods() {
    let Output { stdout, .. } = check_with_preset("rollout-all", "50%");
    assert!(stdout.contains("expected an integer") && !stdout.contains("write 50"), "{stdout}");
}

#[test]
fn an_invalid_agent_brings_no_advice_to_allow_the_kinds_of_its_objects() {
    let agent =
        include_str!("../../scenarios/deployment/agent.yaml").replace("spec:", "spec:\n  runtime: {replicas: 2}");
    let deployment = ("deployment.yaml", include_str!("../../scenarios/deployment/deployment.yaml"));
    let Output { code, stdout, .. } = check(tree(&[("agent.yaml", &agent), deployment]).path(), &[]);
    assert!(code == 1 && stdout.contains("spec.runtime: not allowed") && !stdout.contains("--allow-kind"), "{stdout}");
    assert!(check(tree(&[deployment]).path(), &[]).stdout.contains("--allow-kind"));
}
