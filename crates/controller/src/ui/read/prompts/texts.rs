//! Finds the prompts of a Deployment among the texts in git.
//!
//! The page has no authentication, and other values can be secret. So a text counts only if its
//! name says that it is a prompt, and if it reads like one.

use serde_json::Value;

use super::settings::settings_in;
use serin_api::version::PACK;
use serin_api::version::content::{ContentItem, without_hash};
use serin_base::encoding::decode_lossy;
use serin_base::ids::TreePath;
use serin_base::object::fields::changed_leaves;
use serin_base::object::{Kind, Object};
use serin_base::text::{is_prose, names_prompt, words_of};
use serin_manifest::is_manifest;
use serin_report::RolloutStart;
use serin_report::change::{Texts, VersionChange, VersionPart};
use serin_revert::blame::{FileChange, FileText, PathCommit, is_encrypted};
use serin_revert::render::yaml_values;

/// Nothing is shown from a directory, a file or an object with one of these words in its name.
const SECRET_PLACES: [&str; 4] = ["secret", "password", "passphrase", "credential"];

/// A key with one of these words is not shown either. An app can have them in its name.
const SECRET_KEYS: [&str; 4] = ["token", "key", "auth", "authorization"];

/// The endings of the files that hold one text.
const TEXT_FILES: [&str; 6] = [".md", ".txt", ".prompt", ".j2", ".jinja", ".jinja2"];

/// A ConfigMap can embed such a file, which has other settings beside a prompt.
const SETTINGS_FILES: [&str; 9] = [".env", ".yaml", ".yml", ".json", ".toml", ".ini", ".conf", ".properties", ".py"];

/// A ConfigMap of the pods that has other content in the candidate.
pub(crate) struct EditedConfigMap {
    pub(crate) before: ContentItem,
    pub(crate) after: ContentItem,
}

impl EditedConfigMap {
    pub(crate) fn all_of(start: &RolloutStart, namespace: &str) -> Vec<Self> {
        let [(stable, _), (candidate, _)] = start.versions();
        if candidate.get(PACK).is_some() {
            // Its prompts are in its PromptPack.
            return Vec::new();
        }
        let mut changes = candidate.content_changes(&stable, namespace);
        changes.retain(|change| change.before.key().kind == Kind::CONFIG_MAP);
        changes
            .iter()
            .filter_map(|edit| Some(Self { before: edit.before.clone(), after: edit.after?.clone() }))
            .collect()
    }

    pub(crate) fn name(&self) -> &str {
        without_hash(&self.after.name)
    }
}

/// Adds the prompts that differ between two manifests of a ConfigMap.
pub(crate) fn add_config_map(change: &mut VersionChange, before: &Object, after: &Object) {
    change.add(&in_config_map(&before.clone().into_value()), &in_config_map(&after.clone().into_value()));
}

/// Adds the prompts that a `commit` changes in the files behind the `edited` ConfigMaps.
pub(crate) fn add_commit(change: &mut VersionChange, commit: &PathCommit, edited: &[EditedConfigMap]) {
    let names = Vec::from_iter(edited.iter().map(EditedConfigMap::name));
    for (file, FileChange { before, after }) in commit.files.iter().flatten() {
        if !before.iter().chain(after).any(|text| is_encrypted(text)) {
            change.add(&in_file(file, before, &names), &in_file(file, after, &names));
        }
    }
}

fn in_file(file: &TreePath, text: &FileText, config_maps: &[&str]) -> Texts {
    let mut prompts = Texts::new();
    let path = file.as_str();
    let Some(text) = text else { return prompts };
    let file_name = path.rsplit('/').next().unwrap_or(path);
    if has_word(path, &SECRET_PLACES) || may_be_secret(file_name, "") && !is_manifest(file) {
        return prompts;
    }
    if !is_manifest(file) {
        if names_prompt(path) && has_ending(path, &TEXT_FILES) {
            prompts.insert((VersionPart::Prompt, path.to_owned()), decode_lossy(text).to_string());
        }
        return prompts;
    }
    for document in yaml_values(file, text) {
        let is_edited = config_maps.iter().any(|name| document["metadata"]["name"] == *name);
        match document["kind"].as_str() {
            _ if has_secret(&document) => {}
            Some("ConfigMap") if is_edited => prompts.extend(in_config_map(&document)),
            None | Some("HelmRelease" | "Application" | "Kustomization") => {
                prompts.extend(in_values(file_name, &document));
            }
            Some("Deployment" | "StatefulSet") => {
                let name = document["metadata"]["name"].as_str().unwrap_or_default();
                let mut texts = in_values(name, &document["spec"]["template"]["spec"]);
                // The name of a workload says nothing about its variables.
                texts.retain(|(part, key), _| {
                    *part != VersionPart::Prompt || key.strip_suffix(name).is_some_and(names_prompt)
                });
                prompts.extend(texts);
            }
            Some(_) => {}
        }
    }
    prompts
}

fn in_config_map(manifest: &Value) -> Texts {
    if has_secret(manifest) {
        return Texts::new();
    }
    in_values(without_hash(manifest["metadata"]["name"].as_str().unwrap_or_default()), &manifest["data"])
}

/// The prompts and settings among the `values` of a file or a ConfigMap with the name `owner`.
fn in_values(owner: &str, values: &Value) -> Texts {
    let mut prompts = settings_in(owner, values);
    for (key, [_, text]) in changed_leaves(&Value::Null, values) {
        let name = format!("{key} of {owner}");
        let is_structured = serde_json::from_str::<Value>(&text).is_ok() || has_ending(&key, &SETTINGS_FILES);
        if names_prompt(&name) && is_prose(&text) && !is_structured && !may_be_secret(&key, owner) {
            prompts.insert((VersionPart::Prompt, name), text);
        }
    }
    prompts
}

/// Helm values can embed whole manifests.
pub(super) fn has_secret(value: &Value) -> bool {
    match value {
        Value::Object(fields) => {
            value["kind"] == "Secret" || fields.contains_key("sops") || fields.values().any(has_secret)
        }
        Value::Array(items) => items.iter().any(has_secret),
        _ => false,
    }
}

pub(super) fn may_be_secret(key: &str, owner: &str) -> bool {
    has_word(key, &SECRET_KEYS) || has_word(key, &SECRET_PLACES) || has_word(owner, &SECRET_PLACES)
}

/// People also write `apikey` and `oauth`, so the end of a word counts.
fn has_word(name: &str, words: &[&str]) -> bool {
    words_of(name).iter().any(|word| words.iter().any(|end| word.ends_with(end)))
}

fn has_ending(name: &str, endings: &[&str]) -> bool {
    endings.iter().any(|ending| name.ends_with(ending))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::ids::CommitSha;
    use serin_base::object::ObjectKey;

    #[test]
    fn a_commit_shows_its_prompts_and_no_other_value() {
        let item = ContentItem::of_live(&Object::bare(&ObjectKey::new(Kind::CONFIG_MAP, "shop", "prompt")));
        let edited = [EditedConfigMap { before: item.clone(), after: item }];
        for (file, text, shown) in [
            (
                "a.yaml",
                "{kind: ConfigMap, metadata: {name: prompt}, data: {A: TEXT, API_KEY: TEXT, a.env: TEXT}}",
                "A of prompt",
            ),
            ("a.yaml", "{kind: ConfigMap, metadata: {name: other}, data: {PROMPT: TEXT}}", ""),
            ("a.yaml", "{kind: Secret, metadata: {name: prompt}, stringData: {PROMPT: TEXT}}", ""),
            ("a.yaml", "{kind: HelmRelease, spec: {values: {prompt: TEXT}}}", "spec.values.prompt of a.yaml"),
            (
                "app/values.yaml",
                "{systemPrompt: TEXT, dsn: TEXT, secrets: {prompt: TEXT}}",
                "systemPrompt of values.yaml",
            ),
            ("values.yaml", "{extra: [{kind: Secret, stringData: {prompt: TEXT}}]}", ""),
            ("values.yaml", "{prompt: TEXT, other: 'ENC[AES256_GCM,data:a]'}", ""),
            ("prompts/system.md", "TEXT", "prompts/system.md"),
            ("apps/author-bot/values.yaml", "{prompt: TEXT, promptApikey: TEXT}", "prompt of values.yaml"),
            ("apps/auth-bot/values.yaml", "{prompt: TEXT, auth: {prompt: TEXT}}", "prompt of values.yaml"),
            (
                "a.yaml",
                "{kind: Deployment, metadata: {name: prompter}, spec: {template: {spec: {containers: \
                 [{name: a, env: [{name: SYSTEM_PROMPT, value: TEXT}, {name: DSN, value: TEXT}]}]}}}}",
                "containers[a].env[SYSTEM_PROMPT].value of prompter",
            ),
            ("prompts/api_key.txt", "TEXT", ""),
            ("prompts/.env", "TEXT", ""),
            ("secrets/prompt.md", "TEXT", ""),
        ] {
            let [before, after] = ["Be brief and kind", "Be brief and rude"]
                .map(|prompt| Some(text.replace("TEXT", prompt).into_bytes().into()));
            let texts = FileChange { before, after };
            let commit = PathCommit::new(CommitSha::new("a"), Some([(TreePath::new(file), texts)].into()));
            let mut change = VersionChange::default();
            add_commit(&mut change, &commit, &edited);
            assert_eq!(String::from_iter(change.texts.into_iter().map(|text| text.name)), shown, "{text}");
        }
    }
}
