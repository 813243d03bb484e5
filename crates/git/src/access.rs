//! The credentials of a repository.
//!
//! Files are read again for every network call, so a rotated token or an updated Secret needs no
//! restart. `Debug` never shows a secret.

use std::fmt;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::Protocol;
use serin_base::encoding::text_of;

/// A string that `Debug` does not show.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Wraps a string.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// The string itself.
    pub(crate) fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// Where to read a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretLocation {
    /// The address of the repository.
    Address(Secret),
    /// An environment variable.
    Variable { name: String, value: Secret },
    /// A file. Trailing line breaks are removed.
    File(PathBuf),
    /// The git host has issued it.
    Issued(Secret),
}

/// How a token is sent to an HTTP server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TokenScheme {
    /// As the password of basic authentication, which GitHub, GitLab, Gitea and Bitbucket take.
    #[default]
    Basic,
    /// As `Authorization: Bearer`.
    Bearer,
}

/// The proxy for HTTP servers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Proxy {
    /// The environment variables `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`.
    #[default]
    Environment,
    /// No proxy. Ignores the environment.
    Direct,
    /// This proxy.
    Through {
        /// An `http://` URL, with or without user and password.
        url: Secret,
        /// The URL without user and password.
        shown: String,
    },
}

/// Credentials, certificates and proxy of a repository, and the keys for signatures. Of the
/// credentials, only those for its protocol are read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// A mounted Kubernetes Secret. The fields below take precedence over its files: `username`,
    /// `password`, `bearerToken`, `ca.crt`, `identity` or `ssh-privatekey`, `known_hosts`.
    /// `password` is also the passphrase of the key.
    pub directory: Option<PathBuf>,
    pub username: Option<Secret>,
    /// The password of basic authentication.
    pub password: Option<SecretLocation>,
    /// A token. Takes precedence over the password.
    pub token: Option<SecretLocation>,
    /// How the token is sent.
    pub token_scheme: TokenScheme,
    /// Certificate authorities in PEM, in addition to those of the system.
    pub ca_file: Option<PathBuf>,
    /// The proxy for HTTP servers.
    pub proxy: Proxy,
    /// The private SSH key.
    pub private_key: Option<PathBuf>,
    /// The passphrase of the private key.
    pub passphrase: Option<SecretLocation>,
    /// The `known_hosts` file of OpenSSH.
    pub known_hosts: Option<PathBuf>,
    /// The private SSH key that signs commits. It has no passphrase. `None`: they are not signed.
    pub signing_key: Option<PathBuf>,
    /// The `allowed_signers` file of OpenSSH, whose keys may sign the followed commits. `None`:
    /// signatures are not checked.
    pub allowed_signers: Option<PathBuf>,
}

impl Access {
    /// Basic authentication.
    pub fn basic(username: impl Into<String>, password: impl Into<String>) -> Self {
        Self {
            username: Some(Secret::new(username)),
            password: Some(SecretLocation::Address(Secret::new(password))),
            ..Self::default()
        }
    }

    /// Whether there is a password or a token.
    pub fn has_secret(&self) -> bool {
        let in_directory =
            |directory: &PathBuf| ["password", "bearerToken"].iter().any(|name| directory.join(name).exists());
        self.password.is_some() || self.token.is_some() || self.directory.as_ref().is_some_and(in_directory)
    }

    /// The files in [`Self::directory`] that nothing here refers to, sorted.
    pub fn unused_files(&self, protocol: &Protocol) -> Vec<PathBuf> {
        let keys: &[&str] = match protocol {
            // Flux adds the public key, which no client needs.
            Protocol::Ssh { .. } => &["identity", "identity.pub", "ssh-privatekey", "known_hosts", "password"],
            Protocol::Http => &["username", "password", "bearerToken", "ca.crt"],
            Protocol::Git | Protocol::Local(_) => &[],
        };
        let secrets = [&self.password, &self.token, &self.passphrase];
        let files = [&self.ca_file, &self.private_key, &self.known_hosts, &self.signing_key, &self.allowed_signers];
        let is_named = |path: &PathBuf| {
            files.iter().any(|file| file.as_ref() == Some(path))
                || secrets.iter().any(|secret| matches!(secret, Some(SecretLocation::File(file)) if file == path))
        };
        // Kubernetes adds hidden files to a mounted Secret.
        let is_known = |name: &str| name.starts_with('.') || keys.contains(&name);
        let entries = self.directory.iter().flat_map(fs::read_dir).flatten().flatten();
        let others = entries.filter(|entry| !is_known(&entry.file_name().to_string_lossy()));
        let mut unused: Vec<PathBuf> = others.map(|entry| entry.path()).filter(|path| !is_named(path)).collect();
        unused.sort();
        unused
    }

    /// The credentials for an HTTP server. `None`: there are none.
    pub(super) fn authorization(&self) -> Result<Option<Authorization>, String> {
        let in_directory = |name: &str| self.in_directory(&[name]);
        let token = match &self.token {
            Some(place) => Some((place.read()?, self.token_scheme)),
            None if self.password.is_none() => in_directory("bearerToken")?.map(|found| (found, TokenScheme::Bearer)),
            None => None,
        };
        let username = match &self.username {
            Some(username) => Some(username.expose().to_owned()),
            None => in_directory("username")?.map(|(text, _)| text),
        };
        let (user, (secret, from), what) = match token {
            Some((token, TokenScheme::Bearer)) => {
                let header = format!("Bearer {}", token.0);
                return Ok(Some(Authorization { header, what: "token", from: token.1, secrets: vec![token.0] }));
            }
            // GitHub requires this user for the token of an app. Bitbucket needs `username`.
            Some((token, TokenScheme::Basic)) => {
                (username.unwrap_or_else(|| "x-access-token".to_owned()), token, "token")
            }
            None => {
                let password = match &self.password {
                    Some(place) => Some(place.read()?),
                    None => in_directory("password")?,
                };
                match (username, password) {
                    (None, None) => return Ok(None),
                    // `https://TOKEN@host/`
                    (Some(user), None) => {
                        let header = basic(&user, "");
                        let from = "the URL".to_owned();
                        return Ok(Some(Authorization { header, what: "user name", from, secrets: vec![user] }));
                    }
                    (user, Some(password)) => (user.unwrap_or_else(|| "git".to_owned()), password, "password"),
                }
            }
        };
        let header = basic(&user, &secret);
        let encoded = header.trim_start_matches("Basic ").to_owned();
        Ok(Some(Authorization { header, what, from, secrets: vec![encoded, secret] }))
    }

    /// The token or the password alone, for the API of the git host. `None`: there is none.
    pub(crate) fn secret(&self) -> Result<Option<String>, String> {
        Ok(self.authorization()?.and_then(|mut authorization| authorization.secrets.pop()))
    }

    /// The certificate authorities, and the path of their file.
    pub(crate) fn authorities(&self) -> Result<Option<(Vec<u8>, PathBuf)>, String> {
        let path = match (&self.ca_file, &self.directory) {
            (Some(path), _) => path.clone(),
            (None, Some(directory)) if directory.join("ca.crt").exists() => directory.join("ca.crt"),
            (None, _) => return Ok(None),
        };
        Ok(Some((read(&path)?.into_bytes(), path)))
    }

    /// The private SSH key.
    pub(super) fn key(&self) -> Result<PrivateKey, String> {
        let found = match &self.private_key {
            Some(path) => Some((read(path)?, path.display().to_string())),
            None => self.in_directory(&["identity", "ssh-privatekey"])?,
        };
        let Some((private, from)) = found else {
            return Err("ssh requires a private key".to_owned());
        };
        let passphrase = match &self.passphrase {
            Some(place) => Some(place.read()?.0),
            None => self.in_directory(&["password"])?.map(|(text, _)| text),
        };
        // Some parsers require the final line break.
        Ok(PrivateKey { private: private.trim_end().to_owned() + "\n", passphrase, from })
    }

    /// The text of the `known_hosts` file, and its path.
    pub(super) fn known_hosts(&self) -> Result<(String, PathBuf), String> {
        let path = match (&self.known_hosts, &self.directory) {
            (Some(path), _) => path.clone(),
            (None, Some(directory)) => directory.join("known_hosts"),
            (None, None) => return Err("ssh requires a known_hosts file".to_owned()),
        };
        match text_of(fs::read(&path)) {
            Ok(text) => Ok((text, path)),
            // The error for an unknown host then shows the line to add.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok((String::new(), path)),
            Err(error) => Err(unreadable(&path, &error)),
        }
    }

    /// The text and the path of the first of these files that exists.
    fn in_directory(&self, names: &[&str]) -> Result<Option<(String, String)>, String> {
        let Some(directory) = &self.directory else { return Ok(None) };
        match names.iter().map(|name| directory.join(name)).find(|path| path.exists()) {
            Some(path) => Ok(Some((read(&path)?, path.display().to_string()))),
            None => Ok(None),
        }
    }
}

impl SecretLocation {
    /// The secret, and its location for messages.
    pub fn read(&self) -> Result<(String, String), String> {
        match self {
            Self::Issued(secret) => Ok((secret.expose().to_owned(), "the git host".to_owned())),
            Self::Address(secret) => Ok((secret.expose().to_owned(), "the URL".to_owned())),
            Self::Variable { name, value } => Ok((value.expose().to_owned(), format!("${name}"))),
            Self::File(path) => Ok((read(path)?, path.display().to_string())),
        }
    }
}

/// The credentials for an HTTP server.
pub(super) struct Authorization {
    /// The value of the `Authorization` header.
    pub(super) header: String,
    /// What it was made from, for messages.
    pub(super) what: &'static str,
    /// Its location, for messages.
    pub(super) from: String,
    /// Strings that must not appear in messages. The last one is the secret itself.
    pub(super) secrets: Vec<String>,
}

/// A private SSH key.
pub(super) struct PrivateKey {
    pub(super) private: String,
    pub(super) passphrase: Option<String>,
    /// Its location, for messages.
    pub(super) from: String,
}

fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
}

/// The text of a file without its trailing line breaks.
fn read(path: &Path) -> Result<String, String> {
    let text = text_of(fs::read(path)).map_err(|error| unreadable(path, &error))?;
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err(format!("{} is empty", path.display())),
        text if text.contains('\0') => Err(format!("{} is not a text file", path.display())),
        text => Ok(text.to_owned()),
    }
}

fn unreadable(path: &Path, error: &io::Error) -> String {
    format!("cannot read {}: {error}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directory(files: &[(&str, &str)]) -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        for (name, text) in files {
            fs::write(directory.path().join(name), text).unwrap();
        }
        directory
    }

    fn header(access: &Access) -> String {
        access.authorization().unwrap().unwrap().header
    }

    #[test]
    fn a_mounted_secret_is_read_for_every_call() {
        let mounted = directory(&[("username", "ann\n"), ("password", "s3cret\n")]);
        let access = Access { directory: Some(mounted.path().to_owned()), ..Access::default() };
        assert_eq!(header(&access), basic("ann", "s3cret"));
        fs::write(mounted.path().join("password"), "rotated").unwrap();
        assert_eq!(header(&access), basic("ann", "rotated"));
        fs::write(mounted.path().join("bearerToken"), "t0ken").unwrap();
        assert_eq!(header(&access), "Bearer t0ken");
        assert_eq!(access.authorities(), Ok(None));
        fs::write(mounted.path().join("ca.crt"), "pem").unwrap();
        assert_eq!(access.authorities().unwrap().unwrap().0, b"pem");
    }

    #[test]
    fn the_password_of_a_mounted_key_is_its_passphrase() {
        let mounted = directory(&[("identity", "key"), ("password", "phrase\r\n"), ("known_hosts", "")]);
        let access = Access { directory: Some(mounted.path().to_owned()), ..Access::default() };
        let key = access.key().unwrap_or_else(|why| panic!("{why}"));
        assert_eq!((key.private.as_str(), key.passphrase.as_deref()), ("key\n", Some("phrase")));
        assert!(key.from.ends_with("/identity"));
        assert_eq!(access.known_hosts().unwrap().0, "");
    }

    #[test]
    fn settings_take_precedence_over_the_mounted_secret() {
        let mounted = directory(&[("username", "ann"), ("bearerToken", "from-the-directory")]);
        let mut access = Access { directory: Some(mounted.path().to_owned()), ..Access::basic("bob", "pw") };
        assert_eq!(header(&access), basic("bob", "pw"));
        access.token = Some(SecretLocation::File(mounted.path().join("bearerToken")));
        access.username = None;
        assert_eq!(header(&access), basic("ann", "from-the-directory"));
        access.directory = None;
        assert_eq!(header(&access), basic("x-access-token", "from-the-directory"));
        access.token_scheme = TokenScheme::Bearer;
        assert_eq!(header(&access), "Bearer from-the-directory");
    }

    #[test]
    fn the_error_names_a_missing_or_empty_file() {
        let mounted = directory(&[("token", "\n")]);
        let mut access = Access::default();
        assert!(access.authorization().unwrap().is_none());
        access.token = Some(SecretLocation::File(mounted.path().join("token")));
        assert!(access.authorization().is_err_and(|why| why.ends_with("/token is empty")));
        access.token = Some(SecretLocation::File(mounted.path().join("nothing")));
        assert!(access.authorization().is_err_and(|why| why.contains("/nothing: No such file")));
    }

    #[test]
    fn debug_shows_no_secret() {
        let mut access = Access::basic("ann", "s3cret");
        access.proxy = Proxy::Through { url: Secret::new("http://u:s3cret@p"), shown: "http://p".to_owned() };
        let shown = format!("{access:?}");
        assert!(!shown.contains("s3cret") && !shown.contains("ann"), "{shown}");
    }

    #[test]
    fn a_token_can_be_in_a_file_from_windows() {
        for bytes in [&b"\xff\xfet\0\r\0\n\0"[..], b"\xef\xbb\xbft\r\n"] {
            let mounted = directory(&[]);
            fs::write(mounted.path().join("bearerToken"), bytes).unwrap();
            assert_eq!(header(&Access { directory: Some(mounted.path().to_owned()), ..Access::default() }), "Bearer t");
        }
    }
}
