//! What Serin says in each [`RolloutMode`](super::RolloutMode). In place, it moves no traffic, so
//! it must not claim a rollback.

pub struct ModeWords {
    /// What Serin does with a version that has failed, and what it has done.
    pub rejecting: &'static str,
    pub rejected: &'static str,
    /// What follows the name of that version in a notification.
    pub after_rejected: &'static str,
    /// What Serin does with the commit of that version.
    pub revert_it: &'static str,
    /// What a person does if Serin does not. `None`: the reason names the step.
    pub going_back: Option<&'static str>,
    /// What follows the last step.
    pub after_steps: &'static str,
    /// The next event of any rollout. `None`: that depends on its phase.
    pub next_event: Option<&'static str>,
    /// Who gets the requests of users. `None`: that depends on the weight.
    pub traffic: Option<&'static str>,
    /// What the other tool applies.
    pub workload: &'static str,
    pub abort: AbortWords,
}

pub struct AbortWords {
    /// What `serin abort` is for.
    pub purpose: &'static str,
    /// What happens to the version. `None`: that depends on its traffic.
    pub effect: Option<&'static str>,
    /// What stands before and after the name of its commit.
    pub before_commit: &'static str,
    pub after_commit: &'static str,
    pub warning: Option<&'static str>,
    /// What to do if there is no rollout. `None`: that depends on the last one.
    pub too_late: Option<&'static str>,
}

pub(super) const CANARY: ModeWords = ModeWords {
    rejecting: "rolling back",
    rejected: "rolled back",
    after_rejected: "",
    revert_it: "revert it",
    going_back: None,
    after_steps: "rolling update of stable",
    next_event: None,
    traffic: None,
    workload: "Deployment",
    abort: AbortWords {
        purpose: "Return to the stable version",
        effect: None,
        before_commit: "Serin reverts commit",
        after_commit: ", or `serin status` says why it does not",
        warning: None,
        too_late: None,
    },
};

pub(super) const IN_PLACE: ModeWords = ModeWords {
    rejecting: "rejected",
    rejected: "rejected",
    after_rejected: ", which your workload keeps until you deploy a revert or a fix",
    revert_it: "prepare its revert",
    going_back: Some("to go back, revert the change in git, and deploy that"),
    after_steps: "promotion",
    next_event: Some("the verdict, after the last step"),
    traffic: Some("your workload's own pods; in place, users get each release before its tests"),
    workload: "workload",
    abort: AbortWords {
        purpose: "Reject it, and prepare its revert",
        effect: Some("is rejected, and its tests end"),
        before_commit: "Serin prepares the revert of commit",
        after_commit: "",
        warning: Some("the abort moves no traffic; your workload keeps this release until you deploy a revert"),
        too_late: Some("to take a release back, run `serin rollback`, and deploy its commit"),
    },
};
