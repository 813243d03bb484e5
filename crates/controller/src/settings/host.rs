//! The git host of a source.

use url::Url;

use super::credentials::{check_file, read_variable};
use super::given::GivenSettings;
use super::parse::{Invalid, Parsed, parse_choice, parse_text};
use super::problem::SettingProblem;
use super::resolve::Resolver;
use serin_git::host::{GITHUB, GitHubApp, HostProgram, HostSettings, MergeMethod, RequestPolicy, RequestUse};
use serin_git::{Access, RepoAddress, SecretLocation};

const PREFIX: &str = "sources[].host.";
const TYPE: &str = "sources[].host.type";
const APP_ID: &str = "sources[].host.appId";

impl Resolver<'_> {
    /// The secret in a file or in a variable, by the keys of these two settings.
    pub(super) fn secret(&mut self, given: &GivenSettings, [file, env]: [&'static str; 2]) -> Option<SecretLocation> {
        let key = self.exclusive(given, &[env, file])?;
        self.secret_at(given, key)
    }

    /// The secret of one such setting. The key of a variable ends with `Env`.
    pub(super) fn secret_at(&mut self, given: &GivenSettings, key: &'static str) -> Option<SecretLocation> {
        if key.ends_with("Env") {
            self.optional(given, key, read_variable)
        } else {
            self.checked_path(given, key, check_file).map(SecretLocation::File)
        }
    }
}

/// The host of `repo`. `git` has the credentials of git, whose token is the default.
pub(super) fn resolve_host(
    resolver: &mut Resolver<'_>,
    given: &GivenSettings,
    repo: &RepoAddress,
    git: &Access,
) -> Option<(HostSettings, RequestPolicy)> {
    let origin = &given.get(TYPE).or_else(|| given.get(given.keys().find(|key| key.starts_with(PREFIX))?))?.origin;
    let program = resolver.optional(given, TYPE, |text| parse_choice(text, HostProgram::by_name()));
    let url = resolver.optional(given, "sources[].host.url", parse_url);
    let token = resolver.secret(given, ["sources[].host.tokenFile", "sources[].host.tokenEnv"]);
    let id = resolver.optional(given, APP_ID, parse_text);
    let key_file = resolver.checked_path(given, "sources[].host.appKeyFile", check_file);
    let ca_file = resolver.checked_path(given, "sources[].host.caFile", check_file);
    let uses =
        [("when-refused", RequestUse::WhenRefused), ("always", RequestUse::Always), ("never", RequestUse::Never)];
    let methods = [None, Some(MergeMethod::Merge), Some(MergeMethod::Squash), Some(MergeMethod::Rebase)];
    let methods = methods.map(|method| (method.map_or("never", MergeMethod::as_str), method));
    let policy = RequestPolicy {
        when: resolver.value(given, "sources[].host.pullRequests", |text| parse_choice(text, uses)),
        merge: resolver.value(given, "sources[].host.merge", |text| parse_choice(text, methods)),
    };
    let mut access = Access { ca_file: ca_file.or_else(|| git.ca_file.clone()), ..git.clone() };
    repo.add_credentials(&mut access);
    // With ssh, the password in a mounted Secret is that of the key.
    let has_login =
        token.is_some() || id.is_some() || repo.is_http() && (access.has_secret() || repo.has_credentials());
    access.token = token.or(access.token);
    let problem = match program {
        None if given.get(TYPE).is_some() => return None,
        None => Some("`host.type` is required"),
        Some(program) if id.is_some() && *program != GITHUB => Some("only GitHub has apps"),
        Some(_) if id.is_some() != given.get("sources[].host.appKeyFile").is_some() => {
            Some("`host.appId` and `host.appKeyFile` require each other")
        }
        Some(_) if !has_login && repo.local_path().is_none() => {
            Some("the git host requires a token: set `host.tokenFile` or `host.tokenEnv`")
        }
        Some(_) => None,
    };
    let app = id.zip(key_file).map(|(id, key_file)| GitHubApp { id, key_file });
    let host = match problem {
        Some(problem) => Err(problem.to_owned()),
        None => program?.settings(repo, url, access),
    };
    let host = host.map_err(|why| resolver.problems.push(SettingProblem::new(origin, why))).ok()?;
    Some((HostSettings { app, ..host }, policy))
}

fn parse_url(text: &str) -> Parsed<Url> {
    let is_plain = |url: &Url| url.username().is_empty() && url.password().is_none() && url.query().is_none();
    let url = Url::parse(text).ok().filter(|url| ["http", "https"].contains(&url.scheme()) && is_plain(url));
    url.ok_or_else(|| Invalid::new("must be an http or https URL without credentials, such as https://git.example.com"))
}

/// The public address of the web page. Paths are added to its end.
pub(super) fn parse_page_url(text: &str) -> Parsed<Url> {
    let rule = "must be an http or https URL without credentials, query or fragment, such as https://serin.example.com";
    parse_url(text).ok().filter(|url| url.fragment().is_none()).ok_or_else(|| Invalid::new(rule))
}
