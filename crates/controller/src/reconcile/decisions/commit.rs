//! Makes the commit of a decision, for a push or for a pull request.

use std::slice::from_ref;
use std::sync::Arc;

use jiff::Timestamp;

use super::edits::CommitEdits;
use crate::reconcile::PassError;
use crate::reconcile::decisions::edits::{EditedFiles, FileEdits};
use crate::reconcile::sources::outbox::QueueState;
use crate::settings::SourceOptions;
use crate::telemetry::event;
use serin_api::names::APPLIED_BY_ANNOTATION;
use serin_api::switches::{emergency_abort, is_suspended};
use serin_api::workload::{RolloutMode, VersionSource, images_of, pod_source};
use serin_base::commit::message::with_prefix;
use serin_base::ids::TreePath;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_base::text::some_of;
use serin_engine::input::freeze::active_freeze;
use serin_git::NewCommit;
use serin_manifest::decision::{Decision, Outcome, Planned, annotate, commit_message};

/// What becomes of a decision. Without a commit, the outbox has the reason.
pub(crate) enum Made {
    Commit(NewCommit),
    /// Only a person may merge the commit, because of this doubt.
    InDoubt(NewCommit, String),
    /// It has to wait for a moment.
    Held,
    /// It waits for a repair in the cluster, and counts as blocked until then.
    Postponed,
    /// It is in git already, does not apply any more, or needs a person.
    Nothing,
}

impl EditedFiles<'_> {
    /// Makes the commit of a decision, with the time `at`. The next one builds on it.
    pub(crate) async fn commit(&mut self, decision: &Decision, at: Timestamp) -> Result<Made, PassError> {
        let (source, tip) = (self.source, &self.loaded.commit);
        let cluster = &self.controller.options.cluster_name;
        let set = |state, made| {
            source.outbox.set_state(from_ref(decision), &state);
            Ok(made)
        };
        let void = |why| set(QueueState::Void { at: tip.clone(), why }, Made::Nothing);
        let blocked = |why: String| {
            event::decision::blocked(decision, &why);
            set(QueueState::Blocked { at: tip.clone(), why }, Made::Nothing)
        };
        // A push without a known result is repeated, and the engine cannot retract it.
        if decision.outcome == Outcome::Promoted
            && let Some(live) = self.controller.get(&ObjectKey::agent(&decision.agent)).await?
            && (is_suspended(&live) || decision.rollout.iter().any(|id| emergency_abort(&live, id).is_some()))
        {
            source.outbox.remove(decision);
            return Ok(Made::Nothing);
        }
        if let Some(manifest) = self.loaded.manifest(&decision.agent)
            && VersionSource::of(&manifest) == VersionSource::Cluster
        {
            if self.leads_to_stable(decision).await?
                && let Some(waiting) = self.wait_for_stable(decision).await?
            {
                return Ok(waiting);
            }
            let mut noted = decision.clone();
            let attempt = self.revert_followed(&manifest, &mut noted).await?;
            source.outbox.note_revert(decision, attempt.found.clone(), attempt.needs_person());
            return match attempt.result {
                Ok(revert) if revert.edits.is_empty() => {
                    source.outbox.remove(decision);
                    Ok(Made::Nothing)
                }
                Ok(revert) => {
                    let commit = self.new_commit(&noted.restoring_message(&revert.restored, cluster), at, revert.edits);
                    match revert.doubt {
                        None => Ok(Made::Commit(commit)),
                        Some(doubt) if only_reports(&manifest) => blocked(doubt),
                        Some(doubt) if source.fall_back_to_requests(from_ref(decision)) => {
                            // In place, `serin wait` waits for the pull request.
                            let obstacle =
                                if RolloutMode::of(&manifest).pushes_reverts() { doubt.clone() } else { String::new() };
                            set(QueueState::Pending(obstacle), Made::InDoubt(commit, doubt))
                        }
                        Some(doubt) => blocked(doubt),
                    }
                }
                Err(why) => blocked(why),
            };
        }
        let manifests = &self.loaded.desired.objects;
        let is_valid = manifests.contains_key(&ObjectKey::agent(&decision.agent));
        let Some(file) = manifests.get(&decision.edited_key()).filter(|_| is_valid).map(|it| &it.file) else {
            return void(format!("the manifest of {} was deleted or is invalid", decision.agent));
        };
        if matches!(decision.outcome, Outcome::Reverted(_))
            && let Some(state) = self.state_of(&decision.agent).await?
            && let Some(rejected) = decision.rollout.as_ref().and_then(|rollout| state.rejection_by(rollout))
            && let Some(why) = state.why_not_reverted(rejected)
        {
            return blocked(why);
        }
        let reveals_base = decision.outcome == Outcome::FollowsBase;
        let content = self.plan_content(decision).await?;
        if let Some(why) = content.superseded() {
            return void(format!("{}: {why}", decision.agent));
        }
        let mut edits = match self.plan(decision, file).await? {
            _ if reveals_base => FileEdits::new(),
            Planned::Edit { .. } if content.keeps_manifest => return blocked(content.why_blocked()),
            Planned::Unchanged if !content.edits.is_empty() => FileEdits::new(),
            Planned::Unchanged if !content.obstacles.is_empty() => return blocked(content.why_blocked()),
            Planned::Edit { path, contents } => FileEdits::from([(path, self.annotated(decision, at, file, contents))]),
            Planned::Unchanged => {
                source.outbox.remove(decision);
                return Ok(Made::Nothing);
            }
            Planned::Void { why } => {
                event::decision::dropped(decision, &why);
                return void(why);
            }
            Planned::Blocked(why) => return blocked(why.to_string()),
        };
        if let Some(why) = self.why_held(decision) {
            return set(QueueState::Pending(why), Made::Held);
        }
        if let Some(waiting) = self.wait_for_stable(decision).await? {
            return Ok(waiting);
        }
        let mut noted = decision.clone();
        noted.step_log.extend(content.obstacles.iter().map(|why| format!("Not reverted: {why}.")));
        if let Err(why) = self.edit_content(&content, &mut edits).await? {
            return blocked(why);
        }
        match self.restore_objects(decision, file, &content.edits, &mut edits).await? {
            Ok(restored) => noted.step_log.extend(restored),
            Err(why) => return blocked(why.to_string()),
        }
        let written =
            if reveals_base { self.reveal_base(file.clone()).await } else { self.write(edits, &mut noted).await };
        let edits = match written? {
            Ok(edits) if edits.is_empty() => return void(format!("{}: there is nothing to change", decision.agent)),
            Ok(edits) => edits,
            Err(why) => return blocked(why.to_string()),
        };
        noted.step_log.extend(self.left_with_failed_image(decision).await?);
        Ok(Made::Commit(self.new_commit(&commit_message(&noted, cluster), at, edits)))
    }

    fn new_commit(&self, message: &str, at: Timestamp, edits: CommitEdits) -> NewCommit {
        let SourceOptions { commit_prefix, author, .. } = &self.source.options;
        let message = with_prefix(commit_prefix.as_deref(), message);
        NewCommit { message, author: author.clone(), at, edits }
    }

    /// Names the workers that set the failed image themselves, and so keep it after a revert.
    async fn left_with_failed_image(&self, decision: &Decision) -> Result<Option<String>, PassError> {
        let image_of = |agent: Arc<Object>| Some(pod_source(&agent).template()?.image()?.to_owned());
        let manifest =
            self.loaded.manifest(&decision.agent).filter(|_| matches!(decision.outcome, Outcome::Reverted(_)));
        let Some(failed) = manifest.and_then(image_of) else { return Ok(None) };
        if self.controller.get(&ObjectKey::agent(&decision.agent)).await?.and_then(image_of).as_ref() == Some(&failed) {
            return Ok(None);
        }
        let workers = self.loaded.desired.objects.iter().filter(|(key, manifest)| {
            let is_restored = || {
                self.overlay.as_ref().is_some_and(|it| {
                    let words = it.build.text(&manifest.file).map(|text| text.split(|it| b" \t\r\n\"',}".contains(it)));
                    words.into_iter().flatten().all(|word| word != failed.as_bytes())
                })
            };
            key.namespace == decision.agent.namespace
                && manifest.object().annotation(APPLIED_BY_ANNOTATION).is_none()
                && images_of(&manifest.object()).any(|image| image == failed)
                && !is_restored()
        });
        let names = some_of(workers.map(|(key, _)| key));
        Ok((!names.is_empty()).then(|| format!("Not reverted: the image {failed} in {names}.")))
    }

    /// The manifest with an annotation about the decision, if the settings ask for it.
    fn annotated(&self, decision: &Decision, at: Timestamp, path: &TreePath, contents: Vec<u8>) -> Vec<u8> {
        let SourceOptions { annotates_outcomes, rules, .. } = &self.source.options;
        if !annotates_outcomes || decision.edited_key().kind != Kind::AGENT_RUNTIME {
            return contents;
        }
        let annotated = annotate(decision, at, path, &contents, &rules.default_namespace);
        annotated.unwrap_or_else(|blocked| {
            event::decision::not_annotated(decision, &blocked.to_string());
            contents
        })
    }

    /// Why a promotion has to wait, although it was decided: since then, the watch may have failed,
    /// or a freeze may have begun.
    pub(crate) fn why_held(&self, decision: &Decision) -> Option<String> {
        let controller = self.controller;
        if decision.outcome != Outcome::Promoted {
            return None;
        }
        if !controller.cluster.is_current(&Kind::DEPLOYMENT, &decision.agent.namespace) {
            return Some("the Deployment watch is failing".to_owned());
        }
        let freeze = active_freeze(&controller.freezes(Some(self.source)), controller.clock.now());
        freeze.map(|freeze| freeze.to_string())
    }
}

/// Whether an agent in place wants no pull request.
fn only_reports(manifest: &Object) -> bool {
    !RolloutMode::of(manifest).pushes_reverts()
        && manifest.text("/spec/rollout/rollback/mode").is_some_and(|mode| mode != "automatic")
}
