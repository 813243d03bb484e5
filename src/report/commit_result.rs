//! What has become of one change of a commit, for `serin wait`.

use serde_json::Value;

use crate::api::version::{FIELDS, OnEdit, VersionField};
use crate::api::{ConditionType, Reason, Version};
use crate::object::{Object, ObjectKey};
use crate::report::applied::SourceRecord;
use crate::report::{AgentHealth, AgentStatus, RolloutHistory, RolloutOutcome};
use crate::rollout::PhaseName;

/// Where a change stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ChangeResult {
    Pending(String),
    Live(String),
    /// A newer commit has changed the same fields before it was live.
    Replaced,
    /// It was rolled back or refused.
    Failed(String),
}

/// An object before and after a commit. `None`: it has no manifest.
#[derive(Clone, Debug)]
pub(crate) struct CommittedChange {
    pub(crate) key: ObjectKey,
    pub(crate) before: Option<Object>,
    pub(crate) after: Option<Object>,
}

/// What one commit of the status branch says, after Serin has applied the change.
pub(crate) struct LaterState<'a> {
    pub(crate) record: &'a SourceRecord,
    /// The manifest that Serin had then.
    pub(crate) manifest: Option<Object>,
    /// Whether a patch of Serin still hides that manifest.
    pub(crate) is_hidden: bool,
    pub(crate) status: Option<AgentStatus>,
    /// The rollouts of this and later commits, oldest first, each with the manifest at its start.
    pub(crate) rollouts: Vec<(RolloutHistory, Option<Object>)>,
}

impl CommittedChange {
    pub(crate) fn result(&self, later: &LaterState<'_>) -> ChangeResult {
        let fields = self.rolled_out_fields(later);
        if let Some(result) = self.result_of_rollouts(&fields, later) {
            return result;
        }
        let [before, after, now] = [&self.before, &self.after, &later.manifest].map(|it| wanted(it.as_ref()));
        if !keeps(&before, &after, &now) {
            return ChangeResult::Replaced;
        }
        if let Some(refused) = later.record.not_applied.iter().find(|it| it.object == self.key.to_string()) {
            let why = if refused.message.is_empty() { "`serin diff` shows why" } else { &refused.message };
            return ChangeResult::Failed(format!("not applied: {why}"));
        }
        match (&later.manifest, &later.status, &later.record.not_deleted) {
            (None, _, Some(why)) => ChangeResult::Failed(format!("not deleted: {why}")),
            (None, Some(_), None) => ChangeResult::Pending("being deleted".to_owned()),
            (None, None, None) => ChangeResult::Live("removed".to_owned()),
            _ if later.is_hidden => ChangeResult::Pending("waiting for Serin to remove its patch".to_owned()),
            (Some(manifest), Some(status), _) => result_of_agent(manifest, status, &fields),
            (Some(_), None, _) if self.key.as_agent().is_some() => ChangeResult::Pending("being created".to_owned()),
            (Some(_), None, _) => ChangeResult::Live("applied".to_owned()),
        }
    }

    /// The fields that the commit has changed in the version that the agent is to end up with.
    fn rolled_out_fields(&self, later: &LaterState<'_>) -> Vec<&'static VersionField> {
        let (Some(after), Some(status)) = (&self.after, &later.status) else { return Vec::new() };
        let before = self.before.as_ref().map(|before| target(before, status.on_edit())).unwrap_or_default();
        target(after, status.on_edit()).changes(&before, &self.key.namespace)
    }

    /// The verdict of the first rollout of these fields that has one. Another commit can start it
    /// again, for example with other steps.
    fn result_of_rollouts(&self, fields: &[&VersionField], later: &LaterState<'_>) -> Option<ChangeResult> {
        let (after, status) = self.after.as_ref().zip(later.status.as_ref()).filter(|_| !fields.is_empty())?;
        let version = |manifest: &Object| target(manifest, OnEdit::RolloutAll);
        for (history, manifest) in &later.rollouts {
            if !manifest
                .as_ref()
                .is_some_and(|it| version(it).agrees_with(&version(after), fields, &self.key.namespace))
            {
                return None;
            }
            // A crash can lose the end of a history.
            let last = status.last_outcome.as_ref().filter(|last| last.rollout == history.rollout);
            let end = history.outcome.map(|outcome| (outcome, &history.reason));
            let candidate = &history.candidate;
            match end.or(last.map(|last| (last.outcome, &last.reason))) {
                None if status.rollout.as_ref().is_some_and(|rollout| rollout.id == history.rollout) => {
                    return Some(ChangeResult::Pending(format!("{candidate}: {}", status.message)));
                }
                Some((RolloutOutcome::Promoted, _)) => {
                    return Some(ChangeResult::Live(format!("promoted {candidate}")));
                }
                Some((outcome, reason)) if !outcome.is_replacement(reason.as_deref()) => {
                    let why: Vec<&str> = reason.iter().chain(&history.detail).map(String::as_str).collect();
                    return Some(ChangeResult::Failed(format!("rolled back {candidate}: {}", why.join(": "))));
                }
                Some(_) | None => {}
            }
        }
        None
    }
}

/// The result of a change that the manifest of an agent still has, and that no rollout has decided.
fn result_of_agent(manifest: &Object, status: &AgentStatus, fields: &[&VersionField]) -> ChangeResult {
    let (namespace, message) = (&status.agent.namespace, status.message.clone());
    let has = |reason: Reason| status.conditions.iter().any(|condition| condition.reason == reason.to_string());
    let version = target(manifest, status.on_edit());
    let is_candidate = !version.agrees_with(&Version::references_of(manifest.spec()), fields, namespace);
    if status.health() == AgentHealth::Invalid {
        return ChangeResult::Failed(format!("not applied: {message}"));
    }
    if is_candidate || !fields.is_empty() && has(Reason::NotPromoted) {
        let rejection = |digest| status.state.as_ref()?.rejection(&digest);
        let is_rejected = version.known_digest(namespace).and_then(rejection).is_some();
        let never_starts = status.rollout.is_none() && (is_rejected || has(Reason::CandidateNotStarted));
        return if never_starts { ChangeResult::Failed(message) } else { ChangeResult::Pending(message) };
    }
    // These are about another version, or can end by themselves.
    let is_elsewhere = [Reason::CandidateNotStarted, Reason::DecisionBlocked].into_iter().any(has);
    let is_reconciling = status.conditions.iter().any(|it| it.kind == ConditionType::Reconciling.to_string());
    match (status.phase, status.health()) {
        _ if has(Reason::ReconcileFailed) => ChangeResult::Pending(message),
        (PhaseName::Idle, AgentHealth::Degraded) if !is_elsewhere => ChangeResult::Failed(message),
        (PhaseName::Promoting | PhaseName::RollingBack, _) => ChangeResult::Pending(message),
        (PhaseName::Idle, health) if is_reconciling || health == AgentHealth::Progressing => {
            ChangeResult::Pending("waiting for its pods".to_owned())
        }
        _ => ChangeResult::Live("live".to_owned()),
    }
}

/// The version that an agent has after the promotion of its candidate.
fn target(manifest: &Object, on_edit: OnEdit) -> Version {
    let spec = Version::as_rolled_out(manifest.spec(), on_edit);
    spec.with_candidate_of(manifest).unwrap_or(spec)
}

/// A manifest as it is after the promotion of its candidate, without what Serin notes in it.
fn wanted(manifest: Option<&Object>) -> Value {
    let Some(mut manifest) = manifest.cloned() else { return Value::Null };
    if manifest.at("/spec/rollout/candidate").is_some() {
        let references = FIELDS.iter().filter(|field| field.in_candidate().is_some());
        target(&manifest, OnEdit::Apply).write(&mut manifest, references);
        manifest.set(&["spec", "rollout", "candidate"], Value::Null);
    }
    let labels = manifest.at("/metadata/labels").cloned();
    manifest.set(&["metadata"], labels);
    manifest.into_value()
}

/// Whether `now` has each value that has changed from `before` to `after`.
fn keeps(before: &Value, after: &Value, now: &Value) -> bool {
    match after {
        _ if before == after && !now.is_null() => true,
        Value::Object(fields) if now.is_object() => {
            let names = fields.keys().chain(before.as_object().into_iter().flat_map(|fields| fields.keys()));
            names.filter(|name| before[name] != after[name]).all(|name| keeps(&before[name], &after[name], &now[name]))
        }
        _ => after == now,
    }
}
