//! Errors in a List itself.

use super::*;

const ITEMS: &str = "items:
- apiVersion: v1
  kind: ConfigMap
  metadata: { name: one }
";

/// The desired state of one document with these lines.
fn list(lines: &[&str]) -> Desired {
    desired(&lines.iter().map(|line| format!("{}\n", line.trim_end())).collect::<String>())
}

#[test]
fn an_error_in_a_list_stops_pruning() {
    let misspelt = ITEMS.replace("items", "itmes");
    let other_case = ITEMS.replace("items", "Items");
    let indented = format!("  {}", ITEMS.replace('\n', "\n  "));
    let beside = format!("spec: {{}}\n{ITEMS}");
    let slips = [
        vec!["apiVersion: v1", "kind: List", &misspelt],
        vec!["apiVersion: v1", "kind: List", &other_case],
        vec!["apiVersion: v1", "kind: List", "metadata:", &indented],
        vec!["apiVersion: v1", "kind: List", ITEMS, "items: []"],
        vec!["apiVersion: v1", "kind: List"],
        vec!["apiVersion: v1", "kind: List", "items:"],
        vec!["apiVersion: v1", "kind: List", "items: {}"],
        vec!["apiVersion: v1", "kind: List", &beside],
        vec!["apiVersion: v1", "kind: ConfigMap", "metadata: { name: two }", "kind: List", "items: []"],
        vec!["apiVersion: v1", "kind: ConfigMapList", "kind: RoleList", ITEMS],
    ];
    let told: Vec<String> = slips
        .iter()
        .map(|lines| {
            let desired = list(lines);
            assert!(!desired.allows_pruning(), "{lines:?}");
            render(&desired)
        })
        .collect();
    insta::assert_snapshot!(told.join("\n\n"), @r#"
    agent.yaml:3:1: itmes: unknown field "itmes"
      3 | itmes:
        | ^^^^^
      hint: did you mean `items`?

    agent.yaml:3:1: Items: unknown field "Items"
      3 | Items:
        | ^^^^^
      hint: did you mean `items`?

    agent.yaml:2:7: items: this field is required
      2 | kind: List
        |       ^^^^
      hint: an empty List has `items: []`

    agent.yaml:7:1: items: duplicate key `items`, first set on line 3
      7 | items: []
        | ^^^^^
      hint: remove one of them

    agent.yaml:2:7: items: this field is required
      2 | kind: List
        |       ^^^^
      hint: an empty List has `items: []`

    agent.yaml:3:1: items: expected a list, got null
      3 | items:
        | ^^^^^
      hint: an empty List has `items: []`

    agent.yaml:3:1: items: expected a list, got an object
      3 | items: {}
        | ^^^^^
      hint: an empty List has `items: []`

    agent.yaml:3:1: spec: unknown field "spec"
      3 | spec: {}
        | ^^^^
      hint: expected one of apiVersion, kind, metadata, items

    agent.yaml:4:1: kind: duplicate key `kind`, first set on line 2
      4 | kind: List
        | ^^^^
      hint: remove one of them

    agent.yaml:3:1: kind: duplicate key `kind`, first set on line 2
      3 | kind: RoleList
        | ^^^^
      hint: remove one of them
    "#);
}

#[test]
fn an_empty_list_allows_pruning() {
    for items in ["items: []", "metadata: { resourceVersion: '' }\nitems: []"] {
        let desired = list(&["apiVersion: v1", "kind: List", items]);
        assert_eq!((render(&desired), desired.allows_pruning()), (String::new(), true), "{items}");
    }
}

#[test]
fn items_of_a_list_with_an_unknown_field_are_loaded() {
    let desired = list(&["apiVersion: v1", "kind: List", "note: x", ITEMS]);
    assert_eq!(summary(&desired).0, ["ConfigMap default/one"]);
    assert!(!desired.allows_pruning());
}

#[test]
fn items_of_a_misspelt_list_are_loaded() {
    let desired = list(&["apiVersion: v1", "kind: Lsit", "metadata: { name: all }", ITEMS]);
    assert_eq!(summary(&desired), (vec!["ConfigMap default/one".to_owned()], vec![]));
    assert!(!desired.allows_pruning());
    insta::assert_snapshot!(render(&desired), @r#"
    agent.yaml:2:7: kind: no matches for kind "Lsit" in version "v1"
      2 | kind: Lsit
        |       ^^^^
      hint: did you mean `List`?
    "#);
    // Other API groups may have such a kind.
    let theirs = list(&["apiVersion: example.com/v1", "kind: Lint", "metadata: { name: all }", "items: []"]);
    assert_eq!(summary(&theirs).1, ["Lint default/all"]);
}
