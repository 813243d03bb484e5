//! The commands in `examples/kustomize`.

use std::path::Path;
use std::process::Command;

use crate::cli::program::{Output, serin_in, serin_with};
use serin_test_support::git_clone::{Clone, hermetic_git};
use serin_test_support::manifests::without_preset;
use serin_test_support::process::scratch;

/// Pushes the example, with these replacements in all files.
pub(crate) fn copy_example(clone: &Clone, replacements: &[(&str, &str)]) {
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/kustomize/.");
    assert!(Command::new("cp").arg("-R").args([&example, clone.directory()]).status().unwrap().success());
    for file in clone.git(&["ls-files", "--others"]).lines() {
        clone.write(file, &replacements.iter().fold(clone.read(file), |text, (from, to)| text.replace(from, to)));
    }
    clone.commit("add the example");
    clone.push();
}

/// Edits the first prompt, and publishes it as the README says.
pub(crate) fn publish(clone: &Clone, prompt: &str) {
    const FILE: &str = "base/prompts/1.0.0/pack.json";
    let published = clone.read(FILE);
    clone.write(FILE, &published.replace("Say so when you do not know.", prompt));
    let said = succeeds(clone, "pack publish base/prompts/1.0.0 --path base --yes");
    assert!(
        said.contains("When Serin fetches this commit, assistant starts") && said.contains("built from base"),
        "{said}"
    );
    assert_eq!((clone.read(FILE), clone.git(&["status", "--short"]).trim()), (published, ""));
}

fn example() -> Clone {
    let remote = scratch("overlay").display().to_string();
    assert!(
        hermetic_git()
            .args(["init", "--quiet", "--bare", "--initial-branch=main", &remote])
            .status()
            .unwrap()
            .success()
    );
    let clone = Clone::of(&remote);
    copy_example(&clone, &[]);
    clone
}

fn run(clone: &Clone, command: &str) -> Output {
    serin_in(clone.directory(), &command.split(' ').chain(["--build=kustomize"]).collect::<Vec<_>>())
}

fn succeeds(clone: &Clone, command: &str) -> String {
    let Output { code, stdout, stderr } = run(clone, command);
    assert_eq!(code, 0, "{command}:\n{stdout}{stderr}");
    stdout + &stderr
}

fn edit(clone: &Clone, file: &str, from: &str, to: &str) {
    clone.write(file, &clone.read(file).replace(from, to));
}

#[test]
#[ignore = "needs kustomize"]
fn findings_are_at_the_files_that_people_edit() {
    let clone = example();
    assert!(succeeds(&clone, "check prod").contains("3 objects"));
    for (file, from, to, expected) in [
        ("prod/assistant.yaml", "replicas", "replicsa", "prod/assistant.yaml:7:"),
        ("base/assistant.yaml", "setWeight: 50", "setWeight: 500", "base/assistant.yaml:23:20: spec.rollout.steps[0]"),
        ("prod/kustomization.yaml", "namespace: shop", "namespace: Shop_1", "prod/kustomization.yaml:1:"),
        ("prod/kustomization.yaml", "namespace: shop", "images: [{name: a, newTag: 1.10}]", "the number in quotes"),
        ("base/prompts/1.0.0/pack.json", "system_template", "template", "base/prompts/1.0.0/pack.json:7:"),
        (
            "base/kustomization.yaml",
            "configurations:\n  - references.yaml\n",
            "",
            "kustomize has renamed it to \"assistant-1-0-0-",
        ),
        (
            "prod/kustomization.yaml",
            "../base",
            "https://example.com/base",
            "prod/kustomization.yaml:3:5: resources[0]: URLs",
        ),
    ] {
        edit(&clone, file, from, to);
        let output = run(&clone, "check prod");
        assert!(
            output.code == 1 && output.stdout.contains(expected) && !output.stdout.contains("<built>"),
            "{}{}",
            output.stdout,
            output.stderr
        );
        clone.git(&["checkout", "--quiet", "."]);
    }
    let plain = serin_in(clone.directory(), &["check", "base"]);
    assert!(plain.code == 1 && plain.stdout.contains("--build kustomize"), "{}", plain.stdout);
}

#[test]
#[ignore = "needs kustomize"]
fn what_an_overlay_says_has_an_effect_or_check_says_that_it_has_none() {
    let clone = example();
    let agent = "  framework: {type: custom, image: registry.example.com/bot:1.0}\n  \
                 podOverrides: {extraEnvFrom: [{secretRef: {name: key}}, {secretRef: {name: ke}}]}\n";
    clone.write("prod/assistant.yaml", &(clone.read("prod/assistant.yaml") + agent));
    clone.write("prod/namespace.yaml", "apiVersion: v1\nkind: Namespace\nmetadata: {name: other}\n");
    let (own, shipped) = (clone.read("prod/kustomization.yaml"), clone.read("base/references.yaml"));
    let only_packs =
        "nameReference: [{kind: ConfigMap, fieldSpecs: [{kind: PromptPack, path: spec/source/configMapRef/name}]}]";
    let check = |configuration: &str, own: &str| {
        clone.write("base/references.yaml", configuration);
        clone.write("prod/kustomization.yaml", own);
        run(&clone, "check prod --allow-kind Secret --allow-kind ConfigMap --allow-kind *.omnia.altairalabs.ai").stdout
    };
    let patch = |target: &str| {
        format!("  - {{target: {target}, patch: '{{kind: A, metadata: {{name: a, labels: {{c: d}}}}}}'}}")
    };
    for (line, expected, is_mended) in [
        ("images: [{name: registry.example.com/bot, newTag: '2.0'}]", "path: spec/framework/image}]`", true),
        (
            "images: [{name: registry.example.com/bot, newName: other}]",
            "which keeps registry.example.com/bot:1.0",
            true,
        ),
        ("secretGenerator: [{name: key, literals: [A=b]}]", "kustomize has renamed it to \"key-", true),
        (
            "images: [{name: bot, newTag: '2.0'}]",
            "prod/kustomization.yaml:6:10: warning: the entry has no effect",
            false,
        ),
        ("secretGenerator: [{name: kye, literals: [A=b]}]", "nothing names kye", false),
        (&patch("{kind: AgentRuntime, labelSelector: a=b}"), "its target selects no object", false),
    ] {
        let (without, with) =
            (check(only_packs, &format!("{own}{line}\n")), check(&shipped, &format!("{own}{line}\n")));
        assert!(without.contains(expected) && without.matches("warning: ").count() == 1, "{line}: {without}");
        assert_eq!(with.contains("warning: "), !is_mended, "{line}: {with}");
    }
    let said = check(&shipped, &format!("{own}{}\n", patch("{kind: AgentRuntime}")));
    assert!(!said.contains("warning: "), "{said}");
    let said = check(&shipped, &format!("{own}images: [{{name: registry.example.com/bot, newTag: '${{TAG}}'}}]\n"));
    assert!(said.starts_with("prod/kustomization.yaml:6:10: warning: spec.framework.image: invalid image"), "{said}");
    let said = check(&shipped, &own.replace("  - ../base\n", "  - ../base\n  - namespace.yaml\n"));
    assert!(said.starts_with("prod/namespace.yaml:2:") && said.contains("--skip Namespace"), "{said}");
}

#[test]
fn a_missing_program_is_named() {
    let (directory, programs) = (scratch("overlay"), scratch("programs"));
    std::fs::write(directory.join("kustomization.yaml"), "resources: []").unwrap();
    std::os::unix::fs::symlink("/bin/sh", programs.join("sh")).unwrap();
    let output = serin_with(
        &["check", directory.to_str().unwrap(), "--build=kustomize"],
        &[("PATH", programs.to_str().unwrap())],
    );
    assert!(output.code == 4 && output.stderr.contains("kustomize not found"), "{}", output.stderr);
}

#[test]
#[ignore = "needs kustomize"]
fn a_published_version_is_in_the_kustomization_and_can_be_previewed() {
    let clone = example();
    publish(&clone, "Be kind.");
    insta::assert_snapshot!(clone.git(&["show", "--name-only", "--format="]), @r"
    base/assistant.yaml
    base/kustomization.yaml
    base/pack-1.1.0.yaml
    base/prompts/1.1.0/pack.json
    ");
    succeeds(&clone, "check prod");
    edit(&clone, "base/assistant.yaml", "1.1.0", "1.0.0");
    clone.commit("go back");
    clone.push();
    edit(&clone, "base/assistant.yaml", "1.0.0", "1.1.0");
    let said = succeeds(&clone, "preview prod");
    assert!(
        said.contains("does not wait for shop-staging/assistant in cluster staging") && said.contains("setWeight 50"),
        "{said}"
    );
}

#[test]
#[ignore = "needs kustomize"]
fn commands_change_only_the_overlay() {
    let clone = example();
    clone.write("base/assistant.yaml", &without_preset(&clone.read("base/assistant.yaml")));
    edit(&clone, "base/assistant.yaml", "    serin.dev/on-edit: rollout-all\n", "");
    clone.commit("use candidates");
    clone.push();
    publish(&clone, "Be kind.");
    let (overlay, base) = (clone.read("prod/kustomization.yaml"), clone.head());
    succeeds(&clone, "abort assistant --path prod --yes");
    assert!(clone.read("prod/kustomization.yaml").contains("candidate: null"));
    succeeds(&clone, "retry assistant --path prod --yes");
    assert_eq!(clone.read("prod/kustomization.yaml"), overlay);
    succeeds(&clone, "promote assistant --path prod --yes");
    assert_eq!(clone.git(&["diff", "--name-only", &base]).trim(), "prod/kustomization.yaml");
    let plain = serin_in(clone.directory(), &["abort", "assistant", "--path", "staging"]);
    assert!(plain.stderr.contains("add --build kustomize"), "{}", plain.stderr);
}

#[test]
#[ignore = "needs kustomize"]
fn a_scenario_runs_on_an_overlay() {
    let clone = example();
    let scenario = "apiVersion: serin.dev/v1alpha1\nkind: Scenario\ndescription: fails\nmanifests: ../prod\nbuild: kustomize\n\
                    agent: shop/assistant\nevents:\n- wait: 1m\n- publish: 1.1.0\n- failPods: 1.1.0\n\
                    - push: {message: Try it, patch: {spec: {promptPackRef: {version: 1.1.0}}}}\n- wait: 10m\n";
    clone.write("tests/fails.yaml", scenario);
    let output = serin_in(clone.directory(), &["test", "tests", "--update"]);
    assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
    let timeline = clone.read("tests/fails.timeline");
    assert!(
        timeline.contains("roll back shop/assistant") && timeline.contains("prod/kustomization.yaml"),
        "{timeline}"
    );
}
