//! Reads the cases of a metric, from its template or from the files of a ConfigMap.

use std::collections::BTreeSet;

use crate::apply::tracked_by;
use crate::syntax::{CheckRule, Diagnostic, MAX_DIAGNOSTICS, Node};
use crate::test_files;
use crate::test_files::lines::LineFile;
use crate::test_files::{TABLES, csv_tests, file_text, has_ending};
use serin_api::analysis::conversation::support::{too_few_to_compare, unproven_tool_calls, unsupported};
use serin_api::analysis::conversation::{ConversationQuery, TestCase, TestSource, TestsError, read_file, read_inline};
use serin_base::ids::TreePath;
use serin_base::object::Object;
use serin_base::text::without_controls;

pub(crate) const NO_JUDGE: &str = "`llm-rubric` needs a judge, and so does `goal`";

pub(crate) const JUDGE_HINT: &str = "add `judge: {providerRef: {name: NAME}}` with a Provider in this namespace";

/// The cases of a metric. `config_map` is the one that it names.
///
/// # Errors
/// The first problem, for a status.
pub fn read_cases(query: &ConversationQuery, config_map: Option<&Object>) -> Result<Vec<TestCase>, String> {
    let mut cases = match (&query.tests, config_map) {
        (TestSource::Inline(tests), _) => supported(query, read_inline("tests", tests))
            .map_err(|errors| format!("invalid {}: {}", errors[0].path, errors[0].why))?,
        (TestSource::ConfigMap { name, .. }, None) => return Err(format!("ConfigMap {name:?} not found")),
        (TestSource::ConfigMap { name, key }, Some(config_map)) => {
            let invalid =
                |found: Vec<Diagnostic>| format!("invalid tests in ConfigMap {name:?}: {}", for_status(&found[0]));
            read_config_map(query, config_map, key).map_err(invalid)?.0
        }
    };
    for turn in cases.iter_mut().flat_map(|case| &mut case.turns) {
        turn.is_compared = query.compares_responses;
    }
    // A live ConfigMap that no source applies may have the questions of real users.
    if config_map.is_some_and(|live| live.uid().is_some() && tracked_by(live).is_none()) {
        cases.iter_mut().for_each(TestCase::hide_message);
    }
    if lacks_judge(query, &cases) { Err(format!("{NO_JUDGE}; {JUDGE_HINT}")) } else { Ok(cases) }
}

/// Real questions are seldom in git, so `serin check` does not show the hints for their files.
fn for_status(found: &Diagnostic) -> String {
    match &found.hint {
        Some(hint) if has_ending(found.file.as_str(), &[".jsonl", ".ndjson", ".txt"]) => {
            format!("{found}; {}", without_controls(hint))
        }
        Some(_) | None => found.to_string(),
    }
}

/// Advice on files that are valid, but may not test what their author intends.
pub fn file_notes(query: &ConversationQuery, config_map: &Object) -> Vec<String> {
    let TestSource::ConfigMap { key, .. } = &query.tests else { return Vec::new() };
    let all_files = String::from_iter(config_map.texts("/data/*")).replace(' ', "");
    let is_used = |variable: &str| all_files.contains(&["{{", &variable.replace(' ', "")].concat());
    let mut notes = Vec::new();
    for file in test_files::read(config_map, key).unwrap_or_default().keys().filter(|file| has_ending(file, &TABLES)) {
        for note in csv_tests::header_notes(&file_text(config_map, file).unwrap_or_default(), is_used) {
            notes.push(format!("{}: {file}:{note}", config_map.key()));
        }
    }
    notes.extend(skipped_lines(query, config_map).iter().map(|note| format!("{}: {note}", config_map.key())));
    notes
}

/// Says which lines of the files are no cases, and why. It quotes nothing, so a status may show it.
pub fn skipped_lines(query: &ConversationQuery, config_map: &Object) -> Vec<String> {
    let TestSource::ConfigMap { key, .. } = &query.tests else { return Vec::new() };
    let files = test_files::read(config_map, key).unwrap_or_default();
    files.keys().filter_map(|key| LineFile::read(config_map, key)?.ok()).flat_map(|file| file.notes()).collect()
}

/// Refuses the cases that the protocol of `query` cannot grade.
fn supported(
    query: &ConversationQuery,
    cases: Result<Vec<TestCase>, Vec<TestsError>>,
) -> Result<Vec<TestCase>, Vec<TestsError>> {
    let cases = cases?;
    let mut errors = unsupported(&cases, query.protocol.as_ref());
    errors.truncate(MAX_DIAGNOSTICS);
    if errors.is_empty() { Ok(cases) } else { Err(errors) }
}

pub(crate) fn lacks_judge(query: &ConversationQuery, cases: &[TestCase]) -> bool {
    query.judge.is_none() && cases.iter().any(TestCase::needs_judge)
}

/// Reads the cases in the file `key`, and the warnings about them. Each diagnostic has the key of
/// its file, and its position in that file.
pub(crate) fn read_config_map(
    query: &ConversationQuery,
    config_map: &Object,
    key: &str,
) -> Result<(Vec<TestCase>, Vec<Diagnostic>), Vec<Diagnostic>> {
    let nodes = test_files::read(config_map, key)?;
    let files = nodes.iter().map(|(key, node)| (key.clone(), node.clone().into_value())).collect();
    let located = |rule, error: TestsError| Diagnostic {
        file: TreePath::new(&error.file),
        ..diagnostic(&nodes[&error.file], rule, error)
    };
    match supported(query, read_file(key, &files)) {
        Ok(cases) => {
            let found = warnings(query, &cases).map(|warning| located(CheckRule::Suspicious, warning)).collect();
            Ok((cases, found))
        }
        Err(errors) => Err(errors.into_iter().map(|error| located(CheckRule::InvalidField, error)).collect()),
    }
}

/// One test can make many cases.
fn warnings(query: &ConversationQuery, cases: &[TestCase]) -> impl Iterator<Item = TestsError> + use<> {
    cases
        .iter()
        .filter_map(|case| case.warning(query))
        .chain(too_few_to_compare(query, cases))
        .chain(unproven_tool_calls(cases))
        .collect::<BTreeSet<_>>()
        .into_iter()
        .take(MAX_DIAGNOSTICS)
}

fn diagnostic(root: &Node, rule: CheckRule, TestsError { path, why, hint, .. }: TestsError) -> Diagnostic {
    Diagnostic { hint, ..root.diagnostic(rule, &path, why) }
}

/// Checks the tests in a template. `path` is that of `query` in the document `root`.
pub(crate) fn check_inline(query: &ConversationQuery, path: &str, root: &Node) -> Vec<Diagnostic> {
    let TestSource::Inline(tests) = &query.tests else { return Vec::new() };
    match supported(query, read_inline(&format!("{path}.tests"), tests)) {
        Ok(cases) if lacks_judge(query, &cases) => {
            vec![root.diagnostic(CheckRule::MissingField, path, NO_JUDGE).hint(JUDGE_HINT)]
        }
        Ok(cases) => warnings(query, &cases).map(|warning| diagnostic(root, CheckRule::Suspicious, warning)).collect(),
        Err(errors) => errors.into_iter().map(|error| diagnostic(root, CheckRule::InvalidField, error)).collect(),
    }
}
