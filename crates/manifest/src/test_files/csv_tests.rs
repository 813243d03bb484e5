//! Tests in CSV, as promptfoo reads them: a row is a test, and a column is a variable unless its
//! name begins with `__`.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use csv::{ReaderBuilder, StringRecord};
use regex::Regex;
use serde_json::{Value, json};

use crate::syntax::{CheckRule, Content, Diagnostic, Node, Position, quote};
use serin_api::analysis::conversation::{MAX_ALL_TURNS, QUESTION};
use serin_base::spelling::{did_you_mean, nearest};
use serin_base::text::counted;

/// What separates cells. Spreadsheets use a semicolon in countries with a decimal comma.
const DELIMITERS: [char; 3] = [',', ';', '\t'];

/// The maximum number of columns. A test has at most 50 variables and 20 assertions.
const MAX_COLUMNS: usize = 100;

/// How far below the first row the column names are searched, to explain an error.
const MAX_TITLE_ROWS: usize = 3;

/// The usual names of the only column.
const MESSAGE_COLUMNS: [&str; 5] = [QUESTION, "message", "prompt", "query", "input"];

const SPECIAL_COLUMNS: [&str; 9] = [
    "__expected",
    "__description",
    "__threshold",
    "__required",
    "__confirm",
    "__metric",
    "__prefix",
    "__suffix",
    "__providerOutput",
];

/// The beginnings of all types of promptfoo. A cell with another beginning is the text of `equals`,
/// so a type that Serin lacks must be known here to be refused.
const TYPES: &str = "agent-rubric|answer-relevance|bleu|classifier|i?contains(?:-all|-any)?|contains-(?:html|json|sql|xml)|\
    context-(?:faithfulness|recall|relevance)|conversation-relevance|cost|equals|factuality|finish-reason|g-eval|gleu|\
    guardrails|is-(?:html|json|refusal|sql|xml|valid-[a-z-]+-call)|javascript|latency|levenshtein|llm-rubric|pi|meteor|\
    model-graded-[a-z]+|moderation|perplexity(?:-score)?|python|regex|rouge-n|ruby|similar|starts-with|tool-call-f1|\
    skill-used|trajectory:[a-z-]+|trace-[a-z-]+|search-rubric|webhook|word-count";

/// `type(threshold):value`.
static ASSERTION: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(&format!(r"(?s)^((?:not-)?(?:{TYPES}))(?:\(([0-9]+(?:\.[0-9]+)?)\))?(?::(.*))?$"))
        .expect("a valid pattern")
});

/// The name of the column with the threshold of an assertion, with the number of that assertion.
static THRESHOLD_COLUMN: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("^__config:__expected([1-9][0-9]?)?:threshold$").expect("a valid pattern"));

/// Reads a file as a list of tests. Each has the position of its row.
pub(super) fn parse(file: &str) -> Result<Node, Diagnostic> {
    let mut rows = rows(file)?.into_iter();
    let Some((at, header)) = rows.next() else { return Ok(Node::of_value(json!([]), Position::START)) };
    if let Some((below, _)) = rows.as_slice().iter().take(MAX_TITLE_ROWS).find(|(_, row)| is_title(&header, row)) {
        let why = format!(
            "the first row is a title, and the column names are {} below it",
            counted(below.line - at.line, "line")
        );
        return Err(error(at, why).hint("delete the rows above the column names"));
    }
    let names = Vec::from_iter(header.iter().map(column_name));
    let names = Vec::from_iter(names.iter().map(String::as_str));
    check_columns(at, &names)?;
    let test = |(at, row): (Position, StringRecord)| {
        if row.len() != names.len() {
            let why = format!("the row has {} cells, and the first row has {}", row.len(), names.len());
            return Err(error(at, why).hint("put a cell with a comma in double quotes"));
        }
        read_test(names.iter().copied().zip(&row)).map(|test| Node::of_value(test, at)).map_err(|why| error(at, why))
    };
    Ok(Node { at, content: Content::List(rows.map(test).collect::<Result<_, _>>()?) })
}

/// Finds the cells in the first row that become unused variables by mistake. Each note starts with
/// its line number.
pub(super) fn header_notes(file: &str, is_used: impl Fn(&str) -> bool) -> Vec<String> {
    let Some((Position { line, .. }, header)) = rows(file).unwrap_or_default().into_iter().next() else {
        return Vec::new();
    };
    let mut notes = Vec::new();
    for name in header.iter().map(str::trim).filter(|name| !is_used(name)) {
        let lower = name.to_lowercase();
        let special =
            ["expected", "required", "confirm", "threshold"].into_iter().find(|start| lower.starts_with(start));
        if header.len() == 1 {
            let is_identifier = name.chars().all(|letter| letter.is_ascii_lowercase() || letter == '_');
            if !is_identifier && !MESSAGE_COLUMNS.iter().any(|word| lower.trim_end_matches('s') == *word) {
                notes.push(format!(
                    "{line}: the first row {} is read as the header, and is not asked; if it is a question, add the line `{QUESTION}` above it",
                    quote(name)
                ));
            }
        } else if let Some(special) = special {
            notes.push(format!("{line}: the column {} checks nothing; did you mean `__{special}`?", quote(name)));
        }
    }
    notes
}

/// The name of a column. Special names are accepted in any letter case.
fn column_name(cell: &str) -> String {
    let (name, lower) = (cell.trim(), cell.trim().to_lowercase());
    let is_special =
        lower.starts_with("__expected") || SPECIAL_COLUMNS.contains(&&*lower) || THRESHOLD_COLUMN.is_match(&lower);
    if is_special { lower } else { name.to_owned() }
}

/// Whether a `later` row has the column names instead of the `first`.
fn is_title(first: &StringRecord, later: &StringRecord) -> bool {
    // A title does not show the delimiter.
    let [first, later] = [first, later].map(|row| {
        Vec::from_iter(row.iter().flat_map(|cell| cell.split(DELIMITERS)).map(column_name).filter(|it| !it.is_empty()))
    });
    let has_assertions = |row: &[String]| row.iter().any(|name| name.starts_with("__expected"));
    let has_question = |row: &[String]| row.iter().any(|name| name.eq_ignore_ascii_case(QUESTION));
    let is_header = has_assertions(&later) || first.len() == 1 && later.len() > 1 && has_question(&later);
    is_header && !has_assertions(&first) && !has_question(&first)
}

fn error(at: Position, why: impl Into<String>) -> Diagnostic {
    Diagnostic::new(at, CheckRule::InvalidField, "", why)
}

/// The rows that are not empty, with their positions.
fn rows(file: &str) -> Result<Vec<(Position, StringRecord)>, Diagnostic> {
    let first = file.lines().find(|line| !line.trim().is_empty()).unwrap_or_default();
    let delimiter = DELIMITERS.into_iter().find(|it| first.contains(*it)).unwrap_or(DELIMITERS[0]);
    // The library lets an open quote take the rest of the file, and drops one within a cell.
    let cell = format!(r#"(?:"(?:[^"]|"")*"|[^"{delimiter}][^{delimiter}]*)?"#);
    let well_quoted = Regex::new(&format!("^{cell}(?:{delimiter}{cell})*$")).expect("a valid pattern");
    let mut reader =
        ReaderBuilder::new().has_headers(false).flexible(true).delimiter(delimiter as u8).from_reader(file.as_bytes());
    let (mut rows, mut row, mut start, mut line) = (Vec::new(), StringRecord::new(), 0, 1);
    let breaks = |text: &str| u32::try_from(text.matches('\n').count()).unwrap_or(u32::MAX);
    while reader.read_record(&mut row).map_err(|why| error(Position { line, column: 1 }, why.to_string()))? {
        let end = usize::try_from(reader.position().byte()).unwrap_or(file.len());
        let text = file.get(start..end).unwrap_or_default();
        let written = text.trim_start_matches(['\r', '\n']);
        let at = Position { line: line + breaks(text) - breaks(written), column: 1 };
        (start, line) = (end, line + breaks(text));
        if !well_quoted.is_match(written.trim_end_matches(['\r', '\n'])) {
            let hint = "put the whole cell in double quotes, and write each one within it twice";
            return Err(error(at, "a cell begins with a double quote, and does not end with one").hint(hint));
        }
        if rows.len() > MAX_ALL_TURNS || row.len() > MAX_COLUMNS {
            return Err(error(at, format!("must have at most {MAX_ALL_TURNS} tests and {MAX_COLUMNS} columns")));
        }
        // Excel can name the delimiter in the first line.
        let names_delimiter = rows.is_empty() && written.trim_end() == format!("sep={delimiter}").trim_end();
        if !names_delimiter && row.iter().any(|cell| !cell.trim().is_empty()) {
            rows.push((at, row.clone()));
        }
    }
    Ok(rows)
}

/// Refuses the names with which a column of assertions would be lost.
fn check_columns(at: Position, names: &[&str]) -> Result<(), Diagnostic> {
    let mut seen = BTreeSet::new();
    for name in names.iter().filter(|name| !name.is_empty()) {
        if !seen.insert(name) {
            return Err(
                error(at, format!("duplicate column {}", quote(name))).hint("number them: __expected1, __expected2")
            );
        }
        let is_special =
            SPECIAL_COLUMNS.contains(name) || name.starts_with("__expected") || name.starts_with("__metadata");
        let is_meant = name.starts_with("__") || name.to_lowercase().starts_with("_expected");
        if is_meant && !is_special && !THRESHOLD_COLUMN.is_match(name) {
            let hint = did_you_mean(name, SPECIAL_COLUMNS)
                .unwrap_or_else(|| format!("supported: {}", SPECIAL_COLUMNS.join(", ")));
            return Err(error(at, format!("unsupported column {}", quote(name))).hint(hint));
        }
    }
    Ok(())
}

/// The test of a row, from its cells with the names of their columns.
fn read_test<'a>(cells: impl Iterator<Item = (&'a str, &'a str)>) -> Result<Value, String> {
    let (mut test, mut assertions, mut thresholds) = (json!({"vars": {}}), Vec::new(), Vec::new());
    for (name, cell) in cells {
        let number = || {
            cell.trim()
                .parse::<f64>()
                .ok()
                .filter(|it| it.is_finite())
                .ok_or_else(|| format!("{name} must be a number"))
        };
        match name {
            _ if !name.is_empty() && !name.starts_with("__") => test["vars"][name] = cell.into(),
            _ if cell.trim().is_empty() => {}
            "" => return Err(format!("the column of {} has no name", quote(cell))),
            "__description" | "__providerOutput" => test[&name[2..]] = cell.into(),
            "__prefix" | "__suffix" => test["options"][&name[2..]] = cell.into(),
            "__threshold" => test["threshold"] = number()?.into(),
            "__required" | "__confirm" => {
                let flag = cell.trim().to_lowercase().parse::<bool>();
                test[&name[2..]] = flag.map_err(|_| format!("{name} must be true or false"))?.into();
            }
            "__metadata:conversationId" => test["metadata"]["conversationId"] = cell.into(),
            _ if name.starts_with("__expected") => assertions.push(read_assertion(cell.trim())?),
            _ => {
                if let Some(found) = THRESHOLD_COLUMN.captures(name) {
                    thresholds
                        .push((found.get(1).and_then(|it| it.as_str().parse().ok()).unwrap_or(1_usize), number()?));
                }
            }
        }
    }
    for (number, threshold) in thresholds {
        assertions.get_mut(number - 1).into_iter().for_each(|assertion| assertion["threshold"] = threshold.into());
    }
    test["assert"] = assertions.into();
    Ok(test)
}

fn read_assertion(cell: &str) -> Result<Value, String> {
    let other_names =
        [("grade:", "llm-rubric"), ("llm-rubric:", "llm-rubric"), ("fn:", "javascript"), ("eval:", "javascript")];
    if let Some((kind, value)) = other_names.iter().find_map(|(start, kind)| Some((kind, cell.strip_prefix(start)?))) {
        return Ok(json!({"type": kind, "value": value}));
    }
    let Some(found) = ASSERTION.captures(cell) else {
        return match cell.split_once(':').filter(|(start, _)| looks_like_type(start)) {
            Some((start, _)) => {
                Err(format!("unknown assertion {}; for this text as the answer, write `equals:` first", quote(start)))
            }
            None => Ok(json!({"type": "equals", "value": cell})),
        };
    };
    let (kind, value) = (&found[1], found.get(3).map(|value| value.as_str().trim()));
    let threshold = found.get(2).and_then(|number| number.as_str().parse::<f64>().ok());
    if threshold.is_some() && kind.ends_with("llm-rubric") {
        return Err("promptfoo ignores this threshold; write it in a column __config:__expected:threshold".to_owned());
    }
    let list = value.filter(|value| (kind.ends_with("-all") || kind.ends_with("-any")) && !value.contains('"'));
    let list = list.map(|list| Value::from_iter(list.split(',').map(str::trim).filter(|item| !item.is_empty())));
    Ok(json!({"type": kind, "value": list.unwrap_or_else(|| value.into()), "threshold": threshold}))
}

/// Whether the start of a cell is most likely a misspelt type. As `equals`, it would always fail.
fn looks_like_type(start: &str) -> bool {
    let common =
        ["contains", "icontains", "contains-all", "contains-any", "equals", "llm-rubric", "starts-with", "tool-used"];
    start.starts_with("not-") || common.contains(&start) || nearest(start, common).is_some()
}
