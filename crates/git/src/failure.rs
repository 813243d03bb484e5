//! Explains the failures of git.
//!
//! Git has one exit status for all of them, so the kind of an error comes from its output.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use sha2::{Digest as _, Sha256};

use super::command::{self, ChildFailure};
use super::environment::GitEnvironment;
use super::error::{RepositoryError, not_found};
use super::remote::Remote;
use serin_base::text::one_line;
use serin_io::tls;

impl Remote {
    /// The error for callers.
    pub(super) fn error(&self, environment: &GitEnvironment<'_>, failure: ChildFailure) -> RepositoryError {
        let address = self.address.to_string();
        let output = match failure {
            ChildFailure::TimedOut(limit) => {
                let why = format!("timed out after {}s", limit.as_secs_f32());
                return RepositoryError::Unreachable { address, why };
            }
            // The address could have the words that are searched for below.
            ChildFailure::Exit(output) => environment.clean(&output).replace(self.address.as_str(), ""),
        };
        let why = errors_in(&output);
        let login =
            environment.login.as_ref().map_or("no credentials are set".to_owned(), |sent| format!("sent {sent}"));
        match FailureKind::of(&output) {
            FailureKind::Unreachable => RepositoryError::Unreachable { address, why },
            FailureKind::Moved => {
                RepositoryError::Unreachable { why: format!("{why}; {}", redirect_hint(&address)), address }
            }
            FailureKind::NotFound => not_found(&self.address, "repository"),
            FailureKind::LoginRequired => {
                RepositoryError::Unauthorized { address, why: format!("401 Unauthorized; {login}") }
            }
            FailureKind::Unauthorized => RepositoryError::Unauthorized { address, why: format!("{why}; {login}") },
            FailureKind::ProxyLoginRequired => {
                let hint = "set user and password in the URL of the proxy";
                RepositoryError::Unauthorized { address, why: format!("{why}; {hint}") }
            }
            FailureKind::HostKey => RepositoryError::Untrusted { address, why: self.explain_host_key(&why) },
            FailureKind::Certificate => {
                RepositoryError::Untrusted { address, why: self.explain_certificate().unwrap_or(why) }
            }
            FailureKind::TooLarge => {
                let why = format!("git needs more than 384 MiB of memory or a file of more than 2 GiB: {why}");
                RepositoryError::TooLarge { address, why }
            }
            FailureKind::Disk => RepositoryError::Mirror { address, why },
        }
    }

    /// What to do about a host key that ssh does not trust. `why` is its output.
    fn explain_host_key(&self, why: &str) -> String {
        let sentence = |line: &str| line.strip_suffix(" and you have requested strict checking").map(str::to_owned);
        let why = why.split("; ").find_map(sentence).unwrap_or_else(|| why.to_owned());
        let (host, port) = self.address.host_and_port();
        let scan = ["ssh-keyscan", "-p", &port.to_string(), host];
        let keys = command::run(Path::new("/"), &scan, &[], (self.limits.connect, self.limits.connect));
        let keys = keys.unwrap_or_default();
        let key = keys.lines().filter(|line| !line.starts_with('#')).max_by_key(|line| line.contains("ssh-ed25519"));
        let (Some(line), false) = (key, why.contains("revoked")) else { return why };
        let key = line.rsplit(' ').next().and_then(|key| STANDARD.decode(key).ok()).unwrap_or_default();
        let fingerprint = STANDARD_NO_PAD.encode(Sha256::digest(key));
        let file = self.access.known_hosts().map(|(_, file)| file.display().to_string()).unwrap_or_default();
        format!("{why}; if SHA256:{fingerprint} is the fingerprint of the server, add this line to {file}: {line}")
    }

    /// Why the certificate of the server is invalid. The output of git depends on its TLS library,
    /// and may not have the reason.
    fn explain_certificate(&self) -> Option<String> {
        let (host, port) = self.address.host_and_port();
        let authorities = self.access.authorities().ok()?;
        let pem = authorities.as_ref().map(|(pem, _)| pem.as_slice());
        let setting = match (&self.access.ca_file, &self.access.directory) {
            (None, Some(directory)) => format!("the key ca.crt of the Secret at {}", directory.display()),
            _ => "caFile".to_owned(),
        };
        tls::certificate_fault_of(host, port, pem, self.limits.connect, &setting)
    }
}

/// What to do about a redirect. GitLab redirects each URL that does not end in `.git`.
fn redirect_hint(address: &str) -> String {
    let hint = "redirects are not followed, so use the new URL of the repository";
    match address.trim_end_matches('/') {
        address if address.ends_with(".git") => hint.to_owned(),
        address => format!("{hint}; if it has not moved, add .git: {address}.git"),
    }
}

/// The kind of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FailureKind {
    Unreachable,
    Moved,
    NotFound,
    LoginRequired,
    Unauthorized,
    ProxyLoginRequired,
    HostKey,
    Certificate,
    TooLarge,
    Disk,
}

/// Parts of the messages of git, curl and ssh. The first one that is found counts.
const MESSAGES: [(&str, FailureKind); 19] = [
    ("Host key verification failed", FailureKind::HostKey),
    ("certificate", FailureKind::Certificate),
    ("could not read Username", FailureKind::LoginRequired),
    ("could not read Password", FailureKind::LoginRequired),
    ("error: 407", FailureKind::ProxyLoginRequired),
    ("code 407", FailureKind::ProxyLoginRequired),
    ("response 407", FailureKind::ProxyLoginRequired),
    ("error: 403", FailureKind::Unauthorized),
    ("Permission denied (", FailureKind::Unauthorized),
    ("error: 30", FailureKind::Moved),
    ("' not found", FailureKind::NotFound),
    ("Repository not found", FailureKind::NotFound),
    ("does not appear to be a git repository", FailureKind::NotFound),
    ("repository not exported", FailureKind::NotFound),
    ("Out of memory", FailureKind::TooLarge),
    ("File too large", FailureKind::TooLarge),
    ("No space left on device", FailureKind::Disk),
    ("Disk quota exceeded", FailureKind::Disk),
    ("Read-only file system", FailureKind::Disk),
];

impl FailureKind {
    fn of(output: &str) -> Self {
        let found = MESSAGES.iter().find(|(message, _)| output.contains(message));
        found.map_or(Self::Unreachable, |(_, kind)| *kind)
    }
}

/// Why the server has refused a push: the reason in the output of `git push --porcelain`, and the
/// output of its hook.
pub(super) fn refusal(output: &str) -> Option<String> {
    let (_, reason) = output.lines().find(|line| line.starts_with("!\t"))?.rsplit_once('\t')?;
    let reason = reason.trim_start_matches("[remote rejected] ").trim_matches(['(', ')']);
    // Gitea and GitHub start each line with `error:`, also an empty one.
    let hook = output.lines().filter_map(|line| line.strip_prefix("remote: "));
    let hook: Vec<&str> = hook.map(|line| line.trim_start_matches("error:")).collect();
    let hook = one_line(&hook.join(" "));
    Some(if hook.is_empty() { reason.to_owned() } else { format!("{reason}: {hook}") })
}

/// The errors in the output of git, without its progress and its general advice.
fn errors_in(output: &str) -> String {
    const OTHER: [&str; 8] = [
        "%",
        ", done.",
        "remote: Enumerating objects",
        "remote: Total ",
        "Could not read from remote repository",
        "Please make sure you have the correct access rights",
        "and the repository exists",
        "remote end hung up unexpectedly",
    ];
    let lines = output.split(['\n', '\r']).map(one_line);
    let errors = lines.filter(|line| !line.is_empty() && !OTHER.iter().any(|other| line.contains(other)));
    let shorten = |line: String| {
        let line = line.trim_start_matches("fatal: ");
        // The address is in the error already.
        let after_address = line.strip_prefix("unable to access '").and_then(|rest| rest.split_once("': "));
        after_address.map_or(line, |(_, why)| why).trim_end_matches('.').to_owned()
    };
    let errors: Vec<String> = errors.map(shorten).collect();
    if errors.is_empty() { one_line(output) } else { errors.join("; ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_of_a_hook_is_part_of_the_refusal() {
        let output = |reason: &str, hook: &str| {
            format!("{hook}To https://h/x\n!\tabc:refs/heads/main\t{reason}\nDone\nerror: failed to push some refs\n")
        };
        let declined = "[remote rejected] (pre-receive hook declined)";
        assert_eq!(refusal(&output(declined, "")).unwrap(), "pre-receive hook declined");
        assert_eq!(
            refusal(&output(declined, "remote: main is protected        \nremote: ask the shop team\n")).unwrap(),
            "pre-receive hook declined: main is protected ask the shop team"
        );
        let gitea = "remote: error:        \nremote: error: Not allowed to push to main\nremote: error:\n";
        assert_eq!(
            refusal(&output(declined, gitea)).unwrap(),
            "pre-receive hook declined: Not allowed to push to main"
        );
        assert_eq!(refusal("fatal: unable to access 'https://h/x/': The requested URL returned error: 503\n"), None);
    }

    #[test]
    fn only_the_errors_of_the_output_are_shown() {
        for (output, errors, kind) in [
            (
                "fatal: unable to access '/': Could not resolve host: git.example\n",
                "Could not resolve host: git.example",
                FailureKind::Unreachable,
            ),
            (
                "remote: Counting objects: 100% (3/3)        \rremote: Total 3 (delta 0)\nReceiving objects: 33% (1/3)\r\
                 fatal: write error: No space left on device\nfatal: fetch-pack: invalid index-pack output\n",
                "write error: No space left on device; fetch-pack: invalid index-pack output",
                FailureKind::Disk,
            ),
            (
                "git@h: Permission denied (publickey).\nfatal: Could not read from remote repository.\n\nPlease make sure you \
                 have the correct access rights\nand the repository exists.\n",
                "git@h: Permission denied (publickey)",
                FailureKind::Unauthorized,
            ),
        ] {
            assert_eq!((errors_in(output).as_str(), FailureKind::of(output)), (errors, kind));
        }
    }

    #[test]
    fn after_a_redirect_the_url_with_dot_git_is_proposed() {
        assert!(redirect_hint("https://h/team/x/").ends_with("add .git: https://h/team/x.git"));
        assert!(redirect_hint("https://h/team/x.git").ends_with("use the new URL of the repository"));
    }
}
