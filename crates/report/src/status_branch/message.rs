//! The commit messages of the status branch.

use serin_base::commit::message::CommitMessage;
use serin_base::ids::{AgentKey, ClusterName};

/// Keeps pipelines that run on all branches from running for each change of a status.
const SKIP_CI: &str = " [skip ci]";

/// The message of a commit on the status branch that changes the files of `agents`.
pub fn commit_message(agents: &[AgentKey], cluster: &ClusterName) -> String {
    let names: Vec<String> = agents.iter().map(AgentKey::to_string).collect();
    let message = match &names[..] {
        [] => CommitMessage::with_ending("update the dashboard", SKIP_CI),
        [name] => CommitMessage::with_ending(&format!("update the status of {name}"), SKIP_CI),
        [name, others @ ..] => {
            let ending = format!(" and {} more{SKIP_CI}", others.len());
            CommitMessage::with_ending(&format!("update the status of {name}"), &ending).list(&names)
        }
    };
    message.trailers(&[("Rollout-Cluster", cluster.as_str())])
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;

    use super::*;

    #[test]
    fn commits_of_the_status_branch_name_their_agents() {
        let agents = [AgentKey::new("production", "support-agent"), AgentKey::new("production", "sales-agent")];
        let cluster = ClusterName::new("prod");
        assert_snapshot!(commit_message(&agents[..1], &cluster), @r#"
        update the status of production/support-agent [skip ci]

        Rollout-Cluster: prod
        "#);
        assert_snapshot!(commit_message(&agents, &cluster), @r#"
        update the status of production/support-agent and 1 more [skip ci]

        - production/support-agent
        - production/sales-agent

        Rollout-Cluster: prod
        "#);
        assert_snapshot!(commit_message(&[], &cluster), @r#"
        update the dashboard [skip ci]

        Rollout-Cluster: prod
        "#);
    }
}
