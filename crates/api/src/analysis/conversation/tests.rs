use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;

use super::*;

fn file(text: &str) -> Result<Vec<TestCase>, String> {
    let more = json!([{"description": "included", "vars": {"q": "more"}}]);
    let files =
        BTreeMap::from([("main".to_owned(), serde_saphyr::from_str(text).unwrap()), ("more.yaml".into(), more)]);
    read_file("main", &files).map_err(|errors| errors.iter().map(|it| format!("{}: {}\n", it.path, it.why)).collect())
}

fn messages(cases: &[TestCase]) -> Vec<String> {
    let line = |case: &TestCase| {
        format!("{}: {}", case.name, case.turns.iter().map(|it| it.message.as_str()).collect::<Vec<_>>().join(" | "))
    };
    cases.iter().map(line).collect()
}

/// The assertion that makes a turn with these fields fail. The judge gives `score`.
fn failure(fields: &str, answer: &str, score: f64) -> Option<String> {
    let turn = &file(&format!("[{{turns: [{{message: hi, {fields}}}]}}]")).unwrap()[0].turns[0];
    let answer = Answer { text: answer.to_owned(), latency: Duration::from_millis(500), ..Answer::default() };
    let judgement = Judgement { passed: score >= 0.5, score, reason: String::new() };
    let grades = turn.assertions.iter().map(|it| it.grade(&answer, it.rubric().map(|_| judgement.clone())).unwrap());
    turn.failed_assertion(&grades.collect::<Vec<_>>()).map(|index| turn.assertions[index].to_string())
}

#[test]
fn each_assertion_and_its_negation_mean_what_they_do_in_promptfoo() {
    for (kind, fields, met, not_met) in [
        ("contains", "value: 5 Days", "in 5 Days", "in 5 days"),
        ("contains", "value: 5", "15", "4"),
        ("icontains", "value: ÄRGER", "kein ärger", "arger"),
        ("contains-any", "value: [a, b]", "b", "B"),
        ("contains-all", "value: 'a, b'", "ba", "a"),
        ("icontains-any", "value: 'x,Y'", "y", "z"),
        ("icontains-all", "value: [X, 1]", "1x", "x"),
        ("equals", "value: ok", "ok", "ok\n"),
        ("equals", "value: ok, transform: output.trim()", " ok\n", "OK"),
        ("equals", "value: {a: [1]}", r#"{ "a": [1.0] }"#, r#"{"a": [1], "b": 2}"#),
        ("is-json", "weight: 2", "[1]", "```json\n[1]\n```"),
        (
            "is-json",
            "value: {required: [a], properties: {a: {format: date}}}",
            r#"{"a": "2020-01-02"}"#,
            r#"{"a": "b"}"#,
        ),
        ("is-json", "value: 'type: array'", "[]", "{}"),
        ("is-json", "value: {items: {$ref: '#/definitions/a'}, definitions: {a: {type: string}}}", r#"["a"]"#, "[1]"),
        ("contains-json", "weight: 1", r#"a {b} {"c": "}"} d"#, "{b} [1] {"),
        ("contains-json", "value: {required: [b]}", r#"{"a": 1} ä {"b": 1}"#, r#"{"a": {"b": 1}}"#),
        ("starts-with", "value: Ye", "Yes", " Yes"),
        ("regex", r"value: '^(?!sorry)\d+ days$'", "5 days", "5 days\n"),
        ("regex", r"value: '\d'", "1", "٣"),
        ("regex", r"value: '^[\d\s-()]{0,2000}a{,2}.$'", "(1-2)a{,2}!", "(1-2)a{,2}\r"),
        ("regex", r"value: '(?i)\Aa\p{So}.\z'", "A😀😀", "Ab😀"),
        ("regex", r"value: '\bcaf\b'", "café", "cafe"),
        ("regex", r"value: '(\w)\1[[&]\/\<[^]'", "aa[/<\n", "ab[/<\n"),
    ] {
        for (prefix, passing, failing) in [("", met, not_met), ("not-", not_met, met)] {
            let fields = format!("assert: [{{type: {prefix}{kind}, {fields}}}]");
            assert_eq!(failure(&fields, passing, 1.0), None, "{fields}");
            assert!(
                failure(&fields, failing, 1.0).is_some_and(|it| it.starts_with(&format!("{prefix}{kind}"))),
                "{fields}"
            );
        }
    }
    assert_eq!(failure("assert: [{type: latency, threshold: 500}]", "a", 1.0), None);
    assert_eq!(failure("assert: [{type: latency, threshold: 499}]", "a", 1.0).unwrap(), "latency 499ms");
}

#[test]
fn thresholds_and_weights_decide_instead_of_single_assertions() {
    let rubric = "assert: [{type: llm-rubric, value: kind, threshold: 0.8}]";
    assert_eq!([0.8, 0.7].map(|score| failure(rubric, "a", score)), [None, Some("llm-rubric \"kind\"".to_owned())]);
    assert_eq!(failure("assert: [{type: not-llm-rubric, value: rude}]", "a", 0.1), None);
    let both = "assert: [{type: contains, value: a, weight: 3}, {type: contains, value: b}]";
    assert_eq!(failure(both, "a", 1.0).unwrap(), "contains \"b\"");
    assert_eq!(failure(&format!("threshold: 0.75, {both}"), "a", 1.0), None);
    assert_eq!(failure(&format!("threshold: 0.75, {both}"), "b", 1.0).unwrap(), "contains \"a\"");
    assert!(failure("threshold: 0.9, assert: [{type: llm-rubric, value: kind}]", "a", 0.8).is_some());
    assert_eq!(failure("assert: [{type: contains, value: b, weight: 0}]", "a", 1.0), None);
}

#[test]
fn a_file_of_promptfoo_makes_cases_of_prompts_variables_and_conversations() {
    let cases = file(
        r##"
prompts: ['{{ q }}']
providers: [{id: http, config: {headers: {Authorization: secret}}}]
assertionTemplates: {polite: {type: not-icontains, value: stupid}}
defaultTest: {assert: [{$ref: '#/assertionTemplates/polite'}], vars: {days: 5}}
tests:
  - {description: refund, vars: {q: [When, How long]}, assert: [{type: contains, value: '{{days}} days'}]}
  - {vars: {q: I am Ann}, metadata: {conversationId: 1}}
  - {vars: {q: [a, b]}, options: {disableVarExpansion: true}}
  - {vars: {q: Who am I}, metadata: {conversationId: 1}}
  - {turns: [{message: '{{q}}'}, {message: {a: 1}}]}
  - file://tests/more.yaml
  - {description: included, vars: {q: again}}
"##,
    );
    let cases = cases.unwrap();
    assert_eq!(
        messages(&cases),
        [
            "refund (When): When",
            "refund (How long): How long",
            "I am Ann: I am Ann | Who am I",
            "a,b: a,b",
            r#"{{q}}: {{q}} | {"a":1}"#,
            "included: more",
            "included (2): again",
        ]
    );
    let assertions: Vec<String> = cases[0].turns[0].assertions.iter().map(ToString::to_string).collect();
    assert_eq!(assertions, ["not-icontains \"stupid\"", "contains \"5 days\""]);
}

#[test]
fn the_default_test_can_join_all_tests_to_one_conversation() {
    let cases = file("{defaultTest: {metadata: {conversationId: c}}, tests: [{vars: {q: a}}, {vars: {q: b}}]}");
    assert_eq!(cases.unwrap().iter().map(|case| case.turns.len()).collect::<Vec<_>>(), [2]);
}

#[test]
fn what_serin_cannot_do_is_refused_and_never_skipped() {
    let assert = |assertion: &str| format!("[{{vars: {{q: a}}, assert: [{assertion}]}}]");
    for (text, error) in [
        (
            assert("{type: javascript, value: 'true'}"),
            "[0].assert[0].type: unsupported assertion \"javascript\": Serin runs",
        ),
        (assert("{type: assert-set, assert: []}"), "[0].assert[0].type: unsupported assertion"),
        (assert("{type: contains, value: 'file://check.py'}"), "[0].assert[0].value: files and scripts"),
        (
            assert("{type: contains, value: a, transform: 'JSON.parse(output)'}"),
            "[0].assert[0].transform: Serin runs no",
        ),
        (assert("{type: contains, value: '{{env.KEY}}'}"), "[0].assert[0].value: unsupported template"),
        (assert("{type: contains, value: '{{other}}'}"), "[0].assert[0].value: a test has no variable \"other\""),
        (assert("{type: contains-all, value: []}"), "[0].assert[0].value: must have from 1"),
        (assert("{type: not-contains, value: ''}"), "[0].assert[0].value: must not be empty"),
        (
            assert("{type: is-json, value: {items: {require: [a]}}}"),
            "[0].assert[0].value: invalid schema: unknown keyword",
        ),
        (assert("{type: is-json, value: {type: thing}}"), "[0].assert[0].value: invalid schema: at '/type'"),
        (
            assert("{type: is-json, value: {items: {$ref: 'file:///a.json'}}}"),
            "[0].assert[0].value: invalid schema: $ref",
        ),
        (
            assert("{type: is-json, value: {items: {$ref: '#'}}}"),
            "[0].assert[0].value: invalid schema: it refers to itself",
        ),
        (assert("{type: is-json, value: {$schema: 'http://127.0.0.1:1/a'}}"), "[0].assert[0].value: invalid schema"),
        (assert("{type: contains-json, value: object}"), "[0].assert[0].value: expected a JSON schema"),
        (assert("{type: regex, value: '('}"), "[0].assert[0].value: invalid regular expression"),
        (assert("{type: 'trajectory:tool-used', value: 'a, b'}"), "[0].assert[0].value: must be the name of one tool"),
        (assert("{type: 'trajectory:tool-used', value: []}"), "[0].assert[0].value: must have from 1 to 50 names"),
        (
            assert("{type: 'trajectory:tool-used', value: {name: a, max: 0}}"),
            "[0].assert[0].value.max: must not be less",
        ),
        (
            assert("{type: 'trajectory:tool-args-match', value: {name: a}}"),
            "[0].assert[0].value.args: this field is required",
        ),
        (
            assert("{type: 'trajectory:tool-sequence', value: {steps: [a], mode: any}}"),
            "[0].assert[0].value.mode: must be",
        ),
        (assert("{type: latency}"), "[0].assert[0].threshold: this field is required"),
        (assert("{$ref: '#/0/assert/0'}"), "[0].assert[0]: the references form a circle"),
        (assert("{$ref: 'other.yaml#/a'}"), "[0].assert[0].$ref: reference not found"),
        ("[{vars: {q: a}, asserts: []}]".into(), "[0].asserts: unsupported field"),
        ("[{vars: {q: a, r: b}}]".into(), "[0]: the test has no message"),
        ("{defaultTests: {}, tests: []}".into(), "defaultTests: unsupported field"),
        ("{tests: 'file://tests/*.csv'}".into(), "tests: file not found"),
        ("{prompts: ['[{\"role\": \"user\"}]'], tests: [{}]}".into(), "prompts[0]: a history of messages"),
        ("{prompts: [prompts/support.txt], tests: [{}]}".into(), "prompts[0]: the prompt uses no variable"),
        ("{prompts: ['exec:make a'], tests: [{vars: {q: a}}]}".into(), "prompts[0]: the prompt uses no variable"),
        ("{evaluateOptions: {repeat: 3}, tests: []}".into(), "evaluateOptions.repeat: tests are not repeated"),
        ("{tests: []}".into(), "tests: must have at least one test"),
    ] {
        let found = file(&text).unwrap_err();
        assert!(found.starts_with(error), "{text}: {found}");
    }
}

#[test]
fn tests_beyond_a_limit_are_refused() {
    let many = |item: &str, count: usize| format!("[{}]", vec![item; count].join(", "));
    let (list, long) = (many("a", 30), "x".repeat(9000));
    for (text, error) in [
        (many("{vars: {q: a}}", 501), "at most 500 cases"),
        (many(&format!("{{turns: {}}}", many("{message: a}", 20)), 101), "at most 2000 messages"),
        (format!("[{{turns: {}}}]", many("{message: a}", 21)), "from 1 to 20 turns"),
        (many("{vars: {q: a}, metadata: {conversationId: a}}", 21), "at most 20 turns"),
        (format!("[{{vars: {{q: a}}, assert: {}}}]", many("{type: is-json}", 21)), "at most 20 assertions"),
        (format!("[{{vars: {{a: {list}, b: {list}, c: {list}}}}}]"), "more than 500 cases"),
        (format!("{{prompts: '{{{{q}}}}{{{{q}}}}', tests: [{{vars: {{q: {long}}}}}]}}"), "at most 16 KiB"),
        (format!("{{prompts: {long}, tests: {}}}", many("{}", 400)), "at most 2097152 bytes"),
    ] {
        let found = file(&text).unwrap_err();
        assert!(found.contains(error), "{error}: {found}");
    }
}

#[test]
fn a_pattern_that_backtracks_without_end_is_an_error_and_no_result() {
    let cases = file(r"[{vars: {q: a}, assert: [{type: regex, value: '^((?=a)a|a?)+\1b'}]}]").unwrap();
    let answer = Answer { text: "a".repeat(60) + "cb", latency: Duration::ZERO, ..Answer::default() };
    assert!(cases[0].turns[0].assertions[0].grade(&answer, None).unwrap_err().ends_with("takes too long; simplify it"));
}

#[test]
fn settings_of_a_protocol_that_cannot_work_are_refused() {
    let http = |fields: &str| format!("protocol: http, http: {{body: {{q: '{{{{message}}}}'}}, {fields}}}");
    for (fields, error) in [
        ("protocol: http".to_owned(), "c.http.body: must have the message"),
        ("http: {}".to_owned(), "c.http: has no effect without `protocol: http`"),
        ("protocol: http, http: {body: {q: '{{prompt}}'}}".to_owned(), "c.http.body: `{{prompt}}` is not replaced"),
        (
            "protocol: http, http: {body: '{\"q\": \"{{message}}\"}'}".to_owned(),
            "c.http.body: must be an object or a list",
        ),
        (
            "protocol: http, http: {body: ['{{history}} {{message}}']}".to_owned(),
            "c.http.body: `{{history}}` is a list",
        ),
        (http("headers: {x-q: '{{message}}'}"), "c.http.headers.x-q: `{{message}}` is not replaced"),
        (http("headers: {'a b': c}"), "c.http.headers.a b: invalid header"),
        (http("answerPath: 'json.choices[0'"), "c.http.answerPath: invalid jsonPath"),
        (http("open: {path: threads}"), "c.http.open.path: must start with /"),
        (http("idPath: '{.id}'") + ", path: '/{{conversationId}}'", "c.path: `{{conversationId}}` is not replaced"),
    ] {
        let mut reader = SpecReader::default();
        reader.conversation("c", &serde_saphyr::from_str(&format!("{{tests: [], {fields}}}")).unwrap());
        let found = reader.errors.first().map(ToString::to_string).unwrap_or_default();
        assert!(found.starts_with(error), "{fields}: {found}");
    }
}

#[test]
fn assertions_about_tools_mean_what_they_do_in_promptfoo() {
    let calls =
        json!([{"name": "search_orders", "args": {"id": 7, "page": 1, "by": {"a": 1, "b": [2]}}}, "Log", "reply"]);
    let tool_calls = calls.as_array().unwrap().iter().map(|call| ToolCall::read(call).unwrap()).collect();
    let answer = Answer { tool_calls, ..Answer::default() };
    let passes = |kind: &str, value: &str| {
        let cases = file(&format!("[{{turns: [{{message: a, assert: [{{type: '{kind}', value: {value}}}]}}]}}]"));
        cases.unwrap()[0].turns[0].assertions[0].grade(&answer, None).map(|grade| grade.passed)
    };
    for (kind, value, expected) in [
        ("used", "log", [true, false]),
        ("used", "'s*_order?'", [true, false]),
        ("used", "search", [false, true]),
        ("used", "[log, reply]", [true, false]),
        ("used", "[log, refund]", [false, false]),
        ("used", "{pattern: '*', min: 3}", [true, false]),
        ("used", "{pattern: '*r*', max: 1}", [false, true]),
        ("used", "{name: refund, min: 0, max: 0}", [true, false]),
        ("sequence", "[search_orders, reply]", [true, false]),
        ("sequence", "[reply, log]", [false, true]),
        ("sequence", "{steps: [search_orders, reply], mode: exact}", [false, true]),
        ("sequence", "{steps: [{pattern: 's*'}, log, reply], mode: exact}", [true, false]),
        ("args-match", "{name: search_orders, args: {id: 7.0, by: {b: [2]}}}", [true, false]),
        ("args-match", "{name: search_orders, args: {id: '7'}}", [false, true]),
        ("args-match", "{name: search_orders, args: {by: {b: []}}}", [false, true]),
        ("args-match", "{name: search_orders, args: {id: 7}, mode: exact}", [false, true]),
        (
            "args-match",
            "{name: search_orders, args: {id: 7}, mode: exact, ignore: 'b*', defaults: {page: 1}}",
            [true, false],
        ),
        ("args-match", "{name: refund, args: {}}", [false, true]),
    ] {
        assert_eq!(
            ["", "not-"].map(|not| passes(&format!("{not}trajectory:tool-{kind}"), value).unwrap()),
            expected,
            "{value}"
        );
    }
    let unseen = passes("not-trajectory:tool-args-match", "{name: log, args: {id: 7}}");
    assert_eq!(unseen.unwrap_err(), "the response does not show the arguments of \"Log\"");
}
