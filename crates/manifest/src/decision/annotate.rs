//! Notes a decision in annotations of the manifest, for people who read only the manifest.

use jiff::Timestamp;

use serin_api::names::{PROMOTION_ANNOTATION, ROLLBACK_ANNOTATION};
use serin_base::ids::TreePath;
use serin_base::object::{Object, ObjectKey};
use serin_base::text::{counted, shorten};

use super::by_hand::{ManualEdit, ManualOutcome, Progress};
use super::edit::{Blocked, find_object};
use super::{Decision, Outcome};
use serin_measurement::summary::MetricSummary;

/// The commit message has all details.
const MAX_CHARS: usize = 400;

/// The contents of `file` with a note about `decision`. `text` already has the edit of the
/// decision.
///
/// # Errors
/// If the annotations cannot be edited safely.
pub fn annotate(
    decision: &Decision,
    at: Timestamp,
    file: &TreePath,
    text: &[u8],
    default_namespace: &str,
) -> Result<Vec<u8>, Blocked> {
    let (annotation, why) = match &decision.outcome {
        Outcome::Promoted => (PROMOTION_ANNOTATION, promotion_evidence(decision)),
        Outcome::RolledBack(reason) | Outcome::Reverted(reason) => {
            let detail = decision.step_log.last().filter(|_| reason.is_failure());
            let detail = detail.map(|detail| format!(": {detail}")).unwrap_or_default();
            (ROLLBACK_ANNOTATION, format!("{reason}{detail}"))
        }
        // These outcomes do not change the running version, so they get no note.
        Outcome::Settled | Outcome::Triggered(_) | Outcome::FollowsBase => return Ok(text.to_vec()),
    };
    let agent = find_object(file, text, &ObjectKey::agent(&decision.agent), default_namespace)?;
    let mut noted = agent.object().clone();
    set_note(&mut noted, annotation, &decision.title, at, &why);
    agent.replace(&noted)
}

fn set_note(agent: &mut Object, annotation: &str, title: &str, at: Timestamp, why: &str) {
    let note = format!("{title}, {}: {why}", at.strftime("%Y-%m-%dT%H:%M:%SZ"));
    agent.set(&["metadata", "annotations", annotation], shorten(&note, MAX_CHARS));
}

impl ManualEdit {
    /// Notes the outcome, if the manifest already has such notes. Otherwise, the notes of an
    /// earlier rollout would seem to be about this rollout.
    pub fn annotate(&mut self, at: Timestamp, progress: Option<&Progress>) {
        let annotation = match self.outcome {
            ManualOutcome::Promoted => PROMOTION_ANNOTATION,
            ManualOutcome::RolledBack => ROLLBACK_ANNOTATION,
            // These outcomes do not change the running version, so they get no note.
            ManualOutcome::Resumed | ManualOutcome::Retried => return,
        };
        if [PROMOTION_ANNOTATION, ROLLBACK_ANNOTATION].iter().any(|known| self.agent.annotation(known).is_some()) {
            let why = format!("by hand{}", progress.map(Progress::place).unwrap_or_default());
            set_note(&mut self.agent, annotation, &self.candidate, at, &why);
        }
    }
}

/// The steps and the measurements that led to a promotion.
fn promotion_evidence(decision: &Decision) -> String {
    let steps = decision.steps_and_routing["steps"].as_array().map_or(0, Vec::len);
    let measured = decision.metrics.iter().map(|metric| {
        let MetricSummary { name, condition, passed, failed, last, .. } = metric;
        format!("; {name} passed {passed} of {} times ({condition}, last {last})", passed.saturating_add(*failed))
    });
    format!("{} completed{}", counted(steps, "step"), measured.collect::<String>())
}
