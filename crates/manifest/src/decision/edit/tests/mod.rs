//! Tests of edits.

mod comments;

use serde_json::json;

use super::*;
use serin_base::object::Kind;

const AGENT: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: support-agent
spec:
  list: [a, b]
  items:
    # one
    - name: one # first
      value: 1
    # two
    - name: two
      value: 2
  text: plain
";

fn key() -> ObjectKey {
    ObjectKey::new(Kind::AGENT_RUNTIME, "production", "support-agent")
}

/// Sets the field at a path, or removes it.
struct Change(Vec<String>, Option<Value>);

fn set(path: &[&str], value: impl Into<Value>) -> Change {
    Change(path.iter().map(|key| (*key).to_owned()).collect(), Some(value.into()))
}

fn remove(path: &[&str]) -> Change {
    Change(path.iter().map(|key| (*key).to_owned()).collect(), None)
}

fn run(text: &str, changes: &[Change]) -> Result<String, Blocked> {
    run_in("agent.yaml", text, changes)
}

fn run_in(file: &str, text: &str, changes: &[Change]) -> Result<String, Blocked> {
    let file = TreePath::new(file);
    let found = find_object(&file, text.as_bytes(), &key(), "production")?;
    let mut object = found.object().clone();
    for Change(path, value) in changes {
        match value {
            Some(value) => object.set(&path.iter().map(String::as_str).collect::<Vec<_>>(), value.clone()),
            None => {
                let (last, parents) = path.split_last().unwrap();
                let (first, parents) = parents.split_first().unwrap();
                let parent = object.fields_mut().get_mut(first);
                let parent = parents.iter().fold(parent, |value, key| value?.get_mut(key));
                parent.and_then(Value::as_object_mut).map(|parent| parent.remove(last));
            }
        }
    }
    Ok(String::from_utf8(found.replace(&object)?).unwrap())
}

#[track_caller]
fn check(changes: &[Change], old: &str, new: &str) {
    assert!(AGENT.contains(old));
    assert_eq!(run(AGENT, changes).unwrap(), AGENT.replace(old, new));
}

#[test]
fn an_equal_object_changes_no_byte() {
    let changes = [set(&["spec", "text"], "plain"), remove(&["spec", "nothing", "here"])];
    assert_eq!(run(AGENT, &changes).unwrap(), AGENT);
}

#[test]
fn values_of_all_types_can_replace_each_other() {
    let text = "  text: plain\n";
    let path = ["spec", "text"];
    check(&[set(&path, json!(5))], text, "  text: 5\n");
    check(&[set(&path, json!(null))], text, "  text: null\n");
    check(&[set(&path, json!({}))], text, "  text: {}\n");
    check(&[set(&path, json!([]))], text, "  text: []\n");
    check(
        &[set(&path, json!(["a", {"k": [1], "name": "m"}]))],
        text,
        "  text:\n    - a\n    - name: m\n      k:\n        - 1\n",
    );
    check(&[set(&path, json!({"b": {"c": "yes"}}))], text, "  text:\n    b:\n      c: \"yes\"\n");
    check(&[set(&path, "two\nlines")], text, "  text: |-\n    two\n    lines\n");
    check(&[set(&["spec", "list"], "x")], "  list: [a, b]\n", "  list: x\n");
    let items = &AGENT[AGENT.find("  items").unwrap()..AGENT.find("  text").unwrap()];
    check(&[set(&["spec", "items"], "x")], items, "  items: x\n");
    check(&[set(&["spec", "items"], json!({"a": 1}))], items, "  items:\n    a: 1\n");
}

#[test]
fn lists_change_item_by_item() {
    let list = "  list: [a, b]\n";
    check(&[set(&["spec", "list"], json!(["b"]))], list, "  list: [b]\n");
    check(&[set(&["spec", "list"], json!(["a"]))], list, "  list: [a]\n");
    check(&[set(&["spec", "list"], json!(["x", "a", "w", "b", "z"]))], list, "  list: [x, a, w, b, z]\n");
    check(&[set(&["spec", "list"], json!(["c"]))], list, "  list: [c]\n");
    let items = |value: Value| [set(&["spec", "items"], value)];
    let two = "    # two\n    - name: two\n      value: 2\n";
    check(&items(json!([{"name": "one", "value": 1}])), two, "");
    check(&items(json!([{"name": "one", "value": 1}, {"name": "two", "value": 3}])), "value: 2", "value: 3");
    check(&items(json!([{"name": "one", "value": 1}, {"name": "two"}])), "      value: 2\n", "");
    // The name is on the line of the dash, so the whole item is replaced.
    check(
        &items(json!([{"value": 1}, {"name": "two", "value": 2}])),
        "    # one\n    - name: one # first\n      value: 1\n",
        "    - value: 1\n",
    );
}

#[test]
fn comments_right_above_a_removed_element_go_with_it() {
    let two = "    # two\n    - name: two\n      value: 2\n";
    let text = AGENT.replace(two, &format!("    # all\n\n  # less indented\n{two}"));
    let edited = run(&text, &[set(&["spec", "items"], json!([{"name": "one", "value": 1}]))]).unwrap();
    assert_eq!(edited, text.replace(two, ""));
}

#[test]
fn missing_parents_are_added() {
    let changes = [set(&["metadata", "annotations", "a.b/c"], "1.10")];
    check(&changes, "  name: support-agent\n", "  name: support-agent\n  annotations:\n    a.b/c: \"1.10\"\n");
    let changes = [set(&["status", "x"], true)];
    check(&changes, "  text: plain\n", "  text: plain\nstatus:\n  x: true\n");
}

#[test]
fn an_error_has_file_and_line() {
    let text = AGENT.replace("text: plain", "text: &x plain\n  again: *x");
    let blocked = run(&text, &[set(&["spec", "text"], "other")]).unwrap_err();
    assert_eq!(
        blocked.to_string(),
        "agent.yaml:14: spec.text has the anchor &x, and the alias on line 15 would change too"
    );
    let blocked = run(&AGENT.replace("plain", "\"{{ x }}\""), &[set(&["spec", "text"], "other")]).unwrap_err();
    assert_eq!(blocked.line, Some(14));
    assert!(blocked.why.contains("template"), "{blocked}");
    let blocked = run("kind: Nothing\n", &[]).unwrap_err();
    assert_eq!(blocked.to_string(), "agent.yaml: AgentRuntime production/support-agent not found");
}

#[test]
fn invalid_utf8_is_an_error() {
    let file = TreePath::new("agent.yaml");
    let blocked = find_object(&file, b"a: 1\nb: \xff\n", &key(), "production").unwrap_err();
    assert_eq!(blocked.to_string(), "agent.yaml:2: the file is not valid UTF-8");
}

#[test]
fn an_edit_that_changes_anything_else_is_an_error() {
    let file = TreePath::new("a.yaml");
    let check = |old, new, index, intended| verify::documents(&file, old, new, index, &intended);
    assert_eq!(check("a: 0\n", "a: 1\n", 0, json!({"a": 1})), Ok(()));
    assert_eq!(check("a: 0\n---\n[\n", "a: 1\n---\n[\n", 0, json!({"a": 1})), Ok(()));
    let refused = |what| Err(format!("the edit would also change {what}"));
    assert_eq!(check("", "a: {b: [1, 2]}\n", 0, json!({})), refused("the number of documents"));
    assert_eq!(check("a: 0\n", "a: {b: [1, 2]}\n", 0, json!({"a": {"b": [1, 3]}})), refused("a.b[1]"));
    assert_eq!(check("a: 0\n", "a: 1\n---\nb: 2\n", 0, json!({"a": 1})), refused("the number of documents"));
    assert_eq!(check("a: 0\n---\nb: 2\n", "a: 1\n---\nb: 3\n", 0, json!({"a": 1})), refused("another document"));
    assert!(check("a: 0\n", "a: [\n", 0, json!({"a": 1})).unwrap_err().contains("would make the file invalid"));
    let splice = lines::Splice { start: 5, end: 9, text: "b: 3".to_owned() };
    assert!(verify::other_lines("a: 1\nb: 2\nc: 3\n", "a: 1\nb: 3\nc: 3\n", std::slice::from_ref(&splice)).is_ok());
    assert_eq!(
        verify::other_lines("a: 1\nb: 2\nc: 3\n", "a: 1\nb: 3\n", &[splice]),
        Err("the edit would also change line 3".to_owned())
    );
}

#[test]
fn new_lines_have_the_line_break_of_the_previous_line() {
    let list = json!([{"name": "three", "value": {"a": 3}}, {"name": "one", "value": 1}]);
    let change = [set(&["spec", "items"], list)];
    let one_crlf = |text: &str| text.replace("plain\n", "plain\r\n");
    assert_eq!(run(&one_crlf(AGENT), &change).unwrap(), one_crlf(&run(AGENT, &change).unwrap()));
    let mixed = AGENT.replace("  name: support-agent\n", "  name: support-agent\r\n");
    let changes = [set(&["metadata", "labels"], json!({"a": "b"})), set(&["spec", "more"], 1)];
    let edited = run(&mixed, &changes).unwrap();
    assert!(edited.contains("  name: support-agent\r\n  labels:\r\n    a: b\r\nspec:\n"), "{edited:?}");
    assert!(edited.ends_with("  text: plain\n  more: 1\n"), "{edited:?}");
}

#[test]
fn hostile_files_are_errors() {
    let deep = format!("{AGENT}deep: {}{}\n", "[".repeat(5_000), "]".repeat(5_000));
    assert!(run(&deep, &[]).unwrap_err().why.contains("more than 32 levels deep"));
    let laughs: String =
        (1..12).map(|i| format!("a{i}: &a{i} [{}]\n", vec![format!("*a{}", i - 1); 9].join(", "))).collect();
    let laughs = format!("a0: &a0 [x, x, x, x, x, x, x, x, x]\n{laughs}");
    assert!(run(&format!("{AGENT}{laughs}"), &[]).unwrap_err().why.contains("too large"));
}

#[test]
fn errors_in_other_documents_do_not_matter() {
    let change = [set(&["spec", "text"], "other")];
    let edited = AGENT.replace("plain", "other");
    for beside in ["a: [\n", "a: {{ .Values.a }}\n", "a: *nothing\n", "a: 1\na: 2\n", "kind: List\nitems: [\n"] {
        let (before, behind) = (format!("{beside}---\n{AGENT}"), format!("{AGENT}---\n{beside}"));
        assert_eq!(run(&before, &change).unwrap(), format!("{beside}---\n{edited}"));
        assert_eq!(run(&behind, &change).unwrap(), format!("{edited}---\n{beside}"));
    }
    let dots = format!("a: [\n...\n{AGENT}...\n# the end");
    assert_eq!(run(&dots, &change).unwrap(), format!("a: [\n...\n{edited}...\n# the end"));
    let marked = format!("\u{feff}# first\na: [\n---\n{AGENT}");
    assert_eq!(run(&marked, &change).unwrap(), format!("# first\na: [\n---\n{edited}"));
    let blocked = run("a: 1\n---\nkind: AgentRuntime\nmetadata: [\n", &change).unwrap_err();
    assert_eq!(blocked.line, Some(4), "{blocked}");
    let blocked = run(&format!("{AGENT}---\na: [\n---\n{AGENT}"), &change).unwrap_err();
    assert!(blocked.why.ends_with("found 2 times"), "{blocked}");
}

#[test]
fn a_json_file_may_hold_several_values() {
    let agent = |text: &str| {
        let agent = json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1",
            "kind": "AgentRuntime",
            "metadata": {"name": "support-agent"},
            "spec": {"text": text}
        });
        agent.to_string()
    };
    let change = [set(&["spec", "text"], "other")];
    for (before, behind) in [("", " {\"a\": 1}\n"), ("{\"a\": 1}{\"b\": 2} ", ""), ("{\n  \"a\": 1\n}\n", "\n{}\n")] {
        let text = format!("{before}{}{behind}", agent("plain"));
        assert_eq!(run_in("agents.json", &text, &change).unwrap(), format!("{before}{}{behind}", agent("other")));
    }
    let broken = format!("{{\"a\": 1}}\n{}\n{{]", agent("plain"));
    let blocked = run_in("agents.json", &broken, &change).unwrap_err();
    assert!(blocked.to_string().starts_with("agents.json:3: invalid JSON"), "{blocked}");
}

#[test]
fn aliases_in_removed_fields_do_not_matter() {
    let text = AGENT.replace("  text: plain\n", "  ref: &ref\n    version: 1\n  next:\n    <<: *ref\n    version: 2\n");
    let promote = [set(&["spec", "ref", "version"], 2), remove(&["spec", "next"])];
    let edited = run(&text, &promote).unwrap();
    assert_eq!(edited, AGENT.replace("  text: plain\n", "  ref: &ref\n    version: 2\n"));
    let blocked = run(&text, &promote[..1]).unwrap_err();
    assert!(blocked.why.contains("the alias on line 17 would change too"), "{blocked}");
    let taken = AGENT.replace("  text: plain\n", "  old: &old {a: 1}\n  new: {b: *old, c: 2}\n");
    let remove = [remove(&["spec", "old"]), set(&["spec", "new"], json!({"c": 2}))];
    assert_eq!(run(&taken, &remove).unwrap(), AGENT.replace("  text: plain\n", "  new: {c: 2}\n"));
    assert!(
        run(&taken, &remove[..1]).unwrap_err().why.contains("would remove the anchor &old, which is used on line 15")
    );
}

#[test]
fn a_string_of_several_lines_is_a_literal_block() {
    let path = ["spec", "text"];
    check(&[set(&path, "two\n\nlines\n")], "  text: plain\n", "  text: |\n    two\n\n    lines\n");
    check(&[set(&["spec", "new"], "a\n  b")], "  text: plain\n", "  text: plain\n  new: |-\n    a\n      b\n");
    // The first line would hide the indentation, and trailing blank lines would be lost.
    for quoted in [" a\nb", "a\n\n", "\n", "a\r\nb"] {
        let edited = run(AGENT, &[set(&path, quoted)]).unwrap();
        assert_eq!(edited, AGENT.replace("plain", &Value::from(quoted).to_string()));
    }
}

#[test]
fn a_literal_block_keeps_its_indentation_and_the_comment_beside_it() {
    let path = ["spec", "text"];
    let literal = AGENT.replace("text: plain\n", "text: | # the text {{ of }}\n     one\n     two\n  last: 1\n");
    let edited = run(&literal, &[set(&path, "one\nthree {{x}}\nfour\n")]).unwrap();
    assert_eq!(edited, literal.replace("     two\n", "     three {{x}}\n     four\n"));
    assert_eq!(run(&edited, &[set(&path, "one\ntwo\n")]).unwrap(), literal);
    let edited = run(&literal, &[set(&path, "one\ntwo")]).unwrap();
    assert_eq!(edited, literal.replace("text: |", "text: |-"));
    let folded = AGENT.replace("text: plain\n", "text: >-\n    one\n    two");
    assert_eq!(
        run(&folded, &[set(&path, "a\nb\n")]).unwrap(),
        AGENT.replace("text: plain\n", "text: |\n    a\n    b\n")
    );
    let quoted = AGENT.replace("text: plain\n", "text: \"a\\nb\" # old\n  last: 1\n");
    let edited = run(&quoted, &[set(&path, "a\nc\n")]).unwrap();
    assert_eq!(edited, quoted.replace("\"a\\nb\" # old\n", "| # old\n    a\n    c\n"));
    let crlf = literal.replace('\n', "\r\n");
    let edited = run(&crlf, &[set(&path, "one\nthree\n")]).unwrap();
    assert_eq!(edited, crlf.replace("     two\r", "     three\r"));
}

#[test]
fn a_comment_that_steers_a_tool_survives_the_field_below_it() {
    for comment in [
        "# x-release-please-start-version",
        "# x-release-please-end",
        "# renovate: datasource=docker depName=pack",
        "# {\"$imagepolicy\": \"flux-system:pack:tag\"}",
        "# yamllint disable rule:line-length",
        "# yamllint disable-line",
        "# prettier-ignore",
        "#checkov:skip=CKV_K8S_1",
        "# fmt: off",
        "# BEGIN generated",
    ] {
        for newline in ["\n", "\r\n"] {
            let with = |lines: &str| AGENT.replace("  list: [a, b]\n", lines).replace('\n', newline);
            let text = with(&format!("  # Try this.\n  {comment}\n  # note: end of May\n  list: [a, b] # why\n"));
            assert_eq!(run(&text, &[remove(&["spec", "list"])]).unwrap(), with(&format!("  {comment}\n")));
        }
    }
}

#[test]
fn inside_of_a_removed_field_only_the_ends_of_ranges_survive() {
    let field = "  # x-release-please-start-version
  candidate:
    # renovate: datasource=docker
    version: 2.0.0 # {\"$imagepolicy\": \"a:b\"}
    # x-release-please-end
    name: a # yamllint enable";
    let kept = "  # x-release-please-start-version\n  # x-release-please-end\n  # yamllint enable\n";
    let before = AGENT.replace("plain", "|\n    plain");
    assert_eq!(run(&format!("{before}{field}"), &[remove(&["spec", "candidate"])]).unwrap(), format!("{before}{kept}"));
}
