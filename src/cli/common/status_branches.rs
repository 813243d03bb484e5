//! The status branches of a repository, as a clone has them.

use std::collections::BTreeMap;

use crate::cli::common::clone::{CloneDepth, UserClone};
use crate::cli::common::user_git::read_git;
use crate::cli::exit::{ExitStatus, Failure};
use serin_base::ids::{BranchName, TreePath};
use serin_controller::settings::GivenSettings;
use serin_engine::stored::{FormatError, migrated_document};
use serin_io::clock::{Clock as _, SystemClock};
use serin_report::ClusterRecord;
use serin_report::applied::SourceRecord;
use serin_report::status_branch::{CLUSTER, DEFAULT_PREFIX, SOURCES, StatusFile as _};

/// The status branches of a repository, with the records of their clusters. `None`: an earlier
/// version of Serin wrote the branch, or the cluster does not run any more.
pub(crate) type ClusterRecords = BTreeMap<BranchName, Option<ClusterRecord>>;

/// The status branch of the cluster that the flags name.
pub(crate) fn named_branch(given: &GivenSettings) -> Option<BranchName> {
    let of_cluster = || given.text("clusterName").map(|name| format!("{DEFAULT_PREFIX}{name}"));
    given.text("statusBranch.name").map(str::to_owned).or_else(of_cluster).map(BranchName::new)
}

/// The patterns of all status branches. `own` may have another name than the others.
pub(crate) fn status_patterns(own: Option<&BranchName>) -> Vec<String> {
    let own = own.map(BranchName::as_str).filter(|own| !own.starts_with(DEFAULT_PREFIX));
    own.map(str::to_owned).into_iter().chain([format!("{DEFAULT_PREFIX}*")]).collect()
}

/// Fails if a file of a status branch has a newer format.
pub(crate) fn check_format(branch: &BranchName, contents: &[u8]) -> Result<(), Failure> {
    match migrated_document(contents) {
        Err(newer @ FormatError::Newer(_)) => {
            let why = format!("cannot read branch {branch}: {newer}");
            Err(Failure::message(ExitStatus::Unavailable, why).hint("upgrade Serin"))
        }
        Ok(_) | Err(FormatError::Invalid(_)) => Ok(()),
    }
}

impl UserClone {
    /// The ref with a branch of the remote.
    pub(crate) fn tracking(&self, branch: &str) -> String {
        format!("refs/remotes/{}/{branch}", self.remote())
    }

    /// Fetches the branches that match. Only a temporary clone may get less than all commits.
    pub(crate) fn fetch_branches(&self, patterns: &[String], depth: CloneDepth) -> Result<(), String> {
        let mut fetch = self.git(&["fetch", "--quiet", "--no-write-fetch-head"]);
        match depth {
            CloneDepth::Tip if self.is_temporary() => _ = fetch.arg("--depth=1"),
            CloneDepth::All if self.is_shallow() => _ = fetch.arg("--unshallow"),
            CloneDepth::Tip | CloneDepth::All => {}
        }
        fetch.args(["--", self.remote()]);
        fetch.args(patterns.iter().map(|names| format!("+refs/heads/{names}:{}", self.tracking(names))));
        read_git(fetch.env("GIT_TERMINAL_PROMPT", "0")).map(drop)
    }

    /// The records on the fetched branches that match.
    pub(crate) fn cluster_records(&self, patterns: &[String]) -> ClusterRecords {
        let now = SystemClock.now();
        let record = |reference: &str| {
            let file = self.file_at(reference, CLUSTER)?;
            ClusterRecord::read(file.as_bytes()).ok().filter(|record| record.is_active(now))
        };
        let mut list = self.git(&["for-each-ref", "--format=%(refname)"]);
        let listed = read_git(list.args(patterns.iter().map(|names| self.tracking(names))));
        let tracking = self.tracking("");
        let branch = |reference: &str| Some((BranchName::new(reference.strip_prefix(&tracking)?), record(reference)));
        listed.unwrap_or_default().lines().filter_map(branch).collect()
    }

    /// Fails if the cluster's or a source's record on a fetched status branch has a newer format.
    /// The readers skip such records, so a wait would ignore that cluster.
    pub(crate) fn check_record_formats(&self, branch: &BranchName) -> Result<(), Failure> {
        let reference = self.tracking(branch.as_str());
        let files = self.read(&["ls-tree", "--name-only", &reference, CLUSTER, SOURCES]).unwrap_or_default();
        let check = |file| check_format(branch, self.file_at(&reference, file).unwrap_or_default().as_bytes());
        files.lines().try_for_each(check)
    }

    /// The records of the sources on a fetched status branch, by their files.
    pub(crate) fn source_records(&self, branch: &BranchName) -> BTreeMap<TreePath, SourceRecord> {
        let reference = self.tracking(branch.as_str());
        let files = self.read(&["ls-tree", "--name-only", &reference, SOURCES]).unwrap_or_default();
        let read = |file: &str| {
            Some((TreePath::new(file), SourceRecord::read(self.file_at(&reference, file)?.as_bytes()).ok()?))
        };
        files.lines().filter_map(read).collect()
    }
}
