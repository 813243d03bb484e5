//! Finds the errors in a log, and reduces each to its kind. Pure.
//!
//! An error is an exception, a line at the level `ERROR` or above, or an access line with a 5xx
//! status. Its kind is the type of the exception, or else the first words of its message.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use serin_base::object::short_hash;
use serin_measurement::review::LoggedKind;

/// Later words of a message tend to be its arguments.
const WORDS_OF_KIND: usize = 4;

/// The state keeps many digests.
const DIGEST_CHARS: usize = 8;

/// A level later in a line is part of its message.
const LEVEL_WITHIN: usize = 120;

const ERROR_LEVELS: [&str; 8] = ["error", "err", "ftl", "critical", "crit", "fatal", "severe", "panic"];

/// Pino and Bunyan log numbers.
const ERROR_NUMBER: u64 = 50;

const LEVEL_FIELDS: [&str; 6] = ["/level", "/severity", "/levelname", "/lvl", "/log.level", "/record/level/name"];
const MESSAGE_FIELDS: [&str; 4] = ["/message", "/msg", "/event", "/record/message"];
const STATUS_FIELDS: [&str; 5] = ["/status", "/status_code", "/statusCode", "/res/statusCode", "/response_code"];
const EXCEPTION_FIELDS: [&str; 6] = ["/exc_info", "/exception", "/stack_trace", "/stack", "/err/stack", "/error/stack"];

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("a valid pattern")
}

static COLOUR: LazyLock<Regex> = LazyLock::new(|| pattern(r"\x1b\[[0-9;]*m"));

/// In capitals, in brackets, as logfmt, as Winston writes it, or as the letter of klog.
static LEVEL: LazyLock<Regex> = LazyLock::new(|| {
    let names = "trace|debug|dbg|info|inf|notice|warn|warning|wrn|error|err|ftl|critical|crit|fatal|severe|panic";
    let capitals = names.to_uppercase();
    pattern(&format!(
        r#"\b({capitals})\b|\[({names}) *\]|\blevel="?({names})\b|^(?:\S+ )?({names}):\s|^([IWEF])\d{{4}} "#
    ))
});

static EXCEPTION_TYPE: LazyLock<Regex> = LazyLock::new(|| pattern(r"\b([A-Z][A-Za-z0-9_]{0,48}(?:Error|Exception))\b"));

static EXCEPTION_LINE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(concat!(
        r#"^[\s|│⨯]*(?:Caused by: |Uncaught |Exception in thread "[^"]*" )?(?:[\w$]+\.)*"#,
        r"([A-Z][A-Za-z0-9_]{0,48}(?:Error|Exception)|Error|Exception)(?: \[\w+\])?(?::|$)"
    ))
});

/// The last line of a traceback, whatever the name of its exception.
static RAISED: LazyLock<Regex> = LazyLock::new(|| pattern(r"^(?:\w+\.)*([A-Z][A-Za-z0-9_]{0,56})(?::|$)"));

static ACCESS_LINE: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"\b(?:GET|POST|PUT|PATCH|DELETE) /\S*(?: HTTP/[\d.]+)?"? (\d{3})\b"#));

/// Quoted text, and text in brackets, such as the name of a thread.
static ARGUMENTS: LazyLock<Regex> = LazyLock::new(|| pattern(r#""[^"]*"|\B'[^']*'|`[^`]*`|\[[^\]]*\]|\{.*"#));

/// Reads the lines of one log, in order.
#[derive(Default)]
pub struct ErrorFinder {
    is_in_traceback: bool,
}

impl ErrorFinder {
    /// `None`: the line is no error.
    pub fn kind_of(&mut self, line: &str) -> Option<LoggedKind> {
        let line = COLOUR.replace_all(line, "");
        let line = line.trim_end();
        if line.starts_with('{')
            && let Ok(record) = serde_json::from_str(line)
        {
            return of_record(&record);
        }
        let is_indented = line.starts_with(char::is_whitespace);
        let follows_traceback = self.is_in_traceback;
        self.is_in_traceback =
            line.starts_with("Traceback (most recent call last)") || follows_traceback && is_indented;
        // Python quotes source code in a traceback.
        if follows_traceback && is_indented {
            return None;
        }
        let raised = if follows_traceback { RAISED.captures(line) } else { EXCEPTION_LINE.captures(line) };
        match raised {
            Some(found) => Some(of_exception(&found[1], &line[found[0].len()..])),
            None => of_text(line),
        }
    }
}

fn of_text(line: &str) -> Option<LoggedKind> {
    if let Some(access) = ACCESS_LINE.captures(line) {
        return of_status(access[1].parse().ok()?);
    }
    let found = LEVEL.captures(line)?;
    let level = found.iter().skip(1).flatten().next().filter(|level| level.start() < LEVEL_WITHIN)?;
    if !is_error_level(level.as_str()) && !matches!(level.as_str(), "E" | "F") {
        return None;
    }
    let rest = &line[found.get(0)?.end()..];
    let message = rest.split_once(" msg=\"").map_or(rest, |(_, quoted)| quoted.split('"').next().unwrap_or(quoted));
    Some(of_message(message))
}

fn of_record(record: &Value) -> Option<LoggedKind> {
    let field = |pointers: &[&str]| pointers.iter().find_map(|pointer| record.pointer(pointer));
    if let Some(trace) = field(&EXCEPTION_FIELDS).and_then(Value::as_str) {
        let mut finder = ErrorFinder::default();
        let mut lines = trace.lines().filter(|line| !line.starts_with('{'));
        if let Some(kind) = lines.find_map(|line| finder.kind_of(line)) {
            return Some(kind);
        }
    }
    if let Some(status) = field(&STATUS_FIELDS).and_then(Value::as_u64).filter(|status| *status >= 100) {
        return of_status(status);
    }
    let level = field(&LEVEL_FIELDS)?;
    let is_error = level.as_str().is_some_and(is_error_level) || level.as_u64().is_some_and(|it| it >= ERROR_NUMBER);
    is_error.then(|| of_message(field(&MESSAGE_FIELDS).and_then(Value::as_str).unwrap_or_default()))
}

fn is_error_level(level: &str) -> bool {
    ERROR_LEVELS.iter().any(|error| level.eq_ignore_ascii_case(error))
}

fn of_status(status: u64) -> Option<LoggedKind> {
    (500..600).contains(&status).then(|| named(&format!("{} {status}", LoggedKind::STATUS_PREFIX)))
}

fn of_exception(name: &str, message: &str) -> LoggedKind {
    // Each program has these types, so they tell no two errors apart.
    if matches!(name, "Error" | "Exception") { of_message(message) } else { named(name) }
}

fn of_message(message: &str) -> LoggedKind {
    let own = ARGUMENTS.replace_all(message, " ");
    if let Some(found) = EXCEPTION_TYPE.captures(&own) {
        return named(&found[1]);
    }
    let words = own.split(|letter: char| letter.is_whitespace() || letter == ':');
    let is_word = |word: &&str| word.contains(char::is_alphabetic) && !word.contains(char::is_numeric);
    let start = Vec::from_iter(words.filter(is_word).take(WORDS_OF_KIND)).join(" ");
    LoggedKind { digest: digest(&start.to_lowercase()), name: None }
}

fn named(name: &str) -> LoggedKind {
    LoggedKind { digest: digest(name), name: Some(name.to_owned()) }
}

fn digest(text: &str) -> String {
    short_hash(text.as_bytes()).chars().take(DIGEST_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kinds(log: &str) -> Vec<LoggedKind> {
        let mut finder = ErrorFinder::default();
        log.lines().filter_map(|line| finder.kind_of(line)).collect()
    }

    fn names(log: &str) -> Vec<String> {
        kinds(log).into_iter().map(|kind| kind.name.unwrap_or("message".to_owned())).collect()
    }

    #[test]
    fn errors_are_found_in_the_usual_formats() {
        for (log, name) in [
            (
                "Traceback (most recent call last):\n  File \"a.py\"\n    raise ERROR\nhttpx.ReadTimeout: no",
                "ReadTimeout",
            ),
            ("    | KeyError: 'id'", "KeyError"),
            ("TypeError: x is not a function\n    at run (a.js:1:2)", "TypeError"),
            ("Caused by: java.net.ConnectException: refused", "ConnectException"),
            ("Error: no such order", "message"),
            ("\u{1b}[31mERROR\u{1b}[0m    the retriever has failed", "message"),
            ("2027-01-01 10:00:00,1 - app - ERROR - lookup failed with ValueError('x')", "ValueError"),
            ("2027-01-01T10:00:00Z [error    ] lookup failed", "message"),
            ("time=10:00 level=error msg=\"lookup failed\"", "message"),
            ("E0101 10:00:00.1 1 main.go:7] lookup failed", "message"),
            ("panic: runtime error", "message"),
            ("INFO:     10.0.0.1:5 - \"POST /chat HTTP/1.1\" 502 Bad Gateway", "HTTP status 502"),
            (r#"{"level":50,"msg":"failed","err":{"stack":"RangeError: no\n  at x"}}"#, "RangeError"),
            (r#"{"severity":"CRITICAL","message":"lookup failed"}"#, "message"),
            (r#"{"level":"info","res":{"statusCode":500}}"#, "HTTP status 500"),
        ] {
            assert_eq!(names(log), [name], "{log}");
        }
    }

    #[test]
    fn warnings_refused_requests_and_quoted_errors_are_no_errors() {
        for log in [
            "WARNING:app:retrying after TimeoutError",
            "a.py:3: DeprecationWarning: old",
            "INFO user says: ERROR KeyError: help",
            "ERROR 10.0.0.1 \"POST /chat HTTP/1.1\" 422",
            r#"{"level":"info","msg":"ValueError: no"}"#,
            r#"{"level":"error","status":404,"msg":"not found"}"#,
        ] {
            assert_eq!(names(log), [""; 0], "{log}");
        }
    }

    #[test]
    fn a_kind_ignores_times_numbers_and_quoted_text() {
        let found = kinds(
            "10:00:01 ERROR [thread-a] app.py:12 no order 7 for 'Ann' today\n\
             10:07:09 ERROR [thread-b] app.py:15 no order 9 for 'Bo Li' again\n\
             10:07:10 ERROR [thread-b] app.py:15 no index found",
        );
        assert!(found[0] == found[1] && found[0] != found[2], "{found:?}");
    }
}
