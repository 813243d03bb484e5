//! Tries the drafted questions on stable.

use std::collections::BTreeSet;

use futures::{StreamExt as _, stream};
use uuid::Uuid;

use super::questions::DraftedQuestion;
use crate::cli::output::print_note;
use crate::measure::conversation::{AgentEndpoint, CASES_PER_REFUSAL, MISSES_IF_DOWN};

/// As in a rollout. The pod also serves users.
const CONCURRENCY: usize = 4;

/// After how many questions a note shows the progress.
const PROGRESS_STEP: usize = 30;

/// Removes the questions that get no answer. If they are many, the agent is at fault, and all stay.
pub(super) async fn drop_refused(stable: &AgentEndpoint, questions: &mut Vec<DraftedQuestion>) {
    print_note(&format!("trying {} questions on the agent", questions.len()));
    match find_refused(stable, questions).await {
        Ok(refused) => {
            for (index, why) in refused.into_iter().rev() {
                print_note(&format!("left out {:?}: {why}", questions.remove(index).messages[0]));
            }
        }
        Err(why) => print_note(&format!("warning: {why}; while that lasts, rollouts wait at the comparison")),
    }
}

/// The index of each refused question, with the reason.
async fn find_refused(stable: &AgentEndpoint, questions: &[DraftedQuestion]) -> Result<Vec<(usize, String)>, String> {
    let attempts = stream::iter(questions)
        .map(async |question| stable.last_answer(&format!("init-{}", Uuid::new_v4()), &question.messages).await);
    let mut attempts = attempts.buffered(CONCURRENCY).enumerate();
    let mut answers = BTreeSet::new();
    let mut refused = Vec::new();
    while let Some((index, attempt)) = attempts.next().await {
        let tried = index + 1;
        match attempt {
            Ok(answer) => {
                answers.insert(answer);
            }
            Err(why) => {
                let missed = refused.len() + 1;
                if missed * CASES_PER_REFUSAL > questions.len() || answers.is_empty() && missed >= MISSES_IF_DOWN {
                    return Err(format!("the agent fails {missed} of {tried} questions ({why})"));
                }
                refused.push((index, why));
            }
        }
        if tried % PROGRESS_STEP == 0 {
            print_note(&format!("tried {tried} of {} questions", questions.len()));
        }
    }
    if answers.len() == 1 {
        return Err(
            "the agent gives the same answer to all questions; check its model and the test's request".to_owned()
        );
    }
    Ok(refused)
}
