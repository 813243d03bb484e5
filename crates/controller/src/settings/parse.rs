//! Parsers for single values. Errors say what a value must be; the caller adds the value and its
//! origin.

use std::net::SocketAddr;
use std::time::Duration;

use jiff::Timestamp;

use super::validated::{LogFormat, LogLevel};
use serin_api::duration::parse_duration;
use serin_api::preset::Preset;
use serin_api::workload::FOLLOWED_ACCOUNTS;
use serin_base::ids::{BranchName, CommitSha, SourceName, TenantAccount, TreePath};
use serin_base::spelling::did_you_mean;
use serin_manifest::{KindRule, OnEdit};
use serin_workload::MeshUse;

/// Why a value is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invalid {
    /// Completes the sentence "invalid value X: ".
    pub why: String,
    pub(crate) hint: Option<String>,
}

impl Invalid {
    pub(crate) fn new(why: impl Into<String>) -> Self {
        Self { why: why.into(), hint: None }
    }

    pub(crate) fn hint(why: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { why: why.into(), hint: Some(hint.into()) }
    }
}

pub(crate) type Parsed<T> = Result<T, Invalid>;

/// A boolean, as YAML and shells spell it.
pub(crate) fn parse_bool(text: &str) -> Parsed<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => Err(Invalid::new("must be true or false")),
    }
}

/// A duration such as `90s` or `1h30m`. No interval or timeout is useful below a second.
pub fn parse_seconds(text: &str) -> Parsed<Duration> {
    match parse_duration(text).map(|duration| duration.unsigned_abs()) {
        Ok(duration) if duration >= Duration::from_secs(1) => Ok(duration),
        Ok(_) => Err(Invalid::new("must be at least 1s")),
        Err(error) => {
            Err(Invalid { why: "must be a duration such as 90s, 5m or 1h30m".to_owned(), hint: error.hint() })
        }
    }
}

/// A point in time, with its offset from UTC.
pub(crate) fn parse_time(text: &str) -> Parsed<Timestamp> {
    text.parse().map_err(|_| Invalid::new("must be a time such as 2026-12-24T18:00:00Z or 2026-12-24T18:00:00+01:00"))
}

/// A percentage, with or without its sign.
pub(crate) fn parse_percent(text: &str) -> Parsed<u8> {
    match text.strip_suffix('%').unwrap_or(text).parse() {
        Ok(percent @ 0..=100) => Ok(percent),
        _ => Err(Invalid::new("must be a percentage from 0% to 100%")),
    }
}

/// What an edit of an agent's versions does.
pub(crate) fn parse_on_edit(text: &str) -> Parsed<OnEdit> {
    OnEdit::parse(text).ok_or_else(|| Invalid::new("must be apply, rollout or rollout-all"))
}

pub(crate) fn parse_preset(text: &str) -> Parsed<Preset> {
    Preset::parse(text).ok_or_else(|| Invalid::new("must be safe or none"))
}

/// The number of agents that are reconciled at the same time.
pub(crate) fn parse_workers(text: &str) -> Parsed<usize> {
    // More workers only wait longer for the API server.
    match text.parse() {
        Ok(workers @ 1..=256) => Ok(workers),
        _ => Err(Invalid::new("must be an integer from 1 to 256")),
    }
}

/// The number of rollouts with a history. The last one is always needed.
pub(crate) fn parse_history_limit(text: &str) -> Parsed<usize> {
    match text.parse() {
        Ok(limit @ 1..) => Ok(limit),
        _ => Err(Invalid::new("must be an integer of at least 1")),
    }
}

/// An address with a port, or `none`.
pub(crate) fn parse_listen(text: &str) -> Parsed<Option<SocketAddr>> {
    if text == "none" { Ok(None) } else { parse_address(text).map(Some) }
}

/// An address with a port, or `:port` for all addresses, also those of IPv6.
pub(crate) fn parse_address(text: &str) -> Parsed<SocketAddr> {
    let address = match text.strip_prefix("localhost:") {
        Some(port) => format!("127.0.0.1:{port}"),
        None if text.starts_with(':') => format!("[::]{text}"),
        None => text.to_owned(),
    };
    let hint = "write for example 0.0.0.0:8080, [::]:8080 or :8080";
    address.parse().map_err(|_| Invalid::hint("must be an IP address and a port", hint))
}

/// A DNS label, as for namespaces. Cluster names are labels too, since they become part of a branch
/// name.
pub(crate) fn parse_label(text: &str) -> Parsed<String> {
    let is_inner = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    if (1..=63).contains(&text.len()) && text.bytes().all(is_inner) && !text.starts_with('-') && !text.ends_with('-') {
        return Ok(text.to_owned());
    }
    Err(Invalid::new(
        "must consist of a-z, 0-9 and -, start and end with a letter or digit, and have at most 63 characters",
    ))
}

/// The name of a ServiceAccount.
pub(crate) fn parse_account_name(text: &str) -> Parsed<String> {
    match text.split('.').all(|label| parse_label(label).is_ok()) {
        true => Ok(text.to_owned()),
        false => Err(Invalid::new("must be the name of a ServiceAccount")),
    }
}

/// An entry of `serviceAccounts`.
pub(crate) fn parse_allowed_account(text: &str) -> Parsed<String> {
    if text == FOLLOWED_ACCOUNTS {
        return Ok(text.to_owned());
    }
    parse_account_name(text)
        .map_err(|_| Invalid::new(format!("must be the name of a ServiceAccount, or {FOLLOWED_ACCOUNTS}")))
}

/// `NAME` or `NAMESPACE/NAME` of a ServiceAccount.
pub(crate) fn parse_tenant_account(text: &str) -> Parsed<TenantAccount> {
    let (namespace, name) = match text.split_once('/') {
        Some((namespace, name)) => (Some(parse_label(namespace)?), name),
        None => (None, text),
    };
    Ok(TenantAccount { namespace, name: parse_account_name(name)? })
}

/// The name of a source.
pub fn parse_source_name(text: &str) -> Parsed<SourceName> {
    parse_label(text).map(SourceName::new)
}

/// The name of an environment variable.
pub(crate) fn parse_variable_name(text: &str) -> Parsed<String> {
    let is_inner = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    if !text.is_empty() && text.bytes().all(is_inner) && !text.starts_with(|first: char| first.is_ascii_digit()) {
        return Ok(text.to_owned());
    }
    Err(Invalid::hint("must be the name of an environment variable", "write the name of the variable, not the secret"))
}

/// The short name of a branch.
pub(crate) fn parse_branch(text: &str) -> Parsed<BranchName> {
    parse_ref_name(text, "refs/heads/").map(BranchName::new)
}

/// The short name of a tag.
pub(crate) fn parse_tag(text: &str) -> Parsed<String> {
    parse_ref_name(text, "refs/tags/")
}

fn parse_ref_name(text: &str, prefix: &str) -> Parsed<String> {
    match text.strip_prefix(prefix) {
        Some(short) => Err(Invalid::hint("must be a short name", format!("write `{short}`"))),
        None if serin_git::is_ref_name(&format!("{prefix}{text}")) && !text.starts_with('-') => Ok(text.to_owned()),
        None => Err(Invalid::new("must be a valid git reference name")),
    }
}

/// A full commit id.
pub(crate) fn parse_commit(text: &str) -> Parsed<CommitSha> {
    if text.len() == 40 && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(CommitSha::new(text.to_ascii_lowercase()));
    }
    // A server cannot be asked for an abbreviated one.
    Err(Invalid::hint("must be a commit id of 40 hex digits", "`git rev-parse COMMIT` prints the full id"))
}

/// A directory of the repository, without `.`, `..` and double slashes.
pub(crate) fn parse_directory(text: &str) -> Parsed<TreePath> {
    if text.split('/').any(|part| part == "..") || text.contains('\\') || text.chars().any(char::is_control) {
        return Err(Invalid::new("must be a path from the root of the repository, without `..`"));
    }
    Ok(TreePath::normal(text))
}

/// `*`, `*.group`, `Kind.group` or `Kind`.
pub fn parse_kind_rule(text: &str) -> Parsed<KindRule> {
    let (kind, group) = text.split_once('.').map_or((text, None), |(kind, group)| (kind, Some(group)));
    let is_kind = kind.starts_with(|c: char| c.is_ascii_uppercase()) && kind.bytes().all(|c| c.is_ascii_alphanumeric());
    let is_group = group.is_none_or(|group| group.split('.').all(|label| parse_label(label).is_ok()));
    match (kind, group.unwrap_or_default()) {
        ("*", "") if is_group => Ok(KindRule::Any),
        ("*", group) if is_group => Ok(KindRule::Group(group.to_owned())),
        (kind, group) if is_kind && is_group => Ok(KindRule::Kind { kind: kind.to_owned(), group: group.to_owned() }),
        _ => Err(Invalid::new("must be a kind such as ConfigMap or AgentRuntime.omnia.altairalabs.ai, *.GROUP or *")),
    }
}

/// `auto`, `text` or `json`.
pub(crate) fn parse_log_format(text: &str) -> Parsed<LogFormat> {
    parse_choice(text, [("auto", LogFormat::Auto), ("text", LogFormat::Text), ("json", LogFormat::Json)])
}

/// `detect`, `always` or `never`.
pub(crate) fn parse_mesh(text: &str) -> Parsed<MeshUse> {
    parse_choice(text, [("detect", MeshUse::Detect), ("always", MeshUse::Always), ("never", MeshUse::Never)])
}

/// A level, or directives in the syntax of `RUST_LOG`, which contain a `=` or a `,`.
pub(crate) fn parse_log_level(text: &str) -> Parsed<LogLevel> {
    if text.contains(['=', ',']) {
        return match tracing_subscriber::EnvFilter::try_new(text) {
            Ok(_) => Ok(LogLevel::Directives(text.to_owned())),
            Err(_) => Err(Invalid::new("must be a log level, or directives such as serin=debug,kube=info")),
        };
    }
    let levels = [
        ("error", LogLevel::Error),
        ("warn", LogLevel::Warn),
        ("info", LogLevel::Info),
        ("debug", LogLevel::Debug),
        ("trace", LogLevel::Trace),
    ];
    parse_choice(text, levels)
}

/// One of a few words.
pub(crate) fn parse_choice<'a, T>(text: &str, choices: impl IntoIterator<Item = (&'a str, T)>) -> Parsed<T> {
    let mut names = Vec::new();
    for (name, value) in choices {
        if name == text {
            return Ok(value);
        }
        names.push(name);
    }
    Err(Invalid { why: format!("must be one of {}", names.join(", ")), hint: did_you_mean(text, names) })
}

/// An image reference. Only the container runtime knows whether it exists.
pub(crate) fn parse_image(text: &str) -> Parsed<String> {
    if text.is_empty() || text.chars().any(|c| c.is_whitespace() || c.is_control()) {
        return Err(Invalid::new("must be an image reference"));
    }
    Ok(text.to_owned())
}

/// A text that can be a name in a commit, a context or a path.
pub(crate) fn parse_text(text: &str) -> Parsed<String> {
    if text.trim().is_empty() || text.contains(['<', '>']) || text.chars().any(char::is_control) {
        return Err(Invalid::new("must not be empty or contain <, > or control characters"));
    }
    Ok(text.trim().to_owned())
}

/// An e-mail address, as far as git cares.
pub(crate) fn parse_email(text: &str) -> Parsed<String> {
    let is_address = text.split_once('@').is_some_and(|(user, host)| !user.is_empty() && !host.is_empty());
    match parse_text(text) {
        Ok(email) if is_address && !email.contains(char::is_whitespace) => Ok(email),
        _ => Err(Invalid::new("must be an e-mail address")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::object::Kind;

    #[test]
    fn branch_names_obey_the_rules_of_git() {
        for name in ["main", "release/1.2", "serin/status/prod", "füx"] {
            assert!(parse_branch(name).is_ok(), "{name}");
        }
        for name in
            ["", "a b", "a..b", "/a", "a/", "a//b", ".a", "a/.b", "a.lock", "a~1", "a^", "a:b", "-a", "a@{1}", "a."]
        {
            assert!(parse_branch(name).is_err(), "{name}");
        }
        assert_eq!(parse_branch("refs/heads/main").unwrap_err().hint.as_deref(), Some("write `main`"));
    }

    #[test]
    fn directories_are_normalized_and_stay_in_the_repository() {
        for (text, directory) in [("", ""), (".", ""), ("./clusters//prod/", "clusters/prod"), ("/a/./b", "a/b")] {
            assert_eq!(parse_directory(text).unwrap().as_str(), directory, "{text}");
        }
        for text in ["..", "a/../b", "a\\b", "a\nb"] {
            assert!(parse_directory(text).is_err(), "{text}");
        }
    }

    #[test]
    fn kind_rules_permit_a_kind_a_group_or_everything() {
        let permits = |rule: &str, kind: &Kind| parse_kind_rule(rule).unwrap().matches(kind);
        assert!(permits("ConfigMap", &Kind::CONFIG_MAP));
        assert!(!permits("ConfigMap", &Kind::SERVICE));
        assert!(permits("*.omnia.altairalabs.ai", &Kind::AGENT_RUNTIME));
        assert!(!permits("*.omnia.altairalabs.ai", &Kind::CONFIG_MAP));
        assert!(permits("Deployment.apps", &Kind::DEPLOYMENT));
        assert!(!permits("Deployment", &Kind::DEPLOYMENT));
        assert!(permits("*", &Kind::DEPLOYMENT));
        for text in ["", "configmap", "ConfigMap.", "*.", "Deployment.Apps", "Config Map"] {
            assert!(parse_kind_rule(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_port_is_enough_to_listen_on() {
        assert_eq!(parse_listen("none").unwrap(), None);
        assert_eq!(parse_listen(":9090").unwrap(), Some("[::]:9090".parse().unwrap()));
        assert_eq!(parse_listen("localhost:0").unwrap(), Some("127.0.0.1:0".parse().unwrap()));
        for text in ["", "8080", "host:8080", "0.0.0.0", ":99999"] {
            assert!(parse_listen(text).is_err(), "{text}");
        }
    }

    #[test]
    fn log_levels_are_words_or_directives() {
        assert_eq!(parse_log_level("debug"), Ok(LogLevel::Debug));
        assert_eq!(parse_log_level("serin=debug,kube=info"), Ok(LogLevel::Directives("serin=debug,kube=info".into())));
        assert!(parse_log_level("serin=loud").is_err());
        assert_eq!(parse_log_level("inof").unwrap_err().hint.as_deref(), Some("did you mean `info`?"));
    }
}
