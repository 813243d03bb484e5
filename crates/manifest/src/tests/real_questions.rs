//! Real questions in a text file, and recorded conversations in JSON Lines.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::test_files::cases::read_config_map;
use crate::{read_cases, skipped_lines};
use serin_api::ConversationQuery;
use serin_api::analysis::conversation::recorded::{check_draws, fit_to_protocol};
use serin_api::analysis::conversation::{ChatProtocol, TestCase};
use serin_base::encoding::utf16_files;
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

/// A question, and an answer that shows no call.
fn answered(question: &str) -> Value {
    chat(&[&format!("user: {question}"), "assistant: Yes."])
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
fn comments_and_a_header_are_no_questions() {
    let files = Files::new(&[("q.txt", "# From March\nQuestions:\nBoots?\n#Socks?\ntests: are they free?\nquestion")]);
    assert_eq!(files.cases(), ["q.txt:3 Boots?", "q.txt:5 tests: are they free?", "q.txt:6 question"]);
    assert_eq!(files.notes(), ["q.txt: skipping lines 1, 2, 4, because it is a comment or a header"]);
}

#[test]
fn json_lines_are_read_under_any_name() {
    for key in ["r.ndjson", "r.json", "r.log"] {
        let files = Files::new(&[(key, &format!("{}\n{}", answered("a"), answered("b")))]);
        assert_eq!(files.cases(), [format!("{key}:1 a (once)"), format!("{key}:2 b (once)")]);
    }
}

#[test]
fn a_file_in_utf_16_has_the_same_cases() {
    let recorded = answered("Größe?").to_string();
    for (key, text) in
        [("q.txt", "Größe?"), ("t.yaml", "- vars: {q: Größe?}"), ("t.csv", "question\nGröße?"), ("r.jsonl", &recorded)]
    {
        let mut files = Files::new(&[(key, text)]);
        let expected = files.cases();
        files.config_map.set(&["data"], json!({}));
        for bytes in utf16_files(text) {
            files.config_map.set(&["binaryData", key], STANDARD.encode(bytes));
            assert_eq!(files.cases(), expected);
        }
        files.config_map.set(&["binaryData", key], STANDARD.encode(b"Gr\xf6\xdfe?"));
        assert!(files.read().unwrap_err().contains("save the file as UTF-8"));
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
    let files = Files::recorded(&[export, chat(&["user: f", "developer: x", "user: file://g", "assistant: h"])]);
    assert_eq!(files.cases(), ["r.jsonl:1 a\n\n{{b}} > c | d (once)", "r.jsonl:2 f\n\nfile://g (once)"]);
    assert!(files.read().unwrap()[0].turns[0].request.is_none());

    let misnamed = format!("{}\n{}", answered("a"), answered("b"));
    assert_eq!(Files::new(&[("r.txt", &misnamed)]).cases(), ["r.txt:1 a (once)", "r.txt:2 b (once)"]);
}

#[test]
fn a_line_or_a_whole_file_can_allow_repeats() {
    let lines = format!("{}\n{}", with(answered("a"), "confirm", true.into()), answered("b"));
    assert_eq!(Files::new(&[("r.jsonl", &lines)]).cases(), ["r.jsonl:1 a", "r.jsonl:2 b (once)"]);
    let main = "{defaultTest: {confirm: true}, tests: 'file://r.jsonl'}";
    assert_eq!(Files::new(&[("main.yaml", main), ("r.jsonl", &lines)]).cases(), ["r.jsonl:1 a", "r.jsonl:2 b"]);
}

#[test]
fn lines_that_cannot_be_asked_are_skipped_with_a_note() {
    let replied = |answer: Value| json!({"messages": [{"role": "user", "content": "Refund it"}, answer]});
    let files = Files::recorded(&[
        answered("a"),
        chat(&["system: other prompt", "user: a", "assistant: b"]),
        with(chat(&["user: Refund it", "tool: ok", "assistant: Done"]), "confirm", true.into()),
        chat(&["user: Refund it", "tool: ok", "user: Thanks"]),
        replied(json!({"role": "assistant", "tool_calls": [{}]})),
        replied(json!({"role": "assistant", "function_call": {"name": "refund"}})),
        replied(json!({"role": "assistant", "content": [{"type": "tool_use"}]})),
        replied(json!({"role": "user", "content": [{"type": "tool_result"}]})),
        json!({"messages": [{"role": "user", "content": [{"text": "See this"}, {"type": "image_url"}]}]}),
        chat(&["system: a"]),
        chat(&["user: a", "assistant: b", "user:  "]),
        answered(&"a".repeat(17_000)),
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
        chat(&["user: Cancel 6"]),
    ]);
    assert_eq!(files.cases(), ["r.jsonl:1 Boots? (once)", "r.jsonl:2 Socks? (once)", "r.jsonl:10 Laces?"]);
    assert_eq!(
        files.notes(),
        [
            "r.jsonl: skipping lines 3, 4, 5, 6, 7, because the last answer called a tool",
            "r.jsonl: skipping lines 8, 9, 11, because the record has no answer, so the question may call a tool",
        ]
    );
}

#[test]
fn a_call_is_seen_beside_a_text_in_the_spelling_of_each_vendor() {
    let call = json!({"name": "cancel"});
    for answer in [
        json!({"content": [{"text": "On it."}, {"toolUse": call}]}),
        json!({"content": "On it.", "toolCalls": [call]}),
        json!({"content": "On it.", "toolInvocations": [call]}),
        json!({"content": "On it.", "additional_kwargs": {"tool_calls": [call]}}),
        json!({"content": "redacted", "finish_reason": "tool_calls"}),
        json!({"content": "On it.", "stopReason": "tool_use"}),
        json!({"parts": [{"type": "text", "text": "On it."}, {"type": "tool-cancel"}]}),
    ] {
        let answer = with(answer, "role", "assistant".into());
        let beside = with(chat(&["user: Cancel 1"]), "output", json!({"message": answer}));
        let inside = json!({"messages": [{"role": "user", "content": "Cancel 2"}, answer]});
        let harmless = with(answered("Boots?"), "request", json!({"tools": [call], "parallel_tool_calls": true}));
        let files = Files::recorded(&[beside, inside, harmless]);
        assert_eq!(files.notes(), ["r.jsonl: skipping lines 1, 2, because the last answer called a tool"], "{answer}");
    }
}

#[test]
fn an_error_has_a_line_and_a_hint_but_no_text_of_a_user() {
    let good = answered("secret");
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
        (
            "r.jsonl",
            r#"{"id": 1, "input": "secret"}"#.to_owned(),
            "1:1: a recorded conversation needs `messages`; convert",
        ),
        ("r.txt", "{\"question\": \"secret\"}\n{}".to_owned(), "1:1: a recorded conversation needs `messages`"),
        ("q.txt", "Boots?\ntests:\nSocks?".to_owned(), "Serin reads this file as YAML"),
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
    let action = chat(&["user: Refund it", "tool: ok", "assistant: Done", "user: Thanks", "assistant: Bye"]);
    let longer = chat(&["user: c", "assistant: d", "user: e", "assistant: f"]);
    let lines =
        [chat(&["user: a", "assistant: b", "user: z", "assistant: y"]), answered("a"), longer.clone(), action.clone()];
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
    let files = Files::recorded(&[answered("a"), with(answered("b"), "confirm", true.into())]);
    let cases = files.read().unwrap();
    assert_eq!(check_draws(&cases), Ok(()));
    assert!(check_draws(&cases[..1]).is_err());
}

#[test]
fn an_edit_of_the_history_changes_the_digest() {
    let digest =
        |answer| Files::recorded(&[chat(&["user: a", answer, "user: c", "assistant: e"])]).read().unwrap()[0].digest();
    assert_ne!(digest("assistant: b"), digest("assistant: d"));
}
