//! Chooses among requests that all get a response: the best one reaches the model, and gives each
//! conversation a memory of its own.

use serde_json::Value;

use super::evidence::{AnsweredGuess, TestedGuess, TurnMemory, links_turns};
use super::example::{DerivedRequest, GuessGroup};
use super::search::ProtocolSearch;
use super::targets::shapes_at;

const KEPT_ID: &str = "warning: the path keeps the ID of the curl command; if it names a conversation, all cases \
    share that session";

impl ProtocolSearch<'_> {
    /// The best variant of an example request.
    pub(super) async fn best_of_example(&mut self, example: &DerivedRequest) -> Option<TestedGuess> {
        for groups in &example.groups_by_prefix {
            let best = self.best_of_groups(groups).await;
            if best.is_some() || self.has_found_route() {
                return best;
            }
        }
        None
    }

    async fn best_of_groups(&mut self, groups: &[GuessGroup]) -> Option<TestedGuess> {
        let mut best: Option<TestedGuess> = None;
        for group in groups {
            let Some(found) = self.best_of_group(group).await else { continue };
            let found = found.or_earlier(best);
            self.fixed_texts.push(found.answered.text.clone());
            let reaches_model = found.reaches_model();
            best = Some(found);
            if reaches_model {
                break;
            }
        }
        let best = best?;
        let fields = &best.answered.fields;
        // The first guess has a placeholder if the path has an ID.
        let keeps_id = groups[0][0]["path"] != fields["path"];
        if keeps_id && !links_turns(fields) && best.memory != TurnMemory::Shared {
            (self.detection.note)(KEPT_ID);
        }
        Some(best)
    }

    async fn best_of_group(&mut self, guesses: &[Value]) -> Option<TestedGuess> {
        let mut best: Option<TestedGuess> = None;
        for guess in guesses {
            // Its memory could only be that of a conversation which all cases would share.
            if best.is_some() && !links_turns(guess) {
                continue;
            }
            let Some(answered) = self.first_answered(vec![guess.clone()]).await else { continue };
            let tested = self.test_with_own_session(answered).await;
            if tested.memory == TurnMemory::Kept {
                return Some(tested);
            }
            best = Some(tested.or_earlier(best));
        }
        best
    }

    /// A route that ignores unknown fields answers each well-known request, but reads only one.
    pub(super) async fn best_at_route(&mut self, answered: AnsweredGuess) -> TestedGuess {
        let first = self.test_with_own_session(answered).await;
        let fields = &first.answered.fields;
        let shapes = shapes_at(fields["path"].as_str().unwrap_or_default());
        let is_well_known = shapes.iter().any(|shape| shape["http"]["body"] == fields["http"]["body"]);
        if first.reaches_model() || !is_well_known {
            return first;
        }
        self.fixed_texts.push(first.answered.text.clone());
        while let Some(answered) = self.first_answered(shapes.clone()).await {
            let other = self.test_with_own_session(answered).await;
            if other.reaches_model() && !other.has_failed() {
                return other;
            }
            self.fixed_texts.push(other.answered.text);
        }
        first
    }

    /// A server can use one session for all requests that name none.
    async fn test_with_own_session(&mut self, answered: AnsweredGuess) -> TestedGuess {
        let tested = self.test(answered).await;
        if tested.memory != TurnMemory::Shared {
            return tested;
        }
        while let Some(answered) = self.first_answered(tested.answered.with_own_session()).await {
            let with_session = self.test(answered).await;
            if with_session.memory == TurnMemory::Kept {
                return with_session;
            }
        }
        tested
    }

    async fn test(&mut self, answered: AnsweredGuess) -> TestedGuess {
        let tested = self.client.test_turns(answered).await;
        self.answers_two_turns &= !tested.has_failed();
        tested
    }
}
