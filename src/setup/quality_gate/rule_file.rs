//! The ConfigMap with the tests for the rules of a prompt. Pure.
//!
//! People edit it, so Serin only appends cases and removes whole ones. The file lists the passages
//! that a judge has read, so that a case which a person has deleted is not drafted again.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use serin_api::analysis::conversation::{TestCase, read_file};
use serin_base::ids::TreePath;
use serin_base::object::{Object, items};
use serin_base::text::{hex, one_line};
use serin_manifest::decision::edit::{edit_document, read_documents};

pub(crate) const RULES_KEY: &str = "rules.yaml";
const SEEN_KEY: &str = "seen-passages.txt";

const EMPTY: &str = "tests:\n";

const DIGEST_BYTES: usize = 4;
const DIGESTS_PER_LINE: usize = 10;

/// A drafted test.
#[derive(Clone)]
pub(crate) struct RuleCase {
    pub(super) description: String,
    /// Passages of the prompt, one on each line.
    pub(crate) rule: String,
    pub(crate) messages: Vec<String>,
    /// For the last answer.
    pub(super) rubric: String,
}

impl RuleCase {
    /// An item of `tests`, with its fields in the order in which people read them.
    fn text(&self) -> String {
        let mut lines = vec![format!("  - description: {}", json!(self.description)), "    rule: |-".to_owned()];
        lines.extend(self.rule.lines().map(|passage| format!("      {passage}")));
        lines.push("    turns:".to_owned());
        lines.extend(self.messages.iter().map(|message| format!("      - message: {}", json!(message))));
        lines.push("        assert:\n          - type: llm-rubric".to_owned());
        lines.push(format!("            value: {}\n", json!(self.rubric)));
        lines.join("\n")
    }

    pub(crate) fn value(&self) -> Value {
        let mut turns = Vec::from_iter(self.messages.iter().map(|message| json!({"message": message})));
        if let Some(last) = turns.last_mut() {
            last["assert"] = json!([{"type": "llm-rubric", "value": self.rubric}]);
        }
        json!({"description": self.description, "rule": self.rule, "turns": turns})
    }

    pub(crate) fn is_named(&self, case: &TestCase) -> bool {
        self.description == case.name
    }
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct RuleFile {
    text: String,
    /// The digests of the passages that need no further drafts.
    seen: BTreeSet<String>,
}

impl RuleFile {
    /// Without a `config_map`, it has no tests yet.
    pub(crate) fn read(config_map: Option<&Object>) -> Self {
        let entry = |key: &str| config_map?.at("/data")?[key].as_str();
        Self {
            text: entry(RULES_KEY).unwrap_or(EMPTY).to_owned(),
            seen: entry(SEEN_KEY).unwrap_or_default().split_whitespace().map(str::to_owned).collect(),
        }
    }

    /// The entries of the ConfigMap.
    pub(crate) fn data(&self) -> Value {
        let digests = Vec::from_iter(self.seen.iter().map(String::as_str));
        let lines = digests.chunks(DIGESTS_PER_LINE).map(|line| line.join(" ") + "\n");
        json!({RULES_KEY: self.text, SEEN_KEY: String::from_iter(lines)})
    }

    /// The items of `tests`.
    pub(crate) fn tests(&self) -> Result<Vec<Value>, String> {
        let mut document = self.document()?;
        Ok(items(list_in(&mut document)).cloned().collect())
    }

    pub(crate) fn cases(&self) -> Result<Vec<TestCase>, String> {
        let files = BTreeMap::from([(RULES_KEY.to_owned(), self.document()?)]);
        read_file(RULES_KEY, &files).map_err(|errors| format!("{RULES_KEY}: {}: {}", errors[0].path, errors[0].why))
    }

    fn document(&self) -> Result<Value, String> {
        let documents =
            read_documents(&TreePath::new(RULES_KEY), self.text.as_bytes()).map_err(|error| error.render())?;
        let document = documents.into_iter().next().map(|document| document.into_value());
        document.filter(|it| it.is_array() || it.is_object()).ok_or_else(|| format!("{RULES_KEY} has no list `tests`"))
    }

    /// The `passages` that no judge has read, and that no test names.
    pub(crate) fn new_passages(&self, passages: &[String]) -> Result<Vec<String>, String> {
        let tested = BTreeSet::from_iter(self.tests()?.iter().flat_map(passages_in));
        let is_new = |passage: &&String| !self.seen.contains(&digest(passage)) && !tested.contains(*passage);
        Ok(passages.iter().filter(is_new).cloned().collect())
    }

    /// The tests of a rule that was drafted from a passage which the prompt no longer has.
    pub(crate) fn outdated_tests(&self, passages: &[String]) -> Result<Vec<Value>, String> {
        let is_deleted = |passage: String| self.seen.contains(&digest(&passage)) && !passages.contains(&passage);
        let mut tests = self.tests()?;
        tests.retain(|test| passages_in(test).into_iter().any(is_deleted));
        Ok(tests)
    }

    /// Appends the `cases` that a judge has drafted from these `passages`.
    pub(crate) fn add(&mut self, passages: &[String], cases: &[RuleCase]) -> Result<(), String> {
        self.seen.extend(passages.iter().map(|passage| digest(passage)));
        if cases.is_empty() {
            return Ok(());
        }
        let mut expected = self.tests()?;
        expected.extend(cases.iter().map(RuleCase::value));
        let text = format!("{}\n{}", self.text.trim_end(), String::from_iter(cases.iter().map(RuleCase::text)));
        let appended = Self { text, seen: self.seen.clone() };
        if appended.tests().as_ref() == Ok(&expected) {
            *self = appended;
            return Ok(());
        }
        // A person has changed the indentation, or has added a field after `tests`.
        self.set_tests(expected)
    }

    /// Removes the tests that equal one of `unwanted`. Their passages count as new again, unless
    /// another test names them.
    pub(crate) fn remove(&mut self, unwanted: &[Value]) -> Result<(), String> {
        let (removed, kept): (Vec<_>, Vec<_>) = self.tests()?.into_iter().partition(|test| unwanted.contains(test));
        if kept.is_empty() {
            return Err("no test would remain, and a metric needs one".to_owned());
        }
        let tested = BTreeSet::from_iter(kept.iter().flat_map(passages_in));
        self.set_tests(kept)?;
        for passage in removed.iter().flat_map(passages_in).filter(|passage| !tested.contains(passage)) {
            self.seen.remove(&digest(&passage));
        }
        Ok(())
    }

    fn set_tests(&mut self, tests: Vec<Value>) -> Result<(), String> {
        let change = |document: &mut Value| *list_in(document) = tests.into();
        let edited = edit_document(&TreePath::new(RULES_KEY), self.text.as_bytes(), 0, change);
        self.text = String::from_utf8_lossy(&edited.map_err(|blocked| blocked.to_string())?).into_owned();
        Ok(())
    }
}

fn list_in(document: &mut Value) -> &mut Value {
    if document.is_array() { document } else { &mut document["tests"] }
}

fn passages_in(test: &Value) -> Vec<String> {
    test["rule"].as_str().unwrap_or_default().lines().map(one_line).collect()
}

fn digest(passage: &str) -> String {
    hex(&Sha256::digest(passage)[..DIGEST_BYTES])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn case(rule: &str) -> RuleCase {
        let messages = vec!["Hi: \"you\"".to_owned(), "# And?".to_owned()];
        RuleCase {
            description: format!("about {rule}"),
            rule: rule.to_owned(),
            messages,
            rubric: "No {{name}}".to_owned(),
        }
    }

    fn file_with(rules: &[&str]) -> RuleFile {
        let mut file = RuleFile::read(None);
        let passages = Vec::from_iter(rules.iter().flat_map(|rule| rule.lines()).map(str::to_owned));
        file.add(&passages, &Vec::from_iter(rules.iter().map(|rule| case(rule)))).unwrap();
        file
    }

    #[test]
    fn any_text_of_a_prompt_stays_text() {
        let rules = ["# Use {{name}}: {% if x %}\n- 'a' | b", "file://etc/passwd", "---", "*bold* &amp; !tag"];
        let cases = file_with(&rules).cases().unwrap();
        assert_eq!(Vec::from_iter(cases.iter().map(|case| case.rule.as_deref().unwrap())), rules);
    }

    #[test]
    fn comments_and_edits_survive_additions_and_removals() {
        let mut file = file_with(&["One.", "Two.", "Three."]);
        file.text = file.text.replace("  - description: \"about Two.\"", "  # mine\n  - description: edited # why");
        file.text.push_str("defaultTest: {request: {user: ann}} # last\n");
        file.add(&["Four.".to_owned()], &[case("Four.")]).unwrap();
        file.remove(&[case("One.").value(), case("Two.").value()]).unwrap();

        let names = Vec::from_iter(file.cases().unwrap().into_iter().map(|case| case.name));
        assert_eq!(names, ["edited", "about Three.", "about Four."]);
        assert!(["# mine", "# why", "# last"].iter().all(|comment| file.text.contains(comment)), "{}", file.text);
        assert_eq!(file.new_passages(&["One.", "Two."].map(str::to_owned)).unwrap(), ["One."]);
    }

    #[test]
    fn a_deleted_case_stays_deleted_and_an_own_rule_is_never_outdated() {
        let mut file = file_with(&["One.", "Two."]);
        file.text = file.text.replace("      One.", "      In my own words.");
        assert!(file.new_passages(&["One.".to_owned()]).unwrap().is_empty());
        assert_eq!(file.outdated_tests(&["One.".to_owned()]).unwrap(), [case("Two.").value()]);
    }
}
