//! A test case and its turns.

use serde_json::{Value, json};

use super::assertion::{Assertion, Grade};
use super::field::TestsError;
use super::recorded::RecordedTurn;
use super::{Answer, ConversationQuery};
use serin_base::object::short_hash;
use serin_base::text::{one_line, shorten};

/// How many characters of a rule a failure quotes.
const MAX_QUOTED_RULE: usize = 240;

/// The error message of an app, against which assertions are tried.
const APOLOGY: &str = "Something went wrong, please try again.";

/// The length of [`TestCase::short_digest`]. The state has one for each case.
const SHORT_DIGEST: usize = 8;

/// One conversation with a new session.
#[derive(Clone, Debug, PartialEq)]
pub struct TestCase {
    /// One line that no other case has.
    pub name: String,
    /// The name in its file, if [`Self::hide_message`] has replaced it.
    pub(super) written_name: Option<String>,
    /// Whether its name quotes its message or its variables.
    pub(super) has_quoting_name: bool,
    pub turns: Vec<TestTurn>,
    /// How many messages a simulated user may send. The only turn then has the goal in place of a
    /// message, and its assertions apply to the whole conversation.
    pub simulated_turns: Option<usize>,
    /// The passages of the prompt that it checks, one on each line.
    pub rule: Option<String>,
    /// Whether its failure fails the metric, whatever the other cases do.
    pub is_required: bool,
    /// `confirm` of the case.
    pub(super) confirm: Option<bool>,
    /// Whether it comes from a log of real conversations. It then has one turn.
    pub(super) is_recorded: bool,
    /// The variable or metadata `kind`, by which losses are counted.
    pub kind: Option<String>,
    /// The warning if no turn has an assertion, at the first test of the case.
    pub(super) unchecked: TestsError,
}

/// A message, and what its answer has to meet.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TestTurn {
    pub message: String,
    /// The recorded turns that the request carries before the message.
    pub history: Vec<RecordedTurn>,
    /// A merge patch for the body of the request.
    pub request: Option<Value>,
    pub assertions: Vec<Assertion>,
    /// If set, the mean of the scores by weight decides.
    pub(super) threshold: Option<f64>,
    /// Whether the answer begins with the `reasoning_content` of a chat completion.
    pub shows_thinking: bool,
    /// Whether an assertion looks for a tag such as `<think>`, so that the answer must keep it.
    pub names_tags: bool,
    /// Whether `serin init` wants to know where the response has tool calls.
    pub searches_calls: bool,
    /// Whether the message is sent with a variation that no cache has seen.
    pub is_varied: bool,
    /// Whether `compareResponses` needs to know what the response carries.
    pub is_compared: bool,
    /// The warning for assertions that are indented too far.
    pub(super) misplaced: Option<TestsError>,
}

impl TestCase {
    /// A warning if the case accepts more answers than its author probably intends.
    pub fn warning(&self, query: &ConversationQuery) -> Option<TestsError> {
        let is_checked = query.is_pairwise()
            || query.compares_responses
            || self.turns.iter().flat_map(|turn| &turn.assertions).any(|assertion| assertion.weight > 0.0);
        let misplaced = self.turns.iter().find_map(|turn| turn.misplaced.clone());
        if self.confirm == Some(true) && !query.confirms {
            let why = "`confirm: true` has no effect, because `conversation` has `confirm: false`".to_owned();
            return Some(self.remark(why).hint("remove one of them"));
        }
        misplaced.or_else(|| (!is_checked).then(|| self.unchecked.clone()))
    }

    /// Whether the case may run more than once. A recorded or simulated user may request an action,
    /// so such a case needs `confirm: true`.
    pub fn may_repeat(&self) -> bool {
        self.confirm.unwrap_or(!self.is_recorded && self.simulated_turns.is_none())
    }

    /// The recorded turns before its first message.
    pub fn history(&self) -> &[RecordedTurn] {
        self.turns.first().map_or(&[], |turn| &turn.history)
    }

    /// Replaces a name that quotes the message, because names appear in git and in notifications.
    pub fn hide_message(&mut self) {
        if self.has_quoting_name {
            let neutral = format!("question {:.7}", self.id());
            self.written_name = Some(std::mem::replace(&mut self.name, neutral));
        }
    }

    /// The same case, whose messages get past a response cache.
    pub fn varied(&self) -> Self {
        let mut case = self.clone();
        for turn in &mut case.turns {
            turn.is_varied = true;
        }
        case
    }

    /// Identifies it in the state. Cases of different metrics can have the same name.
    pub fn id(&self) -> String {
        let messages = Vec::from_iter(self.turns.iter().map(|turn| turn.message.as_str()));
        short_hash(format!("{}\n{}", self.written_name.as_ref().unwrap_or(&self.name), messages.join("\n")).as_bytes())
    }

    /// Changes with each edit that can change its result. The state stores it, so it depends only
    /// on what the author has written.
    pub fn digest(&self) -> String {
        let written = |turn: &TestTurn| {
            let assertions = Vec::from_iter(turn.assertions.iter().map(Assertion::as_written));
            let fields = json!([turn.message, turn.request, turn.threshold, assertions]);
            // The digests that are already stored have no history.
            if turn.history.is_empty() { fields } else { json!([fields, turn.history]) }
        };
        short_hash(Value::from_iter(self.turns.iter().map(written)).to_string().as_bytes())
    }

    /// What the state remembers of a case, to notice that it is new or edited.
    pub fn short_digest(&self) -> String {
        Self::shorten_digest(&self.digest())
    }

    pub fn shorten_digest(digest: &str) -> String {
        digest.chars().take(SHORT_DIGEST).collect()
    }

    /// Lets any answer pass, unless the case is required.
    pub fn waive(&mut self) {
        for turn in self.turns.iter_mut().filter(|_| !self.is_required) {
            // The other assertions still say how to read the response.
            turn.assertions.retain(|assertion| assertion.rubric().is_none());
            turn.assertions.iter_mut().for_each(|assertion| assertion.weight = 0.0);
            turn.threshold = None;
        }
    }

    /// A warning at the first test of the case.
    pub(super) fn remark(&self, why: String) -> TestsError {
        TestsError { why, ..self.unchecked.clone() }
    }

    pub fn needs_prices(&self) -> bool {
        self.turns.iter().any(TestTurn::needs_prices)
    }

    /// Whether it runs even if a comparison needs no more cases.
    pub fn always_runs(&self) -> bool {
        self.is_required || self.turns.iter().any(|turn| !turn.assertions.is_empty())
    }

    /// Whether an assertion would fail the error message of an app.
    pub fn expects_particular_text(&self) -> bool {
        let apology = Answer::from(APOLOGY.to_owned());
        let assertions = self.turns.iter().flat_map(|turn| &turn.assertions);
        assertions
            .filter(|assertion| assertion.is_about_text() && !assertion.expects_json())
            .any(|assertion| assertion.grade(&apology, None).is_ok_and(|grade| !grade.passed))
    }

    /// Whether passing it shows that the app works, because an error message would fail it.
    /// A rubric may accept such a message.
    pub fn has_expectation(&self) -> bool {
        let apology = Answer::from(APOLOGY.to_owned());
        let assertions = self.turns.iter().flat_map(|turn| &turn.assertions);
        assertions
            .filter(|assertion| assertion.weight > 0.0)
            .any(|assertion| assertion.grade(&apology, None).is_ok_and(|grade| !grade.passed))
    }

    /// Whether an app passes it by not understanding its messages.
    pub fn only_forbids(&self) -> bool {
        self.turns.iter().flat_map(|turn| &turn.assertions).all(Assertion::is_negated)
    }

    pub fn needs_judge(&self) -> bool {
        let mut assertions = self.turns.iter().flat_map(|turn| &turn.assertions);
        self.simulated_turns.is_some() || assertions.any(|assertion| assertion.rubric().is_some())
    }

    /// Whether Serin may send it to find out if stable answers. A simulated user takes actions.
    pub fn may_check_stable(&self) -> bool {
        self.may_repeat() && self.simulated_turns.is_none()
    }

    /// Whether the judge of its rubrics also reads the tool calls.
    pub fn shows_calls_to_judge(&self) -> bool {
        self.simulated_turns.is_some() || self.rule.is_some()
    }

    /// Says why an `answer` has failed an `assertion`.
    pub fn failure(&self, assertion: &Assertion, answer: &Answer) -> String {
        let Some(rule) = &self.rule else { return assertion.failure(answer) };
        let violation = format!("violates the rule \"{}\"", shorten(&one_line(rule), MAX_QUOTED_RULE));
        // A rubric only restates its rule.
        if assertion.rubric().is_some() { violation } else { format!("{violation}: {}", assertion.failure(answer)) }
    }
}

impl TestTurn {
    /// A turn without assertions.
    pub fn saying(message: &str) -> Self {
        Self { message: message.to_owned(), ..Self::default() }
    }

    pub fn compared(self) -> Self {
        Self { is_compared: true, ..self }
    }

    pub fn searching_calls(self) -> Self {
        Self { searches_calls: true, ..self }
    }

    /// Appends an ID that depends on a `random` number. Many caches ignore case and white space,
    /// but JSON allows nothing else. The ID has no digits, which could pass for an order number.
    pub fn with_variation(&self, random: u128) -> Self {
        let encoded = |alphabet: &[u8], length: u32| {
            let base = alphabet.len() as u128;
            String::from_iter((0..length).map(|place| char::from(alphabet[(random / base.pow(place) % base) as usize])))
        };
        let message = match serde_json::from_str(&self.message) {
            Ok(Value::Object(_) | Value::Array(_)) => format!("{}{}", self.message, encoded(b" \t", 24)),
            Ok(_) | Err(_) => format!("{}\n\n(message ID: {})", self.message, encoded(b"bcdfghjklmnpqrvw", 6)),
        };
        Self { message, ..self.clone() }
    }

    /// Whether it requires a tool call, and says nothing about the text.
    pub fn expects_only_calls(&self) -> bool {
        self.assertions.iter().any(Assertion::expects_a_call) && !self.assertions.iter().any(Assertion::is_about_text)
    }

    pub fn forbids_text(&self) -> bool {
        self.assertions.iter().any(Assertion::forbids_text)
    }

    /// Whether the agent's output is data for a program, not text for a user.
    pub fn expects_json(&self) -> bool {
        self.assertions.iter().any(Assertion::expects_json)
    }

    pub fn needs_prices(&self) -> bool {
        self.assertions.iter().any(Assertion::is_about_cost)
    }

    /// The index of the assertion that makes the turn fail. `grades` has one for each.
    pub fn failed_assertion(&self, grades: &[Grade]) -> Option<usize> {
        let first = grades.iter().position(|grade| !grade.passed);
        let Some(threshold) = self.threshold.filter(|threshold| *threshold > 0.0) else { return first };
        let weighted = || self.assertions.iter().map(|assertion| assertion.weight).zip(grades);
        let total: f64 = weighted().map(|(weight, _)| weight).sum();
        let is_met = weighted().map(|(weight, grade)| weight * grade.score).sum::<f64>() / total >= threshold;
        let imperfect = weighted().position(|(weight, grade)| weight > 0.0 && grade.score < 1.0);
        first.or(imperfect).filter(|_| !is_met)
    }
}
