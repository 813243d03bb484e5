//! The branches in the `git.yaml` of a release, and a real clone of them.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use jiff::Timestamp;
use serde::Deserialize;

use super::snapshot::STATUS_BRANCH;
use crate::cli::program::{Output, in_clone, run};
use serin_test_support::git_clone::{Clone, hermetic_git};
use serin_test_support::process::scratch;

/// Texts by their paths.
pub(super) type Files = BTreeMap<String, String>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Branches {
    pub(super) stopped_at: Timestamp,
    pub(super) commits: Vec<Commit>,
    pub(super) status_branch: Files,
}

#[derive(Deserialize)]
pub(super) struct Commit {
    pub(super) message: String,
    pub(super) files: Files,
}

impl Branches {
    pub(super) fn read(release: &Path) -> Self {
        serde_saphyr::from_str(&std::fs::read_to_string(release.join("git.yaml")).unwrap()).unwrap()
    }

    /// Pushes both branches to a new repository, from a clone that is on `main`.
    pub(super) fn to_clone(&self) -> Clone {
        let remote = scratch("remote");
        let remote = remote.to_str().unwrap();
        let init = hermetic_git().args(["init", "--quiet", "--bare", "--initial-branch=main", remote]).status();
        assert!(init.unwrap().success());
        let clone = Clone::of(remote);
        clone.git(&["switch", "--orphan", STATUS_BRANCH]);
        write(&clone, &self.status_branch);
        clone.commit("Status");
        clone.git(&["switch", "--orphan", "main"]);
        for commit in &self.commits {
            write(&clone, &commit.files);
            clone.commit(&commit.message);
        }
        clone.git(&["push", "--all", "--set-upstream", "origin"]);
        clone
    }
}

pub(super) fn write(clone: &Clone, files: &Files) {
    files.iter().for_each(|(path, text)| clone.write(path, text));
}

/// Runs Serin in a clone, without the cluster and the mirrors of the machine.
pub(super) fn serin_without_cluster(clone: &Clone, arguments: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_serin"));
    let command = in_clone(command.args(arguments.split(' ')), clone.directory());
    run(command.env("KUBECONFIG", "missing").env("HOME", scratch("home")))
}
