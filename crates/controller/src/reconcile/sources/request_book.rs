//! What Serin knows about the pull requests of a source. It is a cache of the git host.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

use serin_base::ids::{AgentKey, BlobId, CommitSha, RolloutId};
use serin_engine::{DecisionProgress, Veto};
use serin_git::host::{MergeObstacle, PullRequest};
use serin_manifest::decision::request::{RequestKey, first_attempt};
use serin_manifest::decision::{Decision, RollbackReason};

/// The requests of one source.
#[derive(Default)]
pub(crate) struct RequestBook(pub(crate) Mutex<KnownRequests>);

#[derive(Default)]
pub(crate) struct KnownRequests {
    pub(crate) entries: BTreeMap<RequestKey, TrackedRequest>,
    /// Open requests of earlier attempts, which a person has opened again.
    pub(crate) strays: Vec<PullRequest>,
    /// The open requests that abort a rollout, each with its head.
    pub(crate) aborts: BTreeMap<AgentKey, Vec<(Veto, CommitSha)>>,
    /// How often the open requests were listed.
    pub(crate) polls: u64,
    /// Whether the source was fetched since the last list.
    pub(crate) is_poll_due: bool,
}

/// The request of one decision.
#[derive(Clone, Debug, Default)]
pub(crate) struct TrackedRequest {
    /// See [`RequestKey::branch`].
    pub(crate) attempt: u32,
    pub(crate) stage: RequestStage,
    /// The poll and the config commit for which it was last served.
    pub(crate) served: Option<(u64, CommitSha)>,
    /// Why the host or the git server refuses it.
    pub(crate) refusal: Option<String>,
    /// Since when its decision is not due.
    pub(crate) unwanted_since: Option<Timestamp>,
    /// Whether Serin has asked for its merge, and git does not show the result yet.
    pub(crate) is_merging: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) enum RequestStage {
    /// The host has to be asked.
    #[default]
    Unknown,
    /// The host has none.
    Missing,
    Open(Box<OpenRequest>),
    /// Serin has seen its merge at this time.
    Merged(Timestamp),
    /// A person has closed the request with this address.
    Declined(String),
}

#[derive(Clone, Debug)]
pub(crate) struct OpenRequest {
    pub(crate) request: PullRequest,
    /// Its branch. `None`: not read yet.
    pub(crate) branch: Option<CheckedBranch>,
    /// What the host has said against its merge, and for which config commit.
    pub(crate) obstacle: Option<(Option<MergeObstacle>, CommitSha)>,
    /// While the host is undecided: the current delay between checks, and the time of the next one.
    pub(crate) recheck: Option<(SignedDuration, Timestamp)>,
}

#[derive(Clone, Debug)]
pub(crate) struct CheckedBranch {
    pub(crate) head: CommitSha,
    /// The message of its commit. `None`: somebody else has pushed to it.
    pub(crate) message: Option<String>,
    /// The file of the manifest on the config branch at that time.
    pub(crate) manifest: Option<BlobId>,
    /// Why only a person may merge it.
    pub(crate) doubt: Option<String>,
}

impl RequestStage {
    /// When to ask an undecided host again.
    pub(crate) fn recheck_at(&self) -> Option<Timestamp> {
        if let Self::Open(open) = self { open.recheck.map(|(_, at)| at) } else { None }
    }

    pub(crate) fn open(request: PullRequest, branch: Option<CheckedBranch>) -> Self {
        Self::Open(Box::new(OpenRequest { request, branch, obstacle: None, recheck: None }))
    }
}

impl RequestBook {
    /// Makes the next pass list the open requests.
    pub(crate) fn poll_next(&self) {
        self.0.lock().is_poll_due = true;
    }

    pub(crate) fn clear(&self) {
        *self.0.lock() = KnownRequests::default();
    }

    pub(crate) fn has(&self, decision: &Decision) -> bool {
        self.0.lock().entries.contains_key(&RequestKey::of(decision))
    }

    pub(crate) fn has_agent(&self, agent: &AgentKey) -> bool {
        self.0.lock().entries.range(RequestKey::first_of(agent)..).next().is_some_and(|(key, _)| key.agent == *agent)
    }

    /// Makes a decision a pull request.
    pub(crate) fn add(&self, decision: &Decision) {
        let new = || TrackedRequest { attempt: first_attempt(decision), ..TrackedRequest::default() };
        self.0.lock().entries.entry(RequestKey::of(decision)).or_insert_with(new);
    }

    /// Where a decision stands that is not in git. `None`: it has no request yet.
    pub(crate) fn progress(&self, key: &RequestKey, rollout: Option<RolloutId>) -> Option<DecisionProgress> {
        let known = self.0.lock();
        let entry = known.entries.get(key)?;
        Some(match (&entry.refusal, &entry.stage) {
            (Some(why), _) => DecisionProgress::Blocked { rollout, why: why.clone() },
            (None, RequestStage::Open(open)) => DecisionProgress::Proposed { rollout, why: open.why(entry.attempt) },
            // A declined promotion is not blocked, because it leads to a rollback.
            (None, RequestStage::Declined(_)) if key.promotion().is_some() => return None,
            (None, RequestStage::Declined(url)) => DecisionProgress::Blocked {
                rollout,
                why: format!("a person has closed {url}; open it again, or commit the change yourself"),
            },
            (None, RequestStage::Unknown | RequestStage::Missing | RequestStage::Merged(_)) => return None,
        })
    }

    /// The rollouts of an agent that people have stopped.
    pub(crate) fn vetoes(&self, agent: &AgentKey) -> Vec<Veto> {
        let known = self.0.lock();
        let own = known.entries.range(RequestKey::first_of(agent)..).take_while(|(key, _)| key.agent == *agent);
        let declined = own.filter_map(|(key, entry)| {
            let RequestStage::Declined(url) = &entry.stage else { return None };
            Some(Veto { rollout: key.promotion()?, reason: RollbackReason::Declined, url: url.clone() })
        });
        let aborts = known.aborts.get(agent).into_iter().flatten().map(|(veto, _)| veto.clone());
        aborts.chain(declined).collect()
    }
}

impl OpenRequest {
    fn why(&self, attempt: u32) -> String {
        let url = &self.request.url;
        if let Some(doubt) = self.branch.as_ref().and_then(|branch| branch.doubt.as_ref()) {
            return format!("waiting for a person to review {url}, because {doubt}");
        }
        let is_foreign = attempt > 0 && self.branch.as_ref().is_some_and(|branch| branch.message.is_none());
        match &self.obstacle {
            _ if is_foreign => format!("waiting for a person to merge {url}, which has commits of somebody else"),
            Some((Some(MergeObstacle::Other(why)), _)) => format!("waiting for the merge of {url} ({why})"),
            Some(_) | None => format!("waiting for the merge of {url}"),
        }
    }
}
