//! Where the status for people differs from the JSON, whose values programs read.

use crate::AgentCondition;
use crate::health::known;
use crate::status::AgentStatus;
use serin_api::conditions::ConditionType;
use serin_api::version::title::is_vague;
use serin_base::ids::RolloutId;
use serin_engine::PhaseName;
use serin_engine::state::candidates::CandidateVersion;
use serin_engine::state::followed::DeployRecord;
use serin_engine::status::NO_PROVIDERS;

impl AgentStatus {
    /// The version of the candidate. It never equals the label of stable.
    pub fn candidate_label(&self) -> Option<String> {
        let version = &self.rollout.as_ref()?.candidate_version;
        if let Some(name) = self.details.candidate_name.as_ref().filter(|_| is_vague(version)) {
            return Some(name.clone());
        }
        if self.stable_version.as_ref() != Some(version) {
            return Some(version.clone());
        }
        let note = if self.phase == PhaseName::Promoting { "promoted" } else { "changed" };
        Some(format!("{version} ({note})"))
    }

    /// The version of stable, with the commit of the edit that it has got last.
    pub fn stable_label(&self) -> Option<String> {
        let version = self.stable_version.as_ref()?;
        Some(match self.promoted_candidate().and_then(|candidate| candidate.commit.as_ref()) {
            Some(commit) => format!("{version} from {commit}"),
            None => version.clone(),
        })
    }

    /// The candidate that stable runs now.
    fn promoted_candidate(&self) -> Option<&CandidateVersion> {
        let state = self.state.as_ref()?;
        let stable = state.last_proven()?.digest(&self.agent.namespace);
        state.promotions.iter().map(|promotion| &promotion.candidate).rfind(|candidate| candidate.digest == stable)
    }

    /// What people call the candidate of a `rollout` with this `title`.
    pub fn name_of(&self, rollout: &RolloutId, title: &str) -> String {
        let recorded = self.state.as_ref().and_then(|state| state.candidate_of(rollout));
        recorded.map_or_else(|| title.to_owned(), CandidateVersion::name)
    }

    /// The conditions, without those about parts that the agent lacks. Omnia's tools expect them.
    pub fn relevant_conditions(&self) -> impl Iterator<Item = &AgentCondition> {
        self.conditions.iter().filter(|condition| match known(&condition.kind) {
            _ if condition.status != "True" => true,
            Some(ConditionType::ProviderReady) => condition.message != NO_PROVIDERS,
            Some(ConditionType::FrameworkReady) => !self.lacks_pack(),
            Some(ConditionType::ServiceReady) => self.deploy_record().is_none(),
            _ => true,
        })
    }

    /// Whether the agent is known to run without a PromptPack.
    pub fn lacks_pack(&self) -> bool {
        let has = |kind: ConditionType| self.conditions.iter().any(|condition| known(&condition.kind) == Some(kind));
        self.deploy_record().is_some() || has(ConditionType::FrameworkReady) && !has(ConditionType::PromptPackReady)
    }

    /// `None`: the agent follows no Deployment.
    pub fn deploy_record(&self) -> Option<&DeployRecord> {
        self.state.as_ref()?.followed.as_deref()
    }
}
