//! A decision as a pull request: the name of its branch, and its text.
//!
//! The name follows from the decision, so Serin finds the request again after a restart.

use serin_base::commit::RequestText;
use serin_base::ids::{AgentKey, BranchName, ClusterName, CommitSha, RolloutId};
use serin_base::object::short_hash;
use serin_base::text::{code_block, inert};

use super::{Decision, Outcome, RollbackReason};

const DECISIONS: &str = "serin/decision";
const ABORTS: &str = "serin/abort";

/// The last line of a request that Serin has closed. If a person closes one, it is declined.
pub const WITHDRAWN: &str = "Serin has closed this request, because it is obsolete.";

/// The [`advice`] for a revert that Serin does not merge itself.
pub const ADVICE_IN_DOUBT: &str = "The version has failed and stays rejected. Review this revert before you \
    merge it: the last item below names the edits that are in doubt.";

/// The same for an agent in place.
pub const ADVICE_IN_PLACE: &str = "This release has failed, and your workload keeps it until you deploy a \
    revert or a fix. Review this revert and any warning below. Then merge it, and deploy it.";

/// Identifies a decision among those of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestKey {
    pub agent: AgentKey,
    /// As in the trailer `Rollout-Outcome`.
    outcome: String,
    /// The rollout, or else a hash of the change.
    id: String,
}

impl RequestKey {
    pub fn of(Decision { agent, rollout, outcome, candidate, baseline, .. }: &Decision) -> Self {
        let hash = || short_hash(format!("{candidate}{baseline}").as_bytes());
        let id = rollout.as_ref().map_or_else(hash, RolloutId::to_string);
        Self { agent: agent.clone(), outcome: outcome.as_str().to_owned(), id }
    }

    /// A key that sorts before all keys of an agent.
    pub fn first_of(agent: &AgentKey) -> Self {
        Self { agent: agent.clone(), outcome: String::new(), id: String::new() }
    }

    /// The key of a branch, and the number of the attempt. `None`: it is no branch of this cluster.
    pub fn read(branch: &BranchName, cluster: &ClusterName) -> Option<(Self, u32)> {
        let rest = branch.as_str().strip_prefix(&format!("{DECISIONS}/{cluster}/"))?;
        let [namespace, name, outcome, last] = rest.split('/').collect::<Vec<_>>()[..] else { return None };
        let (id, attempt) = last.split_once('.').unwrap_or((last, "1"));
        let key = Self { agent: AgentKey::new(namespace, name), outcome: outcome.to_owned(), id: id.to_owned() };
        let attempt = attempt.parse().ok().filter(|attempt| (1..u32::MAX).contains(attempt))?;
        (key.branch(cluster, attempt) == *branch).then_some((key, attempt))
    }

    /// The branch of an attempt. A branch gets only one request, because hosts differ in what they
    /// say about several. Attempt 0 is the request of `serin abort`.
    pub fn branch(&self, cluster: &ClusterName, attempt: u32) -> BranchName {
        let Self { agent, outcome, id } = self;
        match attempt {
            0 => abort_branch(agent, &RolloutId::new(id)),
            1 => BranchName::new(format!("{DECISIONS}/{cluster}/{agent}/{outcome}/{id}")),
            _ => BranchName::new(format!("{DECISIONS}/{cluster}/{agent}/{outcome}/{id}.{attempt}")),
        }
    }

    /// The rollout, if the decision is a promotion.
    pub fn promotion(&self) -> Option<RolloutId> {
        (self.outcome == Outcome::Promoted.as_str()).then(|| self.rollout())
    }

    pub fn rollout(&self) -> RolloutId {
        RolloutId::new(&self.id)
    }

    pub fn is_rollback(&self) -> bool {
        self.outcome == Outcome::RolledBack(RollbackReason::Unknown).as_str()
    }
}

/// The attempt to begin with. The rollback after an abort has its request already.
pub fn first_attempt(decision: &Decision) -> u32 {
    use RollbackReason::Aborted;
    u32::from(!matches!(decision.outcome, Outcome::RolledBack(Aborted) | Outcome::Reverted(Aborted)))
}

/// The branch of the request that aborts a rollout.
pub fn abort_branch(agent: &AgentKey, rollout: &RolloutId) -> BranchName {
    BranchName::new(format!("{ABORTS}/{agent}/{rollout}"))
}

/// The branch of the request of any other command. The same command on the same commit finds it.
pub fn change_branch(base: &CommitSha, message: &str) -> BranchName {
    BranchName::new(format!("serin/change/{}", short_hash(format!("{base}{message}").as_bytes())))
}

/// The rollout that a request from this branch aborts.
pub fn aborted_by(branch: &BranchName) -> Option<(AgentKey, RolloutId)> {
    let parts: Vec<&str> = branch.as_str().strip_prefix(ABORTS)?.split('/').collect();
    let ["", namespace, name, rollout] = parts[..] else { return None };
    Some((AgentKey::new(namespace, name), RolloutId::new(rollout)))
}

/// What a merge does, and what happens without one.
pub fn advice(outcome: &Outcome) -> &'static str {
    match outcome {
        Outcome::Promoted => {
            "All steps have passed. A merge promotes the candidate. If you close this request, Serin rolls it back."
        }
        Outcome::RolledBack(_) | Outcome::Reverted(_) => {
            "The traffic is back on the stable version. A merge records that in git. If you close this request, the \
             version stays rejected."
        }
        Outcome::Triggered(_) => "A merge starts the rollout. If you close this request, this version is skipped.",
        Outcome::FollowsBase => {
            "After a merge, this overlay gets the new values of its base. Until then, they stay hidden."
        }
        Outcome::Settled => "The candidate equals the spec, so a merge changes no pods.",
    }
}

/// The subject and the body of a commit message.
pub fn split_message(message: &str) -> RequestText {
    let (title, body) = message.split_once('\n').unwrap_or((message, ""));
    RequestText { title: title.to_owned(), body: body.trim().to_owned() }
}

/// The text of the request for a commit.
pub fn request_text(advice: &str, message: &str) -> RequestText {
    let RequestText { title, body } = split_message(message);
    RequestText { title: inert(&title), body: format!("{advice}\n\n{}\n", code_block(&body)) }
}

/// The description of a request that Serin closes. `status` is the message of its agent.
pub fn withdrawal(status: &str) -> String {
    if status.is_empty() {
        return WITHDRAWN.to_owned();
    }
    format!("The status of the agent, which may have a later version:\n\n{}\n\n{WITHDRAWN}", code_block(status))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_own_branches_are_read() {
        let cluster = ClusterName::new("prod");
        let attempt = |branch: &str| RequestKey::read(&BranchName::new(branch), &cluster).map(|(_, attempt)| attempt);
        assert_eq!(attempt("serin/decision/prod/shop/bot/promoted/r-1"), Some(1));
        assert_eq!(attempt("serin/decision/prod/shop/bot/promoted/r-1.12"), Some(12));
        for other in ["r-1.0", "r-1.1", "r-1.02", "r-1.x", "r-1.4294967295", "r-1/more"] {
            assert_eq!(attempt(&format!("serin/decision/prod/shop/bot/promoted/{other}")), None, "{other}");
        }
        assert_eq!(attempt("serin/decision/production/shop/bot/promoted/r-1"), None);
        let abort = (AgentKey::new("shop", "bot"), RolloutId::new("r-1"));
        assert_eq!(aborted_by(&abort_branch(&abort.0, &abort.1)), Some(abort));
        assert_eq!(aborted_by(&BranchName::new("serin/aborted/shop/bot/r-1")), None);
    }
}
