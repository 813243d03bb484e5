//! Up to which commit the tool of each followed agent has synced the branch.
//!
//! This is a cache: after a restart, the status branch has the confirmed commits.

use std::collections::BTreeMap;

use jiff::Timestamp;
use parking_lot::Mutex;

use serin_base::ids::{CommitSha, SourceName};
use serin_report::applied::SyncRecord;

#[derive(Default)]
pub(crate) struct SyncedTools(Mutex<BTreeMap<SourceName, SourceTools>>);

/// The result of the last poll of a source's tools.
#[derive(Clone, Default)]
pub(crate) struct SourceTools {
    /// The commit that Serin had loaded, and when a poll first saw it.
    pub(crate) tip: Option<SeenCommit>,
    /// The next poll is not earlier. It is needed only while a tool is behind.
    pub(crate) not_before: Timestamp,
    /// All followed agents, as `NAMESPACE/NAME`. `None`: its tool does not sync by itself.
    pub(crate) agents: BTreeMap<String, Option<PolledTool>>,
}

#[derive(Clone, Default)]
pub(crate) struct PolledTool {
    pub(crate) record: SyncRecord,
    /// A commit that the tool has deployed, and that the status may not show yet.
    pub(crate) unconfirmed: Option<SeenCommit>,
    /// The commit of the last poll. `None`: Serin does not know its revision.
    pub(crate) reported: Option<CommitSha>,
    /// Since when it has been behind without any progress or error.
    pub(crate) behind_since: Option<Timestamp>,
}

#[derive(Clone)]
pub(crate) struct SeenCommit {
    pub(crate) commit: CommitSha,
    pub(crate) since: Timestamp,
}

impl SeenCommit {
    /// Keeps the time from `before` if that has the same `commit`.
    pub(crate) fn again(before: Option<Self>, commit: &CommitSha, now: Timestamp) -> Self {
        let since = before.filter(|before| before.commit == *commit).map_or(now, |before| before.since.min(now));
        Self { commit: commit.clone(), since }
    }
}

impl SyncedTools {
    pub(crate) fn get(&self, source: &SourceName) -> SourceTools {
        self.0.lock().get(source).cloned().unwrap_or_default()
    }

    pub(crate) fn set(&self, source: &SourceName, tools: SourceTools) {
        self.0.lock().insert(source.clone(), tools);
    }

    pub(crate) fn records(&self, source: &SourceName) -> BTreeMap<String, SyncRecord> {
        self.get(source).agents.into_iter().filter_map(|(agent, tool)| Some((agent, tool?.record))).collect()
    }

    /// Takes over the `published` records of the tools that no poll has confirmed yet.
    pub(crate) fn restore(&self, source: &SourceName, published: BTreeMap<String, SyncRecord>) {
        let mut sources = self.0.lock();
        let Some(known) = sources.get_mut(source) else { return };
        for (agent, record) in published {
            if let Some(Some(tool)) = known.agents.get_mut(&agent)
                && tool.record.commit.is_none()
            {
                tool.record = record;
            }
        }
    }

    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}
