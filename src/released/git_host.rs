//! The released constructor of the settings of a git host.

use url::Url;

use crate::git::{Access, RepoAddress};
use crate::git_host::{HOSTS, HostKind, HostSettings};

impl HostSettings {
    /// The settings for a repository. Without a `url`, the host is the server of `repo`.
    ///
    /// # Errors
    /// If the address does not name a repository on a host.
    pub fn new(kind: HostKind, repo: &RepoAddress, url: Option<Url>, access: Access) -> Result<Self, String> {
        HOSTS.iter().find(|host| host.kind == kind).expect("each kind has a program").settings(repo, url, access)
    }
}
