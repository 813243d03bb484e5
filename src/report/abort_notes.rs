//! What the abort of a followed Deployment's rollout does to git, and to users.

use crate::ids::CommitSha;
use crate::report::status::AgentStatus;

/// Empty in other setups, where the command shows its own edit.
pub(crate) fn abort_notes(status: &AgentStatus, describe: impl Fn(&CommitSha) -> String) -> Vec<String> {
    let Some(record) = status.state.as_ref().and_then(|state| state.followed.as_ref()) else { return Vec::new() };
    if record.is_reverted() {
        return Vec::new();
    }
    let commits = Vec::from_iter(record.unpromoted_commits().into_iter().map(describe));
    let mut notes = vec![match &commits[..] {
        [] => "no commit to revert is known; `serin status` will list any suspects".to_owned(),
        [commit] if record.commit().is_none() => {
            format!("commit {commit} is only a suspect, so you decide whether to revert it")
        }
        [commit] if !record.mode.pushes_reverts() => format!("Serin prepares the revert of commit {commit}"),
        [commit] => format!("Serin reverts commit {commit}, or `serin status` says why it does not"),
        several => format!(
            "stable lacks several commits, so Serin reverts none; run `git revert` on the bad ones:\n    {}",
            several.join("\n    ")
        ),
    }];
    if !record.mode.runs_pods() {
        notes.push("the abort moves no traffic; your workload keeps this release until you deploy a revert".to_owned());
    }
    if status.has_outage() {
        notes.push("stable is failing requests, so users get errors after the abort".to_owned());
    }
    notes
}
