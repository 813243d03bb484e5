//! The commit message of a decision, with trailers for tools.

use serin_api::PromptPackRef;
use serin_api::Version;
use serin_base::commit::message::CommitMessage;
use serin_base::ids::{AgentKey, ClusterName, CommitSha};
use serin_base::text::without_ci_directives;

use super::by_hand::{ManualEdit, ManualOutcome, Progress};
use super::{Decision, Outcome};
use serin_measurement::summary::{AnalysisPlace, MetricSummary};

/// The commit message of `decision`.
pub fn commit_message(decision: &Decision, cluster: &ClusterName) -> String {
    with_subject(&decision.outcome.kind().subject(&decision.agent, &decision.title), decision, cluster)
}

impl Decision {
    /// The commit message for the revert of a followed Deployment. Its subject names what returns.
    pub fn restoring_message(&self, restored: &str, cluster: &ClusterName) -> String {
        with_subject(&format!("roll back {} to {restored}", self.agent), self, cluster)
    }
}

fn with_subject(subject: &str, decision: &Decision, cluster: &ClusterName) -> String {
    let Decision { agent, rollout, outcome, title, step_log, metrics, .. } = decision;
    let kind = outcome.kind();
    let stable = PromptPackRef::read(&decision.baseline["promptPackRef"]).map(|stable| stable.to_string());
    let stable = stable.or_else(|| Some(format!("image {}", Version::read(&decision.baseline).workload_image()?)));
    let mut message = match &stable {
        Some(stable) if *outcome == Outcome::Promoted => {
            CommitMessage::with_detail(subject, &format!("was {}", without_same_name(stable, title)))
        }
        Some(_) | None => CommitMessage::new(subject),
    };
    if let Some(reason) = kind.reason() {
        message = message.paragraph(&format!("Reason: {reason}."));
    }
    let agent = agent.to_string();
    let id = rollout.as_ref().map(|rollout| ("Rollout-Id", rollout.as_str()));
    let trailers = [("Rollout-Agent", agent.as_str())].into_iter().chain(id);
    let trailers = trailers.chain([("Rollout-Outcome", outcome.as_str()), ("Rollout-Candidate", title)]);
    let trailers = trailers.chain(stable.as_deref().map(|stable| ("Rollout-Stable", stable)));
    let trailers = trailers.chain([("Rollout-Cluster", cluster.as_str())]);
    let rows = metrics.iter().map(|metric| {
        let MetricSummary { step, name, condition, passed, failed, last, .. } = metric;
        [
            AnalysisPlace::from_stored(*step).to_string(),
            name.clone(),
            condition.clone(),
            passed.to_string(),
            failed.to_string(),
            last.to_string(),
        ]
    });
    let headers = ["Step", "Metric", "Condition", "Passed", "Failed", "Last value"];
    let message = message.list(step_log).table(headers, &rows.collect::<Vec<_>>());
    without_ci_directives(&message.list(&MetricSummary::warnings(metrics)).trailers(&trailers.collect::<Vec<_>>()))
}

/// Only the version of `stable` if `candidate` is of the same pack, otherwise its pack and version.
fn without_same_name<'a>(stable: &'a str, candidate: &str) -> &'a str {
    match (stable.split_once(' '), candidate.split_once(' ')) {
        (Some((name, version)), Some((other, _))) if name == other => version,
        _ => stable,
    }
}

impl ManualEdit {
    /// The commit message. `stable` has pack and version of the stable version. `reason` is the
    /// reason that the person has given.
    pub fn commit_message(
        &self,
        agent: &AgentKey,
        stable: &str,
        progress: Option<&Progress>,
        reason: Option<&str>,
    ) -> String {
        let ending = match progress {
            Some(progress) => progress.place(),
            None if self.outcome == ManualOutcome::Promoted => " by hand".to_owned(),
            None => String::new(),
        };
        let message = with_reason(CommitMessage::with_ending(&self.subject, &ending), reason);
        let agent = agent.to_string();
        let step = progress.and_then(|progress| progress.step).map(|(step, steps)| format!("{step}/{steps}"));
        let trailers = [
            ("Rollout-Agent", Some(agent.as_str())),
            ("Rollout-Id", progress.map(|progress| progress.rollout.as_str())),
            ("Rollout-Outcome", Some(self.outcome.as_str())),
            ("Rollout-Candidate", Some(&self.candidate)),
            ("Rollout-Stable", Some(stable)),
            ("Rollout-Step", step.as_deref()),
        ];
        message.trailers(&trailers.into_iter().filter_map(|(name, value)| Some((name, value?))).collect::<Vec<_>>())
    }
}

/// The commit message of `serin pack publish`. `title` has pack and version, and `agents` are those
/// that roll it out.
pub fn publish_message(title: &str, agents: &[AgentKey], reason: Option<&str>) -> String {
    let agents: Vec<String> = agents.iter().map(AgentKey::to_string).collect();
    let trailers = agents.iter().map(|agent| ("Rollout-Agent", agent.as_str()));
    let trailers = trailers.chain([("Rollout-Outcome", "published"), ("Rollout-Candidate", title)]);
    with_reason(CommitMessage::new(&format!("publish {title}")), reason).trailers(&trailers.collect::<Vec<_>>())
}

/// The commit message of `serin rollback`. The files are those of a `commit` of the `release`.
pub fn rollback_message(
    agent: &AgentKey,
    release: u64,
    title: &str,
    commit: &CommitSha,
    reason: Option<&str>,
) -> String {
    let message = CommitMessage::with_detail(&format!("roll back {agent} to release {release}"), title);
    let message =
        with_reason(message, reason).paragraph(&format!("This restores the app's files from commit {commit}."));
    let agent = agent.to_string();
    let trailers = [("Rollout-Agent", agent.as_str()), ("Rollout-Outcome", "restored"), ("Rollout-Candidate", title)];
    without_ci_directives(&message.trailers(&trailers))
}

fn with_reason(message: CommitMessage, reason: Option<&str>) -> CommitMessage {
    reason.into_iter().fold(message, CommitMessage::paragraph)
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;
    use serde_json::json;

    use crate::decision::RollbackReason;
    use serin_api::PackTrack;
    use serin_base::ids::RolloutId;
    use serin_base::object::Object;

    use super::*;

    fn decision(outcome: Outcome) -> Decision {
        Decision {
            agent: AgentKey::new("production", "support-agent"),
            rollout: Some(RolloutId::new("support-agent-20260101-120000-ab12cd")),
            outcome,
            candidate: json!({"promptPackRef": {"name": "support-pack", "version": "2.0.0"}}),
            baseline: json!({"promptPackRef": {"name": "support-pack", "version": "1.0.0"}}),
            steps_and_routing: json!({}),
            title: "support-pack 2.0.0".to_owned(),
            step_log: vec![
                "step 1 of 3: setWeight 20, delivered 2026-01-01T12:00:30Z after 30s".to_owned(),
                "step 2 of 3: pause 5m, elapsed 2026-01-01T12:05:30Z".to_owned(),
            ],
            metrics: Vec::new(),
            pinned_version: Some("2.0.0".to_owned()),
        }
    }

    fn cluster() -> ClusterName {
        ClusterName::new("prod")
    }

    #[test]
    fn a_promotion_lists_its_steps() {
        assert_snapshot!(commit_message(&decision(Outcome::Promoted), &cluster()), @r#"
        promote production/support-agent to support-pack 2.0.0 (was 1.0.0)

        - step 1 of 3: setWeight 20, delivered 2026-01-01T12:00:30Z after 30s
        - step 2 of 3: pause 5m, elapsed 2026-01-01T12:05:30Z

        Rollout-Agent: production/support-agent
        Rollout-Id: support-agent-20260101-120000-ab12cd
        Rollout-Outcome: promoted
        Rollout-Candidate: support-pack 2.0.0
        Rollout-Stable: support-pack 1.0.0
        Rollout-Cluster: prod
        "#);
    }

    #[test]
    fn no_quote_keeps_a_pipeline_from_deploying_a_decision() {
        let mut decision = decision(Outcome::RolledBack(RollbackReason::PodUnhealthy));
        decision.step_log = vec!["the pod says [skip ci]".to_owned()];
        assert!(commit_message(&decision, &cluster()).contains("the pod says [\u{200b}skip ci]"));
    }

    #[test]
    fn a_rollback_has_a_reason() {
        let mut decision = decision(Outcome::RolledBack(RollbackReason::PodUnhealthy));
        decision.step_log.push(
            "0 of 2 candidate pods were available for 10m; support-agent-canary-7d9f is in CrashLoopBackOff: \
             back-off 5m0s restarting failed container"
                .to_owned(),
        );
        assert_snapshot!(commit_message(&decision, &cluster()), @r#"
        roll back production/support-agent from support-pack 2.0.0

        Reason: pod unhealthy.

        - step 1 of 3: setWeight 20, delivered 2026-01-01T12:00:30Z after 30s
        - step 2 of 3: pause 5m, elapsed 2026-01-01T12:05:30Z
        - 0 of 2 candidate pods were available for 10m;
          support-agent-canary-7d9f is in CrashLoopBackOff: back-off 5m0s
          restarting failed container

        Rollout-Agent: production/support-agent
        Rollout-Id: support-agent-20260101-120000-ab12cd
        Rollout-Outcome: rolled-back
        Rollout-Candidate: support-pack 2.0.0
        Rollout-Stable: support-pack 1.0.0
        Rollout-Cluster: prod
        "#);
    }

    #[test]
    fn a_new_candidate_names_the_release_channel() {
        let decision =
            Decision { rollout: None, step_log: Vec::new(), ..decision(Outcome::Triggered(PackTrack::Stable)) };
        assert_snapshot!(commit_message(&decision, &cluster()), @r#"
        roll out support-pack 2.0.0 to production/support-agent

        Reason: it is the newest version on the release channel stable.

        Rollout-Agent: production/support-agent
        Rollout-Outcome: triggered
        Rollout-Candidate: support-pack 2.0.0
        Rollout-Stable: support-pack 1.0.0
        Rollout-Cluster: prod
        "#);
    }

    #[test]
    fn a_decision_without_steps_has_trailers_too() {
        let mut decision = decision(Outcome::Promoted);
        decision.step_log.clear();
        assert_snapshot!(commit_message(&decision, &cluster()), @r#"
        promote production/support-agent to support-pack 2.0.0 (was 1.0.0)

        Rollout-Agent: production/support-agent
        Rollout-Id: support-agent-20260101-120000-ab12cd
        Rollout-Outcome: promoted
        Rollout-Candidate: support-pack 2.0.0
        Rollout-Stable: support-pack 1.0.0
        Rollout-Cluster: prod
        "#);
    }

    #[test]
    fn text_from_a_manifest_cannot_add_lines() {
        let mut decision = decision(Outcome::Promoted);
        decision.title = "x\n\nRollout-Outcome: rolled-back\r\u{2028}\u{0}y".to_owned();
        decision.step_log = vec!["---\nRollout-Id: forged".to_owned(), "# not a comment".to_owned(), "\n".to_owned()];
        assert_snapshot!(commit_message(&decision, &ClusterName::new("a\nRollout-Agent: b")), @r#"
        promote production/support-agent to x Rollout-Outcome: rolled-back y

        - --- Rollout-Id: forged
        - # not a comment

        Rollout-Agent: production/support-agent
        Rollout-Id: support-agent-20260101-120000-ab12cd
        Rollout-Outcome: promoted
        Rollout-Candidate: x Rollout-Outcome: rolled-back y
        Rollout-Stable: support-pack 1.0.0
        Rollout-Cluster: a Rollout-Agent: b
        "#);
    }

    #[test]
    fn a_long_subject_is_cut_at_72_columns() {
        let mut decision = decision(Outcome::RolledBack(RollbackReason::Withdrawn));
        decision.title = "a-pack-with-quite-a-long-name 2.0.0-rc.1+build.20260101".to_owned();
        let message = commit_message(&decision, &cluster());
        let subject = message.lines().next().unwrap();
        assert_eq!(subject, "roll back production/support-agent from a-pack-with-quite-a-long-name…");
        decision.agent = AgentKey::new("n".repeat(63), "a".repeat(63));
        let message = commit_message(&decision, &cluster());
        assert_eq!(message.lines().next().unwrap().chars().count(), 72);
        assert!(message.contains("Rollout-Candidate: a-pack-with-quite-a-long-name 2.0.0-rc.1+build.20260101\n"));
    }

    fn by_hand(outcome: ManualOutcome, subject: &str, progress: Option<&Progress>) -> String {
        let agent = Object::from_value(json!({"apiVersion": "v1", "kind": "A", "metadata": {"name": "a"}}));
        let (candidate, subject) = ("support-pack 2.0.0".to_owned(), subject.to_owned());
        let edit = ManualEdit { agent: agent.unwrap(), outcome, candidate, subject };
        let key = AgentKey::new("shop", "support-agent");
        edit.commit_message(&key, "support-pack 1.0.0", progress, Some("Friday is\nthe launch"))
    }

    #[test]
    fn a_promotion_by_hand_names_the_step() {
        let subject = "promote shop/support-agent to support-pack 2.0.0";
        let progress = |step| Progress { rollout: RolloutId::new("r-1"), step };
        let promoted = |progress: Option<Progress>| by_hand(ManualOutcome::Promoted, subject, progress.as_ref());
        assert_snapshot!(promoted(Some(progress(Some((2, 4))))), @r#"
        promote shop/support-agent to support-pack 2.0.0 at step 2 of 4

        Friday is the launch

        Rollout-Agent: shop/support-agent
        Rollout-Id: r-1
        Rollout-Outcome: promoted
        Rollout-Candidate: support-pack 2.0.0
        Rollout-Stable: support-pack 1.0.0
        Rollout-Step: 2/4
        "#);
        let first_line = |message: String| message.lines().next().unwrap().to_owned();
        assert_eq!(first_line(promoted(None)), format!("{subject} by hand"));
        assert_eq!(first_line(promoted(Some(progress(None)))), subject, "all steps were done");
        assert_eq!(first_line(by_hand(ManualOutcome::Retried, "try it again", None)), "try it again");
    }

    #[test]
    fn a_new_version_of_a_pack_names_its_agents() {
        let agents = ["sales", "support"].map(|name| AgentKey::new("shop", name));
        assert_snapshot!(publish_message("pack 2.0.0", &agents, None), @r#"
        publish pack 2.0.0

        Rollout-Agent: shop/sales
        Rollout-Agent: shop/support
        Rollout-Outcome: published
        Rollout-Candidate: pack 2.0.0
        "#);
    }
}
