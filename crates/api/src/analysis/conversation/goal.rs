//! Reads the goal of a simulated user, in the form of Serin and in that of promptfoo.

use super::cases::MAX_TURNS;
use super::field::{TestField, TestsError};
use super::variables::TestVariables;

const PROVIDER: &str = "promptfoo:simulated-user";

/// As in promptfoo.
const DEFAULT_TURNS: usize = 10;

/// What a model that plays the user wants to achieve.
pub(super) struct UserGoal {
    pub(super) text: String,
    pub(super) max_turns: usize,
}

impl UserGoal {
    /// Reads `goal` and `maxTurns` of a `test`.
    pub(super) fn read(test: &TestField<'_>) -> Result<Self, TestsError> {
        let text = TestVariables::default().fill(&test.get("goal")?)?;
        Ok(Self { text, max_turns: max_turns(test)? })
    }

    /// Reads the `provider` of a test with these `variables`. `levels` are its `vars`, and those of
    /// `defaultTest`.
    pub(super) fn of_promptfoo(
        provider: &TestField<'_>,
        levels: &[TestField<'_>],
        variables: &TestVariables,
    ) -> Result<Self, TestsError> {
        if provider.value != PROVIDER && provider.value["id"] != PROVIDER {
            let hint = format!("remove it, because the agent answers each test; only {PROVIDER} is supported");
            return Err(provider.error("unsupported provider").hint(hint));
        }
        let config = provider.get("config")?;
        for parent in levels.iter().chain([&config]) {
            let history = parent.get("initialMessages")?;
            if history.is_set() {
                let error = history.error("a history of messages cannot be sent to a running agent");
                return Err(error.hint("describe the first messages in `instructions`"));
            }
        }
        // The protocol decides whether the agent keeps the history, so `stateful` changes nothing.
        config.only(&["instructions", "maxTurns", "stateful"])?;
        let instructions = config.get("instructions")?;
        let text = if instructions.is_set() {
            variables.fill(&instructions)?
        } else {
            variables.fill_text(provider, "{{instructions}}")?
        };
        Ok(Self { text, max_turns: max_turns(&config)? })
    }
}

fn max_turns(parent: &TestField<'_>) -> Result<usize, TestsError> {
    let field = parent.get("maxTurns")?;
    if !field.is_set() {
        return Ok(DEFAULT_TURNS);
    }
    let turns = field.value.as_u64().and_then(|turns| usize::try_from(turns).ok());
    let turns = turns.filter(|turns| (1..=MAX_TURNS).contains(turns));
    turns.ok_or_else(|| field.error(format!("must be an integer from 1 to {MAX_TURNS}")))
}
