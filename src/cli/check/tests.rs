use super::*;
use serin_manifest::{CheckRule, Position, Snippet};

fn finding(file: &str, severity: DiagnosticSeverity, message: &str) -> Diagnostic {
    Diagnostic {
        file: TreePath::new(file),
        position: Position { line: 3, column: 5 },
        severity,
        rule: if severity == DiagnosticSeverity::Error { CheckRule::UnknownField } else { CheckRule::Suspicious },
        object: None,
        field: "spec.a".to_owned(),
        message: message.to_owned(),
        hint: Some("did you mean `b`?".to_owned()),
        snippet: Some(Snippet { text: "    nmae: x".to_owned(), mark: 4, mark_len: 4 }),
    }
}

fn report(findings: Vec<Diagnostic>) -> CheckReport {
    CheckReport { findings, files: 14, objects: 1, notes: Vec::new() }
}

#[test]
fn text_has_a_summary_and_optional_colours() {
    let findings = vec![
        finding("a.yaml", DiagnosticSeverity::Error, "unknown field"),
        finding("a.yaml", DiagnosticSeverity::Warning, "not meant"),
        finding("b\n.yaml", DiagnosticSeverity::Error, "bell \u{7} and escape \u{1b}[31m"),
    ];
    insta::assert_snapshot!(text::render(&report(findings.clone()), Paint::Plain), @r"
    a.yaml:3:5: spec.a: unknown field
      3 |     nmae: x
        |     ^^^^
      hint: did you mean `b`?
    a.yaml:3:5: warning: spec.a: not meant
      3 |     nmae: x
        |     ^^^^
      hint: did you mean `b`?
    b�.yaml:3:5: spec.a: bell � and escape �[31m
      3 |     nmae: x
        |     ^^^^
      hint: did you mean `b`?

    2 errors, 1 warning in 14 files, 1 object
    ");
    let painted = text::render(&report(findings), Paint::Colors);
    assert!(painted.starts_with("\u{1b}[1ma.yaml:3:5: spec.a: unknown field\u{1b}[0m\n"), "{painted}");
    assert!(painted.contains("\u{1b}[31m^^^^\u{1b}[0m") && painted.contains("\u{1b}[33m^^^^\u{1b}[0m"));
    assert_eq!(text::render(&report(Vec::new()), Paint::Colors), "no problems in 14 files, 1 object\n");
}

#[test]
fn text_from_a_manifest_cannot_inject_a_workflow_command() {
    let hostile =
        finding("a,b:c%\n::error::x.yaml", DiagnosticSeverity::Warning, "100 %\r\n::set-output name=x\u{1b}::y");
    let commands = github::render(&report(vec![hostile]));
    insta::assert_snapshot!(commands, @r"
    ::warning file=a%2Cb%3Ac%25%0A%3A%3Aerror%3A%3Ax.yaml,line=3,col=5,endColumn=8,title=serin suspicious::spec.a: 100 %25%0D%0A::set-output name=x�::y%0Ahint: did you mean `b`?
    1 warning in 14 files, 1 object
    ");
    let mut bare = finding("a.yaml", DiagnosticSeverity::Error, "x");
    bare.snippet = None;
    assert!(github::render(&report(vec![bare])).starts_with("::error file=a.yaml,line=3,col=5,title="));
}

#[test]
#[ignore = "slow"]
fn sarif_has_file_uris_and_a_limited_number_of_results() {
    let many = vec![finding("grüße/a b.yaml", DiagnosticSeverity::Error, "x"); sarif::MAX_RESULTS + 1];
    let log: serde_json::Value = serde_json::from_str(&sarif::render(&report(many))).unwrap();
    let results = log["runs"][0]["results"].as_array().unwrap();
    assert_eq!(results.len(), sarif::MAX_RESULTS);
    let place = &results[0]["locations"][0]["physicalLocation"];
    assert_eq!(place["artifactLocation"]["uri"], "gr%C3%BC%C3%9Fe/a%20b.yaml");
    assert_eq!(place["region"], serde_json::json!({"startLine": 3, "startColumn": 5, "endColumn": 9}));
    let outside = sarif::render(&report(vec![finding("/tmp/a.yaml", DiagnosticSeverity::Error, "x")]));
    assert!(outside.contains("\"uri\": \"file:///tmp/a.yaml\""), "{outside}");
}

#[test]
fn a_file_that_cannot_be_read_is_not_reported_as_missing() {
    let path = || "prod/a.yaml".to_owned();
    let read = |kind: ErrorKind| unreadable(WorkingTreeError::Read { path: path(), source: kind.into() });
    let denied = read(ErrorKind::PermissionDenied);
    assert_eq!((denied.status(), denied.text()), (ExitStatus::Internal, "cannot read prod/a.yaml: permission denied"));
    assert_eq!(read(ErrorKind::NotFound).status(), ExitStatus::NotFound);
    let missing = unreadable(WorkingTreeError::Missing { path: path() });
    assert_eq!((missing.status(), missing.text()), (ExitStatus::NotFound, "prod/a.yaml not found"));
    let owner = unreadable(WorkingTreeError::Repository { path: path(), why: "x".to_owned() });
    assert_eq!(owner.status(), ExitStatus::Unavailable);
}

#[test]
fn an_invalid_freeze_file_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path().canonicalize().unwrap();
    std::fs::create_dir(root.join(".serin")).unwrap();
    std::fs::write(root.join("a.yaml"), "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}").unwrap();
    let problems = |file: &str, freeze: &str| {
        std::fs::write(root.join(file), freeze).unwrap();
        let tree = WorkingTree::around(&root).unwrap();
        let report = check(&tree, std::slice::from_ref(&root), &SourceOptions::unrestricted("main", ""));
        let findings = report.unwrap_or_else(|failure| panic!("{}", failure.text())).findings;
        findings.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(problems(FREEZE_FILE, "reason: holidays"), Vec::<String>::new());
    let unknown = ".serin/freeze:1:1: unknown field `raeson`, expected `reason` or `windows`";
    assert_eq!(problems(FREEZE_FILE, "raeson: x"), [unknown]);
    std::fs::remove_file(root.join(FREEZE_FILE)).unwrap();
    let wrong_name = problems(".serin/freeze.yml", "reason: holidays");
    assert!(wrong_name.contains(&".serin/freeze.yml:1:1: the name must be .serin/freeze".to_owned()), "{wrong_name:?}");
}
