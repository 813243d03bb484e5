//! The manifests before and after a push.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::Timestamp;

use super::rendered::RenderedObjects;
use crate::cli::check::{behind_note, commit_before};
use crate::cli::common::connect::repository_failure;
use crate::cli::common::overlay::revealing_notes;
use crate::cli::common::published_packs::used_by;
use crate::cli::common::source::on_edit_note;
use crate::cli::exit::{Failure, not_found};
use crate::cli::preview::live::LiveManifests;
use crate::cli::preview::manifests::{PreviewedManifests, referent};
use crate::cli::preview::problems::{errors, warnings};
use crate::cli::preview::report::Change;
use crate::cli::preview::source::{KnownAgents, PreviewedSource};
use crate::cli::preview::{PreviewArgs, holds};
use serin_api::names::CONTENT_ANNOTATION;
use serin_api::other_tools::is_kept;
use serin_api::version::content::{ContentItem, VersionContent};
use serin_api::workload::followed_deployment;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_base::text::some_of;
use serin_cluster::simulated::with_defaults;
use serin_controller::reconcile::memory::reference_index::Referent;
use serin_controller::settings::{Environment, GivenSettings, SourceOptions};
use serin_controller::simulation::FileTexts;
use serin_engine::rules::remembered;
use serin_git::checkout::Checkout;
use serin_manifest::apply::{ObjectsInUse, PackInUse, outliving};
use serin_manifest::checks::adoption::adoption_notes;
use serin_manifest::{CheckRule, Diagnostic, POLICY_FILE, about_field, restart_note};
use serin_report::status::AgentStatus;

/// The latest start of a simulation, 2100-01-01. A later one could pass the end of time.
const LATEST_START: Timestamp = Timestamp::constant(4_102_444_800, 0);

/// Everything that a preview needs.
pub(super) struct PreviewInput {
    /// The top directory of the clone.
    pub(super) root: PathBuf,
    pub(super) options: SourceOptions,
    before: Arc<PreviewedManifests>,
    after: PreviewedManifests,
    pub(super) known: KnownAgents,
    pub(super) rendered: RenderedObjects,
    /// The objects whose manifests are new, changed or deleted.
    pub(super) changes: BTreeMap<ObjectKey, Change>,
    /// The agents that the push can change, because their manifest changes or that of an object
    /// that they use.
    pub(super) agents: BTreeSet<AgentKey>,
    /// What is wrong with the manifests.
    pub(super) problems: Vec<Diagnostic>,
    /// Why nothing is deleted, although manifests are.
    prune_stop: Option<String>,
    /// When the newest commit before the push was made.
    committed_at: Timestamp,
    /// What is compared, for people.
    place: String,
    /// What people have to know besides the preview.
    pub(super) notes: Vec<String>,
}

impl PreviewInput {
    /// Reads the input. After the `last` preview, `changed` files and directories are read again.
    pub(super) async fn read(
        args: &PreviewArgs,
        given: &GivenSettings,
        environment: &Environment,
        last: Option<(&Self, &BTreeSet<PathBuf>)>,
    ) -> Result<Self, Failure> {
        let source = PreviewedSource::find(args, given, environment)?;
        let Compared { base, mut after, target, mut notes } = Compared::find(args, &source.directory, &source.options)?;
        // A build also reads other directories than the one that was listed.
        if let Some((last, changed)) = last.filter(|_| source.options.rules.build.is_none()) {
            after = after.after_changes(&last.after.loaded.snapshot, changed);
        }
        let last = last.map(|(last, _)| last);
        let base_commit = base.head();
        let mut base_name = base_commit.as_ref().map(|commit| commit.short().to_owned()).unwrap_or_default();
        let committed_at = base_commit.as_ref().and_then(|commit| base.describe(commit)).map(|commit| commit.at);
        let is_same_base = |last: &&Self| Some(&last.before.loaded.commit) == base_commit.as_ref();
        let mut before = match last.filter(is_same_base) {
            Some(last) => Arc::clone(&last.before),
            None => {
                let parsed = last.map(|last| &last.after);
                Arc::new(PreviewedManifests::load(Arc::new(base), &source.options, parsed).await?)
            }
        };
        let parsed = last.map_or(&*before, |last| &last.after);
        let after = PreviewedManifests::load(Arc::new(after), &source.options, Some(parsed)).await?;
        notes.extend(policy_note(&before, &after).into_iter().chain(after.loaded.schema_note()));
        notes.extend(after.loaded.skipped_changes(&before.loaded));
        let is_live = super::is_live(given);
        let in_git = Arc::clone(&before);
        let mut known = if is_live {
            let live = LiveManifests::read(&after.loaded, &source, given, environment).await?;
            let parsed = last.map(|last| &*last.before);
            let mut as_files = source.options.clone();
            as_files.rules.build = None;
            before = Arc::new(PreviewedManifests::load(live.repository, &as_files, parsed).await?);
            base_name = "the cluster".to_owned();
            notes.extend(live.notes);
            live.agents
        } else {
            KnownAgents::on_branch(&source, environment, last.map(|last| &last.known)).await
        };
        notes.extend(revealing_notes(&after.loaded));
        notes.extend(args.scenario.as_ref().and(after.loaded.overlay.as_ref()).map(|_| {
            "the scenario shows which built manifests Serin would change, and not whether it can commit that".to_owned()
        }));
        notes.extend(known.note.clone());
        notes.extend(on_edit_note(&before.loaded.desired, |agent| known.statuses.get(agent).map(AgentStatus::on_edit)));
        notes.extend(after.loaded.policies.note());

        let mut changes = changes(&before, &after);
        notes.extend(keep_objects_in_use(&mut changes, &before, &after));
        let deleted = changes.iter().filter(|(_, change)| **change == Change::Deleted).map(|(key, _)| key.clone());
        let prune_stop = after.prune_stop(deleted.collect()).await?;
        notes.extend(prune_stop.clone());
        let mut problems = errors(&before, &after, &changes).await?;
        mark_refused(&mut changes, &before, &after, &problems, prune_stop.is_some());
        let mut agents = affected_agents(&before, &after, &changes);
        agents.extend(holds::unfrozen_agents(&in_git, &after, &known));
        notes.extend(adoption_notes(&after.loaded.desired, &source.options.rules, |key| {
            key.as_agent().is_some_and(|it| agents.contains(&it))
        }));
        let edited = changes.iter().filter(|(_, change)| **change == Change::Changed);
        notes.extend(edited.filter_map(|(key, _)| restart_note(&after.loaded.desired, key)));
        for (agent, status) in known.statuses.iter_mut().filter(|(agent, _)| agents.contains(*agent)) {
            if let Some((state, manifest)) = status.state.as_mut().zip(before.object(&ObjectKey::agent(agent)))
                && remembered::are_needed(state, &manifest)
            {
                in_git.restore_proven_pods(agent, state).await?;
                known.proven_content.insert(agent.clone(), in_git.proven_content(state).await?);
            }
        }
        problems.extend(warnings(&before, &after, &changes, &agents, &known.statuses));
        let mut problems: Vec<Diagnostic> = problems.into_iter().map(|problem| after.loaded.locate(problem)).collect();
        problems.sort();
        let committed_at = committed_at.unwrap_or_default();
        notes.extend(holds::freeze_note(&in_git, &after));
        notes.extend(holds::stage_and_cooldown_notes(&after, &agents, &known, committed_at));
        let place = format!("{target}, compared with {base_name}");
        Ok(Self {
            root: source.root,
            options: source.options,
            before,
            after,
            known,
            rendered: RenderedObjects::default(),
            changes,
            agents,
            problems,
            prune_stop,
            committed_at,
            place,
            notes,
        })
    }

    /// Adds the agents that follow one of the `rendered` Deployments.
    pub(super) fn add_rendered(&mut self, rendered: RenderedObjects) {
        let loaded = &self.after.loaded;
        let mut unknown = Vec::new();
        for (key, manifest) in loaded.desired.objects.iter().filter(|(key, _)| key.kind == Kind::AGENT_RUNTIME) {
            let agent = manifest.object();
            if rendered.deployment_of(&agent).is_none() {
                unknown.extend(followed_deployment(&agent));
            } else if let Some(key) = key.as_agent() {
                self.notes.extend(self.known.statuses.get(&key).and_then(rejection_note));
                self.agents.extend([key]);
            }
            if let Some(why) = rendered.refusal(&agent, &self.options.rules) {
                self.changes.insert(key.clone(), Change::Refused);
                self.problems.push(loaded.locate(about_field(
                    key,
                    manifest,
                    CheckRule::InvalidField,
                    "spec.workloadRef",
                    why,
                )));
            }
        }
        self.notes.extend(
            (!unknown.is_empty()).then(|| {
                format!("changes of {} are not previewed; pass the manifests with --rendered", some_of(unknown))
            }),
        );
        self.notes.extend(rendered.note.map(str::to_owned));
        self.rendered = rendered;
    }

    /// The problems and notes, for a terminal.
    pub(super) fn notes(&self) -> Vec<String> {
        let problems = self.problems.iter().map(Diagnostic::render);
        let notes = self.notes.iter().map(|note| format!("note: {note}"));
        problems.chain([self.place.clone()]).chain(notes).collect()
    }

    /// The time of the push in a simulation. Without a clock, the same input has the same output.
    pub(super) fn time_for(&self, agent: &AgentKey) -> Timestamp {
        let last = self.known.statuses.get(agent).and_then(|status| status.last_outcome.as_ref()).map(|last| last.at);
        last.unwrap_or_default().max(self.committed_at).min(LATEST_START)
    }

    /// Why Serin does not apply the manifest of an agent, or its deletion.
    pub(super) fn refusal(&self, agent: &AgentKey) -> Option<String> {
        let key = ObjectKey::agent(agent);
        self.changes.get(&key).filter(|change| **change == Change::Refused)?;
        let error = self.problems.iter().find(|problem| problem.is_error() && problem.object.as_ref() == Some(&key));
        let why = self.after.loaded.why_invalid(&key).or_else(|| error.map(|error| error.message.clone()));
        let of_policies = || Some(format!("invalid policy: {}", self.after.loaded.policies.error()?));
        let why = why
            .or_else(|| self.after.loaded.desired.why_unbuilt(&key))
            .or_else(of_policies)
            .or_else(|| self.prune_stop.clone())
            .unwrap_or_default();
        let is_live = self.before.object(&key).is_some();
        Some(format!("{}: {why}", if is_live { "the live agent stays as it is" } else { "the agent is not created" }))
    }

    /// The files before and after the push that concern an agent.
    pub(super) fn files_of(&self, agent: &AgentKey) -> [FileTexts; 2] {
        let sides = [&self.before, &self.after];
        let referents = sides.iter().flat_map(|side| side.referents(agent)).collect();
        sides.map(|side| side.files_of(agent, &referents))
    }
}

/// A preview cannot recognize a rejected version in rendered manifests, because the digest of a
/// version includes the defaults that the API server adds.
fn rejection_note(status: &AgentStatus) -> Option<String> {
    let name = status.last_rejection()?.candidate.name();
    Some(format!(
        "Serin has rejected {name}; if the rendered pods are that version or the stable one, no rollout starts"
    ))
}

/// The two sides of a push, in a clone.
struct Compared {
    base: Checkout,
    after: Checkout,
    /// The name of `after`, for people.
    target: String,
    notes: Vec<String>,
}

impl Compared {
    /// Finds the commits that `--rev` names. By default, the working tree is compared with the
    /// branch that Serin follows.
    fn find(args: &PreviewArgs, directory: &Path, options: &SourceOptions) -> Result<Self, Failure> {
        let at = |revision: Option<&str>| {
            let clone = Checkout::find(directory)?;
            if let Some(revision) = revision { clone.at(revision) } else { Ok(clone) }
        };
        let at = |revision| at(revision).map_err(repository_failure);
        let range = args.revisions.as_deref().unwrap_or_default();
        let (from, to) = range.split_once("..").unwrap_or(("", range));
        // As in `git diff`, three dots leave out the newer commits of the first side.
        let (to, is_since_fork) = to.strip_prefix('.').map_or((to, false), |to| (to, true));
        let [from, to] = [from, to].map(|revision| Some(revision).filter(|revision| !revision.is_empty()));
        let after = at(to)?;
        if to.is_none() && !after.has_working_tree() {
            let message =
                format!("{} has no working tree\n  hint: compare commits with --rev A..B", after.root().display());
            return Err(not_found(message));
        }
        let target = after.head().filter(|_| to.is_some()).map(|commit| commit.short().to_owned());
        let mut notes = Vec::from_iter(behind_note(&after, options).filter(|_| from.is_none()));
        let before = match from {
            Some(from) => {
                let commit = at(Some(from))?.head();
                let fork = commit.as_ref().and_then(|commit| after.merge_base(commit.as_str()));
                if !is_since_fork && fork != commit {
                    let to = to.unwrap_or("HEAD");
                    notes.push(format!("{from} has commits that {to} lacks; to leave them out, use {from}...{to}"));
                }
                if is_since_fork { fork } else { commit }
            }
            None => commit_before(&after, options),
        };
        let Some(before) = before else {
            let message = format!("{} has no commits", after.root().display());
            return Err(not_found(message));
        };
        let branch = options.branch.as_ref().filter(|_| from.is_none());
        notes.extend(branch.filter(|branch| after.remote_tip(branch).is_none()).map(|branch| {
            let remote = after.remote_of(branch.as_str());
            format!(
                "this clone does not have {remote}/{branch}, so only uncommitted changes count; fetch it, or use --rev"
            )
        }));
        Ok(Self {
            base: at(Some(before.as_str()))?.allow_missing(),
            notes,
            target: target.unwrap_or_else(|| "the working tree".to_owned()),
            after,
        })
    }
}

/// Finds the objects that the cluster would store differently.
fn changes(before: &PreviewedManifests, after: &PreviewedManifests) -> BTreeMap<ObjectKey, Change> {
    let (changed, removed) = after.loaded.desired.changes_since(&before.loaded.desired);
    let stored = |object: Arc<Object>| {
        // An edit of content is a change of that object, and not of each agent that uses it.
        let mut object = Arc::unwrap_or_clone(object);
        object.remove_annotation(CONTENT_ANNOTATION);
        with_defaults(object)
    };
    let changed = changed.into_iter().filter_map(|(key, manifest)| match before.object(key) {
        None => Some((key.clone(), Change::New)),
        Some(old) => (stored(old) != stored(manifest.object())).then(|| (key.clone(), Change::Changed)),
    });
    // An unreadable file may still have them.
    let removed = removed.into_iter().filter(|_| after.loaded.desired.allows_pruning());
    changed.chain(removed.map(|key| (key.clone(), Change::Deleted))).collect()
}

fn affected_agents(
    before: &PreviewedManifests,
    after: &PreviewedManifests,
    changes: &BTreeMap<ObjectKey, Change>,
) -> BTreeSet<AgentKey> {
    let applied = changes.iter().filter(|(_, change)| **change != Change::Refused).map(|(key, _)| key);
    let (agents, shared): (Vec<&ObjectKey>, Vec<&ObjectKey>) = applied.partition(|key| key.as_agent().is_some());
    let mut affected: BTreeSet<AgentKey> = agents.into_iter().filter_map(ObjectKey::as_agent).collect();
    // The deletion of an object that stays in the cluster is a change of content too.
    let (with_content, _) = after.loaded.desired.changes_since(&before.loaded.desired);
    // Compare names and digests only, because file paths differ between a cluster and git.
    let content = |side: &PreviewedManifests, key| {
        Some(Vec::from_iter(VersionContent::of(&*side.object(key)?)?.items.iter().map(ContentItem::copy_key)))
    };
    let with_content = with_content.into_iter().map(|(key, _)| key).filter(|key| !changes.contains_key(key));
    affected
        .extend(with_content.filter(|key| content(before, key) != content(after, key)).filter_map(ObjectKey::as_agent));
    let sides = [before, after];
    let shared: BTreeSet<Referent> = shared
        .into_iter()
        .flat_map(|key| sides.into_iter().filter_map(|side| Some(referent(key, &*side.object(key)?))))
        .collect();
    if !shared.is_empty() {
        for side in sides {
            let agents = side.loaded.desired.objects.keys().filter_map(ObjectKey::as_agent);
            affected.extend(agents.filter(|agent| !side.referents(agent).is_disjoint(&shared)));
        }
    }
    affected
}

/// Serin deletes no object that the agents still name after the push. Returns which ones stay.
fn keep_objects_in_use(
    changes: &mut BTreeMap<ObjectKey, Change>,
    before: &PreviewedManifests,
    after: &PreviewedManifests,
) -> Vec<String> {
    let mut deleted: Vec<_> = changes.iter_mut().filter(|(_, change)| **change == Change::Deleted).collect();
    if deleted.is_empty() {
        return Vec::new();
    }
    let in_use = used_by(&after.loaded.desired, &before.loaded.desired);
    let gone =
        deleted.iter().filter(|(key, _)| key.kind != Kind::AGENT_RUNTIME).filter_map(|(key, _)| before.object(key));
    let objects: Vec<_> = gone.chain(after.loaded.desired.objects.values().map(|it| it.object())).collect();
    let others = ObjectsInUse::among(&objects, |_| false);
    let removed = Vec::from_iter(deleted.iter().filter_map(|(key, _)| before.object(key)));
    let released = BTreeSet::from_iter(removed.iter().flat_map(|it| outliving(it)));
    let kept = deleted.iter_mut().filter_map(|(key, change)| {
        if before.object(key).is_some_and(|it| is_kept(&it)) || after.loaded.skipped.0.contains_key(key) {
            return Some(format!("{key} is not deleted: it is released, and stays in the cluster"));
        }
        let Some(why) = in_use.get(key).map(PackInUse::why_kept).or_else(|| others.why_kept(key)) else {
            return released.contains(key).then(|| format!("{key} is not deleted: it is released with its Deployment"));
        };
        **change = Change::Refused;
        Some(format!("{key} is not deleted: {why}"))
    });
    kept.collect()
}

/// Finds the changes that Serin does not apply. Invalid manifests are not among the changes yet.
fn mark_refused(
    changes: &mut BTreeMap<ObjectKey, Change>,
    before: &PreviewedManifests,
    after: &PreviewedManifests,
    problems: &[Diagnostic],
    is_prune_stopped: bool,
) {
    let with_error: BTreeSet<&ObjectKey> =
        problems.iter().filter(|problem| problem.is_error()).filter_map(|problem| problem.object.as_ref()).collect();
    let is_stopped = |change: &Change| match change {
        Change::Deleted => is_prune_stopped,
        _ => after.loaded.policies.error().is_some(),
    };
    for (key, change) in changes.iter_mut() {
        let is_unbuilt = *change == Change::New && after.loaded.desired.why_unbuilt(key).is_some();
        if with_error.contains(key) || is_stopped(change) || is_unbuilt {
            *change = Change::Refused;
        }
    }
    let was_valid = |key: &&ObjectKey| !before.loaded.desired.invalid.contains(*key);
    let invalid = after.loaded.desired.invalid.iter().filter(was_valid);
    changes.extend(invalid.map(|key| (key.clone(), Change::Refused)));
}

/// A note if the push changes the policies, possibly by mistake.
fn policy_note(before: &PreviewedManifests, after: &PreviewedManifests) -> Option<String> {
    let [earlier, now] = [before, after].map(|side| {
        let files = side.loaded.policies.files().iter();
        files.filter(|file| file.path.as_str() == POLICY_FILE).collect::<Vec<_>>()
    });
    let what = if now.is_empty() { "removes" } else { "changes" };
    (!earlier.is_empty() && earlier != now).then(|| format!("this push {what} the policies in {POLICY_FILE}"))
}
