//! `--pull-request`: the commit of a command goes to a branch of its own, and gets a pull request.

use std::io::Write as _;
use std::process::Stdio;
use std::sync::Arc;

use crate::cli::commit::cluster::DecidingCluster;
use crate::cli::common::clone::UserClone;
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::exit::{Failure, usage};
use serin_base::ids::BranchName;
use serin_controller::settings::{Environment, GivenSettings, load_host};
use serin_git::host::{GitHost, HostProgram};
use serin_git::{Access, RepoAddress};
use serin_manifest::decision::request::request_text;

const TYPE: &str = "sources[].host.type";

/// The git host of a clone.
pub(super) struct HostOfClone {
    api: Arc<dyn GitHost>,
    base: BranchName,
    runtime: tokio::runtime::Runtime,
}

impl HostOfClone {
    /// The type of the host may come from the status branch. Its address never does, because the
    /// token of the user is sent to that address.
    pub(super) fn of(
        clone: &UserClone,
        cluster: &DecidingCluster,
        given: &GivenSettings,
        environment: &Environment,
    ) -> Result<Self, Failure> {
        let repo = RepoAddress::parse(&clone.address(), clone.root()).map_err(Failure::usage)?;
        let unknown =
            || usage("the git host is not known").hint(&format!("set --git-host to {}", HostProgram::choices()));
        let kind = given.text(TYPE).or_else(|| cluster.source.as_ref()?.host.as_deref()).ok_or_else(unknown)?;
        let has_token =
            ["sources[].host.tokenFile", "sources[].host.tokenEnv"].iter().any(|key| given.text(key).is_some());
        let login =
            (!has_token && repo.receives_passwords()).then(|| login_of_git(clone, &repo)).flatten().unwrap_or_default();
        let settings =
            load_host(&given.clone().with(TYPE, kind), &repo, &login, environment).map_err(Failure::usage)?;
        Ok(Self {
            api: settings.ok_or_else(unknown)?.client(),
            base: BranchName::new(clone.branch()?),
            runtime: single_thread_runtime()?,
        })
    }

    /// The address of the open request of a branch.
    pub(super) fn find(&self, branch: &BranchName) -> Result<Option<String>, Failure> {
        let open = self.runtime.block_on(self.api.open_requests(&self.base)).map_err(Failure::unavailable)?;
        Ok(open.into_iter().find(|request| request.branch == *branch).map(|request| request.url))
    }

    /// Opens the request for a commit. Returns its address.
    pub(super) fn open(&self, branch: &BranchName, advice: &str, message: &str) -> Result<String, Failure> {
        let opened = self.runtime.block_on(self.api.open_request(branch, &self.base, &request_text(advice, message)));
        let hint = format!("the commit is on the branch {branch}; open its pull request on the git host");
        Ok(opened.map_err(|error| Failure::unavailable(error).hint(&hint))?.url)
    }
}

/// The password that a credential helper of the user has for a repository.
fn login_of_git(clone: &UserClone, repo: &RepoAddress) -> Option<Access> {
    let mut fill = clone.git(&["credential", "fill"]);
    fill.env("GIT_TERMINAL_PROMPT", "0").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut git = fill.spawn().ok()?;
    let asked = git.stdin.take()?.write_all(format!("url={repo}\n\n").as_bytes());
    let answer = String::from_utf8(git.wait_with_output().ok().filter(|_| asked.is_ok())?.stdout).ok()?;
    Some(Access::basic("git", answer.lines().find_map(|line| line.strip_prefix("password="))?))
}
