//! Finds out when the statuses of all agents show the effect of a commit.
//!
//! They do after the sync of the commit, and after a pass over each agent that the sync has queued.
//! Then the status branch names the commit, and `serin wait` can tell an old status from a new one.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use parking_lot::Mutex;

use crate::reconcile::sources::{LoadedCommit, MAX_NAMED, Source};
use crate::reconcile::{Controller, Task};
use serin_api::preset::Preset;
use serin_base::ids::{AgentKey, SourceName};
use serin_base::text::shorten;
use serin_manifest::Namespaces;
use serin_manifest::rules::Rules;
use serin_manifest::{OnEdit, Recipe, SkipRule};
use serin_report::FormatVersion;
use serin_report::applied::{RefusedObject, SourceRecord};

const MAX_CHARS: usize = 500;

#[derive(Default)]
pub(crate) struct AppliedCommits(Mutex<State>);

#[derive(Default)]
struct State {
    /// How many syncs have ended.
    syncs: u64,
    sources: BTreeMap<SourceName, Applying>,
}

#[derive(Default)]
struct Applying {
    /// The commit of the last sync.
    synced: Option<Arc<LoadedCommit>>,
    /// The agents that need a pass, each with the number of a sync. Only a pass that begins after
    /// this sync counts.
    waiting: BTreeMap<AgentKey, u64>,
    record: Option<SourceRecord>,
}

impl AppliedCommits {
    /// Notes the end of a sync, and the tasks that it queues.
    pub(crate) fn synced(&self, source: &SourceName, loaded: &Arc<LoadedCommit>, tasks: &[Task]) {
        let State { syncs, sources } = &mut *self.0.lock();
        *syncs += 1;
        let applying = sources.entry(source.clone()).or_default();
        applying.synced = Some(Arc::clone(loaded));
        let agents = tasks.iter().filter_map(|task| if let Task::Agent(agent) = task { Some(agent) } else { None });
        applying.waiting.extend(agents.map(|agent| (agent.clone(), *syncs)));
    }

    /// The number of ended syncs at the beginning of a pass, for [`Self::passed`].
    pub(crate) fn begin(&self) -> u64 {
        self.0.lock().syncs
    }

    /// Notes a pass over an agent. Returns the sources that were waiting for this agent only.
    pub(crate) fn passed(&self, agent: &AgentKey, began: u64) -> Vec<SourceName> {
        let mut state = self.0.lock();
        let is_last = |applying: &mut Applying| {
            let counts = applying.waiting.get(agent).is_some_and(|sync| *sync <= began);
            counts && applying.waiting.remove(agent).is_some() && applying.waiting.is_empty()
        };
        state.sources.iter_mut().filter_map(|(name, applying)| is_last(applying).then(|| name.clone())).collect()
    }

    /// `None`: nothing is known since the start, so the record on the branch stays.
    pub(crate) fn record(&self, source: &SourceName) -> Option<SourceRecord> {
        self.0.lock().sources.get(source)?.record.clone()
    }

    pub(crate) fn clear(&self) {
        self.0.lock().sources.clear();
    }
}

impl Controller {
    /// Updates the record of a source. Returns the task that writes it, if it has changed.
    pub(crate) fn update_record(&self, source: &Source) -> Option<(Task, Timestamp)> {
        source.options.status.as_ref()?;
        let refused = source.remote.refused();
        let mut state = self.status.applied.0.lock();
        let applying = state.sources.entry(source.options.name.clone()).or_default();
        let record = match (&applying.synced, &applying.record) {
            (Some(loaded), _) if applying.waiting.is_empty() => record_of(source, Some(loaded)),
            (_, Some(record)) => record.clone(),
            (_, None) if refused.is_some() => record_of(source, None),
            (_, None) => return None,
        };
        let record = Some(SourceRecord { refused, ..record });
        if std::mem::replace(&mut applying.record, record.clone()) == record {
            return None;
        }
        let (writer, at) = self.status.branches.next_write(source, self.clock.now())?;
        Some((Task::Status(writer), at))
    }
}

pub(crate) fn record_of(source: &Source, loaded: Option<&LoadedCommit>) -> SourceRecord {
    let refused = loaded.into_iter().flat_map(|loaded| {
        source.unapplied_manifests(loaded).into_iter().enumerate().map(move |(index, key)| {
            let why = (index < MAX_NAMED).then(|| source.why_unapplied(loaded, &key)).flatten();
            RefusedObject { object: key.to_string(), message: shorten(&why.unwrap_or_default(), MAX_CHARS) }
        })
    });
    let rules = &source.options.rules;
    let kinds = || rules.kinds.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    SourceRecord {
        kinds: (rules.kinds != Rules::default().kinds).then(kinds),
        namespaces: (rules.namespaces != Namespaces::Any).then(|| rules.namespaces.names().join(",")),
        service_accounts: Some(rules.service_accounts.join(",")).filter(|accounts| !accounts.is_empty()),
        skip: Some(SkipRule::list(rules.skip.clone())).filter(|list| !list.is_empty()),
        revert_paths: rules
            .revert_paths
            .iter()
            .map(|path| format!("./{path}"))
            .reduce(|all, path| format!("{all},{path}")),
        version: FormatVersion,
        branch: source.options.branch.clone(),
        path: source.options.root.clone(),
        build: rules.build.as_ref().and_then(Recipe::as_tool),
        helm: rules.build.as_ref().and_then(Recipe::chart).cloned(),
        default_namespace: source.options.rules.default_namespace.clone(),
        on_edit: Some(source.options.rules.on_edit).filter(|it| *it != OnEdit::Apply).map(|it| it.as_str().to_owned()),
        preset: Some(rules.preset).filter(|it| *it != Preset::None).map(|it| it.as_str().to_owned()),
        host: source.host.as_ref().map(|host| host.name.to_owned()),
        commit_prefix: source.options.commit_prefix.clone(),
        commit: loaded.map(|loaded| loaded.commit.clone()),
        not_applied: refused.collect(),
        not_deleted: source.unapplied.prune_stop().or_else(|| loaded?.unreadable()),
        refused: None,
        tools: BTreeMap::new(),
    }
}
