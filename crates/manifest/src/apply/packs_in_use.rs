//! Keeps the PromptPack versions that agents use as they are.
//!
//! Pods mount the content of a version from a ConfigMap. A change of that ConfigMap would reach all
//! stable pods without a rollout, and two prompts would have the same version. That does not apply
//! to agents whose pods mount a copy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use crate::apply::managed_fields::owned_fields;
use crate::apply::objects_in_use::keep_objects_in_use;
use crate::apply::plan::{SkippedObject, SyncPlan};
use serin_api::candidate::pack_refs;
use serin_api::names::APPLIED_ANNOTATION;
use serin_api::prompt_pack::{PromptPack, how_to_publish, resolve_pack};
use serin_api::version::content::VersionContent;
use serin_base::ids::{AgentKey, TreePath};
use serin_base::object::{FieldManager, Kind, Object, ObjectKey, Part};

/// A PromptPack version that agents use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackInUse {
    /// The PromptPack.
    pub pack: ObjectKey,
    /// `spec.packName`.
    pub name: String,
    /// `spec.version`.
    pub version: String,
    /// The agents whose spec or candidate selects it.
    pub agents: BTreeSet<AgentKey>,
}

impl PackInUse {
    /// Name and version: `support-pack 1.0.0`.
    pub fn title(&self) -> String {
        format!("{} {}", self.name, self.version)
    }

    /// Why it cannot be deleted.
    pub fn why_kept(&self) -> String {
        let agents: Vec<String> = self.agents.iter().map(ToString::to_string).collect();
        format!("{} is in use by {}", self.title(), agents.join(", "))
    }
}

/// The PromptPack versions that agents use, by the PromptPack and by the ConfigMap with its
/// content.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PacksInUse {
    versions: BTreeMap<ObjectKey, PackInUse>,
    /// The agents whose pods mount the ConfigMap itself. For the others, an edit is a rollout.
    without_copy: BTreeMap<ObjectKey, BTreeSet<AgentKey>>,
}

/// A change of a PromptPack version that agents use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackEdit {
    /// The PromptPack, or the ConfigMap with its content.
    pub key: ObjectKey,
    /// Why it is not applied, and what to do.
    pub why: String,
    /// The agents that use the version.
    pub agents: BTreeSet<AgentKey>,
}

impl PacksInUse {
    /// Finds the versions in use among `objects`. A sync is about to delete the `deleted` ones.
    /// Only AgentRuntimes and PromptPacks matter.
    pub fn among(objects: &[Arc<Object>], deleted: &BTreeSet<&ObjectKey>) -> Self {
        let of_kind = |kind: Kind| objects.iter().filter(move |object| object.is_of(&kind));
        let packs: Vec<Arc<Object>> = of_kind(Kind::PROMPT_PACK).cloned().collect();
        let mut found = Self::default();
        for agent in of_kind(Kind::AGENT_RUNTIME) {
            let (key, copies) = (agent.agent_key(), VersionContent::new(VersionContent::of_all_versions(agent)));
            for reference in pack_refs(agent) {
                let Ok(pack) = resolve_pack(&packs, agent.namespace(), &reference) else { continue };
                // An agent with a track leaves a deleted PromptPack for another one. Until then,
                // its pods need the ConfigMap.
                let staying = packs.iter().filter(|pack| !deleted.contains(&pack.key()));
                let is_left = reference.version.is_none()
                    && deleted.contains(&pack.key())
                    && resolve_pack(staying, agent.namespace(), &reference).is_ok();
                let (version, config_map) = (PromptPack::read(pack).version, PromptPack::content_of(pack));
                for object in [(!is_left).then(|| pack.key()), config_map].into_iter().flatten() {
                    if copies.of_pack(&reference).is_none() {
                        found.without_copy.entry(object.clone()).or_default().insert(key.clone());
                    }
                    let in_use = found.versions.entry(object).or_insert_with(|| PackInUse {
                        pack: pack.key(),
                        name: reference.name.clone(),
                        version: version.clone(),
                        agents: BTreeSet::new(),
                    });
                    in_use.agents.insert(key.clone());
                }
            }
        }
        found
    }

    /// The version that needs this PromptPack or ConfigMap.
    pub fn get(&self, key: &ObjectKey) -> Option<&PackInUse> {
        self.versions.get(key)
    }

    /// The PromptPacks and ConfigMaps, each with a version that needs it.
    pub fn iter(&self) -> impl Iterator<Item = (&ObjectKey, &PackInUse)> {
        self.versions.iter()
    }

    /// The version that changes if `before` becomes `after`. `None`: no agent uses it, it stays the
    /// same, or all its agents roll the change out.
    pub fn changed_by(&self, before: &Object, after: &Object) -> Option<&PackInUse> {
        let is_rolled_out = has_only_other_content(before, after) && !self.without_copy.contains_key(&before.key());
        self.get(&before.key()).filter(|_| !is_same_version(before, after) && !is_rolled_out)
    }
}

fn has_only_other_content(before: &Object, after: &Object) -> bool {
    before.is_of(&Kind::CONFIG_MAP) || has_other_config_map(before, after)
}

/// Whether a PromptPack has the same version, and names another ConfigMap. A generator of kustomize
/// does that after each edit of a file. Its spec is immutable, so it has to be created again.
pub fn has_other_config_map(before: &Object, after: &Object) -> bool {
    before.is_of(&Kind::PROMPT_PACK)
        && ["/spec/packName", "/spec/version"].iter().all(|field| before.at(field) == after.at(field))
        && !is_same_version(before, after)
}

/// Whether two states of a PromptPack or ConfigMap are the same version: only labels, annotations
/// and the like differ.
pub fn is_same_version(before: &Object, after: &Object) -> bool {
    let fields: &[&str] = if before.is_of(&Kind::PROMPT_PACK) {
        &["/spec/packName", "/spec/version", "/spec/source/configMapRef/name"]
    } else {
        &["/data", "/binaryData"]
    };
    fields.iter().all(|field| value(before, field) == value(after, field))
}

/// The value of a field. An empty map is the same as none.
fn value<'a>(object: &'a Object, field: &str) -> Option<&'a Value> {
    object.at(field).filter(|value| !value.is_null() && value.as_object().is_none_or(|map| !map.is_empty()))
}

/// The live object after an apply of `manifest`. Files that somebody else has added to a ConfigMap
/// stay.
fn after_apply(live: &Object, manifest: &Object) -> Object {
    let owned = owned_fields(live, FieldManager::Sync, Part::Main);
    let mut after = manifest.clone();
    for field in ["data", "binaryData"] {
        let files =
            |object: &Object| object.fields().get(field).and_then(Value::as_object).cloned().unwrap_or_default();
        let (owned, mut all) = (files(&owned), files(live));
        all.retain(|file, _| !owned.contains_key(file));
        all.extend(files(manifest));
        after.set(&[field], all);
    }
    after
}

/// The command that makes a new version of the PromptPacks that have changed in a directory.
pub fn publish_command(directory: &TreePath) -> String {
    let directory = directory.as_str().trim_matches('/');
    format!("serin pack publish {}", if directory.is_empty() { "." } else { directory })
}

/// Takes changes and deletions of PromptPack versions that agents use out of a plan. They move to
/// `pack_edits` and `kept`, as do the deletions of other objects that pods read.
///
/// `live` are the live objects that the plan changes, and the agents, PromptPacks, Providers and
/// ToolRegistries beside them. `command` makes a new version.
pub fn refuse_pack_edits(plan: &mut SyncPlan, live: &[Arc<Object>], command: Option<&str>) {
    let deleted: BTreeSet<&ObjectKey> = plan.deletes.iter().map(|(key, _)| key).collect();
    let staying = live.iter().filter(|object| !object.is_of(&Kind::AGENT_RUNTIME) || !deleted.contains(&object.key()));
    let staying: Vec<Arc<Object>> = staying.cloned().collect();
    let in_use = PacksInUse::among(&staying, &deleted);
    let kept = &mut plan.kept;
    plan.deletes.retain(|(key, _)| {
        let Some(pack) = in_use.get(key) else { return true };
        kept.push(SkippedObject { key: key.clone(), why: pack.why_kept() });
        false
    });
    if !plan.deletes.is_empty() {
        keep_objects_in_use(plan, &staying);
    }
    let live: BTreeMap<ObjectKey, &Arc<Object>> = live.iter().map(|object| (object.key(), object)).collect();
    let edits = &mut plan.pack_edits;
    plan.applies.retain(|apply| {
        let key = apply.object.key();
        let Some(before) = live.get(&key) else { return true };
        // If the manifest is as it was applied, somebody has changed the live object.
        let is_correction = before.annotation(APPLIED_ANNOTATION) == apply.object.annotation(APPLIED_ANNOTATION);
        let after = after_apply(before, &apply.object);
        let Some(pack) = in_use.changed_by(before, &after).filter(|_| !is_correction) else { return true };
        let why = format!(
            "{key} has changed in git, but {} is in use and cannot change; {}, or give its agents \
             `rollout.preset: safe`; to undo it, revert the commit",
            pack.title(),
            how_to_publish(command)
        );
        let without_copy = in_use.without_copy.get(&key).filter(|_| has_only_other_content(before, &after));
        edits.push(PackEdit { agents: without_copy.unwrap_or(&pack.agents).clone(), key, why });
        false
    });
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::apply::add_hash;
    use serin_api::field_ownership::field_set::managed_fields;
    use serin_base::object::{Apply, Expect};

    fn object(value: Value) -> Arc<Object> {
        Arc::new(Object::from_value(value).unwrap())
    }

    fn pack(version: &str, config_map: &str) -> Arc<Object> {
        let name = format!("support-{}", version.replace('.', "-"));
        object(json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "PromptPack",
            "metadata": {"name": name, "namespace": "shop"},
            "spec": {
                "packName": "support", "version": version,
                "source": {"type": "configmap", "configMapRef": {"name": config_map}},
            },
        }))
    }

    fn agent(stable: &str, candidate: &str) -> Arc<Object> {
        let reference = |version: &str| json!({"name": "support", "version": version});
        object(json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime",
            "metadata": {"name": "agent", "namespace": "shop"},
            "spec": {
                "promptPackRef": reference(stable),
                "rollout": {"candidate": {"promptPackRef": reference(candidate)}},
            },
        }))
    }

    fn content(name: &str, text: &str) -> Arc<Object> {
        let mut map = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "shop"},
            "data": {"pack.json": text},
        });
        if text.is_empty() {
            map["data"] = json!({});
        }
        object(map)
    }

    /// The titles of the versions that change if these ConfigMaps get another text.
    fn edited(objects: &[Arc<Object>], config_maps: &[&str]) -> Vec<Option<String>> {
        let in_use = PacksInUse::among(objects, &BTreeSet::new());
        let change = |name: &&str| in_use.changed_by(&content(name, "old"), &content(name, "new"));
        config_maps.iter().map(|name| change(name).map(PackInUse::title)).collect()
    }

    #[test]
    fn the_content_of_stable_and_of_the_candidate_is_in_use_and_a_draft_is_not() {
        let packs = [pack("1.0.0", "a"), pack("1.1.0", "b"), pack("1.2.0", "c"), agent("1.0.0", "1.1.0")];
        let title = |version: &str| Some(format!("support {version}"));
        assert_eq!(edited(&packs, &["a", "b", "c", "other"]), [title("1.0.0"), title("1.1.0"), None, None]);
    }

    #[test]
    fn content_of_several_versions_is_in_use_if_one_of_them_is() {
        let packs = [pack("1.0.0", "shared"), pack("2.0.0", "shared"), agent("2.0.0", "9.9.9")];
        assert_eq!(edited(&packs, &["shared"]), [Some("support 2.0.0".to_owned())]);
    }

    #[test]
    fn an_agent_with_a_track_leaves_a_deleted_pack_if_there_is_another_one() {
        let (old, new) = (pack("1.0.0", "a"), pack("1.1.0", "b"));
        let pinned = agent("1.1.0", "1.1.0");
        let mut follower = Object::clone(&pinned);
        follower.set(&["spec"], json!({"promptPackRef": {"name": "support"}}));
        let follower = Arc::new(follower);
        let in_use = |objects: [&Arc<Object>; 3]| {
            let in_use = PacksInUse::among(&objects.map(Arc::clone), &[&new.key()].into());
            in_use.iter().map(|(key, _)| key.to_string()).collect::<Vec<_>>()
        };
        let (config_map, pack) = ("ConfigMap shop/b", "PromptPack shop/support-1-1-0");
        assert_eq!(in_use([&old, &new, &follower]), [config_map]);
        assert_eq!(in_use([&new, &new, &follower]), [config_map, pack]);
        assert_eq!(in_use([&old, &new, &pinned]), [config_map, pack]);
    }

    #[test]
    fn labels_and_empty_maps_are_no_change_of_the_content() {
        let in_use = PacksInUse::among(&[pack("1.0.0", "a"), agent("1.0.0", "1.0.0")], &BTreeSet::new());
        let mut labelled = Object::clone(&content("a", "old"));
        labelled.set(&["metadata", "labels", "team"], "support");
        labelled.set(&["immutable"], true);
        assert_eq!(in_use.changed_by(&content("a", "old"), &labelled), None);
        let mut without_data = Object::clone(&content("a", ""));
        without_data.fields_mut().remove("data");
        assert_eq!(in_use.changed_by(&content("a", ""), &without_data), None);
        assert!(in_use.changed_by(&content("a", "old"), &without_data).is_some());
    }

    #[test]
    fn the_version_and_the_source_of_a_pack_in_use_cannot_change() {
        let in_use = PacksInUse::among(&[pack("1.0.0", "a"), agent("1.0.0", "1.0.0")], &BTreeSet::new());
        let renamed = |field: &[&str]| {
            let mut changed = Object::clone(&pack("1.0.0", "a"));
            changed.set(field, "other");
            in_use.changed_by(&pack("1.0.0", "a"), &changed).is_some()
        };
        assert!(renamed(&["spec", "version"]) && renamed(&["spec", "source", "configMapRef", "name"]));
        assert!(!renamed(&["metadata", "labels", "team"]));
    }

    #[test]
    fn a_sync_refuses_an_edit_in_git_and_corrects_an_edit_in_the_cluster() {
        let applied = |text: &str| {
            let mut object = Object::clone(&content("a", text));
            add_hash(&mut object);
            let managed_fields = managed_fields(&object, FieldManager::Sync, Part::Main);
            object.set(&["metadata", "managedFields"], managed_fields);
            object
        };
        let apply = |object: Object| SyncPlan {
            applies: vec![Apply { object, manager: FieldManager::Sync, expect: Expect::Absent, part: Part::Main }],
            ..SyncPlan::default()
        };
        let beside = [pack("1.0.0", "a"), agent("1.0.0", "1.0.0")];
        let sync = |live: Option<Object>, manifest: Object| {
            let mut plan = apply(manifest);
            let live: Vec<_> = live.map(Arc::new).into_iter().chain(beside.iter().cloned()).collect();
            refuse_pack_edits(&mut plan, &live, Some(&publish_command(&TreePath::new(""))));
            (plan.applies.len(), plan.pack_edits)
        };
        let (applies, edits) = sync(Some(applied("old")), applied("new"));
        assert_eq!((applies, edits.len()), (0, 1));
        assert_eq!(
            edits[0].why,
            "ConfigMap shop/a has changed in git, but support 1.0.0 is in use and cannot change; to roll out the change as \
             a new version, run `serin pack publish .`, or give its agents `rollout.preset: safe`; to undo \
             it, revert the commit"
        );
        assert_eq!(edits[0].agents, [AgentKey::new("shop", "agent")].into());
        let mut changed_by_hand = applied("old");
        changed_by_hand.set(&["data", "pack.json"], "by hand");
        assert_eq!(sync(Some(changed_by_hand), applied("old")), (1, Vec::new()));
        assert_eq!(sync(None, applied("new")), (1, Vec::new()), "a new cluster");
        let mut with_more = applied("old");
        with_more.set(&["data", "note"], "of another manager");
        let mut labelled = Object::clone(&content("a", "old"));
        labelled.set(&["metadata", "labels", "team"], "support");
        add_hash(&mut labelled);
        assert_eq!(sync(Some(with_more), labelled), (1, Vec::new()));
        let mut renamed = Object::clone(&content("a", ""));
        renamed.set(&["data", "other.json"], "old");
        assert_eq!(sync(Some(applied("old")), renamed).0, 0);
    }
}
