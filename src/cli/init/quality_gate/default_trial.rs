//! Tries the test without a judge on stable, with the questions of a person and of the app.

use std::io;

use super::QualityGateArgs;
use super::protocol::StableAgent;
use crate::cli::commit::is_confirmed;
use crate::cli::common::exit::{Failure, usage};
use crate::cli::common::output::print_note;
use crate::setup::quality_gate::default_test::{
    DefaultTest, TriedCase, default_cases, sees_nothing, suggested_cases, trial_notes,
};
use crate::setup::quality_gate::rehearsal::try_default_cases;
use crate::setup::quality_gate::suggestions::{self, questions_in, worth_keeping};
use serin_api::analysis::conversation::TestTurn;
use serin_base::text::counted;
use serin_measure::conversation::AgentEndpoint;
use serin_measure::conversation::Respondent as _;

impl QualityGateArgs {
    /// The consent to the detection covers the general messages, because no model has written them.
    pub(super) async fn try_default_test(&self, stable: &mut StableAgent) -> Result<DefaultTest, Failure> {
        let cases = default_cases(&self.real_questions());
        let count = counted(cases.len(), "test conversation");
        print_note(&format!("trying {count} on the agent, which can take a few minutes"));
        let endpoint = stable.detected.endpoint().map_err(usage)?;
        let mut trial = try_default_cases(&endpoint, cases).await;
        let suggested = self.try_suggestions(stable, &endpoint, &trial).await?;
        trial.extend(suggested);
        let is_blind = sees_nothing(&trial);
        if !is_blind {
            for note in trial_notes(&trial) {
                print_note(&endpoint.mask(&note));
            }
        }
        if let Some(pod) = &mut stable.pod {
            pod.report_restart(trial.iter().any(|tried| tried.answers.is_err() || tried.needed_retry)).await;
        }
        if is_blind {
            return Err(usage("the agent gives the same text to each message, so the test would see nothing").hint(
                "if that text is a refusal, pass real questions of your users, each with --question TEXT; \
                 if it is an error message, repair the app or the request, and run this command again",
            ));
        }
        let mut answers = trial.iter().flat_map(|tried| tried.answers.iter().flatten());
        if let Some(path) = answers.find_map(|answer| answer.path_of_calls.as_ref()) {
            stable.select_calls_at(path);
        }
        Ok(DefaultTest::of_trial(&trial))
    }

    /// Those of `--question`, or else those that a person types.
    fn real_questions(&self) -> Vec<String> {
        if !self.questions.is_empty() || !self.asks() {
            return self.questions.clone();
        }
        print_note(
            "Real questions find more faults than general ones. They are written to git, and each rollout sends them, \
             so they must change nothing.\nType one on each line, and then an empty line:",
        );
        let lines = io::stdin().lines().map_while(Result::ok).map(|line| line.trim().to_owned());
        lines.take_while(|line| !line.is_empty()).collect()
    }

    /// Returns the suggestions of the app that reach more than the `trial` has.
    async fn try_suggestions(
        &self,
        stable: &StableAgent,
        endpoint: &AgentEndpoint,
        trial: &[TriedCase],
    ) -> Result<Vec<TriedCase>, Failure> {
        if trial.iter().all(|tried| tried.answers.is_err()) {
            return Ok(Vec::new());
        }
        let mut texts = stable.detected.examples_of_card().await;
        let answers = endpoint.all_answers(&[TestTurn::saying(suggestions::REQUEST)]).await.unwrap_or_default();
        texts.extend(answers.iter().map(|answer| endpoint.mask(&answer.text)));
        let questions = questions_in(&texts);
        if questions.is_empty() {
            return Ok(Vec::new());
        }
        print_note(&format!("the agent suggests these questions:\n  - {}", questions.join("\n  - ")));
        let may_send = self.yes || self.asks() && is_confirmed("Try them? They may call real tools.")?;
        if !may_send {
            print_note("note: they were not sent; to add one to the test, pass it with --question");
            return Ok(Vec::new());
        }
        let kept = worth_keeping(trial, try_default_cases(endpoint, suggested_cases(&questions)).await);
        print_note(&match kept.len() {
            0 => "left them out, because they reach no more tools or sources".to_owned(),
            count => format!(
                "kept {} that reach more tools or sources; check that they change nothing",
                counted(count, "suggestion")
            ),
        });
        Ok(kept)
    }
}
