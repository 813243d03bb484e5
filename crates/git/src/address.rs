//! Addresses of repositories. Credentials in an address are kept apart from its text, so the text
//! can be printed.

use std::fmt;
use std::path::{Component, Path, PathBuf};

use percent_encoding::percent_decode_str;

use super::access::{Access, Secret, SecretLocation};

/// Replaces secrets in every text that is printed.
const REDACTED: &str = "***";

/// The address of a repository: a URL, `user@host:path` or a path.
#[derive(Clone, PartialEq, Eq)]
pub struct RepoAddress {
    /// The URL without credentials, or the absolute path.
    text: String,
    protocol: Protocol,
    /// Scheme, host and port; empty for a local path.
    server: String,
    /// User and password as the URL has them, for `http` and `https`.
    userinfo: Option<Secret>,
}

/// How a repository is reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// A directory on this machine: a bare repository, or one that contains `.git`.
    Local(PathBuf),
    /// A `git://` URL.
    Git,
    /// An `http://` or `https://` URL.
    Http,
    /// By ssh.
    Ssh {
        /// The user on the server.
        user: String,
    },
}

/// Why an address is invalid. The message does not quote the address, which may contain a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid repository address: {why}")]
pub struct AddressError {
    /// What is wrong.
    pub why: &'static str,
    /// What to write instead.
    pub hint: Option<&'static str>,
}

impl RepoAddress {
    /// Parses an `https`, `http`, `ssh`, `git` or `file` URL, `user@host:path` or a path. A
    /// relative path starts at `base`.
    ///
    /// # Errors
    /// If it is none of these.
    pub fn parse(text: &str, base: &Path) -> Result<Self, AddressError> {
        let invalid = |why, hint| Err(AddressError { why, hint });
        if text.trim() != text || text.chars().any(char::is_control) {
            return invalid("must not contain control characters or surrounding spaces", None);
        }
        let Some((scheme, rest)) = text.split_once("://") else {
            return match text.split_once(':') {
                // As in git, a colon before the first slash separates a host from a path.
                Some((server, path)) if !server.contains('/') => Self::parse_scp(text, server, path),
                _ => Ok(Self::local(&base.join(text))),
            };
        };
        let (scheme, usual_port) = match scheme.to_ascii_lowercase().as_str() {
            "https" => ("https", 443),
            "http" => ("http", 80),
            "ssh" | "git+ssh" => ("ssh", 22),
            "git" => ("git", 9418),
            "file" => {
                let path = percent_decoded(rest.strip_prefix("localhost").unwrap_or(rest));
                if !path.starts_with('/') || path.chars().any(char::is_control) {
                    return invalid("a file URL requires an absolute path", Some("write file:///path/to/repository"));
                }
                return Ok(Self::local(Path::new(&path)));
            }
            _ => return invalid("the scheme must be https, http, ssh, git or file", None),
        };
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let (userinfo, server) = match authority.rsplit_once('@') {
            Some((userinfo, server)) => (Some(userinfo).filter(|userinfo| !userinfo.is_empty()), server),
            None => (None, authority),
        };
        let (host, port) = match server.rsplit_once(':').filter(|_| !server.ends_with(']')) {
            Some((host, port)) => (host, port.parse().ok()),
            None => (server, Some(usual_port)),
        };
        let Some(port) = port else { return invalid("the port must be a number from 1 to 65535", None) };
        if host.is_empty() {
            return invalid("the host is missing", None);
        }
        if path.trim_matches('/').is_empty() {
            return invalid("the path is missing", None);
        }
        if rest.contains(['?', '#']) {
            return invalid("it must not have a query or a fragment", None);
        }
        if userinfo.is_some_and(|userinfo| userinfo.rsplit(':').next() == Some(REDACTED)) {
            return invalid(
                "the password is \"***\", which --print-config prints instead of the real one",
                Some("write the real password"),
            );
        }
        let mut text = format!("{scheme}://{server}{path}");
        let protocol = match (scheme, userinfo) {
            ("git", Some(_)) => return invalid("git:// has no credentials", Some("use the https URL")),
            ("git", None) => Protocol::Git,
            ("ssh", Some(userinfo)) if userinfo.contains(':') => {
                return invalid("ssh URLs must not contain a password", Some("set privateKeyFile in the credentials"));
            }
            ("ssh", user) => {
                if let Some(user) = user {
                    text = format!("ssh://{user}@{server}{path}");
                }
                Protocol::Ssh { user: percent_decoded(user.unwrap_or("git")) }
            }
            _ => Protocol::Http,
        };
        let userinfo = userinfo.filter(|_| protocol == Protocol::Http).map(Secret::new);
        let server = format!("{scheme}://{}:{port}", host.to_ascii_lowercase());
        Ok(Self { text, protocol, server, userinfo })
    }

    /// `user@host:path`, the short form of an ssh URL.
    fn parse_scp(text: &str, server: &str, path: &str) -> Result<Self, AddressError> {
        let (user, host) = server.rsplit_once('@').unwrap_or(("git", server));
        if user.is_empty() || host.is_empty() || path.trim_matches('/').is_empty() || path.starts_with('-') {
            let hint = Some("write user@host:path, or ./ before a path that contains a colon");
            return Err(AddressError { why: "the user, the host or the path is missing", hint });
        }
        let (protocol, server) =
            (Protocol::Ssh { user: user.to_owned() }, format!("ssh://{}:22", host.to_ascii_lowercase()));
        Ok(Self { text: text.to_owned(), protocol, server, userinfo: None })
    }

    fn local(path: &Path) -> Self {
        let mut clean = PathBuf::new();
        for part in path.components() {
            match part {
                Component::CurDir => {}
                Component::ParentDir if clean.parent().is_some() => {
                    clean.pop();
                }
                other => clean.push(other),
            }
        }
        let text = clean.to_string_lossy().into_owned();
        Self { text, protocol: Protocol::Local(clean), server: String::new(), userinfo: None }
    }

    /// The URL without credentials, or the path.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The path, if the repository is on this machine.
    pub fn local_path(&self) -> Option<&Path> {
        match &self.protocol {
            Protocol::Local(path) => Some(path),
            Protocol::Git | Protocol::Http | Protocol::Ssh { .. } => None,
        }
    }

    /// How the repository is reached.
    pub fn protocol(&self) -> &Protocol {
        &self.protocol
    }

    /// The scheme of its URL, as in git's `protocol.allow`.
    pub(super) fn scheme(&self) -> &str {
        self.server.split_once("://").map_or("file", |(scheme, _)| scheme)
    }

    /// The host and the port of the server. Empty for a local path.
    pub(super) fn host_and_port(&self) -> (&str, u16) {
        let (host, port) = self.server.rsplit_once(':').unwrap_or_default();
        let host = host.split_once("://").map_or(host, |(_, host)| host);
        (host.trim_matches(['[', ']']), port.parse().unwrap_or_default())
    }

    /// Adds the user and the password of the URL, unless `access` has a secret of its own.
    pub fn add_credentials(&self, access: &mut Access) {
        let Some(userinfo) = self.userinfo.as_ref().filter(|_| access.password.is_none() && access.token.is_none())
        else {
            return;
        };
        let (user, password) = match userinfo.expose().split_once(':') {
            Some((user, password)) => (user, Some(password)),
            None => (userinfo.expose(), None),
        };
        access.username.get_or_insert_with(|| Secret::new(percent_decoded(user)));
        access.password = password.map(|password| SecretLocation::Address(Secret::new(percent_decoded(password))));
    }

    /// Whether it is an `http` or `https` URL.
    pub fn is_http(&self) -> bool {
        self.protocol == Protocol::Http
    }

    /// Whether the URL contains a user or a password.
    pub fn has_credentials(&self) -> bool {
        self.userinfo.is_some()
    }

    /// Whether the server gets the password or the token of the settings.
    pub fn receives_passwords(&self) -> bool {
        matches!(self.protocol, Protocol::Http) && !self.has_credentials()
    }

    /// Whether credentials are sent unencrypted.
    pub fn is_plain_http(&self) -> bool {
        self.server.starts_with("http://")
    }

    /// Whether both addresses name the same repository, with whatever user.
    pub fn is_same_repository(&self, other: &Self) -> bool {
        self.is_on_same_server(other) && self.path() == other.path()
    }

    /// Whether both have the same path on their servers, as `https` and `ssh` addresses of one
    /// repository usually do.
    pub(crate) fn has_path_of(&self, other: &Self) -> bool {
        self.path() == other.path()
    }

    /// Whether both have the same scheme, host and port, so that credentials for one may be sent to
    /// the other.
    pub fn is_on_same_server(&self, other: &Self) -> bool {
        self.server == other.server
    }

    /// The web server at the same host. `None` for a local path.
    pub fn web_server(&self) -> Option<String> {
        match &self.protocol {
            Protocol::Http => Some(self.server.clone()),
            Protocol::Git | Protocol::Ssh { .. } => {
                Some(format!("https://{}", self.server.split_once("://")?.1.rsplit_once(':')?.0))
            }
            Protocol::Local(_) => None,
        }
    }

    /// The path on the server in one spelling, to compare it.
    pub fn path(&self) -> &str {
        let path = match (&self.protocol, self.text.split_once("://")) {
            (Protocol::Local(_), _) => &self.text,
            (_, Some((_, rest))) => rest.split_once('/').map_or("", |(_, path)| path),
            (_, None) => self.text.split_once(':').map_or("", |(_, path)| path),
        };
        let path = path.trim_matches('/');
        path.strip_suffix(".git").unwrap_or(path)
    }

    /// The address as it was written, with `***` for each secret.
    pub fn redacted(&self) -> String {
        let Some((userinfo, (scheme, rest))) = self.userinfo.as_ref().zip(self.text.split_once("://")) else {
            return self.text.clone();
        };
        match userinfo.expose().split_once(':') {
            Some((user, _)) => format!("{scheme}://{user}:{REDACTED}@{rest}"),
            // Several hosts accept a token as the user.
            None => format!("{scheme}://{REDACTED}@{rest}"),
        }
    }
}

impl fmt::Display for RepoAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for RepoAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.redacted())
    }
}

fn percent_decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Whether two addresses can name the same repository. A repository may have one address for https
/// and one for ssh.
pub fn is_same_repository(a: &str, b: &str) -> bool {
    let [a, b] = [a, b].map(|address| RepoAddress::parse(address, Path::new("/")));
    matches!((a, b), (Ok(a), Ok(b)) if a.has_path_of(&b))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> RepoAddress {
        RepoAddress::parse(text, Path::new("/here")).unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    fn authorization(url: &str) -> String {
        let mut access = Access::default();
        parse(url).add_credentials(&mut access);
        access.authorization().unwrap().unwrap().header
    }

    #[test]
    fn the_password_of_a_url_is_sent_and_not_printed() {
        let url = "https://bot:p%40ss@git.example:8443/shop.git";
        let address = parse(url);
        assert_eq!(address.as_str(), "https://git.example:8443/shop.git");
        assert_eq!(address.redacted(), "https://bot:***@git.example:8443/shop.git");
        assert!(!format!("{address} {address:?}").contains("p%40ss"));
        assert_eq!(authorization(url), "Basic Ym90OnBAc3M=");
    }

    #[test]
    fn a_token_in_place_of_the_user_is_sent_and_not_printed() {
        let url = "https://ghp_secret@git.example/shop.git";
        assert_eq!(parse(url).redacted(), "https://***@git.example/shop.git");
        assert_eq!(authorization(url), "Basic Z2hwX3NlY3JldDo=");
    }

    #[test]
    fn given_credentials_override_those_of_the_url() {
        let given = Access::basic("serin", "from-the-settings");
        let mut access = given.clone();
        parse("http://a:b@h/x").add_credentials(&mut access);
        assert_eq!(access, given);
    }

    #[test]
    fn paths_are_absolute_and_normalized() {
        for (text, path) in [
            ("repo.git", "/here/repo.git"),
            ("./a/../repo.git", "/here/repo.git"),
            ("../x", "/x"),
            ("./a:b", "/here/a:b"),
            ("/srv/my%20repo.git", "/srv/my%20repo.git"),
            ("file:///srv/my%20repo.git", "/srv/my repo.git"),
            ("file://localhost/srv/repo.git", "/srv/repo.git"),
            ("file:///srv/100%.git", "/srv/100%.git"),
        ] {
            assert_eq!(parse(text).local_path(), Some(Path::new(path)), "{text}");
        }
        assert_eq!(parse("https://h/x").local_path(), None);
    }

    #[test]
    fn ssh_addresses_have_two_forms() {
        for (text, user, server) in [
            ("ssh://ann@git.example:2222/team/shop.git", "ann", ("git.example", 2222)),
            ("ssh://git.example/~ann/shop%20one.git", "git", ("git.example", 22)),
            ("ssh://git@[::1]:2222/shop.git", "git", ("::1", 2222)),
            ("git@git.example:team/shop.git", "git", ("git.example", 22)),
            ("git.example:team/shop.git", "git", ("git.example", 22)),
        ] {
            let address = parse(text);
            assert_eq!((address.protocol(), address.as_str()), (&Protocol::Ssh { user: user.to_owned() }, text));
            assert_eq!((address.scheme(), address.host_and_port()), ("ssh", server));
        }
    }

    #[test]
    fn invalid_addresses_are_refused_without_printing_them() {
        for text in [
            "ssh://git:secret@github.com/team/config.git",
            "git@github.com:",
            "git@github.com:-secret",
            "@h:x",
            "ftp://u:secret@h/x",
            "https://u:secret@/x",
            "https://u:secret@h",
            "https://u:secret@h:port/x",
            "https://u:secret@h/x?token=secret",
            "https://u:***@h/x",
            "https://***@h/x",
            "git://u:secret@h/x",
            "file://x",
            "file:///x%0asecret",
            " https://h/x",
        ] {
            let error = RepoAddress::parse(text, Path::new("/")).expect_err(text).to_string();
            assert!(!error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn a_repository_is_the_same_in_every_spelling_of_its_address() {
        for (one, other, is_same) in [
            ("https://a:b@h/x.git", "https://H:443/x/", true),
            ("https://h/x", "https://h/y", false),
            ("https://h/x", "http://h/x", false),
            ("git@h:team/x.git", "ssh://ann@h/team/x", true),
            ("git@h:team/x.git", "git@h:team/y.git", false),
            ("/srv/x.git", "file:///srv/x/", true),
        ] {
            assert_eq!(parse(one).is_same_repository(&parse(other)), is_same, "{one} {other}");
        }
    }
}
