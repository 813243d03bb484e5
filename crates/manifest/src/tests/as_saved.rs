//! Files as people save them: other encodings, invisible characters, and near misses.

use super::*;
use crate::{Diagnostic, KindRule, SourceUsage, add_positions, parse_strings, propose_all_kinds};
use serin_base::encoding::utf16_files;

const MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: { name: map }\n";

/// The errors that the status of a source shows.
fn shown(text: &str) -> String {
    let desired = desired(text);
    let errors = desired.diagnostics.iter().filter(|found| found.is_error() && !found.is_foreign());
    errors.map(Diagnostic::render).collect::<Vec<_>>().join("\n")
}

#[test]
fn utf16_is_read_like_utf8() {
    let text = format!("# größe 😀\n{AGENT}---\n{MAP}data: {{ ä😀: 1 }}\n").replace('\n', "\r\n");
    for bytes in utf16_files(&text) {
        let found = assemble([&load_with("agent.yaml", &bytes, &Rules::default())]);
        assert_eq!((found.objects.len(), &found), (1, &desired(&text)));

        let at = crate::Position { line: 2, column: 1 };
        let about_file = Diagnostic::of_file(&TreePath::new("agent.yaml"), at, "");
        let mut placed = [Diagnostic { field: "spec.runtime.replicas".to_owned(), ..about_file }];
        add_positions(&mut placed, |_| Some(bytes.clone()));
        assert_eq!(placed[0].snippet.as_ref().unwrap().marked(), "4");
    }
}

#[test]
fn utf16_without_a_byte_order_mark_is_named() {
    for bytes in utf16_files(AGENT) {
        let found = render(&assemble([&load_with("a.yaml", &bytes[2..], &Rules::default())]));
        assert!(found.contains("UTF-16 without a byte order mark"), "{found}");
    }
}

#[test]
fn a_document_of_our_group_is_never_skipped_in_silence() {
    for (right, wrong, words) in [
        ("AgentRuntime", "ＡｇｅｎｔＲｕｎｔｉｍｅ", "\\u{ff21}\n  6 | kind: Ａ"),
        ("AgentRuntime", "ＡｇｅｎｔＲｕｎｔｉｍｅ", "did you mean `AgentRuntime`?"),
        ("AgentRuntime", "\u{410}gentRuntime", "non-ASCII character \\u{410}"),
        ("AgentRuntime", "AgentRuntime\u{200b}", "invisible character \\u{200b}"),
        ("AgentRuntime", "代理", "no matches for kind"),
        ("AgentRuntime", "Agent Run Time.", "no matches for kind"),
        ("kind:", "Kind:", "did you mean `kind`?"),
        ("kind:", "KIND:", "did you mean `kind`?"),
        ("kind:", "knid:", "did you mean `kind`?"),
        ("kind:", "ｋｉｎｄ:", "did you mean `kind`?"),
        ("kind:", "type:", "missing kind"),
        ("apiVersion:", "apiversion:", "did you mean `apiVersion`?"),
        ("apiVersion:", "api_version:", "did you mean `apiVersion`?"),
        ("apiVersion:", "\u{feff}apiVersion:", "invisible character \\u{feff}"),
        ("apiVersion:", "version:", "missing apiVersion"),
        ("labs.ai", "labs.io", "use `apiVersion: omnia.altairalabs.ai/v1alpha1`"),
        ("omnia", "ｏｍｎｉａ", "non-ASCII character \\u{ff4f}"),
        ("  runtime", "---\n  runtime", "each document must be one object"),
    ] {
        let found = shown(&format!("{MAP}---\n{}", AGENT.replace(right, wrong)));
        assert!(found.contains(words) && !found.contains(".serinignore"), "{wrong}: {found}");
    }
    for text in [AGENT.replace("kind: AgentRuntime\n", ""), format!("- {}", AGENT.replace('\n', "\n  "))] {
        assert!(shown(&text).contains("each document must be one object"), "{text}");
    }
}

#[test]
fn files_of_other_tools_are_not_taken_for_manifests() {
    for text in [
        "api_version: 2024\n",
        "apiVersion: v2\nname: chart\n",
        "find: x\nname\u{a0}: y\n",
        "annotations: { omnia.altairalabs.ai/track: stable }\n",
    ] {
        assert_eq!(shown(text), "", "{text}");
        assert!(problems(text).ends_with("add it to .serinignore"), "{text}");
    }
}

#[test]
fn a_false_space_is_named_wherever_it_is() {
    let text = format!("{AGENT}  rollout:\n    steps:\n      - setWeight: 50 # half\n      - setWeight: 100\n");
    for (space, name) in [("\u{a0}", "non-ASCII character \\u{a0}"), ("\u{3000}", "non-ASCII character \\u{3000}")] {
        let one_by_one = text.match_indices(' ').map(|(at, _)| format!("{}{space}{}", &text[..at], &text[at + 1..]));
        let at_line_ends = text.match_indices('\n').map(|(at, _)| format!("{}{space}{}", &text[..at], &text[at..]));
        let all = [text.replace(' ', space), text.replace("  ", &space.repeat(2))];
        let in_comment =
            |text: &String| text.contains(&format!("#{space}half\n ")) || text.contains(&format!("half{space}"));
        let unnamed: Vec<String> = (one_by_one.chain(at_line_ends).chain(all))
            .filter(|text| !in_comment(text) && !problems(text).contains(name))
            .map(|text| format!("{text}{}\n", problems(&text)))
            .collect();
        assert!(unnamed.is_empty(), "{}", unnamed.join("\n"));
    }
}

#[test]
fn the_position_is_that_of_the_character() {
    insta::assert_snapshot!(problems(&AGENT.replacen(": ", ":\u{a0}", 1)).replace('\u{a0}', "_"), @r"
    agent.yaml:1:12: invalid YAML: unexpected non-ASCII character \u{a0}
      1 | apiVersion:_omnia.altairalabs.ai/v1alpha1
        |            ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^
      hint: replace it with an ordinary space
    ");
    let json = load_with("a.json", "{\n\u{a0} \"kind\": \"x\"}".as_bytes(), &Rules::default());
    assert!(render(&assemble([&json])).starts_with("a.json:2:1: invalid JSON: unexpected non-ASCII character \\u{a0}"));
    let settings = parse_strings("log:\n\u{a0}\u{a0}level: info\n").unwrap_err();
    assert_eq!(settings[0].message, "the key contains the non-ASCII character \\u{a0}");
}

#[test]
fn a_look_alike_in_a_name_is_a_warning() {
    for (name, cause) in [
        ("support\u{2011}pack", "non-ASCII character \\u{2011}"),
        ("\u{201c}support-pack\u{201d}", "non-ASCII character \\u{201c}"),
        ("support-pack\u{200e}", "invisible character \\u{200e}"),
    ] {
        let found = desired(&AGENT.replace("support-pack", name));
        assert!(found.is_clean() && render(&found).contains(cause), "{}", render(&found));
    }
}

#[test]
fn texts_may_have_any_character() {
    let data =
        "data:\n  fr: Prix\u{a0}: 10\u{a0}€ — “net”\n  ru: сор\n  ja: ＯＫ\n  en: it’s\n  b: |\n    a:\u{a0}b\n    c\n";
    assert_eq!(problems(&format!("# a\u{a0}comment\n{MAP}{}", data.replace(": 10", ":10"))), "");
}

#[test]
fn percent_signs_and_days_get_a_hint() {
    for (step, hint) in [
        ("setWeight: 25%", "write 25, without the percent sign"),
        ("setWeight: \"25 %\"", "write 25, without the percent sign"),
        ("setWeight: 0.25", "a weight is a whole number of percent, such as 25"),
        ("pause: { duration: 1d }", "did you mean `24h`?"),
        ("pause: { duration: \"2 weeks\" }", "did you mean `336h`?"),
    ] {
        let found = problems(&format!("{AGENT}  rollout:\n    steps:\n      - {step}\n      - setWeight: 100\n"));
        assert!(found.contains(&format!("hint: {hint}")), "{found}");
    }
}

#[test]
fn an_empty_file_is_a_warning() {
    for text in ["", " \r\n", "\u{feff}", "---\n---\n", "# Source: chart/agent.yaml\n", "null\n"] {
        assert!(problems(text).starts_with("agent.yaml:1:1: warning: the file is empty"), "{text:?}");
        assert!(desired(text).allows_pruning());
    }
    assert_eq!(problems(&format!("---\n---\n{MAP}---\n")), "");
}

#[test]
fn a_document_that_sops_has_encrypted_is_a_warning() {
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: { name: s }\ndata:\n  a: ENC[AES256_GCM,data:eA==]\n\
                  sops:\n  mac: ENC[AES256_GCM,data:eQ==]\n";
    let rules = Rules { kinds: vec![KindRule::Any], ..Rules::default() };
    for text in [secret.to_owned(), secret.replace("Secret", "ENC[AES256_GCM,data:eg==]")] {
        let found = render(&assemble([&load_with("a.yaml", text.as_bytes(), &rules)]));
        assert!(found.contains("a.yaml:6:1: warning: sops: the document is encrypted with SOPS"), "{found}");
    }
}

#[test]
fn one_list_has_all_kinds_that_are_not_allowed() {
    let object = |version: &str, kind: &str| MAP.replace("v1", version).replace("ConfigMap", kind);
    let mut found = desired(&[object("v1", "Service"), object("apps/v1", "Deployment")].join("---\n")).diagnostics;
    propose_all_kinds(&mut found, &Rules::default());
    assert_eq!(found.len(), 2);
    for hint in found.into_iter().map(|found| found.hint.unwrap()) {
        assert!(hint.contains("ConfigMap,Deployment.apps,Service'") && hint.contains("`rbac.rules`"), "{hint}");
    }
}

#[test]
fn few_files_with_nested_aliases_are_read_and_all_without() {
    let levels = (1..12).map(|i| format!("a{i}: &a{i} [*a{0}, *a{0}, *a{0}]\n", i - 1));
    let bomb = format!("a0: &a0 [x, x]\n{}", levels.collect::<String>());
    let (file, mut usage) = (load_with("a.yaml", bomb.as_bytes(), &Rules::default()), SourceUsage::default());
    let read = (0..1_000).take_while(|_| usage.allows_contents(bomb.as_bytes()) && usage.add(file.clone()).cost() > 0);
    assert!((2..=20).contains(&read.count()));
    assert!(usage.allows_contents(AGENT.as_bytes()));
    usage.refuse(&TreePath::new("b.yaml"));
    let refused = render(&assemble(&usage.refused()));
    assert!(refused.contains("not read: the source is too large with all aliases expanded"), "{refused}");
}
