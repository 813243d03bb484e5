//! The repository of a site: pushes of people, hooks of the server, and the commits that it has.

use super::git_clone::hermetic_git;
use super::git_server::GitServer;
use super::manifests::Manifest;
use super::site::{AGENT_FILE, REPOSITORY, Site};

/// The file in which a hook records each update of a branch.
const MOVES: &str = "moves.log";
/// While this file exists, pushes to `main` get no answer.
const GATE: &str = "hold-answers";

/// Installs a hook that records each update of a branch, before the push is answered.
pub(super) fn watch_moves(server: &GitServer) {
    let directory = server.repository(REPOSITORY);
    let script = format!(
        "test \"$1\" = committed || exit 0\n\
         while read -r old new ref; do echo \"$ref\" >> '{}'; case $ref in refs/heads/main) main=1;; esac; done\n\
         while test -n \"$main\" && test -e '{}'; do sleep 0.02; done",
        directory.join(MOVES).display(),
        directory.join(GATE).display(),
    );
    server.install_hook(REPOSITORY, "reference-transaction", &script);
}

impl Site {
    /// Pushes the manifest of the agent, and returns the commit.
    pub fn push(&self, manifest: &Manifest, message: &str) -> String {
        self.push_file(AGENT_FILE, &manifest.render(&self.namespace), message)
    }

    /// Pushes a file, and returns the commit.
    pub fn push_file(&self, path: &str, text: &str, message: &str) -> String {
        let commit = self.clone.push_file(path, text, message);
        self.announce();
        commit
    }

    /// Pulls, reverts a commit and pushes.
    pub fn push_revert(&self, commit: &str) -> String {
        self.clone.pull();
        let commit = self.clone.revert(commit);
        self.clone.push();
        self.announce();
        commit
    }

    /// The server accepts pushes to `main` and does not answer them.
    pub fn hold_answers(&self) {
        std::fs::write(self.server.repository(REPOSITORY).join(GATE), "").expect("a file");
    }

    /// The server answers again, also earlier pushes.
    pub fn release_answers(&self) {
        std::fs::remove_file(self.server.repository(REPOSITORY).join(GATE)).expect("a file");
    }

    /// The tip of `main` on the server.
    pub fn tip(&self) -> String {
        self.server_git(&["rev-parse", "main"])
    }

    /// Runs git in the server's repository.
    pub fn server_git(&self, arguments: &[&str]) -> String {
        self.server.git(REPOSITORY, arguments)
    }

    /// The contents of a file on `main` of the server.
    pub fn server_file(&self, path: &str) -> String {
        let output = hermetic_git()
            .arg("-C")
            .arg(self.server.repository(REPOSITORY))
            .args(["cat-file", "blob", &format!("main:{path}")])
            .output()
            .expect("git");
        assert!(output.status.success(), "{path}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("UTF-8")
    }

    /// The subjects of Serin's commits on `main`, the oldest first.
    pub fn decisions(&self) -> Vec<String> {
        let log = self.server_git(&["log", "--reverse", "--author=^Serin ", "--format=%s", "main"]);
        log.lines().map(str::to_owned).collect()
    }

    /// Waits until Serin has made `count` commits on `main`, and returns the last one.
    pub async fn until_decisions(&self, count: usize) -> String {
        self.until(&format!("{count} commits by Serin"), || async { self.decisions().len() >= count }).await;
        assert_eq!(self.decisions().len(), count, "{:?}", self.decisions());
        self.server_git(&["log", "-1", "--author=^Serin ", "--format=%H", "main"])
    }

    /// How many updates of branches the server has had.
    pub(crate) fn moves(&self) -> usize {
        let log = std::fs::read_to_string(self.server.repository(REPOSITORY).join(MOVES)).unwrap_or_default();
        log.lines().count()
    }
}

impl Site {
    /// Installs a hook on the server. It runs in the directory of the repository.
    pub fn install_hook(&self, hook: &str, script: &str) {
        self.server.install_hook(REPOSITORY, hook, script);
    }

    /// Removes a hook.
    pub fn remove_hook(&self, hook: &str) {
        self.server.remove_hook(REPOSITORY, hook);
    }

    /// Whether a hook has created a file in the directory of the repository.
    pub fn has_server_file(&self, name: &str) -> bool {
        self.server.repository(REPOSITORY).join(name).exists()
    }

    /// Creates an empty file there, for a hook.
    pub fn write_server_file(&self, name: &str) {
        std::fs::write(self.server.repository(REPOSITORY).join(name), "").expect("a file");
    }
}
