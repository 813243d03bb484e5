//! Adds news to the histories of rollouts, which go to the status branch.

use jiff::Timestamp;

use crate::reconcile::Controller;
use crate::reconcile::news::{News, Receiver};
use serin_engine::facts::Fact;
use serin_report::RolloutStart;
use serin_report::transcripts::AnswersInGit;

pub(super) struct Histories;

impl Receiver for Histories {
    fn note(&self, controller: &Controller, news: &News<'_>, now: Timestamp) {
        let cache = &controller.status.cache;
        match *news {
            News::Facts { world, facts, report, commit } => {
                for fact in facts {
                    let fact = for_git(fact.clone(), controller.options.answers);
                    cache.add_fact(&world.agent.agent_key(), &fact, commit, report, now);
                }
                if let Some(Fact::Started { rollout, .. }) = facts.iter().rfind(|it| matches!(it, Fact::Started { .. }))
                {
                    cache.set_start(&world.agent.agent_key(), rollout, RolloutStart::of(&world.agent, &report.state));
                }
            }
            News::Pushed { decision, commit, .. } => cache.add_commit(decision, commit, now),
        }
    }
}

/// Commits, pull requests and the status branch all take their texts from the histories.
fn for_git(mut fact: Fact, answers: AnswersInGit) -> Fact {
    if let (Fact::Measured { measurement, .. }, AnswersInGit::Omitted) = (&mut fact, answers) {
        *measurement = measurement.without_answers();
    }
    fact
}
