//! How each wait ends. The match has no wildcard, so a new [`WaitReason`] has to choose.

use crate::rules::waiting::WaitReason;

/// What keeps a wait from lasting for ever without anybody noticing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaitEnd {
    /// It is about one version, so a newer release ends it.
    NewerRelease,
    /// The next release could wait for the same. `standstill` degrades the agent after a while.
    Deadline { way_out: &'static str },
    /// Its rule has a time limit, or the status shows it as a problem with its remedy.
    OwnDeadline,
    /// A person has asked for it.
    Requested,
}

impl WaitReason {
    pub(super) fn end(&self) -> WaitEnd {
        let way_out = match self {
            Self::Routes => "check the status of the routes, and of their gateway",
            Self::Service { .. } => "check that Serin may update the Service and the pods",
            Self::Registration => "check why the pods keep restarting, or lower serin.dev/registration-delay",
            Self::DeploymentWatch | Self::WorkloadWatch(_) => "run `serin doctor` to check Serin's permissions",
            Self::Git { .. } | Self::PromotionPushed => "restore Serin's access to git",
            Self::NotSynced => "correct the manifest, or restore Serin's access to git",
            Self::Settling => "stop what keeps changing the workload or its ConfigMaps",
            Self::EarlierCandidate | Self::CandidateRemoval => {
                "check why the canary Deployment is not deleted, for example because of a finalizer"
            }
            Self::RollingUpdate | Self::StablePods { .. } | Self::ScaleDown { .. } | Self::OtherFault(_) => {
                "check the events of the Deployments; a newer release replaces this one"
            }
            Self::CandidatePodsOverdue { .. }
            | Self::CalmOverdue { .. }
            | Self::FailureKept(_)
            | Self::AnalysisFailed { .. }
            | Self::Samples { .. }
            | Self::Undecided { .. }
            | Self::Review(_)
            | Self::ControlProblem { .. }
            | Self::FirstMeasurement(_)
            | Self::PassingMeasurement(_)
            | Self::SpecChanged { .. }
            | Self::HistoryGap(_)
            | Self::Rejected { .. }
            | Self::EditRejected { .. }
            | Self::Settled { .. }
            | Self::RevertNotDeployed(_)
            | Self::Trigger(_) => return WaitEnd::NewerRelease,
            Self::CandidatePods { .. }
            | Self::Calm { .. }
            | Self::Workload(_)
            | Self::WorkloadProblem(_)
            | Self::StableAnswer
            | Self::Control(_)
            | Self::SplitRefused
            | Self::Connections(_)
            | Self::CannotMeasure { .. }
            | Self::Unsupported(_)
            | Self::FirstDeployment { .. }
            | Self::CannotStart(_)
            | Self::CorrectionNotDeployed(..)
            | Self::CrdMissing
            | Self::NotRecorded(_) => return WaitEnd::OwnDeadline,
            Self::Resume { .. }
            | Self::Suspended(_)
            | Self::SwitchedOff
            | Self::Frozen { .. }
            | Self::EarlierStage { .. }
            | Self::DecidedElsewhere => return WaitEnd::Requested,
        };
        WaitEnd::Deadline { way_out }
    }
}
