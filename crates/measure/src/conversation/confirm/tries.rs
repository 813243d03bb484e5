//! Sends the tries of one case, and gets them past a response cache.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;

use super::ConfirmedRun;
use super::case_record::{CaseTry, TryResult};
use super::ledger::{CachedCase, without_prefix};
use super::load::LoadSample;
use super::response_pair::{ResponsePair, Suspicion};
use super::wording::{VariationTrial, Wording};
use crate::conversation::cache_marks::SEEN_CACHE;
use crate::conversation::case_error::CaseError;
use crate::conversation::runner::{TryKind, TurnFailure};
use crate::conversation::throttling::{FinalRefusal, LastResponse, RequestCounts, names_rate_limit};
use crate::conversation::{CaseAttempt, CaseResult, CaseRunner, Comparison, JudgedPair};
use crate::no_value::NoValue;
use serin_api::analysis::conversation::TestCase;
use serin_base::text::without_controls;
use serin_workload::AgentSide;

/// So many tries of a case in a row may meet an overload, before the attempt ends.
const MAX_OVERLOADS: usize = 3;

/// A try that does not count yet.
#[derive(Clone)]
struct SentTry {
    tried: CaseTry,
    result: CaseResult,
    responses: Option<ResponsePair>,
    is_varied: bool,
    /// The refusal that has ended the conversation with the candidate.
    refusal: Option<FinalRefusal>,
}

impl SentTry {
    /// The same try, which a version also misses if it shows the `suspected` difference.
    fn graded_by(mut self, suspected: Option<&Suspicion>) -> Self {
        let Some(suspected) = suspected else { return self };
        let Some(of_loss) = self.responses.as_ref().and_then(|pair| suspected.in_try(pair)) else { return self };
        let miss = || Some(TurnFailure::new(0, 1, "shows the suspected difference".to_owned()));
        if !of_loss.candidate_passes {
            self.tried.candidate = TryResult::Wrong;
            self.result.candidate.failure = miss();
        }
        if let (false, Some(Ok(stable))) = (of_loss.stable_passes, &mut self.result.stable) {
            self.tried.stable = Some(TryResult::Wrong);
            stable.failure = miss();
        }
        self
    }
}

impl ConfirmedRun<'_> {
    /// Runs a case until at least one try counts, or until a cache proves to be in the way.
    pub(super) async fn try_case(&self, number: usize, comparison: Comparison<'_>) -> Result<(), NoValue> {
        let tried = self.try_until_counted(number, comparison).await;
        if let (Err(error), Some(observer)) = (&tried, self.observer) {
            let is_first = !self.ledger().has_tried(number);
            observer(number, Err(error.to_string()), is_first);
        }
        tried.map_err(|error| error.in_case(&self.cases[number].name))
    }

    async fn try_until_counted(&self, number: usize, comparison: Comparison<'_>) -> Result<(), NoValue> {
        let case = &self.cases[number];
        let mut trial = VariationTrial::default();
        let mut on_trial = Vec::new();
        let mut overloads = 0;
        loop {
            let wording = self.ledger().wording(number).next;
            let varied = match wording {
                Wording::Original | Wording::Settled => None,
                Wording::OnTrial(_) | Wording::Varied => Some(case.varied()),
            };
            let mut sent = self.send(number, varied.as_ref().unwrap_or(case), comparison).await?;
            overloads = if sent.tried.is_overloaded { overloads + 1 } else { 0 };
            if sent.tried.is_overloaded && self.resends_after_overload(case, &mut sent, overloads)? {
                continue;
            }
            let graded = sent.clone().graded_by(self.ledger().suspicion.as_ref());
            let may_resend = self.may_repeat(case) && !sent.tried.forbids_retry;
            let cached_side = self.unusable_side(number, &sent, may_resend);
            let is_cached = cached_side.is_some();
            if wording == Wording::Original && may_resend {
                self.ledger().wording(number).add(case, graded.tried, &graded.result, is_cached);
                if is_cached {
                    continue;
                }
                if let Some(pair) = &mut sent.responses {
                    pair.may_be_cached = self.ledger().wording(number).ends_with_duplicate;
                }
            }
            if let Some(side) = cached_side {
                self.ledger().set_cached(number, CachedCase { name: case.name.clone(), side, may_resend });
                return Ok(());
            }
            let (Wording::OnTrial(reference), true) = (wording, may_resend) else { return self.count(number, sent) };
            trial.add(reference, graded.tried, &graded.result);
            on_trial.push(sent);
            self.ledger().wording(number).decide(reference, &trial);
            if self.ledger().wording(number).next == Wording::Varied {
                let room = self.ledger().accept_variation(number);
                return on_trial.into_iter().take(room).try_for_each(|sent| self.count(number, sent));
            }
        }
    }

    /// Whether to replace a try that is the last of so many `overloads`. Otherwise it leaves the
    /// case unanswered.
    ///
    /// # Errors
    /// If a later attempt has to run the case.
    fn resends_after_overload(&self, case: &TestCase, sent: &mut SentTry, overloads: usize) -> Result<bool, NoValue> {
        let may_have_acted = !self.confirms && sent.refusal == Some(FinalRefusal::AfterWork);
        if !case.may_repeat() || sent.tried.forbids_retry || may_have_acted {
            sent.result.judged = sent.result.judged.take().map(|_| JudgedPair::unanswered(case));
            return Ok(false);
        }
        // A declined request has already been repeated.
        if self.confirms && sent.refusal != Some(FinalRefusal::Declined) && overloads < MAX_OVERLOADS {
            return Ok(true);
        }
        let why = sent.result.candidate.failure.as_ref().map_or("", |failure| &failure.what);
        Err(CaseError::overload(without_prefix(why)).into())
    }

    /// Sends a variation of a passed case, only to see whether the answer is the same.
    pub(super) async fn send_control(&self, number: usize) -> Result<(), NoValue> {
        let case = &self.cases[number];
        self.send(number, &case.varied(), Comparison::OfAll).await.map_err(|error| error.in_case(&case.name))?;
        Ok(())
    }

    /// The version whose cached answer keeps a try from counting. For a case that runs again, that
    /// must not depend on the candidate's result, or only its misses would be discarded.
    fn unusable_side(&self, number: usize, sent: &SentTry, may_resend: bool) -> Option<AgentSide> {
        let result = &sent.result;
        let side = result.cached_side()?;
        self.ledger().warn(SEEN_CACHE);
        // An earlier answer of stable is one real try. But a shared cache returns the candidate's.
        let may_hide_miss = !may_resend && !self.cases[number].is_required && result.passes() == [false, false];
        let is_compared = result.judged.is_some() || sent.responses.is_some();
        let is_useless_copy = (may_hide_miss || is_compared) && result.has_equal_answers();
        let is_repeat = self.ledger().serial(number) > 1;
        (side == AgentSide::Candidate || is_useless_copy || is_repeat).then_some(side)
    }

    async fn send(&self, number: usize, case: &TestCase, comparison: Comparison<'_>) -> Result<SentTry, NoValue> {
        let log = &self.finished.log;
        let serial = self.ledger().serial(number);
        let id = format!("{}-{number}-{serial}", self.id);
        // A cache or a rate limit that both versions share would favour one place in the order.
        let is_swapped = serial % 2 == 1 && comparison == Comparison::OfAll;
        let first = if is_swapped { AgentSide::Stable } else { AgentSide::Candidate };
        let is_compared = self.ledger().is_compared();
        log.skips_stable.store(!is_compared, Ordering::Relaxed);
        let width = self.width();
        let kind = if self.confirms { TryKind::Confirmed { first } } else { TryKind::Only };
        let runner = CaseRunner { comparison, kind, ..self.runner };
        let result = runner.run(&id, case, log).await?;

        let of_candidate = log.refusals.get(&id, AgentSide::Candidate).unwrap_or_default();
        let of_stable = log.refusals.get(&id, AgentSide::Stable);
        let all_counts = || [Some(of_candidate), of_stable].into_iter().flatten();
        let responses = self.ledger().responses_in(case, &result);
        // Also without `compareResponses`, a repeat would run the tool again.
        let skips_approval = responses.as_ref().is_some_and(ResponsePair::skips_approval) || result.skips_approval();
        let forbids_retry = skips_approval || all_counts().any(|counts| counts.forbids_retry);
        // While stable is at its rate limit, a miss cannot be confirmed, and repeats add load.
        if let Some((Err(why), counts)) = result.stable.as_ref().zip(of_stable)
            && (counts.is_postponed || counts.last_response == LastResponse::RateLimit || names_rate_limit(why))
            && result.candidate.failure.is_some()
            && self.may_repeat(case)
            && !forbids_retry
        {
            return Err(format!("stable: {why}").into());
        }
        let stable = result.stable.as_ref().zip(of_stable);
        // If stable has no answer either, the try is fair. `check_outage` limits such tries.
        let is_shared = is_compared && result.stable.is_some() && !result.has_stable_answer();
        let is_repeatable = self.may_repeat(case) && !forbids_retry;
        let is_overloaded = result.candidate.overload(of_candidate).is_some() && !(is_shared && is_repeatable);
        let tried = CaseTry {
            candidate: TryResult::of(Some(&result.candidate), of_candidate),
            stable: stable.map(|(attempt, counts)| TryResult::of(attempt.as_ref().ok(), counts)),
            was_refused: of_candidate.refused > 0,
            is_overloaded,
            forbids_retry,
            follows_pause: self.ledger().has_paused,
        };
        self.ledger().note_sent(number);
        let latencies = [Some(&result.candidate), result.stable_attempt()].map(|attempt| mean_latency(attempt?));
        let lacks_answer = !tried.candidate.is_answer() || tried.stable.is_some_and(|stable| !stable.is_answer());
        let has_error = lacks_answer || all_counts().any(|counts| counts.refused > 0);
        self.finished.load.lock().add(&LoadSample { width, latencies, has_error }, self.concurrency);
        // The last refusal of a conversation still asks for a wait.
        if let Some(wait) = all_counts().filter_map(RequestCounts::open_wait).max() {
            sleep(wait).await;
        }
        let is_varied = case.turns.iter().any(|turn| turn.is_varied);
        self.ledger().answer_logs.entry(number).or_default().add(&result, is_varied);
        Ok(SentTry { tried, result, responses, is_varied, refusal: of_candidate.refusal })
    }

    fn count(&self, number: usize, sent: SentTry) -> Result<(), NoValue> {
        let SentTry { tried, result, responses, is_varied, .. } = sent;
        let case = &self.cases[number];
        if is_varied && tried.candidate.is_pass() && self.ledger().wording(number).needs_variation_to_pass() {
            self.ledger().warn(&format!(
                "case \"{}\" passes only with an ID appended to its message; unless the app has a response cache, \
                 the message as written may always get a wrong answer",
                without_controls(&case.name)
            ));
        }
        let is_graded = !result.judged.as_ref().is_some_and(JudgedPair::is_ungraded);
        let mut is_shown = self.ledger().add(number, case, is_graded.then_some(tried), &result);
        if let Some(pair) = responses {
            is_shown |= pair.skips_approval();
            self.ledger().add_responses(number, pair, result.transcript(case));
        }
        match self.observer {
            Some(observer) => observer(number, Ok(result), is_shown),
            None => self.finished.missed.add(number, case, &result, is_shown),
        }
        self.ledger().check_outage(number)
    }
}

impl CaseResult {
    pub(super) fn stable_attempt(&self) -> Option<&CaseAttempt> {
        self.stable.as_ref()?.as_ref().ok()
    }

    /// The version whose response says that it is cached, preferably the candidate.
    pub(super) fn cached_side(&self) -> Option<AgentSide> {
        if self.candidate.is_cached() {
            return Some(AgentSide::Candidate);
        }
        self.stable_attempt().is_some_and(CaseAttempt::is_cached).then_some(AgentSide::Stable)
    }

    fn skips_approval(&self) -> bool {
        let of_stable = self.stable_attempt().into_iter().flat_map(|attempt| &attempt.answers);
        let mut turns = self.candidate.answers.iter().zip(of_stable);
        turns.any(|(candidate, stable)| candidate.traits.unapproved_tools(&stable.traits).next().is_some())
    }

    fn has_equal_answers(&self) -> bool {
        let of_stable = self.stable_attempt().into_iter().flat_map(|attempt| &attempt.answers);
        of_stable.map(|answer| &answer.text).eq(self.candidate.answers.iter().map(|answer| &answer.text))
    }
}

fn mean_latency(attempt: &CaseAttempt) -> Option<Duration> {
    let turns = attempt.answers.iter().map(|answer| answer.exchanges.len().max(1) as u32).sum();
    attempt.answers.iter().map(|answer| answer.latency).sum::<Duration>().checked_div(turns)
}
