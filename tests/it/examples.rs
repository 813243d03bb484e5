//! All manifests in `examples/` are valid. `scenarios.rs` tests the scenarios there.

use std::fs;
use std::path::{Path, PathBuf};

use serin_base::ids::TreePath;
use serin_manifest::{LoadedFile, Rules, assemble, is_manifest, load_file};

use crate::cli::program::{serin, serin_in};

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("examples")
}

fn load(example: &Path) -> Vec<LoadedFile> {
    let paths = fs::read_dir(example).expect("a directory").map(|entry| entry.expect("an entry").path());
    let files = paths.filter_map(|path| {
        let name = TreePath::new(path.file_name().expect("a name").to_str().expect("UTF-8"));
        is_manifest(&name).then(|| load_file(&name, &fs::read(&path).expect("a file"), &Rules::default()))
    });
    files.collect()
}

/// Checks a copy of an example, so that the history of this repository does not matter.
fn check(example: &str, flags: &[&str]) {
    let copy = tempfile::tempdir().unwrap();
    let from = directory().join(example).join(".");
    assert!(std::process::Command::new("cp").arg("-R").args([&from, copy.path()]).status().unwrap().success());
    let output = serin(&[&["check", copy.path().to_str().unwrap()], flags].concat());
    assert_eq!(output.code, 0, "{example}:\n{}{}", output.stdout, output.stderr);
    assert!(!output.stdout.contains(" 0 objects"), "{}", output.stdout);
}

#[test]
#[ignore = "slow"]
fn the_examples_have_no_findings_and_those_for_production_pass_the_policies() {
    check("quickstart", &[]);
    for example in ["analysis", "own-agent"] {
        check(example, &["--policies", concat!(env!("CARGO_MANIFEST_DIR"), "/policies")]);
    }
}

#[test]
fn the_quickstart_has_four_versions_of_its_pack() {
    let files = load(&directory().join("quickstart"));
    let desired = assemble(files);
    let versions: Vec<String> = desired
        .objects
        .values()
        .map(|manifest| manifest.object())
        .filter_map(|object| object.text("/spec/packName").and(object.text("/spec/version")).map(str::to_owned))
        .collect();
    assert_eq!(versions, ["1.0.0", "1.1.0", "1.2.0", "1.3.0"]);
}

#[test]
fn the_manifests_in_the_documentation_are_valid() {
    let pages = [
        "docs/guides/in-place.md",
        "docs/guides/follow.md",
        "docs/guides/traffic.md",
        "docs/guides/own-container.md",
        "docs/concepts/rollouts.md",
    ];
    for page in pages {
        let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(page)).expect("a page");
        let blocks = text.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
        let manifests: Vec<&str> = blocks.filter(|block| block.contains("kind: AgentRuntime")).collect();
        assert!(!manifests.is_empty(), "{page}");
        for manifest in manifests {
            let directory = tempfile::tempdir().expect("a directory");
            fs::write(directory.path().join("agent.yaml"), manifest).expect("a file");
            let output = serin_in(directory.path(), &["check", "--fail-on=error", "--revert-path=assistant,apps/bot"]);
            assert_eq!(output.code, 0, "{page}: {}{}", output.stdout, output.stderr);
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_copy_of_an_example_agent_measures_its_own_candidate() {
    for (example, agent, name) in
        [("analysis", "agent.yaml", "support-agent"), ("own-agent/manifests", "assistant.yaml", "assistant")]
    {
        let copy = tempfile::tempdir().unwrap();
        for file in fs::read_dir(directory().join(example)).unwrap().flatten() {
            fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
        }
        let text = fs::read_to_string(copy.path().join(agent)).unwrap();
        fs::write(copy.path().join("copy.yaml"), text.replacen(&format!("name: {name}"), "name: copy", 1)).unwrap();
        let output = serin(&["check", copy.path().to_str().unwrap()]);
        assert_eq!(output.code, 0, "{example}:\n{}{}", output.stdout, output.stderr);
    }
}
