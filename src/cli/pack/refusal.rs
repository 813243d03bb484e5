//! Refuses a new version that the cluster or its agents cannot use.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::pack::content::{self, PACK_FILE};
use crate::cli::pack::manifests::{ClonedManifests, data};
use serin_base::encoding::decode_lossy;
use serin_base::ids::TreePath;
use serin_base::object::Object;
use serin_manifest::decision::publish_pack;
use serin_manifest::decision::publish_pack::NewPackVersion;
use serin_manifest::{ACCEPT_INVALID_PACK, Diagnostic, FileFields, PackCheck, place_in_manifest};

impl ClonedManifests<'_> {
    /// Checks the `new` version, which has the files of `config_map`. `directory` is where they are
    /// from, unless the user has edited the ConfigMap.
    pub(super) fn check_content(
        &self,
        new: &NewPackVersion,
        config_map: &Object,
        directory: Option<&Path>,
    ) -> Result<(), Failure> {
        let title = format!("{} {}", new.name, new.version);
        content::check_size(&title, data(config_map).map(|(_, text)| text.len() as u64).sum())?;
        let pack = self.object(&new.pack)?;
        let users = publish_pack::users(self.desired, &pack);
        let (checks, annotated) = match &users[..] {
            [] => (PackCheck::without_agent(&pack, config_map).into_iter().collect(), "the PromptPack"),
            users => (checks(users, new), "the agent"),
        };
        for check in checks {
            let found = check.of_config_map(config_map);
            if found.is_empty() {
                continue;
            }
            // Prefer the problems in the files as the user wrote them. These have the old version,
            // but also the lines to correct.
            let written = self.problems_as_written(&check, new, directory)?;
            let problems = if written.is_empty() { found.iter().map(without_place).collect() } else { written };
            let why = format!("cannot publish {title}: the pack is invalid\n{}", problems.join("\n"));
            let hint = format!("correct it; for a newer runtime, annotate {annotated} with {ACCEPT_INVALID_PACK}");
            return Err(Failure::message(ExitStatus::Findings, why).hint(&hint));
        }
        Ok(())
    }

    fn problems_as_written(
        &self,
        check: &PackCheck,
        new: &NewPackVersion,
        directory: Option<&Path>,
    ) -> Result<Vec<String>, Failure> {
        let found = if let Some(directory) = directory {
            let path = directory.join(PACK_FILE);
            let path = path.canonicalize().unwrap_or(path);
            let path = TreePath::new(path.strip_prefix(self.root).unwrap_or(&path).to_string_lossy());
            let files = content::read(directory, [PACK_FILE])?;
            files.get(PACK_FILE).map(|text| check.of_file(&path, text)).unwrap_or_default()
        } else {
            let manifest = &self.desired.objects[&new.config_map];
            let text = self.read(&manifest.file).unwrap_or_default();
            let text = decode_lossy(&text);
            let file = FileFields::read(&manifest.file, &text);
            place_in_manifest(check.of_config_map(&manifest.object()), manifest, file.as_ref())
        };
        Ok(found.iter().map(Diagnostic::render).collect())
    }
}

/// The checks for the agents that get the new version, as their candidate or from a release
/// channel. If no agent gets it, the checks for all `users` of the pack.
fn checks(users: &[Arc<Object>], new: &NewPackVersion) -> BTreeSet<PackCheck> {
    let gets_it = |agent: &Arc<Object>| {
        new.agents.contains(&agent.agent_key()) || agent.text("/spec/promptPackRef/version").is_none()
    };
    let is_unused = !users.iter().any(gets_it);
    users.iter().filter(|agent| is_unused || gets_it(agent)).filter_map(|agent| PackCheck::of_agent(agent)).collect()
}

fn without_place(Diagnostic { field, message, hint, .. }: &Diagnostic) -> String {
    let field = if field.is_empty() { String::new() } else { format!("{PACK_FILE}: {field}: ") };
    let hint = hint.as_ref().map(|hint| format!("; {hint}")).unwrap_or_default();
    format!("  {field}{message}{hint}")
}
