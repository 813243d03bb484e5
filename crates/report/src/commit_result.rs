//! What has become of a change of Serin's own manifests, for `serin wait`.

use serde_json::Value;

use super::status::AgentCondition;
use super::wait::{ChangeResult, WaitContext};
use crate::applied::SourceRecord;
use crate::history::RolloutHistory;
use crate::release_result::tests_each_release;
use crate::status::AgentStatus;
use crate::wait::with_review;
use crate::{AgentHealth, RolloutOutcome};
use serin_api::Version;
use serin_api::conditions::{ConditionType, Reason};
use serin_api::names::{AFTER_TESTS_ANNOTATION, PROMOTE_ANNOTATION, RESUME_ANNOTATION, RETRY_ANNOTATION};
use serin_api::version::content::{ContentItem, VersionContent};
use serin_api::version::{FIELDS, OnEdit, VersionField};
use serin_api::workload::checks_release;
use serin_base::ids::RolloutId;
use serin_base::object::{Object, ObjectKey};
use serin_engine::PhaseName;
use serin_engine::rules::waiting::WaitCause;
use serin_engine::state::candidates::rollback_summary;
use serin_engine::state::followed::DeployRecord;
use serin_engine::status::BEING_DELETED;
use serin_engine::status::details::RevertState;
use serin_engine::status::verdict::{ReleaseVerdict, VerdictCause};

/// The text of a change about which there is no more to say.
pub const LIVE: &str = "live";

/// An object before and after a commit. `None`: it has no manifest.
#[derive(Clone, Debug)]
pub struct CommittedChange {
    pub key: ObjectKey,
    pub before: Option<Object>,
    pub after: Option<Object>,
}

/// What one commit of the status branch says, after Serin has applied the change.
pub struct LaterState<'a> {
    pub record: &'a SourceRecord,
    /// The manifest that Serin had applied at that commit.
    pub manifest: Option<Object>,
    /// Whether a patch of Serin still hides that manifest.
    pub is_hidden: bool,
    pub status: Option<AgentStatus>,
    /// The rollouts of this and later commits, oldest first, each with the manifest at its start.
    pub rollouts: Vec<(RolloutHistory, Option<Object>)>,
}

impl LaterState<'_> {
    /// The result for a `verdict`. If that is live, the text begins with `done`.
    pub fn result_of(&self, verdict: &ReleaseVerdict, done: Option<String>) -> ChangeResult {
        let status = self.status.as_ref();
        let has_test = done.is_some() || self.manifest.as_ref().is_some_and(tests_each_release);
        let seen = WaitContext {
            mode: status.map(AgentStatus::mode).unwrap_or_default(),
            rollout: status.filter(|status| status.rollout.is_some()).map(|status| status.message.as_str()),
            untested: (!has_test).then_some("nothing was tested, because the commit started no rollout"),
        };
        let mut verdict = verdict.clone();
        verdict.warnings.retain(|warning| !done.as_ref().is_some_and(|done| done.contains(warning)));
        match (ChangeResult::of(&verdict, &seen), done) {
            (ChangeResult::Live(text), Some(done)) if done != LIVE => ChangeResult::Live(format!("{done}; {text}")),
            (ChangeResult::WasLive(text), Some(done)) if done != LIVE => {
                ChangeResult::WasLive(format!("{done}; {text}"))
            }
            (result, _) => result,
        }
    }

    /// The verdict of a followed agent without a candidate. It also covers the agent's manifest.
    fn verdict_on_stable(&self) -> Option<&ReleaseVerdict> {
        let status = self.status.as_ref().filter(|_| self.manifest.is_some())?;
        let verdict =
            status.verdict().filter(|_| status.rollout.is_none() && !status.has_reason(Reason::NotPromoted))?;
        // A partial release is that of another commit.
        (!matches!(verdict.cause, VerdictCause::DeployFailed | VerdictCause::PartlyApplied)).then_some(verdict)
    }
}

/// What a commit has changed in the version of an agent.
#[derive(Default)]
pub(super) struct ChangedParts {
    fields: Vec<&'static VersionField>,
    content: Vec<ContentItem>,
    /// Whether the content differs, also by an object that was removed.
    has_content: bool,
}

impl ChangedParts {
    fn is_empty(&self) -> bool {
        self.fields.is_empty() && !self.has_content
    }

    /// Whether a later version of the agent still has the content of the commit.
    fn has_content_in(&self, later: &Version, namespace: &str) -> bool {
        let used = later.used_content(namespace);
        self.content.iter().all(|item| used.iter().any(|other| other.copy_key() == item.copy_key()))
    }
}

impl CommittedChange {
    pub fn result(&self, later: &LaterState<'_>) -> ChangeResult {
        match (self.own_result(later), later.status.as_ref()) {
            (ChangeResult::Live(text), Some(status)) => match later.verdict_on_stable() {
                Some(verdict) => later.result_of(verdict, Some(text)),
                None => ChangeResult::Live([vec![text], status.details.warnings.clone()].concat().join("; warning: ")),
            },
            (result, _) => result,
        }
    }

    fn own_result(&self, later: &LaterState<'_>) -> ChangeResult {
        let parts = self.rolled_out_parts(later);
        if let Some(result) = self.result_of_rollouts(&parts, later) {
            return later.status.iter().fold(result, with_state_of_revert);
        }
        let [before, after, now] = [&self.before, &self.after, &later.manifest].map(|it| wanted(it.as_ref()));
        let has_content = |it: &Object| parts.has_content_in(&target(it, OnEdit::RolloutAll), &self.key.namespace);
        if !keeps(&before, &after, &now) || !later.manifest.as_ref().is_none_or(has_content) {
            return ChangeResult::Replaced;
        }
        if let Some(status) = later.status.as_ref().filter(|status| status.suspension().is_some()) {
            return ChangeResult::Pending(status.message.clone());
        }
        if let Some(refusal) = ChangeResult::of_refused(later.record, &self.key) {
            return refusal;
        }
        if let Some(result) = later.status.as_ref().and_then(|status| self.result_of_steered(status)) {
            return result;
        }
        match (&later.manifest, &later.status, &later.record.not_deleted) {
            (None, _, Some(why)) => ChangeResult::Failed(format!("not deleted: {why}")),
            (None, Some(status), None) if status.explains_deletion() => ChangeResult::Pending(status.message.clone()),
            (None, Some(_), None) => ChangeResult::Pending(BEING_DELETED.to_owned()),
            // An object other than an agent stays in the cluster while an agent needs it.
            (None, None, None) if self.key.as_agent().is_none() => ChangeResult::Live("removed from git".to_owned()),
            (None, None, None) => ChangeResult::Live("removed".to_owned()),
            _ if later.is_hidden => ChangeResult::Pending("waiting for Serin to remove its patch".to_owned()),
            (Some(manifest), Some(status), _) => result_of_agent(manifest, status, &parts),
            (Some(_), None, _) if self.key.as_agent().is_some() => ChangeResult::Pending("being created".to_owned()),
            (Some(_), None, _) => ChangeResult::Live("applied".to_owned()),
        }
    }

    /// The result of the rollout that the commit resumes or promotes with an annotation.
    fn result_of_steered(&self, status: &AgentStatus) -> Option<ChangeResult> {
        let (before, after) = self.before.as_ref().zip(self.after.as_ref())?;
        let changed = |name: &str| after.annotation(name).filter(|value| before.annotation(name) != Some(value));
        let (retried, steered) =
            (changed(RETRY_ANNOTATION), [PROMOTE_ANNOTATION, AFTER_TESTS_ANNOTATION, RESUME_ANNOTATION]);
        let named = retried.or_else(|| steered.into_iter().find_map(changed))?.split('@').next()?;
        // A retry names the rollout before its own.
        let is_meant = |id: &RolloutId| (id.as_str() == named) == retried.is_none();
        let last = status.last_outcome.as_ref().filter(|last| is_meant(&last.rollout));
        if status.rollout.as_ref().is_some_and(|rollout| is_meant(&rollout.id)) || retried.is_some() && last.is_none() {
            let is_own = status.rollout.as_ref().is_some_and(|rollout| is_meant(&rollout.id));
            let has_failed = is_own
                && (status.keeps_failed_candidate() || status.has_release_problem() || status.is_held_for_review())
                && changed(PROMOTE_ANNOTATION).is_none();
            let result = if has_failed { ChangeResult::Kept } else { ChangeResult::Pending };
            let message = status.without_rejection(&status.message);
            return Some(result(if message.is_empty() {
                "waiting for the retry to start".to_owned()
            } else {
                message
            }));
        }
        let last = last?;
        let name = status.name_of(&last.rollout, &last.candidate);
        let cause = status.last_rejection().map_or("", |rejected| rejected.cause());
        Some(verdict(status, &name, last.outcome, &last.reason, cause).unwrap_or(ChangeResult::Replaced))
    }

    /// What the commit has changed in the agent's target version, which is the version
    /// after the promotion of its candidate.
    fn rolled_out_parts(&self, later: &LaterState<'_>) -> ChangedParts {
        let (Some(after), Some(status)) = (&self.after, &later.status) else { return ChangedParts::default() };
        let before = self.before.as_ref().map(|before| target(before, status.on_edit())).unwrap_or_default();
        let (after, namespace) = (target(after, status.on_edit()), &self.key.namespace);
        let content = after.content_changes(&before, namespace);
        ChangedParts {
            fields: after.changes(&before, namespace),
            has_content: !content.is_empty(),
            content: content.iter().filter_map(|change| change.after.cloned()).collect(),
        }
    }

    /// The verdict of the first rollout of these parts that has one. There can be several
    /// rollouts, because another commit can restart one, for example with other steps.
    fn result_of_rollouts(&self, parts: &ChangedParts, later: &LaterState<'_>) -> Option<ChangeResult> {
        let (after, status) = self.after.as_ref().zip(later.status.as_ref()).filter(|_| !parts.is_empty())?;
        let version = |manifest: &Object| target(manifest, OnEdit::RolloutAll);
        let namespace = &self.key.namespace;
        let has_parts = |it: Version| {
            it.agrees_with(&version(after), &parts.fields, namespace) && parts.has_content_in(&it, namespace)
        };
        for (history, manifest) in &later.rollouts {
            if !manifest.as_ref().map(version).is_some_and(has_parts) {
                return None;
            }
            if let Some(result) = history_result(history, status) {
                return Some(result);
            }
        }
        None
    }
}

/// Where a rollout stands. `None`: it was replaced.
pub(super) fn history_result(history: &RolloutHistory, status: &AgentStatus) -> Option<ChangeResult> {
    // A crash can lose the end of a history.
    let last = status.last_outcome.as_ref().filter(|last| last.rollout == history.rollout);
    let end = history.outcome.map(|outcome| (outcome, &history.reason));
    let candidate = history.name();
    let end = end.or(last.map(|last| (last.outcome, &last.reason)));
    // A history gets its rollback a moment before the status says whether a revert follows.
    let is_ahead = history.outcome == Some(RolloutOutcome::RolledBack) && status.phase != PhaseName::RollingBack;
    if (end.is_none() || is_ahead) && status.rollout.as_ref().is_some_and(|rollout| rollout.id == history.rollout) {
        let text = format!("{candidate}: {}", status.message);
        return Some(if status.keeps_failed_candidate() {
            ChangeResult::Kept(text)
        } else if status.is_held_for_review() {
            ChangeResult::Held(with_review(text, &status.details.review))
        } else {
            ChangeResult::Pending(text)
        });
    }
    let (outcome, reason) = end?;
    let rejected = status.last_rejection().filter(|rejected| rejected.rollout == history.rollout);
    let hint = rejected.and_then(|rejected| rejected.accept_hint(&status.agent));
    Some(match (verdict(status, candidate, outcome, reason, history.cause())?, hint) {
        (ChangeResult::Failed(why), Some(hint)) => ChangeResult::Failed(format!("{why}; {hint}")),
        (result, _) => result,
    })
}

/// Waits for the revert of a failed edit, or says that git still has the edit.
pub(super) fn with_state_of_revert(result: ChangeResult, status: &AgentStatus) -> ChangeResult {
    let has_edit = status.has_reason(Reason::NotPromoted);
    let revert = if has_edit { status.details.revert.as_ref() } else { None };
    match (result, revert) {
        (ChangeResult::Failed(_), Some(RevertState::InProgress { message })) => ChangeResult::Pending(message.clone()),
        (ChangeResult::Failed(why), Some(RevertState::Blocked { message, .. })) => {
            ChangeResult::Failed(format!("{why}; {message}"))
        }
        (result, _) => result,
    }
}

/// What the end of a rollout says about its version. `None`: it was replaced.
fn verdict(
    status: &AgentStatus,
    candidate: &str,
    outcome: RolloutOutcome,
    reason: &Option<String>,
    cause: &str,
) -> Option<ChangeResult> {
    if outcome == RolloutOutcome::Promoted {
        return Some(ChangeResult::Live(format!("promoted {candidate}")));
    }
    let verb = status.rollback_verb(reason.as_deref());
    let failed = ChangeResult::Failed(rollback_summary(verb, candidate, reason.as_deref().unwrap_or_default(), cause));
    (!outcome.is_replacement(reason.as_deref())).then_some(failed)
}

/// The result of a change that the manifest of an agent still has, and that no rollout has decided.
pub(super) fn result_of_agent(manifest: &Object, status: &AgentStatus, parts: &ChangedParts) -> ChangeResult {
    let (namespace, message) = (&status.agent.namespace, status.message.clone());
    let has = |reason: Reason| status.has_reason(reason);
    let version = target(manifest, status.on_edit());
    let is_candidate = !version.agrees_with(&Version::references_of(manifest.spec()), &parts.fields, namespace);
    if status.health() == AgentHealth::Invalid {
        return ChangeResult::not_applied(&message);
    }
    if is_candidate || !parts.is_empty() && has(Reason::NotPromoted) {
        let rejection = |digest| status.state.as_ref()?.rejection(&digest);
        let is_rejected = version.known_digest(namespace).and_then(rejection).is_some();
        let has_failed_earlier_stage =
            status.waits_for.as_ref().is_some_and(|it| it.reason == WaitCause::EarlierStage && it.needs_person);
        let never_starts =
            status.rollout.is_none() && (is_rejected || has_failed_earlier_stage || has(Reason::CandidateNotStarted));
        return if never_starts { ChangeResult::Failed(message) } else { ChangeResult::Pending(message) };
    }
    // These are about another version, or can end by themselves.
    let has_failed_release = has(Reason::NotPromoted) && (has(Reason::Rejected) || has(Reason::Refused));
    let is_elsewhere = has_failed_release
        || [Reason::CandidateNotStarted, Reason::DecisionBlocked, Reason::DeployFailed].into_iter().any(has);
    // While an app joins, its Deployment still has pods.
    let of_join = [Reason::OriginalHasPods, Reason::OtherAutoscaler];
    let of_start = [Reason::RuntimeNotReady, Reason::PodsNotReady];
    let is_expected =
        |it: &AgentCondition| of_join.iter().chain(&of_start).any(|reason| it.reason == reason.to_string());
    let is_joining = of_join.into_iter().any(has) && status.problems().all(is_expected);
    let is_reconciling = status.conditions.iter().any(|it| it.kind == ConditionType::Reconciling.to_string());
    match (status.phase, status.health()) {
        _ if has(Reason::ReconcileFailed) => ChangeResult::Pending(message),
        // The commit may have repaired stable, and a test is about to tell.
        (PhaseName::Idle, _)
            if status.has_outage() && status.pending_release().is_some() && !has(Reason::NotPromoted) =>
        {
            ChangeResult::Pending(message)
        }
        (PhaseName::Idle, _) if status.has_outage() => ChangeResult::Failed(message),
        (PhaseName::Idle, _) if status.has_release_problem() => ChangeResult::Kept(message),
        (PhaseName::Idle, AgentHealth::Degraded) if !is_elsewhere && !is_joining => ChangeResult::Failed(message),
        (PhaseName::Promoting | PhaseName::RollingBack, _) => ChangeResult::Pending(message),
        (PhaseName::Idle, health) if is_reconciling || health == AgentHealth::Progressing && !has_failed_release => {
            let awaits_revert = status.deploy_record().is_some_and(DeployRecord::is_reverted);
            let says_more = awaits_revert || checks_release(manifest) && !message.is_empty();
            ChangeResult::Pending(if says_more { message } else { "waiting for its pods".to_owned() })
        }
        _ if is_joining => ChangeResult::Live(format!("live, but {message}")),
        _ if is_elsewhere => ChangeResult::Live(format!("live, but another commit is not: {message}")),
        _ => ChangeResult::Live(LIVE.to_owned()),
    }
}

/// The version that an agent has after the promotion of its candidate.
fn target(manifest: &Object, on_edit: OnEdit) -> Version {
    let spec = Version::as_rolled_out(manifest.spec(), on_edit).with_content(VersionContent::of(manifest));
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

#[cfg(test)]
mod tests {
    use super::*;
    use serin_engine::status::revert::REVERTING;

    #[test]
    fn a_first_pod_that_starts_slowly_does_not_fail_the_commit_with_which_an_app_joins() {
        let result = |reason: &str| {
            let conditions = serde_json::json!([
                {"type": "Guarded", "status": "False", "reason": "OriginalHasPods"},
                {"type": "PodsReady", "status": "False", "reason": reason},
                {"type": "Reconciling", "status": "True", "reason": "Progressing"},
            ]);
            let agent = "version: 2, agent: {namespace: shop, name: bot}, phase: idle, message: ''";
            let status: AgentStatus =
                serde_saphyr::from_str(&format!("{{{agent}, conditions: {conditions}}}")).unwrap();
            result_of_agent(&Object::bare(&ObjectKey::agent(&status.agent)), &status, &ChangedParts::default())
        };
        assert!(matches!(result("PodsNotReady"), ChangeResult::Pending(_)));
        assert!(matches!(result("PodsFailing"), ChangeResult::Failed(_)));
    }

    #[test]
    fn the_fields_of_a_revert_count_whatever_its_message_says() {
        let status = |revert: &str| -> AgentStatus {
            let synced = "{type: Synced, status: 'False', reason: NotPromoted}";
            let agent = "version: 2, agent: {namespace: shop, name: bot}, phase: idle";
            let message = format!("message: 'git still has aaa; {REVERTING}'");
            serde_saphyr::from_str(&format!(
                "{{{agent}, conditions: [{synced}], {message}, details: {{revert: {revert}}}}}"
            ))
            .unwrap()
        };
        let failed = || ChangeResult::Failed("bad".to_owned());
        assert_eq!(with_state_of_revert(failed(), &status("{state: NotNeeded}")), failed());
        let in_progress = status("{state: InProgress, message: soon}");
        assert_eq!(with_state_of_revert(failed(), &in_progress), ChangeResult::Pending("soon".to_owned()));
        let blocked = status("{state: Blocked, message: stuck, commits: [bbb]}");
        assert_eq!(with_state_of_revert(failed(), &blocked), ChangeResult::Failed("bad; stuck".to_owned()));
    }

    #[test]
    fn a_rollback_in_the_history_counts_once_the_status_has_it() {
        let status = "{version: 2, agent: {namespace: shop, name: bot}, phase: stepping, message: step 3, rollout: {id: r-1, \
                      steps: 4, desiredWeight: 25, deliveredWeight: 25, candidateVersion: v2, startedAt: '2026-01-01T00:00:00Z'}}";
        let mut status: AgentStatus = serde_saphyr::from_str(status).unwrap();
        let mut history =
            RolloutHistory::new(&status.agent, &RolloutId::new("r-1"), "v2", None, jiff::Timestamp::UNIX_EPOCH);
        history.outcome = Some(RolloutOutcome::RolledBack);
        assert_eq!(history_result(&history, &status), Some(ChangeResult::Pending("v2: step 3".to_owned())));
        status.phase = PhaseName::RollingBack;
        assert!(matches!(history_result(&history, &status), Some(ChangeResult::Failed(_))));
    }

    #[test]
    fn a_commit_that_resumes_a_rollout_has_its_result() {
        let before = Object::bare(&ObjectKey::new(serin_base::object::Kind::AGENT_RUNTIME, "shop", "bot"));
        let mut after = before.clone();
        after.set(&["metadata", "annotations", RESUME_ANNOTATION], "r-1@2");
        let change = CommittedChange { key: before.key(), before: Some(before), after: Some(after.clone()) };
        let record =
            serde_json::from_value(serde_json::json!({"version": 2, "path": "", "defaultNamespace": "a"})).unwrap();
        let result = |fields: &str| {
            let status =
                serde_saphyr::from_str(&format!("{{version: 2, agent: {{namespace: shop, name: bot}}, {fields}}}"));
            let (manifest, status) = (Some(after.clone()), Some(status.unwrap()));
            change.result(&LaterState { record: &record, manifest, is_hidden: false, status, rollouts: Vec::new() })
        };
        let active = "phase: stepping, message: step 3, rollout: {id: r-1, steps: 4, desiredWeight: 25, deliveredWeight: 25, \
                      candidateVersion: v2, startedAt: '2026-01-01T00:00:00Z'}";
        assert_eq!(result(active), ChangeResult::Pending("step 3".to_owned()));
        let ended = |outcome: &str| {
            result(&format!(
                "phase: idle, lastOutcome: {{rollout: r-1, candidate: v2, at: '2026-01-01T00:00:00Z', outcome: {outcome}}}"
            ))
        };
        assert_eq!(ended("promoted"), ChangeResult::Live("promoted v2".to_owned()));
        assert_eq!(ended("rolled-back, reason: why"), ChangeResult::Failed("rolled back v2 (why)".to_owned()));
    }
}
