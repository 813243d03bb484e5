//! Invalid files.

use super::*;
use crate::is_manifest;

#[test]
fn manifests_are_found_by_file_name() {
    for (path, expected) in [
        ("a.yaml", true),
        ("clusters/prod/a.yml", true),
        ("a.json", true),
        ("A.YAML", true),
        ("README.md", false),
        ("a.yaml.bak", false),
        ("yaml", false),
        (".yaml", false),
        (".yamllint.yaml", false),
        (".github/workflows/ci.yaml", false),
        (".deploy/a.yaml", true),
        ("templates/a.tpl", false),
    ] {
        assert_eq!(is_manifest(&TreePath::new(path)), expected, "{path}");
    }
}

#[test]
fn other_documents_of_a_file_with_invalid_yaml_are_loaded() {
    let text = format!(
        "{AGENT}---\napiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: 'broken\n---\n{}",
        AGENT.replace("support-agent", "other")
    );
    let desired = desired(&text);
    assert_eq!(summary(&desired).0, ["AgentRuntime production/other", "AgentRuntime production/support-agent"]);
    assert_eq!(desired.unreadable.keys().collect::<Vec<_>>(), [&TreePath::new("agent.yaml")]);
    assert!(!desired.allows_pruning());
    insta::assert_snapshot!(render(&desired), @r"
    agent.yaml:14:9: invalid YAML: unclosed quote
      14 |   name: 'broken
         |         ^
    ");
}

#[test]
fn invalid_yaml_has_clear_errors() {
    let broken = [
        "a:\n\tb: 1\n",
        "a: b: c\n",
        "a:\n  - b\n c: d\n",
        "a: *x\n",
        "a: &a [*a]\n",
        "a: .inf\n",
        "a: @x\n",
        "a: {b: 1\n",
        "image: {{ .Values.image }}\n",
        "name: {{ .Release.Name }}-x\n",
        "a: '{{ x }}': \"{{ y }}\" # was {{ z }}\n",
        "? [a, b]\n: c\n",
        "~: a\n",
        "- a\n",
        "just words\n",
    ];
    let told: Vec<String> = broken.iter().map(|text| problems(text)).collect();
    insta::assert_snapshot!(told.join("\n\n"), @r#"
    agent.yaml:2:2: YAML cannot be indented with tabs
      2 |  b: 1
        |  ^
      hint: use spaces

    agent.yaml:1:5: invalid YAML: mapping values are not allowed in this context
      1 | a: b: c
        |     ^

    agent.yaml:3:2: invalid YAML: while parsing a block mapping, did not find expected key
      3 |  c: d
        |  ^

    agent.yaml:1:4: undefined alias
      1 | a: *x
        |    ^
      hint: an anchor is valid only in its own document, until the next `---`

    agent.yaml:1:8: the alias is part of its own anchor
      1 | a: &a [*a]
        |        ^

    agent.yaml:1:4: invalid number ".inf"
      1 | a: .inf
        |    ^^^^
      hint: write it in quotes: ".inf"

    agent.yaml:1:4: invalid YAML: unexpected character: `@'
      1 | a: @x
        |    ^^

    agent.yaml:1:4: invalid YAML: unclosed bracket '{'
      1 | a: {b: 1
        |    ^

    agent.yaml:1:9: invalid YAML: templates are not supported
      1 | image: {{ .Values.image }}
        |         ^
      hint: commit rendered manifests; if a string contains {{, write the string in quotes

    agent.yaml:1:8: invalid YAML: templates are not supported
      1 | name: {{ .Release.Name }}-x
        |        ^
      hint: commit rendered manifests; if a string contains {{, write the string in quotes

    agent.yaml:1:13: invalid YAML: mapping values are not allowed in this context
      1 | a: '{{ x }}': "{{ y }}" # was {{ z }}
        |             ^

    agent.yaml:1:3: a key must be a string
      1 | ? [a, b]
        |   ^

    agent.yaml:1:1: a key must be a string
      1 | ~: a
        | ^

    agent.yaml:1:1: not a Kubernetes object: expected an object, got a list
      1 | - a
        | ^^^

    agent.yaml:1:1: not a Kubernetes object: expected an object, got a string
      1 | just words
        | ^^^^^^^^^^
    "#);
}

#[test]
fn unresolved_merge_conflicts_and_unclosed_brackets_are_found_where_they_begin() {
    let conflict = AGENT.replace("  runtime", "<<<<<<< HEAD\n  runtime");
    insta::assert_snapshot!(problems(&conflict), @r"
    agent.yaml:9:1: unresolved merge conflict
      9 | <<<<<<< HEAD
        | ^^^^^^^^^^^^
    ");
    insta::assert_snapshot!(problems("a: 1\nb: { c: [1, 2] # {\nd: 1\ne: 2\n"), @r"
    agent.yaml:2:4: invalid YAML: unclosed bracket '{'
      2 | b: { c: [1, 2] # {
        |    ^
    ");
}

#[test]
fn documents_that_are_not_objects_stop_pruning() {
    let text = "replicas: 3\n---\nkind: ConfigMap\n---\napiVersion: v1\nkind: 5\n---\napiVersion: v1\nkind: ConfigMap\n---\napiVersion: v1\nkind: ConfigMap\nmetadata: { generateName: x- }\n---\napiVersion: v1\nkind: ConfigMap\nmetadata: { name: 5 }\n---\napiVersion: v1\nkind: ConfigMap\nmetadata: { name: My_Map }\n---\napiVersion: v1\nkind: ConfigMap\nmetadata: x\n";
    insta::assert_snapshot!(problems(text), @r#"
    agent.yaml:1:1: not a Kubernetes object: missing apiVersion and kind
      1 | replicas: 3
        | ^^^^^^^^
      hint: if this file is not a manifest, add it to .serinignore
    agent.yaml:3:1: not a Kubernetes object: missing apiVersion
      3 | kind: ConfigMap
        | ^^^^
      hint: if this file is not a manifest, add it to .serinignore
    agent.yaml:6:7: kind: must be a string that is not empty
      6 | kind: 5
        |       ^
      hint: if this file is not a manifest, add it to .serinignore
    agent.yaml:8:1: metadata.name: this field is required
      8 | apiVersion: v1
        | ^^^^^^^^^^
    agent.yaml:13:27: metadata.generateName: not supported in git: each sync would create another object
      13 | metadata: { generateName: x- }
         |                           ^^
      hint: use `name`
    agent.yaml:17:19: metadata.name: expected a string, got a number
      17 | metadata: { name: 5 }
         |                   ^
      hint: write it in quotes: "5"
    agent.yaml:21:19: metadata.name: invalid value "My_Map": a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character
      21 | metadata: { name: My_Map }
         |                   ^^^^^^
    agent.yaml:25:11: metadata: expected an object, got a string
      25 | metadata: x
         |           ^
    "#);
    assert!(!desired(text).allows_pruning());
}

#[test]
fn kustomizations_are_errors() {
    let text = b"resources: [agent.yaml]\n";
    let file = load_with("clusters/prod/kustomization.yaml", text, &Rules::default());
    let typed =
        load_with("x.yaml", b"apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\n", &Rules::default());
    let desired = assemble([&file, &typed]);
    insta::assert_snapshot!(render(&desired), @r"
    clusters/prod/kustomization.yaml:1:1: no new object below this file is applied; set `build: kustomize` for the source (--build kustomize)
      1 | resources: [agent.yaml]
        | ^^^^^^^^^
      hint: to apply the files as they are, add this one to .serinignore
    x.yaml:2:7: a kustomization is not an object of a cluster
      2 | kind: Kustomization
        |       ^^^^^^^^^^^^^
      hint: name the file kustomization.yaml and set `build: kustomize`, or add it to .serinignore
    ");
    assert_eq!(desired.unreadable.len(), 2);
}

#[test]
fn unreadable_files_are_errors() {
    let rules = Rules { max_file_bytes: 30, ..Rules::default() };
    let files = [
        load_with("large.yaml", &[b'a'; 31], &rules),
        load_with("latin.yaml", b"a: 1\nb: gr\xfc\xdfe\n", &rules),
        load_with("utf16.yaml", b"\xff\xfea\0:", &rules),
        load_with("lfs.yaml", b"version https://git-lfs.github.com/spec/v1\noid sha256:0\n", &Rules::default()),
    ];
    let desired = assemble(&files);
    assert_eq!(desired.unreadable.len(), 4);
    insta::assert_snapshot!(render(&desired), @r"
    large.yaml:1:1: larger than 30 bytes
      hint: split the file
    latin.yaml:2:6: the file is not valid UTF-8
      2 | b: gr
        |      ^
      hint: save the file as UTF-8
    lfs.yaml:1:1: Git LFS is not supported
      1 | version https://git-lfs.github.com/spec/v1
        | ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^
      hint: commit the file without LFS
    utf16.yaml:1:2: the file is not valid UTF-16LE
      1 | a
        |  ^
      hint: save the file as UTF-8
    ");
}

#[test]
fn alias_bombs_are_errors() {
    let lines = (1..12).map(|i| {
        let aliases = vec![format!("*a{}", i - 1); 10].join(", ");
        format!("a{i}: &a{i} [{aliases}]\n")
    });
    let bomb = format!("a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n{}", lines.collect::<String>());
    let desired = desired(&format!("{bomb}---\n{AGENT}"));
    assert_eq!(summary(&desired).0, ["AgentRuntime production/support-agent"]);
    insta::assert_snapshot!(render(&desired), @r"
    agent.yaml:1:22: too large with all aliases expanded
      1 | a0: &a0 [x, x, x, x, x, x, x, x, x, x]
        |                      ^
      hint: split the file, or use fewer aliases
    ");
}

#[test]
fn long_strings_with_many_aliases_are_errors() {
    let text = format!("a: &a {}\nb: [{}]\n", "x".repeat(1 << 20), vec!["*a"; 1000].join(", "));
    let desired = desired(&text);
    assert_eq!(desired.diagnostics.len(), 1);
    assert!(desired.diagnostics[0].message.starts_with("too large with all aliases expanded"));
}

#[test]
fn deep_nesting_is_an_error() {
    for text in ["[".repeat(100_000), "{a: ".repeat(100_000), "- ".repeat(100_000)] {
        let desired = desired(&text);
        assert!(!desired.is_clean());
        assert!(!desired.allows_pruning());
    }
}

#[test]
fn too_many_documents_are_an_error() {
    let desired = desired(&"---\na: 1\n".repeat(20_001));
    insta::assert_snapshot!(render(&desired), @r"
    agent.yaml:1:1: must have at most 20000 documents, got 20001
      1 | ---
        | ^^^
      hint: split the file
    ");
}

#[test]
fn objects_that_are_too_large_are_errors() {
    let text =
        format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{ name: big }}\ndata:\n  a: {}\n", "x".repeat(1_600_000));
    let desired = desired(&text);
    assert_eq!(summary(&desired), (vec![], vec!["ConfigMap default/big".to_owned()]));
    insta::assert_snapshot!(render(&desired), @r"
    agent.yaml:1:1: the object must have at most 1572864 bytes, got 1600071
      1 | apiVersion: v1
        | ^^^^^^^^^^
      hint: split it
    ");
}

#[test]
#[ignore = "slow"]
fn hostile_files_load_in_linear_time() {
    // Quadratic code would take minutes for each of these.
    let many = |item: &dyn Fn(usize) -> String| (0..4_000).map(item).collect::<String>();
    let map = "apiVersion: v1\nkind: ConfigMap\nmetadata: { name: x }\n";
    for text in [
        format!("{AGENT}  rollout:\n    steps: []\n{}", many(&|i| format!("    k{i}: 1\n"))),
        format!("{map}data:\n{}binaryData:\n{}", many(&|i| format!("  k{i}: a\n")), many(&|i| format!("  k{i}: a\n"))),
        format!("{map}x: [{}]\n", many(&|_| "y, tRue, 0X1, ".to_owned())),
        format!("{map}data: {{ {} }}\n", many(&|i| format!("\"a{i} b\": 1, "))),
        "---\na: 1\n".repeat(3_000),
    ] {
        let desired = desired(&text);
        assert!(desired.objects.is_empty());
        assert!(desired.diagnostics.len() <= 1_001, "{}", desired.diagnostics.len());
        assert!(!desired.is_clean());
    }
}

#[test]
fn diagnostics_never_show_a_secret() {
    let text = "apiVersion: v1\nkind: Secret\nmetadata: { name: s }\nstringData: { password: hunter2 }\n---\nkind: Secret\nstringData: { password: 'hunter2 }\n";
    let told = problems(text);
    assert!(!told.contains("hunter2"), "{told}");
    // Other objects with the word are shown.
    let told = problems(&AGENT.replace("replicas: 4", "replicas: x, storeRef: { kind: SecretRef }"));
    assert!(told.contains("storeRef"), "{told}");
}

#[test]
fn diagnostics_never_show_a_secret_of_an_invalid_file() {
    let block = "apiVersion: v1\nkind: Secret\nmetadata: { name: s }\nstringData:\n  password: hunter2";
    let files: Vec<(&str, Vec<u8>)> = vec![
        ("broken.json", b"{\"kind\": \"Secret\", \"data\": {\"password\": hunter2}}".to_vec()),
        ("lines.json", b"{\"kind\":\n\"Secret\",\n\"data\": {\"password\": hunter2}}".to_vec()),
        ("latin.yaml", [block.as_bytes(), b"\xfc\n"].concat()),
        ("kind-behind.yaml", b"stringData:\n  password: hunter2\xfc\nkind: Secret\n".to_vec()),
        ("anchor.yaml", b"kind: &k Secret\nstringData: { password: 'hunter2 }\n".to_vec()),
        ("alias.yaml", b"x: &k Secret\nkind: *k\nstringData: { password: 'hunter2 }\n".to_vec()),
        ("tag.yaml", b"kind: !!str Secret\nstringData: { password: 'hunter2 }\n".to_vec()),
        ("next-line.yaml", b"kind:\n  Secret\nstringData: { password: 'hunter2 }\n".to_vec()),
        ("cr.yaml", b"kind: Secret\rstringData: { password: 'hunter2 }\r".to_vec()),
        ("escape.yaml", b"kind: \"\\x53ecret\"\nstringData: { password: hunter2, password: x }\n".to_vec()),
        ("parted.yaml", format!("{block}\n---\n  more: 'hunter2\n").into_bytes()),
        ("parted-text.yaml", format!("{block}\n---\n  hunter2\n").into_bytes()),
        ("parted-keys.yaml", format!("{block}\n---\n{{ more: hunter2 }}\n").into_bytes()),
        ("many.yaml", format!("{block}\n{}", "---\npassword: hunter2\n".repeat(20_001)).into_bytes()),
        ("nul.yaml", block.bytes().flat_map(|byte| [0, byte]).collect()),
    ];
    for (path, bytes) in files {
        let told = render(&assemble([&load_with(path, &bytes, &Rules::default())]));
        assert!(!told.is_empty(), "{path}");
        assert!(!told.replace('\0', "").contains("hunter2") && !told.contains(" | "), "{path}: {told}");
    }
}

#[test]
fn diagnostics_show_other_documents_of_a_file_with_a_secret() {
    let text = format!("kind: Secret\napiVersion: v1\nmetadata: {{ name: s }}\n---\n{}", AGENT.replace("4 }", "x }"));
    let told = problems(&text);
    assert!(told.contains("| "), "{told}");
}

#[test]
fn no_input_panics() {
    let seeds = [AGENT, "a: &x {b: [1, *x]}\n", "--- |\n  x\n...\n%TAG ! x\n---\n", "{\"a\": [1, {\"b\": null}]}"];
    for seed in seeds {
        for cut in (0..seed.len()).step_by(5) {
            for insert in ["", "\"", "'", "{", "]", ":", "\n", "\t", "- ", "&a", "*a", "\u{0}", "\u{feff}", "---\n"] {
                let text = format!("{}{insert}{}", &seed[..cut], &seed[cut..]);
                load_with("a.yaml", text.as_bytes(), &Rules::default());
                load_with("a.json", text.as_bytes(), &Rules::default());
            }
        }
    }
}

#[test]
fn a_config_map_that_a_build_has_filled_with_an_lfs_pointer_is_an_error() {
    let text = b"{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {b: 'version https://git-lfs.github.com/spec/v1'}}";
    let shown = render(&assemble(&[load_with("map.yaml", text, &Rules::default())]));
    assert!(shown.contains("commit the file without LFS"), "{shown}");
}
