//! What the answers to a few messages show about the settings of a test. Pure.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use super::example::gets_id_from_first_turn;
use super::example_body::CONVERSATION_ID;
use super::non_answer::is_same_text;
use super::openapi::{SESSION_FIELDS, plain};

const NO_MEMORY: &str = "warning: found no memory: in a second turn, the agent did not repeat a number from the first";

const SHARED_MEMORY: &str = "warning: all cases share one session: in a new conversation, the agent remembers a \
    number from another one; put `{{conversationId}}` into the field that names the session or the user";

/// It matches at any depth of a body, and in each event of a stream.
static FIELD_NAME: LazyLock<Regex> = LazyLock::new(|| Regex::new(r#""([A-Za-z_-]+)" *:"#).expect("a valid pattern"));

/// Settings with which the agent has answered one message.
pub(super) struct AnsweredGuess {
    pub(super) fields: Value,
    /// Without credentials.
    pub(super) text: String,
    /// The fields in which the response names a session.
    pub(super) session_fields: BTreeSet<String>,
}

/// Settings with which Serin has also tried a conversation of two turns.
pub(super) struct TestedGuess {
    pub(super) answered: AnsweredGuess,
    pub(super) variety: AnswerVariety,
    pub(super) memory: TurnMemory,
}

/// Whether the answer depends on the message, the best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AnswerVariety {
    Varied,
    /// Different messages get one text, which is a refusal or an error.
    Fixed,
    /// The server issues a session with one text, so a case with one turn shows nothing.
    Greeting,
}

/// Whether an agent knows the first turn of a conversation in the second one.
#[derive(PartialEq, Eq)]
pub(super) enum TurnMemory {
    Kept,
    /// It also knows that turn in another conversation.
    Shared,
    Lost,
    /// With the error of the conversation.
    Unknown(String),
}

impl AnsweredGuess {
    /// `first` and `second` are the answers in another conversation.
    pub(super) fn variety(&self, first: &str, second: &str) -> AnswerVariety {
        if !is_same_text(&self.text, first) {
            AnswerVariety::Varied
        } else if gets_id_from_first_turn(&self.fields) && !is_same_text(first, second) {
            AnswerVariety::Greeting
        } else {
            AnswerVariety::Fixed
        }
    }

    /// The settings with an ID for each conversation, in a field that the request lacks so far.
    pub(super) fn with_own_session(&self) -> Vec<Value> {
        let mut guesses = Vec::new();
        for encoding in ["body", "form"] {
            let Some(request) = self.fields["http"][encoding].as_object() else { continue };
            for name in self.session_fields.iter().filter(|name| !request.contains_key(*name)) {
                let mut guess = self.fields.clone();
                guess["http"][encoding][name] = CONVERSATION_ID.into();
                guesses.push(guess);
            }
        }
        guesses
    }
}

impl TestedGuess {
    pub(super) fn reaches_model(&self) -> bool {
        self.variety == AnswerVariety::Varied
    }

    pub(super) fn has_failed(&self) -> bool {
        matches!(self.memory, TurnMemory::Unknown(_))
    }

    /// Of two equal guesses, the earlier one is the more likely one.
    pub(super) fn or_earlier(self, earlier: Option<Self>) -> Self {
        match earlier {
            Some(earlier) if earlier.rank() <= self.rank() => earlier,
            Some(_) | None => self,
        }
    }

    /// Lower is better.
    fn rank(&self) -> (bool, AnswerVariety, u8) {
        let of_memory = match self.memory {
            TurnMemory::Kept => 0,
            // A model that declines the question once must not hide a shared session.
            TurnMemory::Shared => 1,
            TurnMemory::Lost => 2,
            TurnMemory::Unknown(_) => 3,
        };
        (self.has_failed(), self.variety, of_memory)
    }

    /// Whether the agent has remembered a turn that the conversation sends only once.
    pub(super) fn keeps_conversations(&self) -> bool {
        let fields = &self.answered.fields;
        let sends_history = fields["protocol"] == "openai" || fields.to_string().contains("{{history}}");
        matches!(self.memory, TurnMemory::Kept | TurnMemory::Shared) && !sends_history
    }

    pub(super) fn memory_note(&self) -> String {
        match &self.memory {
            TurnMemory::Kept => "the agent remembers the previous turn".to_owned(),
            TurnMemory::Shared => SHARED_MEMORY.to_owned(),
            TurnMemory::Lost if links_turns(&self.answered.fields) => {
                format!("{NO_MEMORY}; check that it reads earlier turns before you write a test with several")
            }
            TurnMemory::Lost => format!(
                "{NO_MEMORY}; tests with several turns need `{{{{history}}}}` or `{{{{conversationId}}}}` \
                 in the field that it reads"
            ),
            TurnMemory::Unknown(why) => format!("warning: a conversation with two turns has failed: {why}"),
        }
    }
}

/// Whether the requests of a conversation with these `fields` refer to its earlier turns.
pub(super) fn links_turns(fields: &Value) -> bool {
    let request = fields.to_string();
    fields["protocol"] != "http" || request.contains("{{history}}") || request.contains(CONVERSATION_ID)
}

/// The names of the fields with the ID of a session in the text of a `response`.
pub(super) fn session_fields(response: &str) -> BTreeSet<String> {
    let names = FIELD_NAME.captures_iter(response).map(|found| found[1].to_owned());
    names.filter(|name| SESSION_FIELDS.contains(&&*plain(name))).collect()
}
