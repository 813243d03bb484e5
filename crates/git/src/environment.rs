//! The environment of git: its settings, and the credentials for the remote.
//!
//! Credentials are in variables and in private files, because every user of the machine can read
//! arguments.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::time::Duration;

use super::access::{Access, PrivateKey, Proxy};
use super::address::{Protocol, RepoAddress};
use super::command::NetworkLimits;
use serin_io::tls;

/// Variables for each call. The configuration of the machine and of the user is ignored.
const VARIABLES: [(&str, &str); 6] = [
    ("LC_ALL", "C"),
    ("GIT_DIR", "."),
    ("GIT_CONFIG_NOSYSTEM", "1"),
    ("GIT_CONFIG_GLOBAL", "/dev/null"),
    ("GIT_TERMINAL_PROMPT", "0"),
    // Curl would read `~/.netrc`.
    ("HOME", "/dev/null"),
];

/// Settings for each call.
const SETTINGS: [(&str, &str); 11] = [
    ("safe.directory", "*"),
    ("gc.auto", "0"),
    // Each fetch would start a process that has nothing to do.
    ("maintenance.auto", "false"),
    ("gc.writeCommitGraph", "false"),
    ("repack.writeBitmaps", "false"),
    // Credentials would be sent to the other server.
    ("http.followRedirects", "false"),
    ("http.proxyAuthMethod", "basic"),
    // Bytes per second, for `http.lowSpeedTime`.
    ("http.lowSpeedLimit", "1"),
    // Each thread needs memory of its own, and so does the comparison of large files.
    ("pack.threads", "1"),
    ("core.bigFileThreshold", "16m"),
    // Store each fetch as a pack, because unfinished packs are easy to find and delete.
    ("fetch.unpackLimit", "1"),
];

/// The variables for the proxy, and the variables of Serin that they come from. Curl reads
/// `HTTP_PROXY` only in lower case. Later entries take precedence.
const PROXY: [(&str, &str); 8] = [
    ("http_proxy", "HTTP_PROXY"),
    ("https_proxy", "HTTPS_PROXY"),
    ("all_proxy", "ALL_PROXY"),
    ("no_proxy", "NO_PROXY"),
    ("http_proxy", "http_proxy"),
    ("https_proxy", "https_proxy"),
    ("all_proxy", "all_proxy"),
    ("no_proxy", "no_proxy"),
];

/// The variables for the certificate authorities of the system, and the variables of Serin that
/// they come from.
const AUTHORITIES: [(&str, &str); 2] = [("GIT_SSL_CAINFO", "SSL_CERT_FILE"), ("GIT_SSL_CAPATH", "SSL_CERT_DIR")];

/// The directory of the private files in a mirror. Git and ssh run in the mirror, so they need no
/// other path, which could have spaces.
pub(super) const FILES: &str = "serin-login";

/// Prints the passphrase of the key for ssh.
const ASKPASS: &str = "#!/bin/sh\nprintf '%s\\n' \"$SERIN_PASSPHRASE\"\n";

/// The environment of one call. The private files are deleted when it is dropped.
pub(super) struct GitEnvironment<'a> {
    /// The directory that git runs in.
    pub(super) mirror: &'a Path,
    /// The variables for git.
    pub(super) variables: Vec<(String, String)>,
    /// The credentials, for messages.
    pub(super) login: Option<String>,
    secrets: Vec<String>,
    /// The private files, and the files that they are copies of.
    copies: Vec<(String, String)>,
    settings: usize,
}

impl<'a> GitEnvironment<'a> {
    /// Reads the credentials, and writes the private files to `mirror`.
    pub(super) fn new(
        address: &RepoAddress,
        access: &Access,
        limits: &NetworkLimits,
        mirror: &'a Path,
    ) -> Result<Self, String> {
        let (variables, secrets, copies) = Default::default();
        let mut environment = Self { mirror, variables, login: None, secrets, copies, settings: 0 };
        VARIABLES.iter().for_each(|(name, value)| environment.set_variable(name, *value));
        environment.set_variable("GIT_ALLOW_PROTOCOL", address.scheme());
        SETTINGS.iter().for_each(|(name, value)| environment.configure(name, value));
        match address.protocol() {
            Protocol::Http => environment.add_http(access, limits)?,
            Protocol::Ssh { user } => environment.add_ssh(user, access, limits)?,
            Protocol::Git | Protocol::Local(_) => {}
        }
        environment.set_variable("GIT_CONFIG_COUNT", environment.settings.to_string());
        Ok(environment)
    }

    /// The environment of `ssh-keygen`, which signs with `key`.
    pub(super) fn for_signing(mirror: &'a Path, key: &PrivateKey) -> Result<Self, String> {
        let variables = [("LC_ALL", "C"), ("SSH_ASKPASS_REQUIRE", "never")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
        let (secrets, copies) = Default::default();
        let mut environment = Self { mirror, variables, login: None, secrets, copies, settings: 0 };
        environment.write("key", 0o600, &key.private, key.from.clone())?;
        Ok(environment)
    }

    fn set_variable(&mut self, name: &str, value: impl Into<String>) {
        self.variables.push((name.to_owned(), value.into()));
    }

    /// Sets a setting of git.
    fn configure(&mut self, name: &str, value: &str) {
        self.set_variable(&format!("GIT_CONFIG_KEY_{}", self.settings), name);
        self.set_variable(&format!("GIT_CONFIG_VALUE_{}", self.settings), value);
        self.settings += 1;
    }

    fn inherit(&mut self, variables: &[(&str, &str)]) {
        for (name, from) in variables {
            if let Ok(value) = std::env::var(from) {
                self.set_variable(name, value);
            }
        }
    }

    fn add_http(&mut self, access: &Access, limits: &NetworkLimits) -> Result<(), String> {
        self.configure("http.lowSpeedTime", &seconds(limits.silence));
        if let Some(authorization) = access.authorization()? {
            let login = format!("the {} from {}", authorization.what, authorization.from);
            if authorization.header.contains(char::is_control) {
                return Err(format!("{login} contains invalid characters"));
            }
            // Sent with the first request, which saves a round trip for each call.
            self.configure("http.extraHeader", &format!("Authorization: {}", authorization.header));
            self.secrets.extend(authorization.secrets);
            self.login = Some(login);
        }
        match access.authorities()? {
            Some((pem, file)) => {
                let file = file.display().to_string();
                let all = tls::with_system_authorities(&pem).map_err(|why| format!("CA certificates {file}: {why}"))?;
                self.write("ca.crt", 0o600, &all, file)?;
                self.configure("http.sslCAInfo", &format!("{FILES}/ca.crt"));
            }
            None => self.inherit(&AUTHORITIES),
        }
        match &access.proxy {
            Proxy::Environment => self.inherit(&PROXY),
            Proxy::Direct => self.configure("http.proxy", ""),
            Proxy::Through { url, .. } => {
                self.configure("http.proxy", url.expose());
                self.secrets.push(url.expose().to_owned());
            }
        }
        Ok(())
    }

    fn add_ssh(&mut self, user: &str, access: &Access, limits: &NetworkLimits) -> Result<(), String> {
        let (known_hosts, file) = access.known_hosts()?;
        self.write("known_hosts", 0o600, &known_hosts, file.display().to_string())?;
        let key = access.key()?;
        self.login = Some(format!("the key {}, which requires its passphrase if it is encrypted", key.from));
        // Ssh refuses a key that others can read, such as one in a mounted Secret.
        self.write("key", 0o600, &key.private, key.from)?;
        self.write("askpass", 0o700, ASKPASS, "the passphrase".to_owned())?;
        self.set_variable("SSH_ASKPASS", format!("{FILES}/askpass"));
        self.set_variable("SSH_ASKPASS_REQUIRE", "force");
        let passphrase = key.passphrase.unwrap_or_default();
        self.secrets.push(passphrase.clone());
        self.set_variable("SERIN_PASSPHRASE", passphrase);
        self.set_variable("SERIN_USER", user);
        let (connect, silence) = (seconds(limits.connect), seconds(limits.silence));
        let command = format!(
            "ssh -F /dev/null -l \"$SERIN_USER\" -i {FILES}/key -o IdentitiesOnly=yes \
             -o PreferredAuthentications=publickey -o StrictHostKeyChecking=yes \
             -o UserKnownHostsFile={FILES}/known_hosts -o GlobalKnownHostsFile=/dev/null -o UpdateHostKeys=no \
             -o ConnectTimeout={connect} -o ServerAliveInterval={silence} -o ServerAliveCountMax=1"
        );
        self.set_variable("GIT_SSH_COMMAND", command);
        Ok(())
    }

    /// Writes a private file, which is a copy of `original`.
    fn write(&mut self, name: &str, mode: u32, text: &str, original: String) -> Result<(), String> {
        let directory = self.mirror.join(FILES);
        let file = directory.join(name);
        let written = match DirBuilder::new().mode(0o700).create(&directory) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
            _ => File::options().write(true).create(true).truncate(true).mode(mode).open(&file),
        };
        let written = written.and_then(|mut file| file.write_all(text.as_bytes()));
        self.copies.push((format!("{FILES}/{name}"), original));
        written.map_err(|error| format!("cannot write {}: {error}", file.display()))
    }

    /// The output of git without secrets, and with the original names of the private files.
    pub(super) fn clean(&self, output: &str) -> String {
        let output = self.copies.iter().fold(output.to_owned(), |text, (copy, original)| text.replace(copy, original));
        let secrets = self.secrets.iter().filter(|secret| !secret.is_empty());
        secrets.fold(output, |text, secret| text.replace(secret, "***"))
    }
}

impl Drop for GitEnvironment<'_> {
    fn drop(&mut self) {
        if !self.copies.is_empty() {
            // The next call overwrites what is left.
            let _removed = fs::remove_dir_all(self.mirror.join(FILES));
        }
    }
}

/// A time limit in whole seconds. Zero would be no limit.
fn seconds(limit: Duration) -> String {
    limit.as_secs().max(1).to_string()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;
    use crate::SecretLocation;

    #[test]
    fn private_files_exist_only_during_the_call_and_only_for_its_user() {
        let directory = tempfile::tempdir().unwrap();
        let [key, phrase, mirror] = ["key", "phrase", "mirror"].map(|name| directory.path().join(name));
        fs::write(&key, "s3cret").unwrap();
        fs::write(&phrase, "open sesame").unwrap();
        fs::create_dir(&mirror).unwrap();
        let access = Access {
            private_key: Some(key.clone()),
            passphrase: Some(SecretLocation::File(phrase)),
            known_hosts: Some(directory.path().join("known_hosts")),
            ..Access::default()
        };
        let address = RepoAddress::parse("ann@git.example:shop.git", Path::new("/")).unwrap();
        let environment = GitEnvironment::new(&address, &access, &NetworkLimits::default(), &mirror).unwrap();
        let mode = |file: &str| fs::metadata(mirror.join(FILES).join(file)).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(""), mode("key"), mode("askpass")), (0o700, 0o600, 0o700));
        let said = "Load key \"serin-login/key\": open sesame";
        assert_eq!(environment.clean(said), format!("Load key \"{}\": ***", key.display()));
        drop(environment);
        assert!(!mirror.join(FILES).exists());
    }

    #[test]
    fn git_may_use_only_the_protocol_of_the_address() {
        for (url, protocol) in [("https://h/x", "https"), ("git@h:x", "ssh"), ("/srv/x.git", "file")] {
            let address = RepoAddress::parse(url, Path::new("/")).unwrap();
            assert_eq!(address.scheme(), protocol);
        }
        let address = RepoAddress::parse("https://h/x", Path::new("/")).unwrap();
        let access = Access::basic("ann", "s3cret");
        let environment = GitEnvironment::new(&address, &access, &NetworkLimits::default(), Path::new("/")).unwrap();
        let value = |name: &str| environment.variables.iter().find(|(found, _)| found == name).unwrap().1.as_str();
        assert_eq!(value("GIT_ALLOW_PROTOCOL"), "https");
        let settings: usize = value("GIT_CONFIG_COUNT").parse().unwrap();
        assert_eq!(value(&format!("GIT_CONFIG_KEY_{}", settings - 1)), "http.extraHeader");
    }
}
