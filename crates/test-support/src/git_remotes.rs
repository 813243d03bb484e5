//! The remotes of the repository contract: a simulated one, a local directory, and a server for each
//! protocol. People change them without Serin's code.

use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serin_base::ids::{BranchName, CommitSha, TreePath};
use serin_git::mirror::{Mirror, MirrorSettings};
use serin_git::simulated::{SimulatedPerson, SimulatedRepository};
use serin_git::{Access, NetworkLimits, RepoAddress, Repository, Revision};

use super::git_clone::Clone;
use super::git_server::{GitServer, Protocol};
use super::process;

/// The repository's name on the servers.
pub const NAME: &str = "shop";

#[track_caller]
fn address(url: &str) -> RepoAddress {
    RepoAddress::parse(url, Path::new("/")).expect("a valid address")
}

/// A new mirror that follows the branch `main`.
#[track_caller]
pub fn settings(url: &str, access: Access) -> MirrorSettings {
    MirrorSettings {
        address: address(url),
        revision: Revision::Branch(BranchName::new("main")),
        directory: process::scratch("mirrors").join("shop"),
        access,
        limits: NetworkLimits::default(),
    }
}

/// A commit in the log of the remote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Told {
    pub sha: CommitSha,
    /// `Name <mail> seconds`.
    pub author: String,
    pub committer: String,
    /// The whole message.
    pub message: String,
}

/// A remote, and what people do with it.
pub trait Remote: Send + Sync {
    /// A new mirror that follows `revision`.
    fn view(&self, revision: Revision) -> Box<dyn Repository>;
    /// A mirror that shares nothing with any other.
    fn other_view(&self, revision: Revision) -> Box<dyn Repository> {
        self.view(revision)
    }
    /// A person changes files (`None`: deletes them) and pushes. The branch may be new.
    fn commit(&self, branch: &str, edits: &[(&str, Option<&str>)], message: &str) -> CommitSha;
    /// A person reverts a commit and pushes.
    fn revert(&self, branch: &str, commit: &CommitSha) -> CommitSha;
    /// A person pushes an annotated tag.
    fn tag(&self, tag: &str, at: &CommitSha);
    /// A person force-pushes a branch.
    fn force_push(&self, branch: &str, to: &CommitSha);
    /// A person deletes a branch.
    fn delete_branch(&self, branch: &str);
    /// The tip of a branch.
    fn tip(&self, branch: &str) -> Option<CommitSha>;
    /// The commits of a branch, the newest first.
    fn log(&self, branch: &str) -> Vec<Told>;
    /// A file at the tip of a branch.
    fn file(&self, branch: &str, path: &str) -> Option<String>;
    /// The files that differ between two commits.
    fn changed(&self, from: &CommitSha, to: &CommitSha) -> Vec<String>;
    /// Rejects all pushes. Returns a part of the error message.
    fn refuse_pushes(&self) -> &'static str;
    /// Accepts pushes again.
    fn accept_pushes(&self);
    /// Stops the remote. Returns the kind of error.
    fn stop(&self) -> &'static str;
    /// Starts the remote again.
    fn resume(&self);
    /// Lets somebody else push to `branch` during Serin's next push.
    fn push_in_between(&self, branch: &str);
}

/// The simulated repository.
pub struct Simulated {
    repository: SimulatedRepository,
    person: SimulatedPerson,
}

impl Simulated {
    pub fn new() -> Self {
        let repository = SimulatedRepository::new("simulated", Revision::Branch(BranchName::new("main")));
        let person = repository.person("Test Person");
        Self { repository, person }
    }
}

impl Remote for Simulated {
    fn view(&self, revision: Revision) -> Box<dyn Repository> {
        // Faults are injected into the view that follows main.
        if revision == Revision::Branch(BranchName::new("main")) {
            return Box::new(self.repository.clone());
        }
        self.other_view(revision)
    }

    fn other_view(&self, revision: Revision) -> Box<dyn Repository> {
        Box::new(self.repository.following(revision))
    }

    fn commit(&self, branch: &str, edits: &[(&str, Option<&str>)], message: &str) -> CommitSha {
        let edits = edits.iter().map(|(path, text)| (TreePath::new(*path), text.map(|text| text.as_bytes().to_vec())));
        self.person.commit(&BranchName::new(branch), edits.collect(), message)
    }

    fn revert(&self, branch: &str, commit: &CommitSha) -> CommitSha {
        self.person.revert(&BranchName::new(branch), commit).expect("nothing in the way")
    }

    fn tag(&self, tag: &str, at: &CommitSha) {
        self.person.tag(tag, at);
    }

    fn force_push(&self, branch: &str, to: &CommitSha) {
        self.person.force_push(&BranchName::new(branch), to);
    }

    fn delete_branch(&self, branch: &str) {
        self.person.delete_branch(&BranchName::new(branch));
    }

    fn tip(&self, branch: &str) -> Option<CommitSha> {
        self.repository.tip(&BranchName::new(branch))
    }

    fn log(&self, branch: &str) -> Vec<Told> {
        let told = |commit: serin_git::simulated::LoggedCommit| {
            let who = format!("{} <{}> {}", commit.author.name, commit.author.email, commit.at.as_second());
            Told { sha: commit.sha, author: who.clone(), committer: who, message: commit.message }
        };
        self.repository.log(&BranchName::new(branch)).into_iter().map(told).collect()
    }

    fn file(&self, branch: &str, path: &str) -> Option<String> {
        let files = self.repository.files(&self.tip(branch)?);
        files.get(&TreePath::new(path)).map(|bytes| String::from_utf8_lossy(bytes).into_owned())
    }

    fn changed(&self, from: &CommitSha, to: &CommitSha) -> Vec<String> {
        let (from, to) = (self.repository.files(from), self.repository.files(to));
        let paths: std::collections::BTreeSet<_> = from.keys().chain(to.keys()).collect();
        paths.into_iter().filter(|path| from.get(path) != to.get(path)).map(|path| path.as_str().to_owned()).collect()
    }

    fn refuse_pushes(&self) -> &'static str {
        self.repository.refuse_pushes(Some(WORDS));
        WORDS
    }

    fn accept_pushes(&self) {
        self.repository.refuse_pushes(None);
    }

    fn stop(&self) -> &'static str {
        self.repository.set_reachable(false);
        "unreachable"
    }

    fn resume(&self) {
        self.repository.set_reachable(true);
    }

    fn push_in_between(&self, _branch: &str) {
        use serin_git::simulated::{GitCall, GitFault};
        let mut once = true;
        self.repository.inject_faults(move |call| match call {
            GitCall::Publish(_) if std::mem::take(&mut once) => GitFault::RivalPush,
            _ => GitFault::None,
        });
    }
}

/// How a real repository is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    Directory,
    Server(Protocol),
}

/// A bare repository, and a person's clone.
pub struct Real {
    way: Way,
    pub server: GitServer,
    pub clone: Clone,
}

impl Real {
    pub fn new(way: Way) -> Self {
        // For a directory, the server is not used.
        let server = GitServer::start(match way {
            Way::Server(protocol) => protocol,
            Way::Directory => Protocol::Http,
        });
        server.create(NAME);
        let clone = Clone::of(server.repository(NAME).to_str().expect("UTF-8"));
        Self { way, server, clone }
    }

    pub fn url(&self) -> String {
        match self.way {
            Way::Directory => self.server.repository(NAME).display().to_string(),
            Way::Server(_) => self.server.url(NAME),
        }
    }

    /// The credentials.
    pub fn access(&self) -> Access {
        match self.way {
            Way::Directory => Access::default(),
            Way::Server(_) => self.server.access(),
        }
    }

    /// A mirror in `directory`.
    pub fn mirror_in(&self, revision: Revision, directory: PathBuf) -> Mirror {
        let settings = settings(&self.url(), self.access());
        Mirror::open(MirrorSettings { revision, directory, ..settings }).expect("a mirror")
    }

    fn moved_away(&self) -> PathBuf {
        self.server.repository("elsewhere")
    }
}

impl Remote for Real {
    fn view(&self, revision: Revision) -> Box<dyn Repository> {
        Box::new(self.mirror_in(revision, process::scratch("mirrors").join("shop")))
    }

    fn commit(&self, branch: &str, edits: &[(&str, Option<&str>)], message: &str) -> CommitSha {
        let clone = &self.clone;
        clone.git(&["fetch", "--quiet", "--prune", "origin"]);
        if self.tip(branch).is_some() {
            clone.git(&["checkout", "--quiet", "--force", "-B", "work", &format!("origin/{branch}")]);
        } else {
            clone.git(&["update-ref", "-d", "refs/heads/work-of-nothing"]);
            clone.git(&["checkout", "--quiet", "--force", "--orphan", "work-of-nothing"]);
            clone.git(&["rm", "-r", "--quiet", "--force", "--ignore-unmatch", "."]);
        }
        for (path, text) in edits {
            match text {
                Some(text) => clone.write(path, text),
                None => std::fs::remove_file(clone.path(path)).expect("a file to delete"),
            }
        }
        let sha = clone.commit(message);
        clone.git(&["push", "--quiet", "origin", &format!("HEAD:refs/heads/{branch}")]);
        CommitSha::new(sha)
    }

    fn revert(&self, branch: &str, commit: &CommitSha) -> CommitSha {
        self.clone.git(&["fetch", "--quiet", "origin"]);
        self.clone.git(&["checkout", "--quiet", "--force", "-B", "work", &format!("origin/{branch}")]);
        let sha = self.clone.revert(commit.as_str());
        self.clone.git(&["push", "--quiet", "origin", &format!("HEAD:refs/heads/{branch}")]);
        CommitSha::new(sha)
    }

    fn tag(&self, tag: &str, at: &CommitSha) {
        self.clone.git(&["fetch", "--quiet", "origin"]);
        self.clone.git(&["tag", "--force", "--annotate", "--message", "a release", tag, at.as_str()]);
        self.clone.git(&["push", "--quiet", "--force", "origin", &format!("refs/tags/{tag}")]);
    }

    fn force_push(&self, branch: &str, to: &CommitSha) {
        self.clone.git(&["fetch", "--quiet", "origin"]);
        self.clone.git(&["push", "--quiet", "--force", "origin", &format!("{to}:refs/heads/{branch}")]);
    }

    fn delete_branch(&self, branch: &str) {
        self.clone.git(&["push", "--quiet", "--delete", "origin", branch]);
    }

    fn tip(&self, branch: &str) -> Option<CommitSha> {
        let found = self.server.git(NAME, &["for-each-ref", "--format=%(objectname)", &format!("refs/heads/{branch}")]);
        found.lines().next().map(CommitSha::new)
    }

    fn log(&self, branch: &str) -> Vec<Told> {
        let format = "--format=%H%x00%an <%ae> %at%x00%cn <%ce> %ct%x00%B%x01";
        let text = self.server.git(NAME, &["log", format, branch]);
        let commits = text.split('\u{1}').map(str::trim_start).filter(|text| !text.is_empty());
        commits
            .map(|text| {
                let mut fields = text.splitn(4, '\0').map(str::to_owned);
                let mut next = || fields.next().expect("four fields");
                Told { sha: CommitSha::new(next()), author: next(), committer: next(), message: next() }
            })
            .collect()
    }

    fn file(&self, branch: &str, path: &str) -> Option<String> {
        self.clone.git(&["fetch", "--quiet", "--prune", "origin"]);
        self.clone.try_git(&["show", &format!("origin/{branch}:{path}")]).ok()
    }

    fn changed(&self, from: &CommitSha, to: &CommitSha) -> Vec<String> {
        let text = self.server.git(NAME, &["diff", "--name-only", "-z", from.as_str(), to.as_str()]);
        text.split('\0').filter(|path| !path.is_empty()).map(str::to_owned).collect()
    }

    fn refuse_pushes(&self) -> &'static str {
        self.server.install_hook(NAME, "pre-receive", &format!("echo {WORDS} >&2; exit 1"));
        WORDS
    }

    fn accept_pushes(&self) {
        self.server.remove_hook(NAME, "pre-receive");
    }

    fn stop(&self) -> &'static str {
        match self.way {
            Way::Directory => {
                std::fs::rename(self.server.repository(NAME), self.moved_away()).expect("a repository");
                "not_found"
            }
            Way::Server(_) => {
                self.server.stop();
                "unreachable"
            }
        }
    }

    fn resume(&self) {
        match self.way {
            Way::Directory => {
                std::fs::rename(self.moved_away(), self.server.repository(NAME)).expect("a repository");
            }
            Way::Server(_) => self.server.resume(),
        }
    }

    fn push_in_between(&self, branch: &str) {
        let base = self.tip(branch).expect("a branch");
        self.force_push("rival", &base);
        let rival = self.commit("rival", &[("rival/1", Some("first\n"))], "a rival");
        // The hook runs before the server updates the branch. It updates the branch itself, once,
        // outside the environment of the push.
        let script = format!(
            "unset GIT_QUARANTINE_PATH GIT_OBJECT_DIRECTORY GIT_ALTERNATE_OBJECT_DIRECTORIES\n\
             git update-ref refs/heads/{branch} {rival}\nrm \"$0\""
        );
        self.server.install_hook(NAME, "pre-receive", &script);
    }
}

/// The message of the hook that rejects pushes.
const WORDS: &str = "main is protected";

/// The time of the commits of these tests.
pub fn noon() -> Timestamp {
    "2026-03-01T12:00:00.75Z".parse().expect("a time")
}
