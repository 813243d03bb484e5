//! Real questions in a text file, and recorded conversations in JSON Lines.

use serde_json::{Value, json};

use crate::test_files::cases::read_config_map;
use crate::{read_cases, skipped_lines};
use serin_api::ConversationQuery;
use serin_api::analysis::conversation::recorded::{check_draws, fit_to_protocol};
use serin_api::analysis::conversation::{ChatProtocol, TestCase};
use serin_base::object::{Kind, Object, ObjectKey};

struct Files {
    query: ConversationQuery,
    config_map: Object,
}

impl Files {
    /// The metric names the first file.
    fn new(files: &[(&str, &str)]) -> Self {
        let mut config_map = Object::bare(&ObjectKey::new(Kind::CONFIG_MAP, "shop", "t"));
        files.iter().for_each(|(key, text)| config_map.set(&["data", key], *text));
        let query = ConversationQuery::read(&json!({"testsFrom": {"configMap": "t", "key": files[0].0}})).unwrap();
        Self { query, config_map }
    }

    fn recorded(lines: &[Value]) -> Self {
        Self::new(&[("r.jsonl", &Vec::from_iter(lines.iter().map(Value::to_string)).join("\n"))])
    }

    fn read(&self) -> Result<Vec<TestCase>, String> {
        read_cases(&self.query, Some(&self.config_map))
    }

    fn cases(&self) -> Vec<String> {
        self.read().unwrap().iter().map(described).collect()
    }

    fn notes(&self) -> Vec<String> {
        skipped_lines(&self.query, &self.config_map)
    }
}

fn described(case: &TestCase) -> String {
    let history = String::from_iter(case.history().iter().map(|turn| format!("{} > {} | ", turn.message, turn.answer)));
    let tries = if case.may_repeat() { "" } else { " (once)" };
    format!("{} {history}{}{tries}", case.name, case.turns[0].message)
}

/// Each text is `role: content`.
fn chat(messages: &[&str]) -> Value {
    let message = |text: &&str| {
        let (role, content) = text.split_once(": ").unwrap();
        json!({"role": role, "content": content})
    };
    json!({"messages": Value::from_iter(messages.iter().map(message))})
}

fn with(mut line: Value, name: &str, value: Value) -> Value {
    line[name] = value;
    line
}

#[test]
fn each_line_of_a_text_file_is_a_literal_question() {
    let plain = "What is {{name}}?\n\n#1043: where is it?\npackage: lost\nfile://q.txt\n";
    let expected =
        ["q.txt:1 What is {{name}}?", "q.txt:3 #1043: where is it?", "q.txt:4 package: lost", "q.txt:5 file://q.txt"];
    for text in [
        plain.to_owned(),
        format!("\u{feff}{}", plain.replace('\n', "\r\n")),
        plain.replace('\n', "\r"),
        plain.replace('\n', " \t\n"),
    ] {
        assert_eq!(Files::new(&[("q.txt", &text)]).cases(), expected, "{text:?}");
    }
}

#[test]
fn questions_that_happen_to_be_yaml_are_questions() {
    for text in ["Error: no login", "- Where is it?", "42", "[urgent] Help", "Two things, tests: and more"] {
        assert_eq!(Files::new(&[("q.txt", text)]).cases(), [format!("q.txt:1 {text}")]);
    }
}

#[test]
fn a_file_that_earlier_releases_read_keeps_its_meaning() {
    for (key, text) in [
        ("t.txt", "- turns: [{message: a}]"),
        ("t.txt", "\u{feff}tests:\n  - vars: {q: a}"),
        ("t.txt", "[{description: a, 'turns': [{message: a}]}]"),
        ("t.txt", "- more"),
        ("t.txt", "'tests': file://more"),
        ("t.jsonl", r#"{"turns": [{"message": "a"}]}"#),
    ] {
        assert_eq!(Files::new(&[(key, text), ("more", "- vars: {q: a}")]).cases(), ["a a"], "{text}");
    }
    for typo in ["- turns: [{message: a}\n- b", "- file://missing.csv"] {
        assert!(Files::new(&[("t.txt", typo)]).read().is_err(), "{typo}");
    }
}

#[test]
fn a_recorded_conversation_asks_for_its_last_answer() {
    let parts = json!([{"type": "text", "text": "a"}, {"type": "input_text", "text": "{{b}}"}]);
    let call = json!([{"id": "1", "function": {"name": "find"}}]);
    let export = json!({"description": "Ann's order", "request": {"messages": []}, "turns": 2, "messages": [
        {"role": "system", "content": "old prompt"},
        {"role": "assistant", "content": "Welcome"},
        {"role": "user", "content": parts, "name": "ann"},
        {"role": "assistant", "content": null, "tool_calls": call},
        {"role": "tool", "tool_call_id": "1", "content": {"found": true}},
        {"role": "assistant", "content": [{"type": "reasoning", "text": "hm"}, {"type": "text", "text": "c"}]},
        {"role": "user", "content": "d"},
        {"role": "assistant", "content": "e", "tool_calls": [], "function_call": null},
    ]});
    let files = Files::recorded(&[export, chat(&["user: f", "developer: x", "user: file://g"])]);
    assert_eq!(files.cases(), ["r.jsonl:1 a\n\n{{b}} > c | d (once)", "r.jsonl:2 f\n\nfile://g (once)"]);
    assert!(files.read().unwrap()[0].turns[0].request.is_none());

    let misnamed = format!("{}\n{}", chat(&["user: a"]), chat(&["user: b"]));
    assert_eq!(Files::new(&[("r.txt", &misnamed)]).cases(), ["r.txt:1 a (once)", "r.txt:2 b (once)"]);
}

#[test]
fn a_line_or_a_whole_file_can_allow_repeats() {
    let lines = format!("{}\n{}", with(chat(&["user: a"]), "confirm", true.into()), chat(&["user: b"]));
    assert_eq!(Files::new(&[("r.jsonl", &lines)]).cases(), ["r.jsonl:1 a", "r.jsonl:2 b (once)"]);
    let main = "{defaultTest: {confirm: true}, tests: 'file://r.jsonl'}";
    assert_eq!(Files::new(&[("main.yaml", main), ("r.jsonl", &lines)]).cases(), ["r.jsonl:1 a", "r.jsonl:2 b"]);
}

#[test]
fn lines_that_cannot_be_asked_are_skipped_with_a_note() {
    let answered = |answer: Value| json!({"messages": [{"role": "user", "content": "Refund it"}, answer]});
    let files = Files::recorded(&[
        chat(&["user: a"]),
        chat(&["system: other prompt", "user: a", "assistant: b"]),
        with(chat(&["user: Refund it", "tool: ok", "assistant: Done"]), "confirm", true.into()),
        chat(&["user: Refund it", "tool: ok", "user: Thanks"]),
        answered(json!({"role": "assistant", "tool_calls": [{}]})),
        answered(json!({"role": "assistant", "function_call": {"name": "refund"}})),
        answered(json!({"role": "assistant", "content": [{"type": "tool_use"}]})),
        answered(json!({"role": "user", "content": [{"type": "tool_result"}]})),
        json!({"messages": [{"role": "user", "content": [{"text": "See this"}, {"type": "image_url"}]}]}),
        chat(&["system: a"]),
        chat(&["user: a", "assistant: b", "user:  "]),
        chat(&[&format!("user: {}", "a".repeat(17_000))]),
    ]);
    assert_eq!(files.cases(), ["r.jsonl:1 a (once)"]);
    assert_eq!(
        files.notes(),
        [
            "r.jsonl: skipping lines 3, 4, 5, 6, 7 and 1 more, because the last answer called a tool",
            "r.jsonl: skipping line 9, because the user sent more than text",
            "r.jsonl: skipping lines 10, 11, because a message of the user is missing or empty",
            "r.jsonl: skipping line 12, because a message has more than 16 KiB",
            "r.jsonl: skipping line 2, because an earlier line asks the same",
        ]
    );
}

#[test]
fn a_log_of_model_calls_gives_only_questions_that_got_a_text() {
    let logged = |messages: &[&str], response: Value| with(chat(messages), "response", response);
    let reply = |message: Value| json!({"choices": [{"message": message}]});
    let text = || reply(json!({"role": "assistant", "content": "Yes.", "tool_calls": null, "function_call": null}));
    let call =
        reply(json!({"role": "assistant", "content": "I will.", "tool_calls": [{"function": {"name": "cancel"}}]}));
    let files = Files::recorded(&[
        logged(&["user: Boots?"], text()),
        logged(&["user: Socks?"], json!({"role": "assistant", "content": [{"type": "text", "text": "Yes."}]})),
        logged(&["user: Cancel 1"], call.clone()),
        logged(&["user: Cancel 2"], call.to_string().into()),
        logged(&["user: Cancel 3"], json!({"role": "assistant", "content": [{"type": "tool_use"}]})),
        // A router has answered this one, and the agent's call is in the next line.
        logged(&["user: Cancel 4"], text()),
        logged(&["user: Cancel 4", "tool: done"], text()),
        logged(&["user: a chunk"], json!({"data": [{"embedding": [0.5]}]})),
        logged(&["user: Cancel 5"], Value::Null),
        with(logged(&["user: Laces?"], Value::Null), "confirm", true.into()),
    ]);
    assert_eq!(files.cases(), ["r.jsonl:1 Boots? (once)", "r.jsonl:2 Socks? (once)", "r.jsonl:10 Laces?"]);
    assert_eq!(
        files.notes(),
        [
            "r.jsonl: skipping lines 3, 4, 5, 6, 7, because the last answer called a tool",
            "r.jsonl: skipping lines 8, 9, because the record has no answer, so the question may call a tool",
        ]
    );
}

#[test]
fn an_error_has_a_line_and_a_hint_but_no_text_of_a_user() {
    let good = chat(&["user: secret"]);
    let action = chat(&["user: secret", "tool: ok"]);
    let many = String::from_iter((0..100_000).map(|number| format!("secret {number}\n")));
    for (key, text, expected) in [
        ("r.jsonl", format!("{good}\n\n{{\"messages\": [secret"), "r.jsonl:3:1: the line is not valid JSON; write"),
        ("r.jsonl", r#"{"messages": "secret"}"#.to_owned(), "r.jsonl:1:1: messages: expected a list; write"),
        ("r.jsonl", chat(&["user: a", "secret: b"]).to_string(), "r.jsonl:1:1: messages[1].role: expected user,"),
        ("r.jsonl", r#"{"messages": [{"role": "user", "content": {}}]}"#.to_owned(), "messages[0].content: expected"),
        ("r.jsonl", format!("\n{action}"), "r.jsonl:2:1: all lines are skipped; in this line, the last answer"),
        ("r.jsonl", format!("{good}\n{}", with(action.clone(), "required", true.into())), "r.jsonl:2:1: the line has"),
        ("r.jsonl", format!("\n{}", with(good.clone(), "confirm", "yes".into())), "r.jsonl:2:1: [0].confirm: expected"),
        ("q.txt", "s\0e\0".to_owned(), "q.txt:1:1: the line contains a NUL character; save"),
        ("q.txt", "\n".to_owned(), "q.txt:1:1: must have at least one test"),
        ("q.txt", many, "q.txt:501:1: must have at most 500 cases; keep a sample"),
    ] {
        let why = Files::new(&[(key, &text)]).read().unwrap_err();
        assert!(why.contains(expected) && !why.contains("secret"), "{why}");
    }
}

#[test]
fn a_file_without_assertions_gets_one_warning() {
    let mut files = Files::new(&[("q.txt", "a\nb\nc")]);
    assert!(read_config_map(&files.query, &files.config_map, "q.txt").unwrap().1.is_empty());
    files.query.compares_responses = false;
    let (_, warnings) = read_config_map(&files.query, &files.config_map, "q.txt").unwrap();
    assert_eq!(warnings.len(), 1, "{warnings:?}");
}

#[test]
fn a_protocol_without_a_history_gets_each_harmless_first_message_once() {
    let action = chat(&["user: Refund it", "tool: ok", "assistant: Done", "user: Thanks"]);
    let longer = chat(&["user: c", "assistant: d", "user: e"]);
    let lines = [chat(&["user: a", "assistant: b", "user: z"]), chat(&["user: a"]), longer.clone(), action.clone()];
    let mut cases = Files::recorded(&lines).read().unwrap();
    assert_eq!(fit_to_protocol(&mut cases, &ChatProtocol::OpenAi), Ok(None));
    let note = fit_to_protocol(&mut cases, &ChatProtocol::WebSocket).unwrap().unwrap();
    assert!(note.contains("first message of 3 recorded conversations, and skips 2"), "{note}");
    assert_eq!(Vec::from_iter(cases.iter().map(described)), ["r.jsonl:2 a (once)", "r.jsonl:3 c (once)"]);

    let checked = with(longer, "assert", json!([{"type": "contains", "value": "f"}]));
    for (line, expected) in [(checked, "checks its last answer"), (action, "each first answer called a tool")] {
        let why = fit_to_protocol(&mut Files::recorded(&[line]).read().unwrap(), &ChatProtocol::WebSocket).unwrap_err();
        assert!(why.contains(expected), "{why}");
    }
}

#[test]
fn a_verdict_draws_no_recorded_conversation() {
    let files = Files::recorded(&[chat(&["user: a"]), with(chat(&["user: b"]), "confirm", true.into())]);
    let cases = files.read().unwrap();
    assert_eq!(check_draws(&cases), Ok(()));
    assert!(check_draws(&cases[..1]).is_err());
}

#[test]
fn an_edit_of_the_history_changes_the_digest() {
    let digest = |answer| Files::recorded(&[chat(&["user: a", answer, "user: c"])]).read().unwrap()[0].digest();
    assert_ne!(digest("assistant: b"), digest("assistant: d"));
}
