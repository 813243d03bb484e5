//! Keys that sign commits, and the file that allows some of them.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::git_clone::{Clone, hermetic_git};
use super::process;

/// The keys of a test.
pub struct SigningKeys {
    directory: PathBuf,
}

impl SigningKeys {
    /// Creates a key for each name. The `allowed` ones are in the file of allowed signers.
    pub fn new(names: &[&str], allowed: &[&str]) -> Self {
        let keys = Self { directory: process::scratch("signing-keys") };
        for name in names {
            let mut command = Command::new("ssh-keygen");
            command.args(["-q", "-t", "ed25519", "-N", "", "-C", name, "-f"]).arg(keys.key(name));
            assert!(command.status().expect("ssh-keygen").success());
        }
        keys.allow(allowed);
        keys
    }

    /// Replaces the allowed signers.
    pub fn allow(&self, names: &[&str]) {
        let line = |name: &&str| {
            let key = std::fs::read_to_string(self.key(name).with_extension("pub")).expect("a public key");
            format!("{name}@example.com {key}")
        };
        std::fs::write(self.allowed_signers(), names.iter().map(line).collect::<String>()).expect("a file");
    }

    /// The private key of this name.
    pub fn key(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// The file of allowed signers.
    pub fn allowed_signers(&self) -> PathBuf {
        self.directory.join("allowed_signers")
    }

    /// Commits in `clone` are signed with this key from now on.
    pub fn sign_in(&self, clone: &Clone, name: &str) {
        clone.git(&["config", "gpg.format", "ssh"]);
        clone.git(&["config", "user.signingKey", self.key(name).to_str().expect("UTF-8")]);
        clone.git(&["config", "commit.gpgSign", "true"]);
    }

    /// What `git log` says about the signature of the last commit of `branch`.
    pub fn shown_signature(&self, repository: &Path, branch: &str) -> String {
        let signers = format!("gpg.ssh.allowedSignersFile={}", self.allowed_signers().display());
        let mut git = hermetic_git();
        git.current_dir(repository).args(["-c", &signers, "log", "-1", "--show-signature", "--format=%s", branch]);
        let output = git.output().expect("git");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }
}
