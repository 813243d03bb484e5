//! Deletes the histories of old rollouts.

use std::collections::{BTreeMap, BTreeSet};

use serin_base::ids::TreePath;

/// Changes the `edits` of the status branch so that each agent keeps the histories of its last
/// `limit` rollouts. `files` are those on the branch.
pub fn limit_histories<'a>(
    edits: &mut BTreeMap<TreePath, Option<Vec<u8>>>,
    files: impl Iterator<Item = &'a TreePath>,
    limit: usize,
) {
    let on_branch: BTreeSet<&TreePath> = files.filter(|path| agent_of(path).is_some()).collect();
    let new = edits.iter().filter(|(path, text)| text.is_some() && agent_of(path).is_some());
    let new: Vec<TreePath> = new.map(|(path, _)| path.clone()).collect();
    // The name of a rollout begins with its time, so the oldest ones come first.
    let all: BTreeSet<&TreePath> = on_branch.iter().copied().chain(&new).collect();
    let all: Vec<&TreePath> = all.into_iter().collect();
    for of_agent in all.chunk_by(|one, other| agent_of(one) == agent_of(other)) {
        for old in &of_agent[..of_agent.len().saturating_sub(limit)] {
            if on_branch.contains(old) {
                edits.insert((*old).clone(), None);
            } else {
                edits.remove(*old);
            }
        }
    }
}

/// The directory of the agent, if `path` is the history of a rollout.
fn agent_of(path: &TreePath) -> Option<&str> {
    path.as_str().rsplit_once("/history/").map(|(agent, _)| agent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_agent_keeps_its_last_rollouts() {
        let path = |text: &str| TreePath::new(text);
        let files = ["README.md", "n/a/history/1.yaml", "n/a/history/2.yaml", "n/a/status.yaml", "n/b/history/1.yaml"];
        let files = files.map(path);
        let edit = |text: &str| (path(text), Some(Vec::new()));
        // The cache still has the history 0, which was deleted before.
        let written = [edit("n/a/history/0.yaml"), edit("n/a/history/3.yaml"), edit("n/a/status.yaml")];
        let mut edits = BTreeMap::from(written.clone());
        limit_histories(&mut edits, files.iter(), 2);
        let [_, new, status] = written;
        assert_eq!(edits, BTreeMap::from([(path("n/a/history/1.yaml"), None), new, status]));
    }
}
