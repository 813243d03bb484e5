//! The credentials of a source. Files are checked here, and git reads them again for each request.
//! Environment variables are read once.

use std::fs;
use std::path::Path;

use url::{Host, Url};

use super::given::{GivenSettings, SettingOrigin};
use super::list::{Scope, Setting};
use super::parse::parse_bool;
use super::parse::{Invalid, Parsed, parse_choice, parse_text};
use super::print::yaml_string;
use super::problem::SettingProblem;
use super::resolve::{Resolver, SettingsUse};
use serin_git::{Access, Protocol, Proxy, RepoAddress, Secret, SecretLocation, TokenScheme};

const DIR: &str = "sources[].credentials.dir";
const USERNAME: &str = "sources[].credentials.username";
const PASSWORD_FILE: &str = "sources[].credentials.passwordFile";
const PASSWORD_ENV: &str = "sources[].credentials.passwordEnv";
const TOKEN_FILE: &str = "sources[].credentials.tokenFile";
const TOKEN_ENV: &str = "sources[].credentials.tokenEnv";
const PROXY: &str = "sources[].credentials.proxy";
const PRIVATE_KEY: &str = "sources[].credentials.privateKeyFile";
const PASSPHRASE: &str = "sources[].credentials.passphraseFile";
const KNOWN_HOSTS: &str = "sources[].credentials.knownHostsFile";

/// Whether no other server may receive the value of a setting.
pub(super) fn is_login(key: &str) -> bool {
    matches!(Setting::named(key).scope, Scope::Login | Scope::Secret)
}

/// Resolves the credentials for `repo`, which was given at `origin`.
pub(super) fn resolve_access(
    resolver: &mut Resolver<'_>,
    repo: &RepoAddress,
    origin: &SettingOrigin,
    flags: &GivenSettings,
    source: GivenSettings,
    defaults: GivenSettings,
) -> Access {
    if resolver.usage == SettingsUse::Files {
        return Access::default();
    }
    let given = merge(resolver, repo, flags, source, defaults);
    let key = resolver.exclusive(&given, &[TOKEN_ENV, TOKEN_FILE, PASSWORD_ENV, PASSWORD_FILE]);
    let is_token = matches!(key, Some(TOKEN_ENV | TOKEN_FILE));
    let secret = key.and_then(|key| resolver.secret_at(&given, key));
    let (token, password) = if is_token { (secret, None) } else { (None, secret) };
    let parse_scheme =
        |text: &str| parse_choice(text, [("basic", TokenScheme::Basic), ("bearer", TokenScheme::Bearer)]);
    let token_as = token.is_some().then(|| resolver.value(&given, "sources[].credentials.tokenAs", parse_scheme));
    let mut access = Access {
        directory: resolver.checked_path(&given, DIR, |path| check_directory(path, repo)),
        username: resolver.optional(&given, USERNAME, parse_text).map(Secret::new),
        password,
        token,
        // Not used without a token.
        token_scheme: token_as.unwrap_or_default(),
        ca_file: resolver.checked_path(&given, "sources[].credentials.caFile", check_file),
        proxy: resolve_proxy(resolver, &given),
        private_key: resolver.checked_path(&given, PRIVATE_KEY, check_file),
        passphrase: resolver.checked_path(&given, PASSPHRASE, check_file).map(SecretLocation::File),
        known_hosts: resolver.path(&given, KNOWN_HOSTS),
        ..Access::default()
    };
    if matches!(repo.protocol(), Protocol::Ssh { .. }) {
        if !given.has_secret() {
            let hint = "set --private-key-file or --credentials-dir, or the same in `credentials`";
            resolver.problems.push(SettingProblem::new(origin, "ssh requires a private key").hint(hint));
        }
        let has_own = access.known_hosts.is_some() || access.directory.as_deref().is_some_and(has_known_hosts);
        if let Some(home) = resolver.environment.home.as_ref().filter(|_| !has_own) {
            let path = home.join(".ssh/known_hosts");
            resolver.note(KNOWN_HOSTS, yaml_string(&path.to_string_lossy()), &SettingOrigin::Default);
            access.known_hosts = Some(path);
        }
    }
    access
}

/// Refuses to send credentials unencrypted to one of these `addresses`, unless the source allows
/// it.
pub(super) fn refuse_plain_http<'a>(
    resolver: &mut Resolver<'_>,
    given: &GivenSettings,
    origin: &SettingOrigin,
    addresses: impl Iterator<Item = &'a str>,
) {
    let Some(server) = addresses.filter_map(plain_http_server).next() else { return };
    if !resolver.value(given, "sources[].allowPlainHttp", parse_bool) && resolver.usage != SettingsUse::Files {
        let hint = "use https, or set `allowPlainHttp: true` in the source, or --allow-plain-http";
        let message = format!("the credentials would travel unencrypted to {server}");
        resolver.problems.push(SettingProblem::new(origin, message).hint(hint));
    }
}

/// The server of an `http://` address on another machine.
pub fn plain_http_server(address: &str) -> Option<String> {
    let url = Url::parse(address).ok().filter(|url| url.scheme() == "http")?;
    let is_loopback = match url.host()? {
        Host::Domain(name) => name == "localhost",
        Host::Ipv4(address) => address.is_loopback(),
        Host::Ipv6(address) => address.is_loopback(),
    };
    (!is_loopback).then(|| url.origin().ascii_serialization())
}

/// Flags override the source, and the source overrides the defaults. The login comes from one of
/// them as a whole: parts of a login for one server must not be sent to another.
fn merge(
    resolver: &mut Resolver<'_>,
    repo: &RepoAddress,
    flags: &GivenSettings,
    mut source: GivenSettings,
    mut defaults: GivenSettings,
) -> GivenSettings {
    if flags.has_secret() {
        source = source.without(|key| is_login(key) && key != USERNAME);
    }
    let given = flags.clone().or(&source);
    for key in given.keys().filter(|key| key.starts_with("sources[].credentials.") && !is_used(key, repo)) {
        match given.get(key).map(|value| &value.origin) {
            // A variable may be set for another repository.
            None | Some(SettingOrigin::Variable(_)) => {}
            Some(origin) => {
                let repo = repo.local_path().map_or_else(|| repo.to_string(), |_| "a local repository".to_owned());
                resolver.problems.push(SettingProblem::conflict(origin, key, repo));
            }
        }
    }
    if given.has_secret() || repo.has_credentials() {
        defaults = defaults.without(is_login);
    }
    if let Some(dir) = given.get(DIR)
        && has_known_hosts(&resolver.base(&dir.origin).join(&dir.text))
    {
        defaults = defaults.without(|key| key == KNOWN_HOSTS);
    }
    given.or(&defaults).without(|key| !is_used(key, repo))
}

/// Whether a setting has an effect for this kind of address.
fn is_used(key: &str, repo: &RepoAddress) -> bool {
    match repo.protocol() {
        Protocol::Http => ![PRIVATE_KEY, PASSPHRASE, KNOWN_HOSTS].contains(&key),
        Protocol::Ssh { .. } => [DIR, PRIVATE_KEY, PASSPHRASE, KNOWN_HOSTS].contains(&key),
        Protocol::Git | Protocol::Local(_) => false,
    }
}

fn has_known_hosts(dir: &Path) -> bool {
    dir.join("known_hosts").exists()
}

pub(super) fn read_variable(name: &str) -> Parsed<SecretLocation> {
    match std::env::var(name) {
        Ok(value) if !value.trim().is_empty() => {
            Ok(SecretLocation::Variable { name: name.to_owned(), value: Secret::new(value.trim()) })
        }
        _ => {
            let hint = "write the name of the variable, not the secret";
            Err(Invalid::hint("must be the name of an environment variable that is set", hint))
        }
    }
}

pub(super) fn check_file(path: &Path) -> Parsed<()> {
    match serin_io::files::read(path, serin_manifest::DEFAULT_MAX_FILE_BYTES) {
        Ok(content) if content.trim_ascii().is_empty() => Err(Invalid::new(format!("{} is empty", path.display()))),
        Ok(_) => Ok(()),
        Err(error) => Err(Invalid::new(format!("cannot read {}: {error}", path.display()))),
    }
}

fn check_directory(path: &Path, repo: &RepoAddress) -> Parsed<()> {
    let (files, secret, name): (&[&str], _, _) = match repo.protocol() {
        Protocol::Ssh { .. } => (&["identity", "ssh-privatekey"], "private key", "identity"),
        _ => (&["username", "password", "bearerToken", "ca.crt"], "password or token", "password"),
    };
    if files.iter().any(|file| path.join(file).exists()) {
        return Ok(());
    }
    let why = format!("must be a directory with one of the files {}", files.join(", "));
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    // Kubernetes adds hidden files to a mounted Secret.
    let mut found: Vec<String> = names.filter(|name| !name.starts_with('.')).collect();
    found.sort();
    Err(match &found[..] {
        [] => Invalid::new(why),
        keys if keys.iter().any(|key| key.starts_with("githubApp")) => Invalid::hint(
            format!("{why}; found {}", keys.join(", ")),
            "for a GitHub App, set host.appId and host.appKeyFile, or let a job write its token to the key password",
        ),
        [only] => Invalid::hint(
            format!("{why}; found {only}"),
            format!("rename {only} to {name}, in the Secret if it is from one"),
        ),
        several => {
            let hint = format!("rename the file with the {secret} to {name}, in the Secret if it is from one");
            Invalid::hint(format!("{why}; found {}", several.join(", ")), hint)
        }
    })
}

fn resolve_proxy(resolver: &mut Resolver<'_>, given: &GivenSettings) -> Proxy {
    let Some(value) = given.get(PROXY) else { return Proxy::Environment };
    let proxy = resolver.parse(PROXY, value, parse_proxy).unwrap_or_default();
    let shown = match &proxy {
        Proxy::Through { shown, .. } => shown,
        Proxy::Environment | Proxy::Direct => "none",
    };
    resolver.note(PROXY, yaml_string(shown), &value.origin);
    proxy
}

/// `none`, or the URL of a proxy, with or without user and password.
fn parse_proxy(text: &str) -> Parsed<Proxy> {
    if text == "none" {
        return Ok(Proxy::Direct);
    }
    let invalid = || Invalid::hint("must be the http:// URL of a proxy", "write http://proxy.example:3128, or none");
    let authority = text.strip_prefix("http://").ok_or_else(invalid)?.trim_end_matches('/');
    let (login, host) = authority.rsplit_once('@').map_or((None, authority), |(login, host)| (Some(login), host));
    if host.is_empty() || host.starts_with(':') || authority.contains(['/', '?', '#', ' ']) {
        return Err(invalid());
    }
    let shown = match login.map(|login| login.split_once(':').unwrap_or((login, ""))) {
        Some((_, "***")) => {
            return Err(Invalid::new("the password is \"***\", which --print-config prints instead of the real one"));
        }
        Some((user, _)) => format!("http://{user}:***@{host}"),
        None => format!("http://{host}"),
    };
    Ok(Proxy::Through { url: Secret::new(text), shown })
}
