//! The events of a scenario that change a followed Deployment.

use std::collections::BTreeMap;

use super::Run;
use serin_api::names::RESTARTED_AT_ANNOTATION;
use serin_api::workload::account_of;
use serin_base::ids::TreePath;
use serin_base::object::{Object, ObjectKey};
use serin_io::clock::Clock;
use serin_manifest::decision::edit::read_objects;
use serin_manifest::is_manifest;
use serin_manifest::rules::Rules;

/// Allows any `revertPaths`, and the ServiceAccounts of the pods in `files`. A scenario has no
/// settings that could allow them.
pub(super) fn allow_apps(rules: &mut Rules, files: &BTreeMap<TreePath, Vec<u8>>) {
    rules.revert_paths = vec![TreePath::new("")];
    for (path, text) in files {
        // The event that deploys an invalid file reports it.
        for object in read_objects(path, text, &rules.default_namespace).unwrap_or_default() {
            rules.service_accounts.extend(account_of(&object.spec()["template"]).map(str::to_owned));
        }
    }
}

impl Run {
    pub(super) fn deploy(&mut self, written: &str) -> Result<(), String> {
        let path = self.path(written);
        let simulation = &self.simulation;
        if path.overlaps(&simulation.sources[0].root) {
            return Err(format!(
                "cannot deploy {written:?}, because Serin applies files there; \
                 set `path` to a directory that has only Serin's manifests"
            ));
        }
        let mut files = simulation.files();
        files.retain(|file, _| path.overlaps(file) && is_manifest(file));
        if files.is_empty() && !self.tools.contains_key(&path) {
            return Err(format!("cannot deploy {written:?}: file or directory not found"));
        }
        let commit = simulation.repository.tip(&simulation.branch).ok_or("the config branch has no commit")?;
        let tool = self.tools.entry(path).or_default();
        let deployed = tool.deploy(&simulation.cluster, &files, &commit, &self.agent.namespace);
        deployed.map_err(|why| format!("cannot deploy {written:?}: {why}"))?;
        self.timeline.add_commits(simulation);
        self.timeline.add(simulation.clock.now(), &format!("the deployment tool applies {written}"));
        Ok(())
    }

    /// Fails if Serin still refuses the agent of a scenario with a `path`, which then has tested
    /// nothing.
    pub(super) fn check_agent_was_created(&self) -> Result<(), String> {
        let key = ObjectKey::agent(&self.agent);
        let has_path = self.directory != self.simulation.sources[0].root;
        if !has_path || self.simulation.cluster.live(&key).is_some() {
            return Ok(());
        }
        match self.simulation.controller.sources.iter().find_map(|source| source.unapplied.refusal(&key)) {
            Some(why) => Err(format!("{key} was not created: {why}")),
            None => Ok(()),
        }
    }

    pub(super) fn restart(&mut self, deployment: &str) -> Result<(), String> {
        let now = self.simulation.clock.now();
        let key = self.simulation.cluster.workload_key(&self.agent.namespace, deployment);
        let mark = |live: &mut Object| {
            live.set(&["spec", "template", "metadata", "annotations", RESTARTED_AT_ANNOTATION], now.to_string());
        };
        self.simulation.cluster.edit("kubectl-rollout", &key, mark).map_err(|error| error.to_string())?;
        self.timeline.add(now, &format!("A Person restarts {} {deployment}", key.kind.kind));
        Ok(())
    }
}
