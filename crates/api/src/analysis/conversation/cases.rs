//! Reads tests. A test has `turns` or a `goal`, or it is one of promptfoo: `vars` fill the
//! `prompts` of its file, and tests with the same `metadata.conversationId` are the turns of one
//! case.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::assertion::{Assertion, read_transform};
use super::case::{TestCase, TestTurn};
use super::field::{MAX_QUOTED, TestField, TestsError};
use super::goal::UserGoal;
use super::recorded::{USER_QUESTION, UserQuestion};
use super::variables::{TestVariables, within_limit};
use super::{REASONING_TAGS, file_options};
use serin_base::text::{one_line, shorten};

// Each message and each rubric costs money.
pub const MAX_CASES: usize = 500;
pub(super) const MAX_TURNS: usize = 20;
pub const MAX_ALL_TURNS: usize = 2000;
const MAX_ASSERTIONS: usize = 20;
const MAX_ALL_ASSERTIONS: usize = 5000;

/// The size of all messages and values. Variables and references can repeat a long text.
pub const MAX_ALL_BYTES: usize = 2 << 20;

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

/// The fields of a test in any form.
const CASE_FIELDS: [&str; 6] = ["description", "metadata", "required", "confirm", "rule", "request"];

/// The other fields of a test of promptfoo.
const PROMPTFOO_FIELDS: [&str; 5] = ["vars", "assert", "threshold", "options", "provider"];

/// Reads `tests` of a template, which is the field `path`.
pub fn read_inline(path: &str, tests: &Value) -> Result<Vec<TestCase>, Vec<TestsError>> {
    let (list, none) = (TestField::new("", path, tests), TestField::new("", path, &Value::Null));
    let tests = list.items().map_err(|error| vec![error])?;
    CaseReader::new(none, Vec::new()).read(&list, &tests)
}

/// The other files whose tests a file includes.
pub fn included_files(file: &Value) -> BTreeSet<&str> {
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
pub fn read_file(name: &str, files: &BTreeMap<String, Value>) -> Result<Vec<TestCase>, Vec<TestsError>> {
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
        default.only(&[&PROMPTFOO_FIELDS[..], &CASE_FIELDS].concat())?;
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
            let result = if test.value.get("goal").is_some() {
                self.with_goal(test)
            } else if test.value.get("turns").is_some() {
                self.with_turns(test)
            } else if test.value.get(USER_QUESTION).is_some() {
                self.with_user_question(test)
            } else {
                self.with_vars(test)
            };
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
        test.only(&[&CASE_FIELDS[..], &["turns"]].concat())?;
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
            let turn = self.turn(turn, json.unwrap_or_else(|| literal.fill(&field))?, &literal)?;
            turns.push(self.with_request(test, turn)?);
        }
        self.add_case(test, &[], turns).map(drop)
    }

    fn with_user_question(&mut self, test: &TestField<'a>) -> Result<(), TestsError> {
        let question: UserQuestion =
            serde_json::from_value(test.value[USER_QUESTION].clone()).map_err(|_| test.error("unsupported field"))?;
        self.bytes += question.history.iter().map(|turn| turn.message.len() + turn.answer.len()).sum::<usize>();
        let turn = self.turn(test, question.message, &TestVariables::default())?;
        let turn = self.with_request(test, TestTurn { history: question.history, ..turn })?;
        let case = self.add_case(test, &[], vec![turn])?;
        case.is_recorded = question.is_recorded;
        // Such a file has hundreds of lines without assertions, so it gets one warning for all.
        case.unchecked.path.clear();
        case.unchecked.why = "the file has questions without assertions, so each answer passes".to_owned();
        case.unchecked.hint =
            Some("remove `compareResponses: false` and `confirm: false`, or set `pairwise`".to_owned());
        Ok(())
    }

    fn with_goal(&mut self, test: &TestField<'a>) -> Result<(), TestsError> {
        if test.value.get("turns").is_some() {
            return Err(test.get("goal")?.error("set either `goal` or `turns`"));
        }
        test.only(&[&CASE_FIELDS[..], &["goal", "maxTurns", "assert", "threshold"]].concat())?;
        self.add_goal(test, UserGoal::read(test)?, &TestVariables::default())
    }

    fn add_goal(&mut self, test: &TestField<'a>, goal: UserGoal, variables: &TestVariables) -> Result<(), TestsError> {
        let turn = self.turn(test, goal.text, variables)?;
        let turn = self.with_request(test, turn)?;
        self.turns += goal.max_turns - 1;
        self.add_case(test, &variables.chosen, vec![turn])?.simulated_turns = Some(goal.max_turns);
        Ok(())
    }

    /// A `turn` with the request fields of `defaultTest` and of its `test`.
    fn with_request(&mut self, test: &TestField<'a>, mut turn: TestTurn) -> Result<TestTurn, TestsError> {
        for field in [self.default.get("request")?, test.get("request")?].iter().filter(|field| field.is_set()) {
            let names = field.keys()?;
            self.bytes += within_limit(field, field.value.to_string())?.len();
            for name in names {
                turn.request.get_or_insert_default()[name] = field.value[name].clone();
            }
        }
        Ok(turn)
    }

    fn with_vars(&mut self, test: &TestField<'a>) -> Result<(), TestsError> {
        if test.value.get("messages").is_some() {
            let hint = "write `turns`, or save recorded conversations as JSON Lines, in a key that ends with .jsonl";
            return Err(test.get("messages")?.error("unsupported field").hint(hint));
        }
        test.only(&[&PROMPTFOO_FIELDS[..], &CASE_FIELDS, &["turns", "goal"]].concat())?;
        let provider = self.inherited(test, "provider")?;
        let options = [test.get("options")?, self.default.get("options")?];
        let options = options.iter().find(|options| options.value.get("disableVarExpansion").is_some());
        let expands_lists = !options.map_or(Ok(false), |options| options.get("disableVarExpansion")?.flag())?;
        let levels = [self.default.get("vars")?, test.get("vars")?];
        let id_of = |level: &TestField<'a>| level.get("metadata")?.get("conversationId");
        let id = Some(id_of(test)?).filter(TestField::is_set).map_or_else(|| id_of(&self.default), Ok)?;
        for variables in TestVariables::combinations(&levels, expands_lists, MAX_CASES)? {
            // For a simulated user, the prompts are instructions for the agent, which has its own.
            if provider.is_set() {
                self.add_goal(test, UserGoal::of_promptfoo(&provider, &levels, &variables)?, &variables)?;
                continue;
            }
            for index in 0..self.prompts.len().max(1) {
                if self.exceeded_limit().is_some() {
                    return Ok(());
                }
                let turn = self.turn(test, message(self.prompts.get(index), test, &variables)?, &variables)?;
                let turn = self.with_request(test, turn)?;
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
            searches_calls: false,
            is_varied: false,
            is_compared: false,
            misplaced,
            message,
            history: Vec::new(),
            request: None,
            assertions,
            threshold,
            shows_thinking: self.shows_thinking && variables.are_of_promptfoo(),
        })
    }

    /// A field of a `test`, or else of `defaultTest`.
    fn inherited(&self, test: &TestField<'a>, name: &str) -> Result<TestField<'a>, TestsError> {
        let own = test.get(name)?;
        if own.is_set() { Ok(own) } else { self.default.get(name) }
    }

    fn flag(&self, test: &TestField<'a>, name: &str) -> Result<Option<bool>, TestsError> {
        let field = self.inherited(test, name)?;
        field.is_set().then(|| field.flag()).transpose()
    }

    /// `chosen` tells the case from the others of its test.
    fn add_case(
        &mut self,
        test: &TestField<'a>,
        chosen: &[String],
        turns: Vec<TestTurn>,
    ) -> Result<&mut TestCase, TestsError> {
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
        let confirm = self.flag(test, "confirm")?;
        let rule = self.inherited(test, "rule")?;
        // It quotes a prompt, so `file://` is text.
        let quote = || rule.value.as_str().map_or_else(|| rule.text(), |text| within_limit(&rule, text.to_owned()));
        let rule = rule.is_set().then(quote).transpose()?;
        self.bytes += rule.as_ref().map_or(0, String::len);
        self.cases.push(TestCase {
            name,
            written_name: None,
            has_quoting_name: !description.is_set() || !chosen.is_empty(),
            turns,
            simulated_turns: None,
            rule,
            kind,
            is_required,
            confirm,
            is_recorded: false,
            unchecked,
        });
        Ok(self.cases.last_mut().expect("it was just added"))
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
