//! Which packs are checked, and where their findings are.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::smallest;
use crate::load::load_file;
use crate::rules::Rules;
use crate::{CheckRule, Diagnostic, assemble, check_references};
use serin_base::ids::TreePath;
use serin_base::object::{Kind, ObjectKey};

const IGNORE: &str = ", annotations: { serin.dev/ignore-warnings: invalid-pack }";

fn misspelt() -> String {
    serde_json::to_string_pretty(&smallest()).unwrap().replace("\"syntax\"", "\"syntax\": \"ä\", \"faetures\"")
}

fn block(header: &str, text: &str) -> String {
    format!("data:\n  pack.json: {header}\n    {}\n", text.replace('\n', "\n    "))
}

fn pack(version: u32, metadata: &str, data: &str) -> String {
    format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {{ name: c{version} }}\n{data}---\n\
         apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata: {{ name: p{version}{metadata} }}\n\
         spec: {{ packName: p, version: {version}.0.0, source: {{ type: configmap, configMapRef: {{ name: c{version} }} }} }}\n---\n"
    )
}

/// An agent on version 1.
fn agent(metadata: &str, spec: &str) -> String {
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata: {{ name: a{metadata} }}\n\
         spec: {{ facades: [{{ type: websocket }}], promptPackRef: {{ name: p, version: 1.0.0 }}{spec} }}\n"
    )
}

fn findings_among(text: &str, is_checked: impl Fn(&ObjectKey) -> bool) -> Vec<Diagnostic> {
    let desired = assemble([load_file(&TreePath::new("a.yaml"), text.as_bytes(), &Rules::default())]);
    assert!(desired.invalid.is_empty(), "{:?}", desired.diagnostics);
    assert!(desired.diagnostics.iter().all(|it| !it.field.contains("annotations")), "{:?}", desired.diagnostics);
    let mut found = check_references(&desired, is_checked, |_| Some(text.as_bytes().to_vec()));
    found.retain(|found| found.rule == CheckRule::InvalidPack);
    found
}

fn findings(text: &str) -> Vec<Diagnostic> {
    findings_among(text, |_| true)
}

#[test]
fn a_finding_has_its_line_in_the_manifest() {
    let render = |data: &str| findings(&(pack(1, "", data) + &agent("", "")))[0].render();
    let found = [
        block("|", &misspelt()),
        block(">", &misspelt()),
        block("|", "{\n  \"id\": \"p\",\n}"),
        format!("data:\n  pack.json: {:?}\n", misspelt()),
        format!("binaryData:\n  pack.json: {}\n", STANDARD.encode("{}")),
        "data:\n  Pack.json: '{}'\n".to_owned(),
        "data:\n  prompt.md: Help.\n".to_owned(),
    ];
    insta::assert_snapshot!(found.map(|data| render(&data)).join("\n"));
}

#[test]
fn the_mark_is_on_the_field_in_each_kind_of_block() {
    let plain = pack(1, "", &block("|", &misspelt()));
    for text in [
        plain.replace('\n', "\r\n"),
        format!("\u{feff}{}---\n{plain}", agent("", "")),
        pack(1, "", &block("|- # the prompts", &misspelt())),
        pack(1, "", &block("|+", &format!("\n\n{}\n", misspelt()))),
        pack(1, "", &block("|1", &misspelt())),
    ] {
        let found = findings(&text);
        assert_eq!(found[0].snippet.as_ref().unwrap().marked(), "\"faetures\"", "{text}");
    }
}

#[test]
fn a_pack_is_checked_for_the_agents_that_use_it() {
    let (valid, invalid) = (block("|", &smallest().to_string()), block("|", &misspelt()));
    let files = "data: { prompt.md: Help. }\n";
    let custom = ", framework: { type: custom, image: own }";
    let candidate =
        ", rollout: { steps: [{ setWeight: 100 }], candidate: { promptPackRef: { name: p, version: 2.0.0 } } }";
    let stable = pack(1, "", &valid);
    for (text, is_reported) in [
        (pack(1, "", &invalid) + &agent("", ", framework: { type: promptkit }"), true),
        (pack(1, "", &invalid) + &agent("", custom), false),
        (pack(1, "", &invalid) + &agent(IGNORE, ""), false),
        (pack(1, IGNORE, &invalid) + &agent("", ""), false),
        (pack(1, "", &invalid) + &agent(IGNORE, "") + "---\n" + &agent("2", ""), true),
        // Without agents.
        (pack(1, "", &invalid), true),
        (pack(1, IGNORE, &invalid), false),
        (pack(1, "", files), false),
        // Another version than the one in use.
        (pack(2, "", files) + &stable + &agent("", ""), true),
        (pack(2, "", &invalid) + &stable + &agent("", custom), false),
        (pack(2, "", &invalid) + &stable + &agent(IGNORE, ""), false),
        (pack(2, IGNORE, &invalid) + &stable + &agent("", ""), false),
        (pack(2, IGNORE, &invalid) + &stable + &agent("", candidate), true),
    ] {
        assert_eq!(findings(&text).len(), usize::from(is_reported), "{text}");
    }
}

#[test]
fn a_change_of_an_agent_shows_the_problems_of_only_its_version() {
    let invalid = block("|", &misspelt());
    let text = pack(1, "", &invalid) + &pack(2, "", &invalid) + &agent("", "");
    let found = findings_among(&text, |key| key.kind == Kind::AGENT_RUNTIME);
    assert_eq!(found.iter().map(|it| it.object.as_ref().unwrap().name.as_str()).collect::<Vec<_>>(), ["c1"]);
}
