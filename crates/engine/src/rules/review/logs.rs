//! Compares the errors in the logs of both versions. A log is a guess, so it never rejects.
//!
//! | When | A new kind counts if | Then |
//! |---|---|---|
//! | during the tests | `measure` confirms it | the analysis waits for a person |
//! | under traffic | chance hardly gives the candidate all of its lines | the release is held |
//! | after the promotion | it is logged in several minutes | a notification is sent |

use jiff::{SignedDuration, Timestamp};

use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::rules::outcome::Transition;
use crate::state::RolloutResult;
use crate::state::active::{ActiveRollout, Phase};
use crate::state::recorded::RolloutState;
use crate::state::review::{LogRecord, ReleaseReview, log_advice};
use serin_api::Step;
use serin_api::duration::after;
use serin_base::ids::{RolloutId, Weight};
use serin_base::object::items;
use serin_measurement::logs::{ErrorCount, LogFindings, LogRequest, LogSource};
use serin_measurement::request::{
    MeasuredQuantity, Measurement, MeasurementRequest, MeasurementTarget, UpcomingMeasurement,
};
use serin_measurement::review::{Figure, FigureChange, in_order, large_changes};
use serin_workload::AgentSide;

/// How many pods of each version are read, and how many containers of each.
const MAX_PODS: usize = 6;
const MAX_CONTAINERS: usize = 3;

/// How many kinds of stable the state keeps.
const MAX_KNOWN: usize = 100;

/// The chance that all requests with an error of both versions have gone to the candidate.
const RISK: f64 = 0.001;

/// A shorter series of errors is one event.
const MIN_SPAN: SignedDuration = SignedDuration::from_secs(30);

/// Without stable beside it, only an error that keeps coming back counts.
const MIN_MINUTES: u32 = 3;

/// A short step needs frequent reads, but a pause can last for days.
const EARLY_IN_STEP: SignedDuration = SignedDuration::from_mins(5);

const WATCH_TIME: SignedDuration = SignedDuration::from_mins(30);

#[derive(Clone, Copy)]
enum LogPeriod {
    Traffic,
    AfterPromotion,
}

impl LogPeriod {
    fn target(self, rollout: &RolloutId) -> MeasurementTarget {
        let metric = match self {
            Self::Traffic => "logs",
            Self::AfterPromotion => "logs after the promotion",
        };
        MeasurementTarget { rollout: rollout.clone(), metric: metric.to_owned(), run: None }
    }

    fn interval(self, agent: &AgentContext<'_>) -> SignedDuration {
        let step_start = agent.state.active.as_ref().map(|it| it.completed_at.last().copied().unwrap_or(it.started_at));
        match (self, step_start) {
            (Self::Traffic, Some(start)) if agent.now < after(start, EARLY_IN_STEP) => SignedDuration::from_secs(10),
            _ => SignedDuration::from_mins(1),
        }
    }

    fn last<'a>(self, agent: &AgentContext<'a>, rollout: &RolloutId) -> Option<&'a Measurement> {
        let target = self.target(rollout);
        agent.world.analysis.measurements.iter().find(|result| result.target == target)
    }

    fn findings<'a>(self, agent: &AgentContext<'a>, rollout: &RolloutId) -> Option<&'a LogFindings> {
        self.last(agent, rollout)?.details.logs.as_ref()
    }

    fn poll(self, agent: &AgentContext<'_>, rollout: &RolloutId, logs: LogRequest, next: &mut Transition) {
        let repeats = self.last(agent, rollout).map(|last| last.at);
        let quantity = MeasuredQuantity::Logs(Box::new(logs));
        let request = MeasurementRequest { target: self.target(rollout), repeats, quantity };
        // If the clock was set back, the next read is due.
        match repeats.filter(|at| *at <= agent.now).map(|at| after(at, self.interval(agent))) {
            Some(due) if due > agent.now => next.upcoming.push(UpcomingMeasurement { due, request }),
            Some(_) | None => next.measurements.push(request),
        }
    }
}

/// The logs to compare after the cases of an `analysis`.
pub(crate) fn of_tests(agent: &AgentContext<'_>) -> Option<LogRequest> {
    let rollout = agent.state.active.as_ref().filter(|_| agent.reads_logs())?;
    let review = agent.state.pods.running.review.as_ref().filter(|review| review.rollout == rollout.id);
    let known = review.map(|review| review.logs.known.clone()).unwrap_or_default();
    Some(LogRequest { known, ..of_both(agent, rollout.started_at) })
}

fn of_both(agent: &AgentContext<'_>, since: Timestamp) -> LogRequest {
    let candidate = sources(agent, AgentSide::Candidate, since);
    LogRequest { candidate, stable: sources(agent, AgentSide::Stable, since), ..LogRequest::default() }
}

/// What a pod logs while it starts does not count.
fn sources(agent: &AgentContext<'_>, side: AgentSide, since: Timestamp) -> Vec<LogSource> {
    let ready = agent.pods_of(side).filter_map(|pod| Some((pod.object, pod.containers_ready_since()?)));
    let mut sources = Vec::new();
    for (pod, ready_since) in ready.take(MAX_PODS) {
        let names = items(&pod.spec()["containers"]).filter_map(|container| container["name"].as_str());
        sources.extend(names.take(MAX_CONTAINERS).map(|container| LogSource {
            pod: pod.name().to_owned(),
            container: container.to_owned(),
            since: since.max(ready_since),
        }));
    }
    sources
}

/// When the first step with a weight began. `None`: it has not.
fn traffic_since(rollout: &ActiveRollout) -> Option<Timestamp> {
    let has_weight = |step| matches!(Step::read(step), Some(Step::SetWeight(weight)) if weight > Weight::ZERO);
    let first = rollout.steps.iter().position(has_weight).unwrap_or(rollout.steps.len());
    (rollout.steps_done()? >= first).then(|| rollout.start_of_step(first))
}

/// Requests the reads that are due, and looks at those after the promotion.
pub(super) fn watch(agent: &AgentContext<'_>, next: &mut Transition) {
    if !agent.reads_logs() {
        return;
    }
    let Some(rollout) = next.state.active.clone() else { return after_promotion(agent, next) };
    let is_compared = rollout.is_on_trial() && next.state.hold().is_none() && next.state.pods.timers.failure.is_none();
    if let Some(since) = traffic_since(&rollout).filter(|_| is_compared && agent.pods.is_some()) {
        LogPeriod::Traffic.poll(agent, &rollout.id, of_both(agent, since), next);
    }
}

/// The promotion after which the logs are still read.
pub(super) fn watched_promotion<'a>(agent: &AgentContext<'_>, state: &'a RolloutState) -> Option<&'a RolloutResult> {
    let review = state.pods.running.review.as_ref().filter(|it| it.logs.has_stable && it.logs.alert.is_none())?;
    let result = state.last_result.as_ref().filter(|it| it.rolled_back.is_none() && it.rollout == review.rollout)?;
    (agent.reads_logs() && agent.now < after(result.at, WATCH_TIME)).then_some(result)
}

fn after_promotion(agent: &AgentContext<'_>, next: &mut Transition) {
    let Some(result) = watched_promotion(agent, &next.state).cloned() else { return };
    let is_live = |review: &&mut Box<ReleaseReview>| review.version == agent.stable.digest;
    let Some(review) = next.state.pods.running.review.as_mut().filter(is_live) else { return };
    if let Some(findings) = LogPeriod::AfterPromotion.findings(agent, &result.rollout) {
        // What was unchecked before the promotion stays so.
        review.logs.unread = review.logs.unread.take().or(findings.unread.clone());
        let lasting = findings.new.iter().filter(|count| review.logs.is_new(count) && count.minutes >= MIN_MINUTES);
        if let Some(errors) = large_changes(&in_order(lasting.map(ErrorCount::to_change).collect())) {
            review.logs.alert = Some(format!(
                "since the promotion, Serin has found {errors}; {}; if the release is the cause, run `serin rollback {}`",
                log_advice(&agent.key.namespace, &agent.stable_name()),
                agent.key
            ));
            return;
        }
    }
    let request = LogRequest { candidate: sources(agent, AgentSide::Stable, result.at), ..LogRequest::default() };
    LogPeriod::AfterPromotion.poll(agent, &result.rollout, request, next);
}

/// Records what the reads of a `rollout` have shown to be known or unchecked.
pub(super) fn note_results(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    facts: &[Fact],
    review: &mut ReleaseReview,
) {
    if facts.iter().any(|fact| matches!(fact, Fact::Measured { .. })) {
        let results = agent.world.analysis.measurements.iter();
        for result in results.filter(|result| result.target.rollout == rollout.id && result.target.run.is_some()) {
            result.details.logs.iter().for_each(|findings| review.logs.add(findings, 1.0));
        }
    }
    if let Some(findings) = LogPeriod::Traffic.findings(agent, &rollout.id) {
        let share = share_of_candidate(agent, rollout).filter(|_| matches!(rollout.phase, Phase::Stepping(_)));
        review.logs.add(findings, share.map_or(0.0, odds));
        review.logs.has_stable |= findings.has_stable;
    }
}

/// The new kinds that the candidate's traffic has shown.
pub(super) fn under_traffic(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    review: &ReleaseReview,
) -> Vec<FigureChange> {
    let findings = LogPeriod::Traffic.findings(agent, &rollout.id).filter(|_| review.logs.has_stable);
    let (Some(findings), Some(share)) = (findings, share_of_candidate(agent, rollout)) else { return Vec::new() };
    let is_beyond_chance = |count: &&ErrorCount| {
        let lasts = count.last.duration_since(count.first) >= MIN_SPAN;
        if share < 1.0 { lasts && share.powf(count.seconds.into()) <= RISK } else { count.minutes >= MIN_MINUTES }
    };
    let new = findings.unexplained(odds(share)).filter(|count| review.logs.is_new(count));
    new.filter(is_beyond_chance).map(ErrorCount::to_change).collect()
}

/// The candidate's share of the requests to the pods that are read. `None`: it gets none.
fn share_of_candidate(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> Option<f64> {
    let weight = f64::from(agent.delivered_weight(rollout).percent()) / 100.0;
    let read = |side| (MAX_PODS as f64 / agent.pods_of(side).count().max(1) as f64).min(1.0);
    let of_candidate = weight * read(AgentSide::Candidate);
    (weight > 0.0).then(|| of_candidate / (of_candidate + (1.0 - weight) * read(AgentSide::Stable)))
}

fn odds(share: f64) -> f64 {
    (share / (1.0 - share)).min(1.0)
}

impl LogRecord {
    fn add(&mut self, findings: &LogFindings, odds: f64) {
        let room = MAX_KNOWN.saturating_sub(self.known.len());
        let harmless = findings.reworded(odds).map(|count| &count.kind.digest).chain(&findings.known);
        let new = Vec::from_iter(harmless.filter(|digest| !self.known.contains(*digest)).take(room).cloned());
        self.known.extend(new);
        self.unread.clone_from(&findings.unread);
    }

    /// A person decides about a kind only once.
    pub(super) fn note_reported(&mut self, change: &FigureChange) {
        if let Figure::LogError(kind) = &change.figure {
            self.known.insert(kind.digest.clone());
        }
    }

    fn is_new(&self, count: &ErrorCount) -> bool {
        // If stable has had more kinds than fit, they were mostly messages.
        let may_be_forgotten = self.known.len() >= MAX_KNOWN && count.kind.name.is_none();
        !self.known.contains(&count.kind.digest) && !may_be_forgotten
    }
}
