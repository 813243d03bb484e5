use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt as _;
use serde_json::{Value, json};

use crate::render::inputs::BuildInputs;
use crate::render::{BuiltCommits, Overlay};
use serin_base::ids::{AgentKey, BranchName, CommitSha, TreePath};
use serin_base::object::ObjectKey;
use serin_git::simulated::SimulatedRepository;
use serin_git::{Repository as _, Revision};
use serin_manifest::decision::edit::render_object;
use serin_manifest::rules::Rules;
use serin_manifest::{Diagnostic, Position, Recipe};

const OWN: &str = "prod/kustomization.yaml";
const REFERENCES: &str = include_str!("../../../../../examples/kustomize/base/references.yaml");
const HEAD: &str = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata:\n  name: a\n";
const SPEC: &str = "spec:
  framework: {image: example.com/agent:1}
  promptPackRef: {name: p, version: 1.0.0}
  providers: [{name: default, providerRef: {name: small}}, {name: judge, providerRef: {name: large}}]
  rollout: {steps: [{setWeight: 100}]}
";

/// A base with the agent `a`, and these files.
fn commit(files: &[(&str, &str)]) -> (SimulatedRepository, CommitSha) {
    let (branch, agent) = (BranchName::new("main"), format!("{HEAD}{SPEC}"));
    let repository = SimulatedRepository::new("git", Revision::Branch(branch.clone()));
    let base = [("base/kustomization.yaml", "resources: [a.yaml]\n"), ("base/a.yaml", &agent)];
    let files = base.iter().chain(files).map(|(path, text)| (TreePath::new(*path), Some(text.as_bytes().to_vec())));
    repository.person("Ann").commit(&branch, files.collect(), "all files");
    let tip = repository.fetch().now_or_never().unwrap().unwrap();
    (repository, tip)
}

fn inputs(files: &[(&str, &str)]) -> BuildInputs {
    let (repository, tip) = commit(files);
    BuildInputs::read(&repository, &tip, &TreePath::new("prod"), &Rules::default()).now_or_never().unwrap().unwrap()
}

fn overlay(files: &[(&str, &str)]) -> Overlay {
    let (repository, tip) = commit(files);
    let rules = Rules { build: Some(Recipe::Kustomize), ..Rules::default() };
    BuiltCommits::of(&(Arc::new(repository) as _), &TreePath::new("prod"), &rules)
        .unwrap()
        .overlay(&tip)
        .now_or_never()
        .unwrap()
        .unwrap()
}

fn agent_file(overlay: &Overlay) -> TreePath {
    let mut files = overlay.build.files.keys();
    files
        .find(|path| path.as_str().contains("AgentRuntime"))
        .unwrap_or_else(|| panic!("{:?}", overlay.build.failure))
        .clone()
}

/// Writes a merge patch of the first agent.
fn write(overlay: &Overlay, patch: &Value) -> Result<Overlay, String> {
    let path = agent_file(overlay);
    let mut agent = overlay.build.object(&path).unwrap();
    agent.merge(patch);
    overlay
        .write_to_overlay(&BTreeMap::from([(path, render_object(&agent.into_value()).into())]))
        .map_err(|it| it.to_string())
}

/// The files that a merge patch changes.
fn written(files: &[(&str, &str)], patch: &Value) -> String {
    let before = overlay(files);
    let edits = write(&before, patch).map(|after| after.edits_since(&before));
    let show = |(path, text): (TreePath, Vec<u8>)| format!("== {path}\n{}", String::from_utf8(text).unwrap());
    edits.map_or_else(|why| why, |edits| edits.into_iter().map(show).collect())
}

fn version(version: &str) -> Value {
    json!({"spec": {"promptPackRef": {"version": version}}})
}

#[test]
fn only_the_files_that_a_kustomization_names_are_inputs() {
    let own = "resources: [../base/, ./own/b.yaml]\ncomponents: [../c]\npatches: [{path: p.yaml}]\n\
               configMapGenerator: [{name: c, files: [key=x/prompt.md], envs: [.env]}]\ntransformers: []\n";
    let named = ["prod/.env", "prod/own/b.yaml", "prod/p.yaml", "prod/x/prompt.md"];
    let others = named.iter().chain(&["prod/unused.yaml", "staging/kustomization.yaml"]).map(|path| (*path, ""));
    let found = inputs(&others.chain([(OWN, own), ("c/Kustomization", "kind: Component")]).collect::<Vec<_>>());
    let expected =
        ["base/a.yaml", "base/kustomization.yaml", "c/Kustomization", named[0], OWN, named[1], named[2], named[3]];
    assert_eq!(
        (found.files.keys().map(TreePath::as_str).collect::<Vec<_>>(), found.refusal.clone()),
        (expected.to_vec(), None)
    );
}

#[test]
fn what_is_not_in_the_commit_is_refused_with_file_and_line() {
    for (line, error) in [
        ("resources: ['https://example.com/a.yaml']", "resources[0]: URLs are not supported"),
        ("resources: ['github.com/a/b']", "resources[0]: URLs"),
        ("components: ['git@example.com/a/b']", "components[0]: URLs"),
        ("patches: [{path: 'http://example.com/p'}]", "patches[0].path: URLs"),
        ("patchesStrategicMerge: ['http://example.com/p']", "patchesStrategicMerge[0]: URLs"),
        ("configMapGenerator: [{files: ['k=http://example.com']}]", "configMapGenerator[0].files[0]: URLs"),
        ("secretGenerator: [{env: 'http://example.com'}]", "secretGenerator[0].env: URLs"),
        ("openapi: {path: 'http://example.com'}", "openapi.path: URLs"),
        ("replacements: [{path: /etc/passwd}]", "replacements[0].path: the path is outside of the repository"),
        ("resources: [../../other]", "resources[0]: the path is outside"),
        ("resources: [../base/a.yaml]", "resources[0]: base/a.yaml is not in or below the directory"),
        ("resources: [gone.yaml]", "resources[0]: prod/gone.yaml not found"),
        ("resources: [../gone]", "resources[0]: gone not found"),
        ("resources: [plain]", "resources[0]: the directory prod/plain has no kustomization.yaml"),
        ("crds: [[a]]", "crds[0]: must be a path"),
        ("helmCharts: [{name: a}]", "helmCharts: Helm charts are not supported"),
        ("generators: [plugin.yaml]", "generators: plugins are not supported"),
        ("Resources: ['https://example.com']", "Resources: unknown field"),
        ("patches: [{PATH: 'https://example.com'}]", "patches[0].PATH: unknown field"),
    ] {
        let found = inputs(&[(OWN, &format!("namespace: prod\n{line}\n")), ("prod/plain/a.yaml", "")]).refusal.unwrap();
        assert!((found.file.as_str(), found.position.line) == (OWN, 2) && found.to_string().contains(error), "{found}");
    }
    let in_base = inputs(&[(OWN, "resources: [../base]"), ("base/kustomization.yaml", "bases: [../prod, 'ssh://a']")]);
    assert!(in_base.refusal.unwrap().to_string().starts_with("base/kustomization.yaml:1:18: bases[1]: URLs"));
    assert_eq!(inputs(&[("prod/a.yaml", "")]).refusal.unwrap().to_string(), format!("{OWN}:1:1: file not found"));
}

#[test]
#[ignore = "needs kustomize"]
fn a_failed_or_empty_build_has_no_objects_and_says_why() {
    let twice = "resources: [../base, a.yaml]";
    let bomb = (1..10).fold("l0: &l0 [a, a, a, a, a, a, a, a, a]\n".to_owned(), |text, i| {
        format!("{text}l{i}: &l{i} [{}]\n", vec![format!("*l{}", i - 1); 9].join(", "))
    });
    for (files, error) in [
        (
            &[(OWN, "resources: []\nnamespace: a")][..],
            "prod/kustomization.yaml:1:1: the build has failed: its output is empty",
        ),
        (&[(OWN, twice), ("prod/a.yaml", HEAD)], "already registered id"),
        (&[(OWN, twice), ("prod/a.yaml", "a: 1\nb: [\n")], "prod/a.yaml:"),
        (&[(OWN, "resources: [../base]"), ("base/kustomization.yaml", "resources: [../prod]")], "cycle detected"),
        (&[(OWN, "resources: [b.yaml]"), ("prod/b.yaml", &format!("{HEAD}{bomb}"))], "prod/"),
    ] {
        let build = overlay(files).build;
        let found = build.failure.as_ref().unwrap().to_string();
        assert!(build.files.is_empty() && found.contains(error) && !found.contains("serin-build"), "{found}");
    }
}

#[test]
#[ignore = "needs kustomize"]
fn a_field_is_written_where_the_overlay_sets_it() {
    let strategic = format!("{HEAD}spec:\n  promptPackRef:\n    version: 2.0.0 # pinned\n");
    let json = "# why\n- op: replace\n  path: /spec/promptPackRef/version\n  value: 2.0.0 # pinned\n";
    let inline = |patch: &str| patch.lines().map(|line| format!("      {line}\n")).collect::<String>();
    let (base, target) = ("resources: [../base] # shared\n", "target: {kind: AgentRuntime, name: a}");
    for (own, other) in [
        (format!("{base}patches: [{{path: p.yaml}}]\n"), strategic.as_str()),
        (format!("{base}patchesStrategicMerge: [p.yaml]\nnamePrefix: prod-\n"), &strategic),
        (format!("{base}patches: [{{path: p.yaml, {target}}}]\n"), json),
        (format!("{base}patchesJson6902: [{{path: p.yaml, {target}}}]\n"), json),
        (format!("{base}patches:\n  # first\n  - patch: |\n{}", inline(&strategic)), ""),
        (format!("{base}patches:\n  - {target} # it\n    patch: |-\n{}", inline(json)), ""),
        ("resources: [p.yaml]\n".to_owned(), &strategic),
    ] {
        let (path, text) = if other.is_empty() { (OWN, own.as_str()) } else { ("prod/p.yaml", other) };
        let expected = format!("== {path}\n{}", text.replace("2.0.0", "3.0.0"));
        assert_eq!(written(&[(OWN, &own), ("prod/p.yaml", other)], &version("3.0.0")), expected);
    }
}

#[test]
#[ignore = "needs kustomize"]
fn a_promotion_takes_the_candidate_out_of_its_patch_and_hides_the_version_of_the_base() {
    let patch = format!("{HEAD}spec:\n  rollout:\n    candidate:\n      promptPackRef: {{name: p, version: 2.0.0}}\n");
    let own = "namespace: prod # ours\nresources:\n- ../base\npatches:\n- path: p.yaml\n";
    let promotion = json!({"spec": {"promptPackRef": {"version": "2.0.0"}, "rollout": {"candidate": null}}});
    insta::assert_snapshot!(written(&[(OWN, own), ("prod/p.yaml", &patch)], &promotion), @r#"
    == prod/kustomization.yaml
    namespace: prod # ours
    resources:
    - ../base
    patches:
    - path: p.yaml
    - patch: |
        # Serin removes this patch when the base no longer has these values:
        # /spec/promptPackRef/version: "1.0.0"
        apiVersion: omnia.altairalabs.ai/v1alpha1
        kind: AgentRuntime
        metadata:
          name: a
        spec:
          promptPackRef:
            version: 2.0.0
      target:
        name: a
        kind: AgentRuntime
    == prod/p.yaml
    apiVersion: omnia.altairalabs.ai/v1alpha1
    kind: AgentRuntime
    metadata:
      name: a
    "#);
}

#[test]
#[ignore = "needs kustomize"]
fn a_patch_of_serin_goes_when_the_values_are_those_of_the_base_again() {
    let first = overlay(&[(OWN, "resources: [../base]\n")]);
    let second = write(&write(&first, &version("2.0.0")).unwrap(), &version("3.0.0")).unwrap();
    assert_eq!(second.hidden_fields(&agent_file(&second)), ["spec.promptPackRef.version"]);
    assert!(second.reveal_base(&agent_file(&second)).unwrap().is_none());
    assert_eq!(write(&second, &version("1.0.0")).unwrap().edits_since(&first), BTreeMap::new());
}

#[test]
#[ignore = "needs kustomize"]
fn a_patch_of_serin_keeps_its_place_unless_a_patch_of_people_comes_later() {
    let other = format!("{HEAD}{SPEC}").replace("name: a\n", "name: b\n");
    let own = |own: &str| {
        let text = written(
            &[(OWN, own), ("base/b.yaml", &other), ("base/kustomization.yaml", "resources: [a.yaml, b.yaml]")],
            &version("2.0.0"),
        );
        text.split_once('\n').unwrap().1.to_owned()
    };
    let first = own("resources:\n- ../base\n").replace("version: 2.0.0", "version: 1.5.0");
    let of_b = first.split_once("patches:\n").unwrap().1.replace("name: a\n", "name: b\n");
    assert_eq!(own(&format!("{first}{of_b}")), first.replace("1.5.0", "2.0.0") + &of_b);
    let moved = own(&format!("{first}{}", of_b.replace("# Serin removes", "# Nobody removes")));
    assert!(moved.find("# Nobody removes").unwrap() < moved.find("# Serin removes").unwrap(), "{moved}");
}

#[test]
#[ignore = "needs kustomize"]
fn the_only_operation_of_a_json_patch_can_be_taken_out() {
    let own = "resources: [../base]\npatchesJson6902: [{path: p.json, target: {kind: AgentRuntime, name: a}}]\n";
    let patch = r#"[{"op": "add", "path": "/spec/rollout/candidate", "value": {"promptPackRef": {"name": "p"}}}]"#;
    let text = written(&[(OWN, own), ("prod/p.json", patch)], &json!({"spec": {"rollout": {"candidate": null}}}));
    assert!(text.starts_with("== prod/p.json") && !text.contains("candidate"), "{text}");
}

#[test]
#[ignore = "needs kustomize"]
fn a_list_is_written_whole_and_with_the_names_that_are_declared() {
    let providers =
        ["small", "large"].map(|name| HEAD.replace("AgentRuntime", "Provider").replace(": a", &format!(": {name}")));
    let references =
        "nameReference: [{kind: Provider, fieldSpecs: [{kind: AgentRuntime, path: spec/providers/providerRef/name}]}]";
    let own = "resources: [../base, providers.yaml]\nnamePrefix: prod-\nconfigurations: [r.yaml]\n";
    let entry = |name: &str| json!({"name": name, "providerRef": {"name": "prod-large"}});
    let files = [(OWN, own), ("prod/providers.yaml", &providers.join("---\n")), ("prod/r.yaml", references)];
    let text = written(&files, &json!({"spec": {"providers": [entry("default"), entry("judge")]}}));
    assert_eq!((text.matches("name: large\n").count(), text.contains("name: judge")), (2, true), "{text}");
}

#[test]
#[ignore = "needs kustomize"]
fn a_patch_for_several_agents_stays_as_it_is() {
    let own = "resources: [../base, b.yaml]\npatches:\n- {path: p.yaml, target: {kind: AgentRuntime}}\n";
    let (other, patch) = (
        format!("{HEAD}{SPEC}").replace("name: a\n", "name: b\n"),
        format!("{HEAD}spec: {{promptPackRef: {{version: 2.0.0}}}}"),
    );
    let text = written(&[(OWN, own), ("prod/b.yaml", &other), ("prod/p.yaml", &patch)], &version("3.0.0"));
    assert!(text.contains("# /spec/promptPackRef/version: \"2.0.0\"") && !text.contains("== prod/p.yaml"), "{text}");
}

#[test]
#[ignore = "needs kustomize"]
fn an_image_is_written_to_images_unless_another_agent_has_it_too() {
    let own =
        "resources: [../base]\nconfigurations: [i.yaml]\nimages:\n- name: example.com/agent\n  newTag: v2 # by CI\n";
    let images = ("prod/i.yaml", "images: [{kind: AgentRuntime, path: spec/framework/image}]");
    let rollback = json!({"spec": {"framework": {"image": "example.com/agent:v1"}}});
    assert_eq!(written(&[(OWN, own), images], &rollback), format!("== {OWN}\n{}", own.replace("v2", "v1")));
    let (old, new) = (format!("v1@sha256:{}", "a".repeat(64)), format!("v2@sha256:{}", "b".repeat(64)));
    let pinned = json!({"spec": {"framework": {"image": format!("example.com/agent:{old}")}}});
    let text = written(&[(OWN, &own.replace("v2", &new)), images], &pinned);
    assert_eq!(text.replace('"', ""), format!("== {OWN}\n{}", own.replace("v2", &old)));
    let (own, other) =
        (own.replace("../base", "../base, b.yaml"), format!("{HEAD}{SPEC}").replace("name: a\n", "name: b\n"));
    let refusal = written(&[(OWN, &own), images, ("prod/b.yaml", &other)], &rollback);
    assert!(refusal.starts_with("prod/kustomization.yaml: the edit would also change AgentRuntime"), "{refusal}");
}

#[test]
#[ignore = "needs kustomize"]
fn a_field_that_a_replacement_sets_is_found_before_a_rollout() {
    let own = "resources: [../base]\nconfigMapGenerator: [{name: v, literals: [v=2.0.0]}]\nreplacements:\n\
               - source: {kind: ConfigMap, fieldPath: data.v}\n  \
               targets: [{select: {kind: AgentRuntime}, fieldPaths: [spec.promptPackRef.version]}]\n";
    let check = |own: &str| {
        let overlay = overlay(&[(OWN, own)]);
        let path = agent_file(&overlay);
        let mut agent = overlay.build.object(&path).unwrap();
        agent.set(&["metadata", "annotations", "serin.dev/on-edit"], "rollout");
        (overlay.check_writable(&path, &agent).err().map(|it| it.to_string()), overlay.builder.kept())
    };
    assert!(check(own).0.unwrap().contains("no edit of the overlay sets spec.promptPackRef.version"));
    assert_eq!(check("resources: [../base]\n"), (None, 1));
}

#[test]
#[ignore = "needs kustomize"]
fn a_finding_is_at_the_document_that_sets_its_field() {
    let own = "resources: [../base]\nnamePrefix: x-\nnamespace: prod\npatches:\n- path: p.yaml\n";
    let overlay =
        overlay(&[(OWN, own), ("prod/p.yaml", &format!("{HEAD}spec:\n  promptPackRef:\n    version: 2.0.0\n"))]);
    let file = overlay.build.file_of(&ObjectKey::agent(&AgentKey::new("prod", "x-a"))).unwrap();
    let place = |field: &str| {
        let found = overlay
            .build
            .locate(Diagnostic { field: field.to_owned(), ..Diagnostic::of_file(file, Position::START, "") });
        format!("{}:{}", found.file, found.position.line)
    };
    let fields = ["spec.promptPackRef.version", "spec.promptPackRef.name", "spec.rollout.steps[0]", ""];
    assert_eq!(fields.map(place), ["prod/p.yaml:7", "base/a.yaml:7", "base/a.yaml:9", "base/a.yaml:1"]);
}

#[test]
#[ignore = "needs kustomize"]
fn a_generated_secret_of_two_agents_gets_its_earlier_content_and_loses_it_in_a_retry() {
    let agent = format!("{HEAD}{SPEC}  podOverrides: {{extraEnvFrom: [{{secretRef: {{name: key}}}}]}}\n");
    let with_key = |key: &str| {
        let own = format!(
            "resources: [../base, b.yaml]\nnamePrefix: x-\nconfigurations: [r.yaml]\n\
             secretGenerator: [{{name: key, literals: [KEY={key}]}}]\n"
        );
        let other = agent.replace("name: a\n", "name: b\n");
        overlay(&[(OWN, &own), ("base/a.yaml", &agent), ("prod/b.yaml", &other), ("prod/r.yaml", REFERENCES)])
    };
    let files = |overlay: &Overlay, part: &str| -> BTreeMap<TreePath, Vec<u8>> {
        let texts = overlay.build.texts().filter(|(path, _)| path.as_str().contains(part));
        texts.map(|(path, text)| (path.clone(), text.to_vec())).collect()
    };
    let (good, bad) = (with_key("good"), with_key("bad"));
    let rolled_back =
        bad.write_to_overlay(&files(&good, "Secret").into_iter().chain(files(&good, "x-a")).collect()).unwrap();
    assert_eq!(files(&rolled_back, ""), files(&good, ""));
    assert_eq!(rolled_back.write_to_overlay(&files(&bad, "x-a")).unwrap().edits_since(&bad), BTreeMap::new());
}

#[test]
#[ignore = "needs kustomize"]
fn build_metadata_and_a_patch_on_one_line_stop_no_decision() {
    let patch = "{apiVersion: omnia.altairalabs.ai/v1alpha1, kind: AgentRuntime, metadata: {name: b, labels: {a: b}}}";
    let own = format!(
        "resources: [../base, b.yaml]\nbuildMetadata: [transformerAnnotations]\npatchesStrategicMerge: ['{patch}']\n"
    );
    let other = format!("{HEAD}{SPEC}").replace("name: a\n", "name: b\n");
    let text = written(&[(OWN, &own), ("prod/b.yaml", &other)], &version("2.0.0"));
    assert!(text.contains("version: 2.0.0"), "{text}");
}

#[test]
#[ignore = "needs kustomize"]
fn the_patch_for_the_secret_of_a_provider_belongs_to_its_agents() {
    let provider = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: Provider\nmetadata: {name: small}\n\
                    spec: {credential: {secretRef: {name: key}}}\n";
    let own =
        "resources: [../base, p.yaml]\nconfigurations: [r.yaml]\nsecretGenerator: [{name: key, literals: [K=old]}]\n";
    let with = |own: &str| overlay(&[(OWN, own), ("prod/p.yaml", provider), ("prod/r.yaml", REFERENCES)]);
    let (old, new) = (with(own), with(&own.replace("K=old", "K=new")));
    let secret = old.build.texts().filter(|(path, _)| path.as_str().contains("Secret"));
    let hidden = new.write_to_overlay(&secret.map(|(path, text)| (path.clone(), text.to_vec())).collect()).unwrap();
    let text = String::from_utf8(hidden.edits_since(&new).remove(&TreePath::new(OWN)).unwrap()).unwrap();
    let rotated = with(&text.replace("K=new", "K=newer"));
    assert!(rotated.reveal_base(&agent_file(&rotated)).unwrap().is_some());
}
