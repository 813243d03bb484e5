//! Signs commits with an ssh key, as git does with `gpg.format=ssh`.

use std::fs;
use std::path::Path;
use std::time::Duration;

use super::access::Access;
use super::command::{self, ChildFailure};
use super::environment::{FILES, GitEnvironment};

/// Without a passphrase, a signature takes milliseconds.
const LIMIT: Duration = Duration::from_secs(30);

/// Signs commits with one key.
pub(super) struct Signer<'a> {
    environment: GitEnvironment<'a>,
}

impl<'a> Signer<'a> {
    /// Reads the key in `file`, for commits in `mirror`.
    pub(super) fn new(file: &Path, mirror: &'a Path) -> Result<Self, String> {
        let key = Access { private_key: Some(file.to_owned()), ..Access::default() }.key()?;
        Ok(Self { environment: GitEnvironment::for_signing(mirror, &key)? })
    }

    /// The signature of the text of a commit.
    pub(super) fn sign(&self, commit: &str) -> Result<String, String> {
        let [text, key, signature] = ["commit", "key", "commit.sig"].map(|name| format!("{FILES}/{name}"));
        let mirror = self.environment.mirror;
        fs::write(mirror.join(&text), commit).map_err(|error| format!("cannot write {text}: {error}"))?;
        let command = ["ssh-keygen", "-Y", "sign", "-n", "git", "-f", &key, &text];
        let signed = command::run(mirror, &command, &self.environment.variables, (LIMIT, LIMIT));
        signed.map_err(|failure| match failure {
            ChildFailure::TimedOut(_) => "cannot sign the commit: ssh-keygen did not end".to_owned(),
            ChildFailure::Exit(output) => format!("cannot sign the commit: {}", self.environment.clean(output.trim())),
        })?;
        let signature = mirror.join(signature);
        let text = fs::read_to_string(&signature).map_err(|error| format!("cannot read the signature: {error}"))?;
        // `ssh-keygen` would ask whether to replace it.
        fs::remove_file(&signature).map_err(|error| format!("cannot delete the signature: {error}"))?;
        Ok(text.trim_end().to_owned())
    }
}
