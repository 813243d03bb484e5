//! What the abort of a followed Deployment's rollout does to git, and to users.

use crate::status::AgentStatus;
use serin_base::ids::CommitSha;

/// Empty in other setups, where the command shows its own edit.
pub fn abort_notes(status: &AgentStatus, describe: impl Fn(&CommitSha) -> String) -> Vec<String> {
    let Some(record) = status.state.as_ref().and_then(|state| state.followed.as_ref()) else { return Vec::new() };
    if record.is_reverted() {
        return Vec::new();
    }
    let commits = Vec::from_iter(record.unpromoted_commits().into_iter().map(describe));
    let words = &record.mode.words().abort;
    let mut notes = vec![match &commits[..] {
        [] => "no commit to revert is known; `serin status` will list any suspects".to_owned(),
        [commit] if record.commit().is_none() => {
            format!("commit {commit} is only a suspect, so you decide whether to revert it")
        }
        [commit] => format!("{} {commit}{}", words.before_commit, words.after_commit),
        several => format!(
            "stable lacks several commits, so Serin reverts none; run `git revert` on the bad ones:\n    {}",
            several.join("\n    ")
        ),
    }];
    notes.extend(words.warning.map(str::to_owned));
    if status.has_outage() {
        notes.push("stable is failing requests, so users get errors after the abort".to_owned());
    }
    notes
}
