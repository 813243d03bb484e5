//! Files with one test in each line: JSON Lines, which can have recorded conversations, and text
//! with questions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;
use serde_json::{Value, json};

use super::logged_answers::LoggedAnswer;
use super::messages::Recording;
use super::{file_text, has_ending, without_byte_order_mark};
use crate::syntax::{CheckRule, Content, Diagnostic, Node, Position, parse_yaml_1_2};
use serin_api::analysis::conversation::recorded::{USER_QUESTION, UserQuestion};
use serin_api::analysis::conversation::{MAX_CASES, MAX_TEXT_BYTES};
use serin_base::object::Object;
use serin_base::text::some_of;

/// The fields beside `messages` that Serin reads. In an export, others such as `description` and
/// `request` have another meaning, and can contain users' text.
const OWN_FIELDS: [&str; 3] = ["assert", "required", "confirm"];

/// A test has one of these fields, or none but `description`.
const TEST_FIELDS: [&str; 7] = ["turns", "goal", "vars", "assert", "provider", "options", "$ref"];

/// What spreadsheets and people write above a list of questions.
const HEADERS: [&str; 6] = ["question", "message", "prompt", "input", "query", "querie"];

/// A key that only a file of tests has, in YAML or JSON. In a question, words follow the colon.
static TEST_KEY: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(?m)(^|\{)[ \t-]*"?(tests|turns|vars|assert)"?:[ \t]*(\r?$|[\[{#&*"']|file:)"#)
        .expect("a valid pattern")
});

/// Why a line does not become a case.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SkipReason {
    ToolCall,
    NoAnswer,
    Attachment,
    NoText,
    TooLong,
    Duplicate,
    Comment,
}

impl SkipReason {
    fn why(self) -> String {
        match self {
            Self::ToolCall => "the last answer called a tool".to_owned(),
            Self::NoAnswer => "the record has no answer, so the question may call a tool".to_owned(),
            Self::Attachment => "the user sent more than text".to_owned(),
            Self::NoText => "a message of the user is missing or empty".to_owned(),
            Self::TooLong => format!("a message has more than {} KiB", MAX_TEXT_BYTES / 1024),
            Self::Duplicate => "an earlier line asks the same".to_owned(),
            Self::Comment => "it is a comment or a header".to_owned(),
        }
    }

    fn hint(self) -> &'static str {
        match self {
            Self::ToolCall => "if the tool is safe to call again, move the question to a .txt file",
            Self::NoAnswer => {
                "export the answers too, or set `confirm` in a line that is safe to send, or use a .txt file"
            }
            Self::Attachment | Self::NoText => "write the user's text in `content`",
            Self::TooLong => "shorten the message",
            Self::Duplicate => "remove the line",
            Self::Comment => "write one question in each line",
        }
    }
}

/// The tests of a file, and the lines that it skips.
pub(super) struct LineFile<'a> {
    key: &'a str,
    tests: Vec<Node>,
    /// The tests with a [`UserQuestion`], as JSON without their names.
    questions: BTreeSet<String>,
    skipped: BTreeMap<SkipReason, Vec<u32>>,
}

impl<'a> LineFile<'a> {
    /// Reads the file `key`. `None`: it has another format.
    pub(super) fn read(config_map: &Object, key: &'a str) -> Option<Result<Self, Diagnostic>> {
        let text = &*file_text(config_map, key)?;
        let mut file = Self { key, tests: Vec::new(), questions: BTreeSet::new(), skipped: BTreeMap::new() };
        let is_text = has_ending(key, &[".txt"]);
        let read = if has_ending(key, &[".jsonl", ".ndjson"]) || starts_with_record(text) {
            file.add_json_lines(text)
        } else if is_text && !is_yaml(config_map, text) {
            // A carriage return alone also ends a line in some editors.
            let text = text.replace("\r\n", "\n").replace('\r', "\n");
            filled_lines(&text).try_for_each(|(at, line)| file.add_text(at, line))
        } else {
            return None;
        };
        Some(read.map(|()| file))
    }

    /// The list of its tests. Each has the position of its line.
    pub(super) fn into_node(self) -> Result<Node, Diagnostic> {
        if self.tests.is_empty()
            && let Some((reason, lines)) = self.skipped.first_key_value()
        {
            let why = format!("all lines are skipped; in this line, {}", reason.why());
            return Err(error(Position { line: lines[0], column: 1 }, why).hint(reason.hint()));
        }
        Ok(Node { at: Position::START, content: Content::List(self.tests) })
    }

    /// One note for each reason to skip lines.
    pub(super) fn notes(&self) -> Vec<String> {
        let note = |(reason, lines): (&SkipReason, &Vec<u32>)| {
            let noun = if lines.len() == 1 { "line" } else { "lines" };
            format!("{}: skipping {noun} {}, because {}", self.key, some_of(lines), reason.why())
        };
        self.skipped.iter().map(note).collect()
    }

    fn add_text(&mut self, at: Position, line: &str) -> Result<(), Diagnostic> {
        // UTF-16 without a byte order mark can be valid UTF-8.
        if line.contains('\0') {
            return Err(error(at, "the line contains a NUL character").hint("save the file as UTF-8"));
        }
        let line = line.trim();
        let word = line.trim_matches(['"', ':']).to_lowercase();
        let is_header = self.tests.is_empty() && HEADERS.contains(&word.strip_suffix('s').unwrap_or(&word));
        // A question can start with the number of an order, such as `#1043`.
        let is_comment = line.strip_prefix('#').is_some_and(|rest| !rest.starts_with(|it: char| it.is_ascii_digit()));
        if is_header || is_comment {
            return self.skip(at, &json!({}), SkipReason::Comment);
        }
        let question = UserQuestion { message: line.to_owned(), history: Vec::new(), is_recorded: false };
        self.add_question(at, json!({}), &question)
    }

    fn add_json_lines(&mut self, text: &str) -> Result<(), Diagnostic> {
        let lines = filled_lines(text).map(|(at, line)| JsonLine::read(at, line)).collect::<Result<Vec<_>, _>>()?;
        // A log can have several lines for a question, and only one of them shows the call.
        let turns = lines.iter().flat_map(|line| &line.recording).flat_map(|recording| &recording.turns);
        let actions = BTreeSet::from_iter(turns.filter(|turn| turn.has_called_tool).map(|turn| turn.message.clone()));
        for JsonLine { at, value, recording } in lines {
            let Some(mut recording) = recording else {
                self.tests.push(Node::of_value(value, at));
                continue;
            };
            for turn in &mut recording.turns {
                turn.has_called_tool |= actions.contains(&turn.message);
            }
            let test = Value::from_iter(OWN_FIELDS.into_iter().filter_map(|it| Some((it, value.get(it)?.clone()))));
            match last_question(recording, &value) {
                Ok(question) => self.add_question(at, test, &question)?,
                Err(reason) => self.skip(at, &test, reason)?,
            }
        }
        Ok(())
    }

    fn add_question(&mut self, at: Position, mut test: Value, question: &UserQuestion) -> Result<(), Diagnostic> {
        let mut messages = question.history.iter().map(|turn| &turn.message).chain([&question.message]);
        if messages.any(|message| message.len() > MAX_TEXT_BYTES) {
            return self.skip(at, &test, SkipReason::TooLong);
        }
        test[USER_QUESTION] = json!(question);
        if !self.questions.insert(test.to_string()) {
            return self.skip(at, &test, SkipReason::Duplicate);
        }
        if self.questions.len() > MAX_CASES {
            let hint = format!("keep a sample, as `shuf -n {MAX_CASES}` does");
            return Err(error(at, format!("must have at most {MAX_CASES} cases")).hint(hint));
        }
        // The default name is the message, and names reach statuses and commits.
        test["description"] = format!("{}:{}", self.key, at.line).into();
        self.tests.push(Node::of_value(test, at));
        Ok(())
    }

    fn skip(&mut self, at: Position, test: &Value, reason: SkipReason) -> Result<(), Diagnostic> {
        // A note is easy to miss, and the release would pass without the check.
        let has_check = !test["assert"].is_null() || test["required"] == true;
        if has_check && reason != SkipReason::Duplicate {
            let why = format!("the line has `assert` or `required`, but cannot run, because {}", reason.why());
            return Err(error(at, why).hint(reason.hint()));
        }
        self.skipped.entry(reason).or_default().push(at.line);
        Ok(())
    }
}

/// A test or a recorded conversation.
struct JsonLine {
    at: Position,
    value: Value,
    recording: Option<Recording>,
}

impl JsonLine {
    fn read(at: Position, line: &str) -> Result<Self, Diagnostic> {
        let hint = "write each object on one line, as `jq -c` does";
        let value: Value =
            serde_json::from_str(line).map_err(|_| error(at, "the line is not valid JSON").hint(hint))?;
        let Some(messages) = value.get("messages") else {
            if is_export(&value) {
                let hint = r#"convert the export to {"messages": [{"role": "user", "content": "..."}, {"role": "assistant", "content": "..."}]}"#;
                return Err(error(at, "a recorded conversation needs `messages`").hint(hint));
            }
            return Ok(Self { at, value, recording: None });
        };
        let mut recording = Recording::read(messages).map_err(|invalid| error(at, invalid.why).hint(invalid.hint))?;
        if let Some(last) = recording.turns.last_mut() {
            last.has_called_tool |= logged_answer(&value) == LoggedAnswer::ToolCall;
        }
        Ok(Self { at, value, recording: Some(recording) })
    }
}

/// Whether an object has fields, and none that a test needs.
fn is_export(line: &Value) -> bool {
    let names = || line.as_object().into_iter().flat_map(|fields| fields.keys());
    names().any(|name| name != "description") && !names().any(|name| TEST_FIELDS.contains(&name.as_str()))
}

/// The answer in the fields that an export adds to a `record`.
fn logged_answer(record: &Value) -> LoggedAnswer {
    let fields = record.as_object().into_iter().flatten();
    let added = fields.filter(|(name, _)| *name != "messages" && !OWN_FIELDS.contains(&name.as_str()));
    added.map(|(_, field)| LoggedAnswer::in_value(field)).max().unwrap_or(LoggedAnswer::Missing)
}

/// The last message of the user in a `record`, with the turns before it.
fn last_question(recording: Recording, record: &Value) -> Result<UserQuestion, SkipReason> {
    let mut history = recording.turns;
    let last = history.pop().ok_or(SkipReason::NoText)?;
    if last.has_called_tool {
        return Err(SkipReason::ToolCall);
    }
    if recording.has_attachment {
        return Err(SkipReason::Attachment);
    }
    if history.iter().chain([&last]).any(|turn| turn.message.is_empty()) {
        return Err(SkipReason::NoText);
    }
    // A person who has added one of Serin's fields has read the question.
    let is_chosen = OWN_FIELDS.iter().any(|name| record.get(name).is_some());
    if last.answer.is_empty() && !is_chosen && logged_answer(record) == LoggedAnswer::Missing {
        return Err(SkipReason::NoAnswer);
    }
    Ok(UserQuestion { message: last.message, history, is_recorded: true })
}

/// As questions, the lines of a misnamed log would be repeated, including those with an action.
fn starts_with_record(text: &str) -> bool {
    let first = filled_lines(text).next().and_then(|(_, line)| serde_json::from_str::<Value>(line).ok());
    let has_more_objects = filled_lines(text).nth(1).is_some_and(|(_, line)| line.starts_with('{'));
    first.is_some_and(|first| first["messages"].is_array() || first.is_object() && has_more_objects)
}

/// Whether a `.txt` file has tests in YAML, which is how earlier releases read each such file.
fn is_yaml(config_map: &Object, text: &str) -> bool {
    // A syntax error must not turn tests into questions that check nothing.
    if TEST_KEY.is_match(text) {
        return true;
    }
    let names_file = |path: &str| {
        path.starts_with("file://") || path.rsplit('/').next().is_some_and(|key| file_text(config_map, key).is_some())
    };
    match parse_yaml_1_2(text).map(Node::into_value) {
        Ok(Value::Array(items)) => items.iter().all(|item| item.is_object() || item.as_str().is_some_and(names_file)),
        Ok(value) => value.is_null() || value["tests"].is_array() || value["tests"].as_str().is_some_and(names_file),
        Err(_) => false,
    }
}

/// The lines that are not blank. Files that were concatenated can have several byte order marks.
fn filled_lines(text: &str) -> impl Iterator<Item = (Position, &str)> {
    let lines = (1..).zip(text.lines());
    let lines = lines.map(|(line, text)| (Position { line, column: 1 }, without_byte_order_mark(text)));
    lines.filter(|(_, text)| !text.replace('\u{200b}', "").trim().is_empty())
}

fn error(at: Position, why: impl Into<String>) -> Diagnostic {
    Diagnostic::new(at, CheckRule::InvalidField, "", why)
}
