//! Staging before production: with `rollout.after`, a candidate starts only after another agent has
//! run the same release.
//!
//! Invariant: evidence only lets a rollout start. People who can push to a status branch can forge
//! it, so it skips no step. A rollback and a return to a proven version never ask for it.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::api::duration::{after, elapsed, render_duration};
use crate::api::prompt_pack::canonical_version;
use crate::rollout::context::AgentContext;
use crate::rollout::state::RolloutState;
use crate::rollout::version::AgentVersion;
use crate::rollout::waiting::WaitReason;

/// What environments have in common of a version. Their providers, tools and variables differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Release {
    /// Name and version of the PromptPack.
    pack: String,
    /// The images in the spec, without their registries and directories.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    images: Vec<String>,
}

/// A release that stable has run with all its pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReleaseRun {
    #[serde(flatten)]
    release: Release,
    since: Timestamp,
}

/// What is known of the agent that `rollout.after` names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EarlierStage {
    /// Nobody has asked for it.
    Unread,
    /// It is this agent, so a base can have the field for all its overlays.
    Itself,
    /// Serin has looked for it.
    Read {
        /// Its state, or why that is not known.
        state: Result<Box<RolloutState>, String>,
        /// When Serin looks again.
        again_at: Timestamp,
    },
}

impl Release {
    fn of(agent: &AgentContext<'_>, version: &AgentVersion) -> Self {
        let number = canonical_version(version.pack_version.as_deref().unwrap_or_default());
        let whole = version.written.clone().or_pods_in(agent.world.agent.spec());
        let images = whole.images().map(|image| image.rsplit('/').next().unwrap_or(image).to_owned());
        Self { pack: format!("{} {number}", version.pack_ref.name), images: images.collect() }
    }

    fn title(&self) -> String {
        if self.images.is_empty() {
            self.pack.clone()
        } else {
            format!("{} with {}", self.pack, self.images.join(" and "))
        }
    }
}

/// Records what stable runs with all its pods. No agent knows whether another one waits for it.
pub(crate) fn record_release(agent: &AgentContext<'_>, state: &mut RolloutState) {
    let release = Release::of(agent, &agent.stable);
    let is_known = state.release_runs().pop().flatten().is_some_and(|run| run.release == release);
    if agent.is_synced() && agent.rollout_spec().is_some() && !is_known {
        state.note_release(&ReleaseRun { release, since: agent.now });
    }
}

/// Why the candidate still waits for the earlier stage. `None`: it does not.
pub(crate) fn why_held(agent: &AgentContext<'_>, candidate: &AgentVersion) -> Option<WaitReason> {
    let rule = agent.rollout_spec()?.after.as_ref()?;
    let (release, other) = (Release::of(agent, candidate), rule.describe(&agent.key));
    let held = |why: String, until| {
        Some(WaitReason::EarlierStage { message: format!("{} not started: {why}", release.title()), until })
    };
    let waiting = format!("waiting for {other} to promote it");
    let (state, again_at) = match &agent.world.earlier_stage {
        EarlierStage::Itself => return None,
        EarlierStage::Unread => return held(waiting, None),
        EarlierStage::Read { state: Err(why), again_at } => return held(format!("{waiting}: {why}"), Some(*again_at)),
        EarlierStage::Read { state: Ok(state), again_at } => (state, *again_at),
    };
    let runs: Vec<ReleaseRun> = state.release_runs().into_iter().flatten().collect();
    let Some(index) = runs.iter().rposition(|run| run.release == release) else {
        let has_failed = state.rejected.last().is_some_and(|rejected| is_of_pack(&rejected.candidate.title, &release));
        let detail = match runs.last() {
            Some(run) if has_failed && run.release.pack != release.pack => "; it was rolled back there".to_owned(),
            Some(run) => format!("; it runs {}", run.release.title()),
            None => "; it has no steps, or not all of its pods".to_owned(),
        };
        return held(waiting + &detail, Some(again_at));
    };
    let (since, replaced_at) = (runs[index].since, runs.get(index + 1).map(|next| next.since));
    let ran = elapsed(since, replaced_at.unwrap_or(agent.now)).max(SignedDuration::ZERO);
    let (soak, end) = (render_duration(rule.soak), after(since, rule.soak));
    match replaced_at {
        _ if ran >= rule.soak => None,
        Some(_) => held(format!("{other} has replaced it before it ran there for {soak}"), Some(again_at)),
        None => {
            let why =
                format!("waiting until {}, when {other} has run it for {soak}", end.strftime("%Y-%m-%dT%H:%M:%SZ"));
            held(why, Some(end.min(again_at)))
        }
    }
}

/// Whether the title of a candidate begins with the pack of a release. Only for a message.
fn is_of_pack(title: &str, release: &Release) -> bool {
    title.strip_prefix(&release.pack).is_some_and(|rest| rest.is_empty() || rest.starts_with([' ', ',']))
}
