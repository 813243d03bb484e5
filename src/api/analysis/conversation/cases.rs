//! Reads tests. A test has `turns`, or it is one of promptfoo: `vars` fill the `prompts` of its
//! file, and tests with the same `metadata.conversationId` are the turns of one case.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::assertion::{Assertion, Grade, read_transform};
use super::field::{MAX_QUOTED, TestField, TestsError};
use super::variables::{TestVariables, within_limit};
use super::{Answer, ConversationQuery, REASONING_TAGS, file_options};
use crate::text::{one_line, shorten};

// Each message and each rubric costs money.
const MAX_CASES: usize = 500;
const MAX_TURNS: usize = 20;
pub(crate) const MAX_ALL_TURNS: usize = 2000;
const MAX_ASSERTIONS: usize = 20;
const MAX_ALL_ASSERTIONS: usize = 5000;

/// The size of all messages and values. Variables and references can repeat a long text.
pub(crate) const MAX_ALL_BYTES: usize = 2 << 20;

/// Reading ends after so many errors.
const MAX_ERRORS: usize = 50;

/// The fields of a file. Those after the first three change no test. `providers` and `targets` can
/// have keys, and are never quoted.
const FILE_FIELDS: [&str; 19] = [
    "tests",
    "prompts",
    "defaultTest",
    "assertionTemplates",
    "definitions",
    "description",
    "providers",
    "targets",
    "env",
    "tags",
    "metadata",
    "outputPath",
    "sharing",
    "evaluateOptions",
    "commandLineOptions",
    "derivedMetrics",
    "tracing",
    "writeLatestResults",
    "$schema",
];

const TEST_FIELDS: [&str; 8] =
    ["description", "vars", "assert", "threshold", "options", "metadata", "required", "confirm"];

/// One conversation with a new session.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TestCase {
    /// One line that no other case has.
    pub(crate) name: String,
    pub(crate) turns: Vec<TestTurn>,
    /// Whether its failure fails the metric, whatever the other cases do.
    pub(crate) is_required: bool,
    /// `confirm` of the case.
    confirm: Option<bool>,
    /// The variable or metadata `kind`, by which losses are counted.
    pub(crate) kind: Option<String>,
    /// The warning if no turn has an assertion, at the first test of the case.
    unchecked: TestsError,
}

/// A message, and what its answer has to meet.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct TestTurn {
    pub(crate) message: String,
    pub(crate) assertions: Vec<Assertion>,
    /// If set, the mean of the scores by weight decides.
    threshold: Option<f64>,
    /// Whether the answer begins with the `reasoning_content` of a chat completion.
    pub(crate) shows_thinking: bool,
    /// Whether an assertion looks for a tag such as `<think>`, so that the answer must keep it.
    pub(crate) names_tags: bool,
    /// The warning for assertions that are indented too far.
    misplaced: Option<TestsError>,
}

impl TestCase {
    /// A warning if the case accepts more answers than its author probably intends.
    pub(crate) fn warning(&self, query: &ConversationQuery) -> Option<TestsError> {
        let is_checked = query.is_pairwise()
            || self.turns.iter().flat_map(|turn| &turn.assertions).any(|assertion| assertion.weight > 0.0);
        let misplaced = self.turns.iter().find_map(|turn| turn.misplaced.clone());
        if self.confirm == Some(true) && !query.confirms() {
            let why = "`confirm: true` has no effect on a single case".to_owned();
            return Some(self.remark(why).hint("set it in `conversation`"));
        }
        misplaced.or_else(|| (!is_checked).then(|| self.unchecked.clone()))
    }

    pub(crate) fn may_repeat(&self) -> bool {
        self.confirm != Some(false)
    }

    /// A warning at the first test of the case.
    pub(super) fn remark(&self, why: String) -> TestsError {
        TestsError { why, ..self.unchecked.clone() }
    }

    pub(crate) fn needs_prices(&self) -> bool {
        self.turns.iter().any(TestTurn::needs_prices)
    }

    /// Whether it runs even if a comparison needs no more cases.
    pub(crate) fn always_runs(&self) -> bool {
        self.is_required || self.turns.iter().any(|turn| !turn.assertions.is_empty())
    }

    /// Whether an assertion would fail the error message of an app.
    pub(crate) fn expects_particular_text(&self) -> bool {
        let apology = Answer::from("Something went wrong, please try again.".to_owned());
        let assertions = self.turns.iter().flat_map(|turn| &turn.assertions);
        assertions
            .filter(|assertion| assertion.is_about_text() && !assertion.expects_json())
            .any(|assertion| assertion.grade(&apology, None).is_ok_and(|grade| !grade.passed))
    }

    pub(crate) fn needs_judge(&self) -> bool {
        self.turns.iter().flat_map(|turn| &turn.assertions).any(|assertion| assertion.rubric().is_some())
    }
}

impl TestTurn {
    /// A turn without assertions.
    pub(crate) fn saying(message: &str) -> Self {
        Self { message: message.to_owned(), ..Self::default() }
    }

    /// Whether it requires a tool call, and says nothing about the text.
    pub(crate) fn expects_only_calls(&self) -> bool {
        self.assertions.iter().any(Assertion::expects_a_call) && !self.assertions.iter().any(Assertion::is_about_text)
    }

    pub(crate) fn forbids_text(&self) -> bool {
        self.assertions.iter().any(Assertion::forbids_text)
    }

    /// Whether the agent's output is data for a program, not text for a user.
    pub(crate) fn expects_json(&self) -> bool {
        self.assertions.iter().any(Assertion::expects_json)
    }

    pub(crate) fn needs_prices(&self) -> bool {
        self.assertions.iter().any(Assertion::is_about_cost)
    }

    /// The index of the assertion that makes the turn fail. `grades` has one for each.
    pub(crate) fn failed_assertion(&self, grades: &[Grade]) -> Option<usize> {
        let first = grades.iter().position(|grade| !grade.passed);
        let Some(threshold) = self.threshold.filter(|threshold| *threshold > 0.0) else { return first };
        let weighted = || self.assertions.iter().map(|assertion| assertion.weight).zip(grades);
        let total: f64 = weighted().map(|(weight, _)| weight).sum();
        let is_met = weighted().map(|(weight, grade)| weight * grade.score).sum::<f64>() / total >= threshold;
        let imperfect = weighted().position(|(weight, grade)| weight > 0.0 && grade.score < 1.0);
        first.or(imperfect).filter(|_| !is_met)
    }
}

/// Reads `tests` of a template, which is the field `path`.
pub(crate) fn read_inline(path: &str, tests: &Value) -> Result<Vec<TestCase>, Vec<TestsError>> {
    let (list, none) = (TestField::new("", path, tests), TestField::new("", path, &Value::Null));
    let tests = list.items().map_err(|error| vec![error])?;
    CaseReader::new(none, Vec::new()).read(&list, &tests)
}

/// The other files whose tests a file includes.
pub(crate) fn included_files(file: &Value) -> BTreeSet<&str> {
    let tests = file.get("tests").unwrap_or(file);
    let items = tests.as_array().map_or(std::slice::from_ref(tests), Vec::as_slice);
    items.iter().filter_map(included_file).collect()
}

/// A ConfigMap has no directories, so only the name of the file counts.
fn included_file(item: &Value) -> Option<&str> {
    item.as_str()?.rsplit('/').next()
}

/// Reads the file `name`: a list of tests, or a configuration of promptfoo. `files` has it, and
/// those of [`included_files`] that exist.
pub(crate) fn read_file(name: &str, files: &BTreeMap<String, Value>) -> Result<Vec<TestCase>, Vec<TestsError>> {
    let root = TestField::new(name, "", files.get(name).unwrap_or(&Value::Null));
    let outline = || {
        let list = if root.value.is_array() { root.clone() } else { root.only(&FILE_FIELDS).and(root.get("tests"))? };
        let mut tests = Vec::new();
        for item in list.one_or_more()? {
            match included_file(item.value).map(|name| files.get_key_value(name)) {
                None => tests.push(item),
                Some(Some((name, file))) => tests.extend(TestField::new(name, "", file).items()?),
                Some(None) => {
                    let hint = "add it to the same ConfigMap, as YAML, JSON or CSV with a list of tests";
                    return Err(item.error("file not found").hint(hint));
                }
            }
            if tests.len() > MAX_ALL_TURNS {
                return Err(too_many(&list, MAX_ALL_TURNS, "messages"));
            }
        }
        let default = root.get("defaultTest")?;
        default.only(&TEST_FIELDS)?;
        file_options::check(&root)?;
        let reader = CaseReader::new(default, root.get("prompts")?.one_or_more()?);
        Ok((CaseReader { shows_thinking: file_options::shows_thinking(root.value), ..reader }, list, tests))
    };
    let (reader, list, tests) = outline().map_err(|error| vec![error])?;
    reader.read(&list, &tests)
}

struct CaseReader<'a> {
    /// `defaultTest`.
    default: TestField<'a>,
    prompts: Vec<TestField<'a>>,
    shows_thinking: bool,
    cases: Vec<TestCase>,
    /// The index of the case, by `conversationId` and the index of the prompt.
    conversations: BTreeMap<(String, usize), usize>,
    turns: usize,
    assertions: usize,
    bytes: usize,
}

impl<'a> CaseReader<'a> {
    fn new(default: TestField<'a>, prompts: Vec<TestField<'a>>) -> Self {
        Self {
            default,
            prompts,
            shows_thinking: false,
            cases: Vec::new(),
            conversations: BTreeMap::new(),
            turns: 0,
            assertions: 0,
            bytes: 0,
        }
    }

    /// Reads `tests`, which come from `list`.
    fn read(mut self, list: &TestField<'a>, tests: &[TestField<'a>]) -> Result<Vec<TestCase>, Vec<TestsError>> {
        // An error in `defaultTest` is one of each test.
        let mut errors = BTreeSet::new();
        for test in tests {
            let result = if test.value.get("turns").is_some() { self.with_turns(test) } else { self.with_vars(test) };
            errors.extend(result.err());
            if errors.len() >= MAX_ERRORS || self.exceeded_limit().is_some() {
                break;
            }
        }
        errors.extend(self.exceeded_limit().map(|(limit, what)| too_many(list, limit, what)));
        errors.extend(tests.is_empty().then(|| list.error("must have at least one test")));
        if errors.is_empty() { Ok(self.cases) } else { Err(errors.into_iter().collect()) }
    }

    fn exceeded_limit(&self) -> Option<(usize, &'static str)> {
        let limits = [
            (self.cases.len(), MAX_CASES, "cases"),
            (self.turns, MAX_ALL_TURNS, "messages"),
            (self.assertions, MAX_ALL_ASSERTIONS, "assertions"),
            (self.bytes, MAX_ALL_BYTES, "bytes of messages and values"),
        ];
        limits.into_iter().find(|(used, limit, _)| used > limit).map(|(_, limit, what)| (limit, what))
    }

    fn with_turns(&mut self, test: &TestField<'a>) -> Result<(), TestsError> {
        test.only(&["description", "turns", "metadata", "required", "confirm"])?;
        let (list, literal) = (test.get("turns")?, TestVariables::default());
        let fields = list.items()?;
        if !(1..=MAX_TURNS).contains(&fields.len()) {
            return Err(list.error(format!("must have from 1 to {MAX_TURNS} turns")));
        }
        let mut turns = Vec::new();
        for turn in &fields {
            turn.only(&["message", "assert", "threshold"])?;
            let field = turn.get("message")?;
            // The input of a function.
            let json = field.value.is_object().then(|| within_limit(&field, field.value.to_string()));
            turns.push(self.turn(turn, json.unwrap_or_else(|| literal.fill(&field))?, &literal)?);
        }
        self.add_case(test, &[], turns)
    }

    fn with_vars(&mut self, test: &TestField<'a>) -> Result<(), TestsError> {
        test.only(&[&TEST_FIELDS[..], &["turns"]].concat())?;
        let options = [test.get("options")?, self.default.get("options")?];
        let options = options.iter().find(|options| options.value.get("disableVarExpansion").is_some());
        let expands_lists = !options.map_or(Ok(false), |options| options.get("disableVarExpansion")?.flag())?;
        let levels = [self.default.get("vars")?, test.get("vars")?];
        let id_of = |level: &TestField<'a>| level.get("metadata")?.get("conversationId");
        let id = Some(id_of(test)?).filter(TestField::is_set).map_or_else(|| id_of(&self.default), Ok)?;
        for variables in TestVariables::combinations(&levels, expands_lists, MAX_CASES)? {
            for index in 0..self.prompts.len().max(1) {
                if self.exceeded_limit().is_some() {
                    return Ok(());
                }
                let turn = self.turn(test, message(self.prompts.get(index), test, &variables)?, &variables)?;
                let key = if id.is_set() { Some((id.text()?, index)) } else { None };
                let is_required = self.flag(test, "required")? == Some(true);
                let confirm = self.flag(test, "confirm")?;
                match key.as_ref().and_then(|key| self.conversations.get(key)).map(|at| &mut self.cases[*at]) {
                    Some(case) if case.turns.len() == MAX_TURNS => {
                        return Err(id.error(format!("a conversation can have at most {MAX_TURNS} turns")));
                    }
                    Some(case) => {
                        case.turns.push(turn);
                        case.is_required |= is_required;
                        // `false` in any turn applies to the case.
                        case.confirm = case.confirm.into_iter().chain(confirm).min();
                    }
                    None => {
                        self.add_case(test, &variables.chosen, vec![turn])?;
                        self.conversations.extend(key.map(|key| (key, self.cases.len() - 1)));
                    }
                }
            }
        }
        Ok(())
    }

    /// A turn with the assertions of `defaultTest` and of `own`.
    fn turn(
        &mut self,
        own: &TestField<'a>,
        message: String,
        variables: &TestVariables,
    ) -> Result<TestTurn, TestsError> {
        if message.trim().is_empty() {
            return Err(own.error("the message must not be empty"));
        }
        let (mut trims, mut threshold_field, mut fields) = (false, None, Vec::new());
        for level in [&self.default, own] {
            let options = level.get("options")?;
            // `provider` is the judge of promptfoo.
            options.only(&["transform", "disableVarExpansion", "provider"])?;
            trims |= read_transform(&options)?;
            threshold_field = Some(level.get("threshold")?).filter(TestField::is_set).or(threshold_field);
            fields.extend(level.get("assert")?.items()?);
        }
        let threshold = threshold_field.as_ref().map_or(Ok(None), |field| field.number(1.0))?;
        (self.turns, self.assertions) = (self.turns + 1, self.assertions + fields.len());
        if fields.len() > MAX_ASSERTIONS {
            return Err(too_many(&own.get("assert")?, MAX_ASSERTIONS, "assertions"));
        }
        let assertions = fields.iter().map(|field| Assertion::read(field, variables, trims));
        let assertions = assertions.collect::<Result<Vec<_>, _>>()?;
        if let Some(field) = threshold_field.filter(|_| variables.are_of_promptfoo() && !assertions.is_empty()) {
            if threshold == Some(0.0) {
                return Err(field.error("in promptfoo, each answer meets the threshold 0").hint("remove it"));
            }
            if assertions.iter().all(|assertion| assertion.weight == 0.0) {
                return Err(field.error("no answer meets it, because all weights are 0").hint("remove it"));
            }
        }
        self.bytes += message.len() + assertions.iter().map(Assertion::bytes).sum::<usize>();
        let mut variables_named_assert = [own, &self.default]
            .into_iter()
            .filter_map(|level| level.get("vars").ok()?.get("assert").ok().filter(TestField::is_set));
        let misplaced = variables_named_assert.next().map(|field| {
            field.error("this is a variable, so it checks nothing").hint("indent `assert` as far as `vars`")
        });
        let values = String::from_iter(fields.iter().map(|field| field.value["value"].to_string().to_lowercase()));
        let is_named = |tag: &&str| values.contains(&format!("<{tag}")) || values.contains(&format!("{tag}>"));
        Ok(TestTurn {
            names_tags: REASONING_TAGS.iter().any(is_named),
            misplaced,
            message,
            assertions,
            threshold,
            shows_thinking: self.shows_thinking && variables.are_of_promptfoo(),
        })
    }

    /// A boolean field of a `test`, or else of `defaultTest`.
    fn flag(&self, test: &TestField<'a>, name: &str) -> Result<Option<bool>, TestsError> {
        [test.get(name)?, self.default.get(name)?].iter().find(|field| field.is_set()).map(TestField::flag).transpose()
    }

    /// `chosen` tells the case from the others of its test.
    fn add_case(&mut self, test: &TestField<'a>, chosen: &[String], turns: Vec<TestTurn>) -> Result<(), TestsError> {
        let description = test.get("description")?;
        let title = match (description.is_set(), chosen) {
            (true, []) => description.text()?,
            (true, _) => format!("{} ({})", description.text()?, chosen.join(", ")),
            (false, _) => turns.first().map(|turn| turn.message.clone()).unwrap_or_default(),
        };
        let title = shorten(&one_line(&title), 2 * MAX_QUOTED);
        let taken: BTreeSet<&String> = self.cases.iter().map(|case| &case.name).collect();
        let mut names = std::iter::once(title.clone()).chain((2..).map(|number| format!("{title} ({number})")));
        let name = names.find(|name| !taken.contains(name)).unwrap_or_default();
        let unchecked = test.error("the case has no assertion that counts, so each answer passes").hint("add `assert`");
        let kind = ["vars", "metadata"].iter().find_map(|field| test.value[field]["kind"].as_str());
        let kind = kind.map(|kind| shorten(&one_line(kind), MAX_QUOTED)).filter(|kind| !kind.is_empty());
        let is_required = self.flag(test, "required")? == Some(true);
        self.cases.push(TestCase { name, turns, kind, is_required, confirm: self.flag(test, "confirm")?, unchecked });
        Ok(())
    }
}

/// The message that a prompt makes of the variables of `test`.
fn message(
    prompt: Option<&TestField<'_>>,
    test: &TestField<'_>,
    variables: &TestVariables,
) -> Result<String, TestsError> {
    let Some(prompt) = prompt else {
        let hint = "write `turns`, or name a variable or a column `question`, or add `prompts` to the file";
        return variables.single().ok_or_else(|| test.error("the test has no message").hint(hint));
    };
    let hint = "the agent has its own prompt; write only the message of the user, such as \"{{question}}\"";
    let text = if prompt.value.is_object() { prompt.get("raw")? } else { prompt.clone() };
    let message = variables.fill_prompt(&text).map_err(|error| match text.text() {
        Ok(_) => error,
        Err(_) => error.hint(hint),
    })?;
    // promptfoo loads a prompt such as `support.txt` or `exec:./make.sh`. Sent as it is, it would
    // pass each assertion with `not-`.
    let written = text.text()?;
    let is_name = !written.contains(char::is_whitespace) && written.trim_end_matches('.').contains(['.', '/', ':']);
    if !written.contains("{{") && (is_name || test.get("vars")?.is_set()) {
        return Err(text.error("the prompt uses no variable; files and scripts are not loaded").hint(hint));
    }
    let is_json_history = serde_json::from_str::<Value>(&message).is_ok_and(|json| json[0].get("role").is_some());
    if is_json_history || message.trim_start().starts_with("- role:") {
        return Err(text.error("a history of messages cannot be sent to a running agent").hint(hint));
    }
    Ok(message)
}

fn too_many(field: &TestField<'_>, limit: usize, what: &str) -> TestsError {
    field.error(format!("must have at most {limit} {what}")).hint("keep the most important ones")
}
