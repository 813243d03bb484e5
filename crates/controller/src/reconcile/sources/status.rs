//! What people should know about a source.

use crate::reconcile::sources::{LoadedCommit, Source};
use serin_base::object::{Kind, ObjectKey};
use serin_base::text::shorten;
use serin_manifest::Diagnostic;
use serin_report::{SourceStatus, UnappliedManifest};

/// How many manifests that are not applied are named. A ConfigMap has at most 1 MiB.
pub(crate) const MAX_NAMED: usize = 20;

/// How many characters a message has. It can quote long values.
const MAX_CHARS: usize = 500;

impl Source {
    /// What people should know about the source.
    pub fn status(&self) -> SourceStatus {
        let loaded = self.loaded();
        let (not_applied, more_not_applied) =
            loaded.as_ref().map(|loaded| self.not_applied(loaded)).unwrap_or_default();
        let short = |text: String| shorten(&text, MAX_CHARS);
        SourceStatus {
            name: self.options.name.clone(),
            repository: self.repository.address(),
            status_branch: self.options.status.as_ref().map(|(branch, _)| branch.clone()),
            branch: self.options.branch.clone(),
            commit: loaded.as_ref().map(|loaded| loaded.commit.clone()),
            fetch_failure: self.remote.fetch_failure(),
            push_rejection: self.outbox.rejection().map(short),
            problem: self.remote.load_error().or_else(|| self.unapplied.prune_stop()).map(short),
            freeze: None,
            rivals: self.rivals.lock().clone(),
            not_applied,
            more_not_applied,
        }
    }

    /// The objects whose manifests are invalid or refused.
    pub(crate) fn unapplied_manifests(&self, loaded: &LoadedCommit) -> Vec<ObjectKey> {
        let desired = &loaded.desired;
        let refused = self.unapplied.refused().into_iter().filter(|key| desired.objects.contains_key(key));
        desired.invalid.iter().cloned().chain(refused).collect()
    }

    /// Why the manifest of an object is not applied.
    pub(crate) fn why_unapplied(&self, loaded: &LoadedCommit, key: &ObjectKey) -> Option<String> {
        loaded.why_invalid(key).or_else(|| self.unapplied.refusal(key))
    }

    /// The first manifests that are invalid or refused, and the number of the others.
    fn not_applied(&self, loaded: &LoadedCommit) -> (Vec<UnappliedManifest>, usize) {
        let desired = &loaded.desired;
        let is_agent = |key: &ObjectKey| key.kind == Kind::AGENT_RUNTIME;
        let (agents, others): (Vec<_>, Vec<_>) = self.unapplied_manifests(loaded).into_iter().partition(is_agent);
        // The file of an object that is held is named with that object.
        let is_named = |problem: &Diagnostic| desired.held.values().any(|file| *file == problem.file);
        let nameless: Vec<&Diagnostic> = desired
            .diagnostics
            .iter()
            .filter(|it| it.is_error() && it.object.is_none() && !it.is_foreign() && !is_named(it))
            .collect();
        let total = agents.len() + others.len() + nameless.len();
        let named = agents.iter().chain(&others).map(|key| {
            let why = self.why_unapplied(loaded, key).unwrap_or_default();
            (key.as_agent(), why)
        });
        let all = named.chain(nameless.into_iter().map(|problem| (None, problem.to_string())));
        let first =
            all.take(MAX_NAMED).map(|(agent, why)| UnappliedManifest { agent, message: shorten(&why, MAX_CHARS) });
        (first.collect(), total.saturating_sub(MAX_NAMED))
    }
}
