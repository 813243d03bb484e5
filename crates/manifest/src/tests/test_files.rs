//! Test conversations in CSV and JSON Lines, and in files that name each other.

use crate::read_cases;
use serin_api::ConversationQuery;
use serin_api::analysis::RolloutAnalysis;
use serin_api::analysis::conversation::TestCase;
use serin_base::object::{Kind, Object, ObjectKey};

fn query(key: &str) -> ConversationQuery {
    let provider = serde_json::json!({"conversation": {"testsFrom": {"configMap": "t", "key": key}}});
    let metric = serde_json::json!({"name": "m", "interval": "1m", "count": 1, "successCondition": "result[0] > 0", "provider": provider});
    let mut template = Object::bare(&ObjectKey::new(Kind::ROLLOUT_ANALYSIS, "shop", "smoke"));
    template.set(&["spec", "metrics"], vec![metric]);
    RolloutAnalysis::read(&template).unwrap().metrics[0].query.conversation().unwrap().clone()
}

/// The cases of the first file, one line each.
fn cases(files: &[(&str, &str)]) -> Result<Vec<String>, String> {
    let mut config_map = Object::bare(&ObjectKey::new(Kind::CONFIG_MAP, "shop", "t"));
    files.iter().for_each(|(key, text)| config_map.set(&["data", key], *text));
    let line = |case: &TestCase| {
        let assertions = case.turns[0].assertions.iter().map(|it| format!("; {it}"));
        format!(
            "{}{}{}",
            case.turns[0].message,
            if case.is_required { " (required)" } else { "" },
            assertions.collect::<String>()
        )
    };
    Ok(read_cases(&query(files[0].0), Some(&config_map))?.iter().map(line).collect())
}

#[test]
fn a_row_is_a_test_however_a_spreadsheet_has_saved_it() {
    let plain = "q,__expected1,__expected2,__required\n\"a, \"\"b\"\"\nc\",Note: 5,\"icontains-any: x, y\",TRUE\n5\" nail,not-is-json,latency(900),\n";
    let expected = [
        "a, \"b\"\nc (required); equals \"Note: 5\"; icontains-any \"x\", \"y\"",
        "5\" nail; not-is-json; latency 900ms",
    ];
    let with = |delimiter: &str| plain.replace(", ", "\0").replace(',', delimiter).replace('\0', ", ");
    for text in [
        plain.to_owned(),
        format!("\u{feff}{},,,\r\n\r\n", plain.replace("d\n", "d\r\n").replace("E\n", "E\r\n")),
        plain.replace("d\n", "d,\n").replace("E\n", "E,\n").replace(",\n5", ",\n\n5").replace("),\n", "),,"),
        with(";"),
        format!("sep=;\n{}", with(";")),
        with("\t"),
        plain.replace("__expected1", "__EXPECTED1").replace("__required", "__Required"),
    ] {
        assert_eq!(cases(&[("t.csv", &text)]).unwrap(), expected, "{text:?}");
    }
}

#[test]
fn a_row_that_would_lose_an_assertion_is_refused_with_its_line() {
    for (text, line, error) in [
        ("q,__expected\r\n\"a\r\nb\",c\r\n\r\nd,similar(0.8):e\r\n", 5, "unsupported assertion \"similar\""),
        ("q,__expected\na,icontain: 5 days\n", 2, "unknown assertion \"icontain\""),
        ("q,__expected\na,not-tool-used: refund\n", 2, "unknown assertion"),
        ("q,__expected\na,fn:true\n", 2, "Serin runs no scripts"),
        ("q,__expected\na,\"b\nc,d\n", 2, "does not end with one"),
        ("q,__expected\n\"a\" b,c\n", 2, "does not end with one"),
        ("q,__expected\na,contains-any:b,c\n", 2, "the row has 3 cells"),
        ("q,\na,contains:b\n", 2, "has no name"),
        ("q,__expected,__expected\n", 1, "duplicate column"),
        ("Refund tests\nq;__expected\na;b\n", 1, "the first row is a title"),
        ("Refund tests,\n,\nQuestion,Notes\na,b\n", 1, "the column names are 2 lines below it"),
        ("q,notes\na,b\n", 2, "the test has no message"),
        ("q,__expcted\n", 1, "unsupported column"),
        ("q,_expected\n", 1, "unsupported column"),
        ("q,__required\na,x\n", 2, "must be true or false"),
        ("q,__providerOutput\na,b\n", 2, "unsupported field"),
        (&"q\n".repeat(2002), 2002, "at most 2000 tests"),
    ] {
        let found = cases(&[("t.csv", text)]).unwrap_err();
        assert!(found.contains(&format!("t.csv:{line}:")) && found.contains(error), "{found}");
    }
}

#[test]
fn prompts_variables_and_expected_values_can_be_files_of_the_same_config_map() {
    let main = "prompts: [file://p/prompts.txt]\nderivedMetrics: []\ndefaultTest: file://default.yaml\ntests: [t.csv, file://t.jsonl]";
    let files = [
        ("main.yaml", main),
        ("prompts.txt", "1 {{q}}\n --- \n2 {{doc}}\n"),
        ("default.yaml", "{vars: {doc: 'file://doc.md'}, assert: [{type: is-json, value: 'file://schema.json'}]}"),
        ("doc.md", " text\n"),
        ("schema.json", r#"{"type": "array"}"#),
        ("t.csv", "q\nfile://doc.md\n"),
        ("t.jsonl", "\n{\"vars\": {\"q\": \"b\"}}\n"),
    ];
    let expected =
        ["1 text", "2 text", "1 b", "2 text"].map(|message| format!("{message}; is-json {{\"type\":\"array\"}}"));
    assert_eq!(cases(&files).unwrap(), expected);
    for missing in 1..files.len() {
        let found = cases(&[&files[..missing], &files[missing + 1..]].concat()).unwrap_err();
        assert!(found.contains("main.yaml:"), "{found}");
    }

    let (many, long) = ("q\n".to_owned() + &"file://a.txt\n".repeat(300), "a".repeat(10_000));
    assert!(cases(&[("t.csv", &many), ("a.txt", &long)]).unwrap_err().contains("add up to more than"));
    let circle = [("main.yaml", "{defaultTest: 'file://main.yaml', tests: [{vars: main.yaml}]}")];
    assert!(cases(&circle).is_err());
}

#[test]
fn the_column_question_is_the_message_beside_other_columns() {
    assert_eq!(cases(&[("t.csv", "Notes,Question,__expected\nold,a,b\n")]).unwrap(), ["a; equals \"b\""]);
}
