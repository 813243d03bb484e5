//! The sources: those of the settings file, or the one that flags describe.

use super::build::{parse_build, resolve_recipe};
use super::credentials::{check_file, is_login, refuse_plain_http, resolve_access};
use super::file::SettingsFile;
use super::given::{GivenSettings, GivenValue, SettingOrigin};
use super::host::resolve_host;
use super::list::{Scope, Setting};
use super::options::{SourceOptions, signed};
use super::parse::{
    Invalid, Parsed, parse_allowed_account, parse_bool, parse_branch, parse_commit, parse_directory, parse_email,
    parse_kind_rule, parse_label, parse_on_edit, parse_percent, parse_preset, parse_seconds, parse_source_name,
    parse_tag, parse_tenant_account, parse_text, parse_variable_name,
};
use super::print::yaml_string;
use super::problem::SettingProblem;
use super::resolve::{Resolver, SettingsUse};
use super::validated::{ClusterAccess, Settings, SourceSettings, WebhookSecret};
use serin_base::ids::ClusterName;
use serin_git::host::GITHUB;
use serin_git::{Access, Author, RepoAddress, Revision};
use serin_manifest::rules::{DEFAULT_OWN_NAMESPACE, Namespaces, Rules};
use serin_manifest::{KindRule, SkipRule};

const SIGNING_KEY: &str = "sources[].signingKeyFile";
const ALLOWED_SIGNERS: &str = "sources[].allowedSignersFile";

/// Resolves the sources, each with the place where it begins.
pub(super) fn resolve_sources(
    resolver: &mut Resolver<'_>,
    flags: &GivenSettings,
    file: SettingsFile,
    cluster: &ClusterName,
) -> Vec<(SettingOrigin, SourceSettings)> {
    let SettingsFile { mut sources, defaults, .. } = file;
    if sources.len() > 1 {
        for key in flags.keys().filter(|key| Setting::named(key).scope == Scope::Source || is_login(key)) {
            let Some(GivenValue { origin, .. }) = flags.get(key) else { continue };
            let all = format!("the {} sources of the settings file", sources.len());
            resolver.problems.push(SettingProblem::conflict(origin, key, all).hint("set it in the settings file"));
        }
    }
    if sources.is_empty() {
        let Some(repo) = flags.get("sources[].repo") else {
            let hint = "set --repo, or --config with a file that has `sources`";
            resolver.problems.push(SettingProblem::new(&SettingOrigin::Default, "a repository is required").hint(hint));
            return Vec::new();
        };
        let mut source = GivenSettings::default();
        let name = GivenValue { text: "default".to_owned(), origin: SettingOrigin::Default };
        source.push(Setting::named("sources[].name"), name);
        sources.push((repo.origin.clone(), source));
    }
    let mut shares_login: Option<RepoAddress> = None;
    let resolve = |(origin, source): (SettingOrigin, GivenSettings)| {
        let is_secret = |key: &str| Setting::named(key).scope == Scope::Secret;
        let has_default_login = defaults.keys().any(is_secret) && !source.keys().any(is_secret);
        let settings = resolve_source(resolver, &origin, flags, source, defaults.clone(), cluster)?;
        if has_default_login && settings.repo.receives_passwords() {
            let first = shares_login.get_or_insert_with(|| settings.repo.clone());
            if !first.is_on_same_server(&settings.repo) {
                let first = first.redacted();
                let message = format!("the credentials in `defaults` are also for {first}, which is on another server");
                resolver.problems.push(SettingProblem::new(&origin, message).hint("set `credentials` in each source"));
            }
        }
        Some((origin, settings))
    };
    sources.into_iter().filter_map(resolve).collect()
}

fn resolve_source(
    resolver: &mut Resolver<'_>,
    origin: &SettingOrigin,
    flags: &GivenSettings,
    mut source: GivenSettings,
    mut defaults: GivenSettings,
    cluster: &ClusterName,
) -> Option<SourceSettings> {
    let given = flags.clone().or(&source).or(&defaults);
    for (key, field) in [("sources[].name", "name"), ("sources[].repo", "repo")] {
        if given.get(key).is_none() {
            resolver.problems.push(SettingProblem::new(origin, format!("`{field}` is required")));
        }
    }
    let name = resolver.optional(&given, "sources[].name", parse_source_name);
    let repo = given.get("sources[].repo").and_then(|value| {
        let repo = parse_repo(resolver, value)?;
        resolver.note("sources[].repo", yaml_string(&repo.redacted()), &value.origin);
        Some((repo, &value.origin))
    });
    let revision = match resolver.exclusive(&given, &["sources[].commit", "sources[].tag", "sources[].branch"]) {
        Some(key @ "sources[].commit") => resolver.optional(&given, key, parse_commit).map(Revision::Commit),
        Some(key @ "sources[].tag") => resolver.optional(&given, key, parse_tag).map(Revision::Tag),
        _ => Some(Revision::Branch(resolver.value(&given, "sources[].branch", parse_branch))),
    };
    let options = resolve_options(resolver, &given, cluster);
    let (signing_key, allowed_signers) = match resolver.usage {
        SettingsUse::Daemon => (
            resolver.checked_path(&given, SIGNING_KEY, check_file),
            resolver.checked_path(&given, ALLOWED_SIGNERS, check_file),
        ),
        // Commands neither push nor apply commits.
        SettingsUse::Repository | SettingsUse::Files => (None, None),
    };
    let status_signing_key = match resolver.usage {
        SettingsUse::Daemon => resolver.checked_path(&given, "sources[].statusSigningKeyFile", check_file),
        SettingsUse::Repository | SettingsUse::Files => None,
    };
    if let (None, Some(signers), Some(Revision::Branch(_)), true) =
        (given.get(SIGNING_KEY), given.get(ALLOWED_SIGNERS), &revision, options.rules.decides)
    {
        let message = "`allowedSignersFile` requires `signingKeyFile`, because Serin applies its own commits too";
        resolver.problems.push(SettingProblem::new(&signers.origin, message));
    }
    let webhook = match resolver.exclusive(&given, &["sources[].webhook.secretFile", "sources[].webhook.secretEnv"]) {
        Some(key @ "sources[].webhook.secretFile") => resolver.path(&given, key).map(WebhookSecret::File),
        Some(key) => resolver.optional(&given, key, parse_variable_name).map(WebhookSecret::Variable),
        None => None,
    };
    let adopt_from = resolver.list(&given, "sources[].adoptFrom", parse_source_name);
    let (repo, repo_origin) = repo?;
    let mut given_for_host = &given;
    if let Some(in_file) = source.get("sources[].repo").filter(|value| value.origin != *repo_origin) {
        let is_on_same_server = parse_repo(resolver, in_file).is_some_and(|in_file| in_file.is_on_same_server(&repo));
        if !is_on_same_server {
            // A flag names another server, which must not receive the login for the one in the
            // file.
            if source.keys().chain(defaults.keys()).any(is_login) {
                let message =
                    format!("the credentials in the settings file are not used for {repo}, which is on another server");
                resolver.warnings.push(message);
            }
            defaults = source.clone().or(&defaults).without(is_login);
            source = GivenSettings::default();
            given_for_host = flags;
        }
    }
    let access = resolve_access(resolver, &repo, repo_origin, flags, source, defaults);
    // Commands that read a clone have no use for the host.
    let has_host = resolver.usage == SettingsUse::Daemon || resolver.usage == SettingsUse::Repository && repo.is_http();
    let mut host = has_host.then(|| resolve_host(resolver, given_for_host, &repo, &access)).flatten();
    if let (Some((host, policy)), Some(_)) = (&mut host, &allowed_signers)
        && *host.program == GITHUB
        && policy.merge.take().is_some()
    {
        let why = "GitHub signs no merge with an ssh key, so `allowedSignersFile` would refuse it";
        resolver.warnings.push(format!("ignoring `host.merge` for {repo}: {why}"));
    }
    let of_git = (repo.has_credentials() || access.has_secret() || host.is_some()).then(|| repo.redacted());
    let receivers = of_git.as_deref().into_iter().chain(host.iter().map(|(host, _)| host.url.as_str()));
    refuse_plain_http(resolver, &given, repo_origin, receivers);
    let access = Access { signing_key, allowed_signers, ..access };
    let options = SourceOptions { name: name?, adopt_from, ..options };
    Some(SourceSettings { repo, access, status_signing_key, revision: revision?, webhook, host, options })
}

/// Fields are resolved in the order in which `--print-config` prints them. The caller and
/// [`Settings::completed`] set the others.
fn resolve_options(resolver: &mut Resolver<'_>, given: &GivenSettings, cluster: &ClusterName) -> SourceOptions {
    let root = resolver.value(given, "sources[].path", parse_directory);
    let build = resolver.value(given, "sources[].build", parse_build);
    let default_namespace: String = resolver.value(given, "sources[].defaultNamespace", parse_label);
    let kinds = resolver.list(given, "sources[].kinds", parse_kind_rule);
    let build = resolve_recipe(resolver, given, build, &kinds);
    let namespaces = resolver.namespaces_of_source(given, &default_namespace);
    let service_accounts = resolver.list(given, "sources[].serviceAccounts", parse_allowed_account);
    SourceOptions {
        tenant: resolver.optional(given, "sources[].serviceAccount", parse_tenant_account),
        rules: Rules {
            build,
            default_namespace,
            kinds,
            namespaces,
            service_accounts,
            adopt_kinds: resolver.list(given, "sources[].adoptKinds", parse_kind_rule),
            skip: resolver.list(given, "sources[].skip", parse_skip_rule),
            revert_paths: resolver.list(given, "sources[].revertPaths", parse_directory),
            tool_namespaces: resolver.list(given, "sources[].toolNamespaces", parse_label),
            own_namespace: resolver.environment.pod_namespace.as_deref().unwrap_or(DEFAULT_OWN_NAMESPACE).to_owned(),
            decides: resolver.value(given, "sources[].decisions", parse_bool),
            on_edit: resolver.value(given, "sources[].onEdit", parse_on_edit),
            preset: resolver.value(given, "sources[].preset", parse_preset),
            ..Rules::default()
        },
        max_prune_percent: resolver.value(given, "sources[].maxPrune", parse_percent),
        poll_interval: signed(resolver.value(given, "sources[].pollInterval", parse_seconds)),
        author: Author {
            name: resolver.value(given, "sources[].author.name", parse_text),
            // Nobody can own an address in `.invalid` (RFC 2606).
            email: resolver.value_or(given, "sources[].author.email", &format!("serin@{cluster}.invalid"), parse_email),
        },
        commit_prefix: resolver.optional(given, "sources[].commitPrefix", parse_prefix),
        annotates_outcomes: resolver.value(given, "sources[].annotateOutcomes", parse_bool),
        ..SourceOptions::unrestricted("", root.as_str())
    }
}

fn parse_skip_rule(text: &str) -> Parsed<SkipRule> {
    let (kind, name) = text.split_once('/').unwrap_or((text, "any"));
    let is_name = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c));
    match parse_kind_rule(kind) {
        Ok(KindRule::Kind { .. }) if is_name => Ok(SkipRule(text.to_owned())),
        _ => Err(Invalid::new("must be a kind such as Secret, or an object such as Job/migrate")),
    }
}

fn parse_prefix(text: &str) -> Parsed<String> {
    let prefix = parse_text(text.trim())?;
    if prefix.chars().count() <= 40 { Ok(prefix) } else { Err(Invalid::new("must have at most 40 characters")) }
}

fn parse_repo(resolver: &mut Resolver<'_>, value: &GivenValue) -> Option<RepoAddress> {
    let base = resolver.base(&value.origin).to_path_buf();
    resolver.parse("sources[].repo", value, |text| {
        RepoAddress::parse(text, &base)
            .map_err(|error| Invalid { why: error.why.to_owned(), hint: error.hint.map(str::to_owned) })
    })
}

/// Reports sources that collide with each other or with the status branch, and settings that are
/// probably a mistake.
pub(super) fn check_sources(resolver: &mut Resolver<'_>, settings: &Settings, origins: &[SettingOrigin]) {
    for (i, (source, origin)) in settings.sources.iter().zip(origins).enumerate() {
        let mut refuse = |message: String| resolver.problems.push(SettingProblem::new(origin, message));
        let (options, name) = (&source.options, source.options.name.as_str());
        for other in &settings.sources[..i] {
            let other_name = other.options.name.as_str();
            if other.options.name == options.name {
                refuse(format!("duplicate source name {name:?}"));
            }
            if other.options.adopt_from.contains(&options.name) && options.adopt_from.contains(&other.options.name) {
                refuse(format!("sources {other_name:?} and {name:?} adopt from each other"));
            }
            let is_same_revision = other.repo.is_same_repository(&source.repo) && other.revision == source.revision;
            if is_same_revision && other.options.root.overlaps(&options.root) {
                refuse(format!("sources {other_name:?} and {name:?} contain the same files of {}", source.repo));
            }
        }
        if let (Some(status), Revision::Branch(branch)) = (&settings.status_branch, &source.revision) {
            let (status, branch) = (status.name.as_str(), branch.as_str());
            if status == branch {
                refuse(format!("the status branch {status:?} is also the branch of source {name:?}"));
            } else if is_below(status, branch) || is_below(branch, status) {
                refuse(format!("git cannot store both branches {status:?} and {branch:?}"));
            }
        }
        if let (ClusterAccess::Kubernetes { namespaces: watched, .. }, Namespaces::Only(names)) =
            (&settings.cluster, &options.rules.namespaces)
        {
            for namespace in names.iter().filter(|name| !watched.permit(name)) {
                refuse(format!("source {name:?} may apply to namespace {namespace:?}, which is not watched"));
            }
        }
        resolver.warnings.extend(read_only_warning(source));
        if source.webhook.is_some() && settings.listen.or(settings.webhook_listen).is_none() {
            resolver.warnings.push(format!("the webhook of source {name:?} has no effect with `listen: none`"));
        }
    }
}

/// Reports sources on other machines. A simulated cluster tells nothing about a version, so its
/// promotions must not reach the real clusters that follow the same branch.
pub(super) fn refuse_remote_sources(resolver: &mut Resolver<'_>, settings: &Settings, origins: &[SettingOrigin]) {
    for (source, origin) in settings.sources.iter().zip(origins) {
        if source.is_writable() && source.repo.local_path().is_none() {
            let message = format!("a simulated rollout would push its promotions to {}", source.repo);
            let hint = "use a copy (`git clone --bare URL copy.git`), or allow it with --allow-push";
            resolver.problems.push(SettingProblem::new(origin, message).hint(hint));
        }
    }
}

fn read_only_warning(source: &SourceSettings) -> Option<String> {
    let name = source.options.name.as_str();
    let revision = if matches!(source.revision, Revision::Tag(_)) { "a tag" } else { "a commit" };
    (!source.is_writable() && source.options.rules.decides)
        .then(|| format!("source {name:?} follows {revision}, so Serin cannot commit: candidates are not promoted"))
}

fn is_below(inner: &str, outer: &str) -> bool {
    inner.strip_prefix(outer).is_some_and(|rest| rest.starts_with('/'))
}
