//! From given values to [`Settings`].

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::credentials::refuse_plain_http;
use super::environment::Environment;
use super::file::SettingsFile;
use super::given::{GivenSettings, GivenValue, SettingOrigin};
use super::host::{parse_page_url, resolve_host};
use super::list::Setting;
use super::namespaces::{self, NamespaceScope};
use super::notifications::resolve_recipients;
use super::parse::{
    Invalid, Parsed, parse_address, parse_bool, parse_branch, parse_history_limit, parse_image, parse_label,
    parse_listen, parse_log_format, parse_log_level, parse_mesh, parse_seconds, parse_text, parse_time, parse_workers,
};
use super::policies::resolve_policies;
use super::print::{EffectiveValue, yaml_string};
use super::problem::{SettingProblem, SettingProblems};
use super::source::{check_sources, refuse_remote_sources, resolve_sources};
use super::validated::{ClusterAccess, ImageSettings, LeaseSettings, LogSettings, Settings, StatusBranch};
use serin_base::encoding::text_of;
use serin_base::ids::ClusterName;
use serin_engine::input::freeze::{Freeze, FreezeWindow};
use serin_git::host::HostSettings;
use serin_git::{Access, NetworkLimits, RepoAddress};
use serin_io::files;
use serin_manifest::DEFAULT_MAX_FILE_BYTES;
use serin_manifest::Namespaces;
use serin_measure::{Explanations, MetadataServices};
use serin_report::status_branch::DEFAULT_PREFIX;
use serin_report::transcripts::AnswersInGit;

/// What the settings are used for. Commands need less than the daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingsUse {
    /// To run the daemon.
    Daemon,
    /// To read a repository. The cluster needs no name.
    Repository,
    /// To read files on this machine. Credentials are ignored, since their files may exist only
    /// where the daemon runs.
    Files,
}

/// Settings, and what `--print-config` shows about them.
#[derive(Clone, Debug)]
pub struct LoadedSettings {
    pub settings: Settings,
    /// What is allowed but probably a mistake.
    pub warnings: Vec<String>,
    pub values: Vec<EffectiveValue>,
}

/// Loads the settings from flags, environment variables and the settings file `config`.
///
/// # Errors
/// All problems at once.
pub fn load(
    config: Option<&str>,
    given: GivenSettings,
    environment: &Environment,
    usage: SettingsUse,
) -> Result<LoadedSettings, SettingProblems> {
    let config = config.filter(|config| !config.is_empty());
    let text = config
        .map(|config| (config, text_of(files::read(&environment.current_dir.join(config), DEFAULT_MAX_FILE_BYTES))));
    match text {
        None => load_with_file(None, given, environment, usage),
        Some((config, Ok(text))) => load_with_file(Some((config, &text)), given, environment, usage),
        Some((config, Err(error))) => {
            let message = format!("cannot read settings file {config:?}: {error}");
            Err(SettingProblems::new(vec![SettingProblem::new(&SettingOrigin::Default, message)]))
        }
    }
}

/// Loads the settings with the name and the content of the settings file.
pub(super) fn load_with_file(
    file: Option<(&str, &str)>,
    given: GivenSettings,
    environment: &Environment,
    usage: SettingsUse,
) -> Result<LoadedSettings, SettingProblems> {
    let mut resolver = Resolver::new(environment, usage);
    let file = match file {
        Some((name, text)) => {
            let path = environment.current_dir.join(name);
            resolver.file_dir = path.parent().map_or_else(PathBuf::new, Path::to_path_buf);
            SettingsFile::parse(&Arc::from(name), text, &mut resolver.problems)?
        }
        None => SettingsFile::default(),
    };
    let settings = resolver.settings(&given, file);
    let Resolver { problems, values, warnings, .. } = resolver;
    if problems.is_empty() {
        Ok(LoadedSettings { settings, warnings, values })
    } else {
        Err(SettingProblems::new(problems))
    }
}

/// Loads the settings of the log, for commands without other settings.
///
/// # Errors
/// All problems at once.
pub fn load_log_settings(given: &GivenSettings, environment: &Environment) -> Result<LogSettings, SettingProblems> {
    let mut resolver = Resolver::new(environment, SettingsUse::Files);
    let log = resolver.log(given.clone());
    if resolver.problems.is_empty() { Ok(log) } else { Err(SettingProblems::new(resolver.problems)) }
}

/// Loads the git host of `repo`, for a command. `git` has the login of the user's git. `None`: the
/// flags name no host.
pub fn load_host(
    given: &GivenSettings,
    repo: &RepoAddress,
    git: &Access,
    environment: &Environment,
) -> Result<Option<HostSettings>, SettingProblems> {
    let mut resolver = Resolver::new(environment, SettingsUse::Repository);
    let host = resolve_host(&mut resolver, given, repo, git).map(|(host, _)| host);
    refuse_plain_http(&mut resolver, given, &SettingOrigin::Default, host.iter().map(|host| host.url.as_str()));
    if resolver.problems.is_empty() { Ok(host) } else { Err(SettingProblems::new(resolver.problems)) }
}

/// Parses given values, and collects problems and the values that count.
pub(super) struct Resolver<'a> {
    pub(super) environment: &'a Environment,
    pub(super) usage: SettingsUse,
    pub(super) scope: NamespaceScope,
    /// Relative paths in the settings file start here.
    file_dir: PathBuf,
    pub(super) problems: Vec<SettingProblem>,
    pub(super) warnings: Vec<String>,
    values: Vec<EffectiveValue>,
}

impl<'a> Resolver<'a> {
    fn new(environment: &'a Environment, usage: SettingsUse) -> Self {
        let (problems, warnings, values) = (Vec::new(), Vec::new(), Vec::new());
        Self {
            environment,
            usage,
            scope: NamespaceScope::Unknown,
            file_dir: PathBuf::new(),
            problems,
            warnings,
            values,
        }
    }

    /// Fields are resolved in the order in which `--print-config` prints them.
    fn settings(&mut self, flags: &GivenSettings, mut file: SettingsFile) -> Settings {
        let given = flags.clone().or(&file.general);
        let mut cluster = self.cluster(&given);
        let may_push = cluster != ClusterAccess::Simulated || self.value(&given, "allowPush", parse_bool);
        let cluster_name = self.cluster_name(&given, &cluster);
        let mut watched = None;
        if cluster != ClusterAccess::Simulated {
            watched = self.namespaces(&given, "kubernetes.namespaces");
            if self.usage == SettingsUse::Daemon || !file.sources.is_empty() {
                self.scope = NamespaceScope::Watched(watched.clone());
            }
        }
        let recipients = std::mem::take(&mut file.recipients);
        let (origins, sources): (Vec<_>, Vec<_>) =
            resolve_sources(self, flags, file, &cluster_name).into_iter().unzip();
        if let ClusterAccess::Kubernetes { namespaces, .. } = &mut cluster {
            *namespaces = watched.clone().unwrap_or_else(|| namespaces::of_all(&sources));
        }
        let has_lease = cluster != ClusterAccess::Simulated && self.has_lease(&given);
        let lease = (cluster != ClusterAccess::Simulated).then(|| self.lease(&given, watched.as_ref()));
        let settings = Settings {
            sources,
            mirror_dir: self.path(&given, "mirrorDir").unwrap_or_else(|| {
                let path = self.environment.default_mirror_dir();
                self.note("mirrorDir", yaml_string(&path.to_string_lossy()), &SettingOrigin::Default);
                path
            }),
            git_limits: NetworkLimits {
                silence: self.value(&given, "gitTimeout", parse_seconds),
                ..NetworkLimits::default()
            },
            status_branch: self.status_branch(&given, &cluster_name),
            listen: self.value(&given, "listen", parse_listen),
            webhook_listen: self.optional(&given, "webhookListen", parse_address),
            ui_listen: self.optional(&given, "ui.listen", parse_address),
            ui_url: self.optional(&given, "ui.url", parse_page_url),
            log: self.log(given.clone()),
            policies: resolve_policies(self, &given),
            freeze: self.freeze(&given),
            mesh: self.value(&given, "mesh", parse_mesh),
            images: self.images(&given),
            metadata_services: match self.value(&given, "allowMetadataServices", parse_bool) {
                true => MetadataServices::Allowed,
                false => MetadataServices::Refused,
            },
            forwards_ports: self.value(&given, "portForward", parse_bool),
            explanations: match self.value(&given, "quoteEvaluations", parse_bool) {
                true => Explanations::Quoted,
                false => Explanations::Omitted,
            },
            answers: match self.value(&given, "quoteAnswers", parse_bool) {
                true => AnswersInGit::Quoted,
                false => AnswersInGit::Omitted,
            },
            workers: self.value(&given, "workers", parse_workers),
            lease: lease.clone().filter(|_| has_lease),
            installation: lease,
            // Their files may exist only where the daemon runs.
            recipients: resolve_recipients(self, if self.usage == SettingsUse::Daemon { &recipients } else { &[] }),
            cluster,
            cluster_name,
        };
        check_sources(self, &settings, &origins);
        if !may_push {
            refuse_remote_sources(self, &settings, &origins);
        }
        settings.completed()
    }

    fn cluster(&mut self, given: &GivenSettings) -> ClusterAccess {
        if self.value(given, "simulate", parse_bool) {
            let unused = ["kubernetes.context", "kubernetes.kubeconfig", "kubernetes.namespaces"];
            self.refuse_flags(given, &unused, "simulate");
            return ClusterAccess::Simulated;
        }
        ClusterAccess::Kubernetes {
            context: self.optional(given, "kubernetes.context", parse_text),
            kubeconfig: self.path(given, "kubernetes.kubeconfig"),
            // The caller sets them, because their default follows from the sources.
            namespaces: Namespaces::Any,
        }
    }

    fn cluster_name(&mut self, given: &GivenSettings, cluster: &ClusterAccess) -> ClusterName {
        if given.get("clusterName").is_none()
            && *cluster != ClusterAccess::Simulated
            && self.usage == SettingsUse::Daemon
        {
            let hint = "set --cluster-name; clusters that share a repository need different names";
            self.problems.push(SettingProblem::new(&SettingOrigin::Default, "`clusterName` is required").hint(hint));
        }
        ClusterName::new(self.value_or(given, "clusterName", "simulated", parse_label))
    }

    fn status_branch(&mut self, given: &GivenSettings, cluster: &ClusterName) -> Option<StatusBranch> {
        if !self.value(given, "statusBranch.enabled", parse_bool) {
            self.refuse_flags(given, &["statusBranch.name"], "statusBranch.enabled");
            return None;
        }
        Some(StatusBranch {
            name: self.value_or(given, "statusBranch.name", &format!("{DEFAULT_PREFIX}{cluster}"), parse_branch),
            interval: self.value(given, "statusBranch.interval", parse_seconds),
            history_limit: self.optional(given, "statusBranch.historyLimit", parse_history_limit),
        })
    }

    fn log(&mut self, mut given: GivenSettings) -> LogSettings {
        // RUST_LOG overrides the settings file, but not our own variable.
        let is_overridden =
            given.get("log.level").is_some_and(|level| level.origin >= SettingOrigin::Variable(String::new()));
        if let Some(text) = self.environment.rust_log.clone().filter(|_| !is_overridden) {
            let level = GivenValue { text, origin: SettingOrigin::Variable("RUST_LOG".to_owned()) };
            given = given.without(|key| key == "log.level");
            given.push(Setting::named("log.level"), level);
        }
        LogSettings {
            format: self.value(&given, "log.format", parse_log_format),
            level: self.value(&given, "log.level", parse_log_level),
        }
    }

    fn freeze(&mut self, given: &GivenSettings) -> Option<Freeze> {
        let reason = self.optional(given, "freeze.reason", parse_text);
        let [from, until] = ["freeze.from", "freeze.until"].map(|key| self.optional(given, key, parse_time));
        let window = FreezeWindow { from, until, every: None };
        let problem = match (&reason, window.check()) {
            (None, _) if window != FreezeWindow::default() => Some("`freeze.reason` is required"),
            (_, Err(why)) => Some(why),
            (_, Ok(())) => None,
        };
        if let (Some(problem), Some(time)) = (problem, given.get("freeze.until").or(given.get("freeze.from"))) {
            self.problems.push(SettingProblem::new(&time.origin, problem));
        }
        Some(Freeze { reason: reason?, windows: vec![window] })
    }

    fn images(&mut self, given: &GivenSettings) -> ImageSettings {
        let facade = self.optional(given, "images.facade", parse_image);
        let parse_entry = |text: &str| match text.split_once('=') {
            Some((framework, image)) if !framework.trim().is_empty() => {
                Ok((framework.trim().to_owned(), parse_image(image.trim())?))
            }
            _ => Err(Invalid::new("must be TYPE=IMAGE, such as langchain=registry.example/runtime:1.2")),
        };
        let frameworks: BTreeMap<String, String> =
            self.list(given, "images.frameworks", parse_entry).into_iter().collect();
        ImageSettings { facade, frameworks }
    }

    /// Two daemons of one cluster exclude each other only if they use the same Lease, so its
    /// default name is constant. Daemons that watch different namespaces are meant to run side by
    /// side; their Leases are in these namespaces.
    fn lease(&mut self, given: &GivenSettings, watched: Option<&Namespaces>) -> LeaseSettings {
        let first = match watched {
            Some(Namespaces::Only(names)) => names.first().cloned(),
            Some(Namespaces::Any) | None => None,
        };
        LeaseSettings {
            name: self.value(given, "lease.name", parse_label),
            namespace: self.optional(given, "lease.namespace", parse_label).or(first),
        }
    }

    fn has_lease(&mut self, given: &GivenSettings) -> bool {
        let is_enabled = self.value(given, "lease.enabled", parse_bool);
        if !is_enabled {
            self.refuse_flags(given, &["lease.name", "lease.namespace"], "lease.enabled");
        }
        is_enabled
    }

    /// The value of a setting without a default.
    pub(super) fn optional<T>(
        &mut self,
        given: &GivenSettings,
        key: &str,
        parse: impl FnOnce(&str) -> Parsed<T>,
    ) -> Option<T> {
        let value = given.get(key)?;
        let parsed = self.parse(key, value, parse)?;
        self.note(key, yaml_string(&value.text), &value.origin);
        Some(parsed)
    }

    /// The value of a setting with a default.
    pub(super) fn value<T>(&mut self, given: &GivenSettings, key: &str, parse: impl Fn(&str) -> Parsed<T>) -> T {
        self.value_or(given, key, Setting::named(key).default, parse)
    }

    /// The same for a default that depends on other settings.
    pub(super) fn value_or<T>(
        &mut self,
        given: &GivenSettings,
        key: &str,
        default: &str,
        parse: impl Fn(&str) -> Parsed<T>,
    ) -> T {
        self.optional(given, key, &parse).unwrap_or_else(|| {
            self.note(key, yaml_string(default), &SettingOrigin::Default);
            parse(default).unwrap_or_else(|invalid| unreachable!("the default of {key} {}", invalid.why))
        })
    }

    /// The valid items of a list or a map; empty if none are given and there is no default.
    pub(super) fn list<T>(&mut self, given: &GivenSettings, key: &str, parse: impl Fn(&str) -> Parsed<T>) -> Vec<T> {
        let setting = Setting::named(key);
        let default = |text: &str| GivenValue { text: text.to_owned(), origin: SettingOrigin::Default };
        let values: Vec<GivenValue> = match given.all(key) {
            [] => setting.default.split_terminator(',').map(default).collect(),
            values => values.to_vec(),
        };
        if let Some(last) = values.last() {
            let items = values.iter().map(|value| match value.text.split_once('=').filter(|_| setting.is_map()) {
                Some((key, value)) => format!("{}: {}", yaml_string(key.trim()), yaml_string(value.trim())),
                None => yaml_string(&value.text),
            });
            let items = items.collect::<Vec<_>>().join(", ");
            let yaml = if setting.is_map() { format!("{{{items}}}") } else { format!("[{items}]") };
            self.note(key, yaml, &last.origin);
        }
        values.iter().filter_map(|value| self.parse(key, value, &parse)).collect()
    }

    /// The absolute path that a setting names.
    pub(super) fn path(&mut self, given: &GivenSettings, key: &str) -> Option<PathBuf> {
        self.checked_path(given, key, |_| Ok(()))
    }

    /// The same, if the path passes a check.
    pub(super) fn checked_path(
        &mut self,
        given: &GivenSettings,
        key: &str,
        check: impl FnOnce(&Path) -> Parsed<()>,
    ) -> Option<PathBuf> {
        let value = given.get(key)?;
        let base = self.base(&value.origin).to_path_buf();
        let path = self.parse(key, value, |text| {
            let path = base.join(parse_text(text)?);
            check(&path).map(|()| path)
        })?;
        self.note(key, yaml_string(&path.to_string_lossy()), &value.origin);
        Some(path)
    }

    /// Relative paths start at the settings file that contains them, or else at the working
    /// directory.
    pub(super) fn base(&self, origin: &SettingOrigin) -> &Path {
        match origin {
            SettingOrigin::File { .. } => &self.file_dir,
            _ => &self.environment.current_dir,
        }
    }

    /// Parses one value. An invalid one is noted as a problem, and the others are still parsed.
    pub(super) fn parse<T>(
        &mut self,
        key: &str,
        value: &GivenValue,
        parse: impl FnOnce(&str) -> Parsed<T>,
    ) -> Option<T> {
        let Invalid { why, hint } = match parse(&value.text) {
            Ok(parsed) => return Some(parsed),
            Err(invalid) => invalid,
        };
        let message = if Setting::named(key).may_contain_secret() {
            format!("invalid value: {why}")
        } else {
            format!("invalid value {:?}: {why}", value.text)
        };
        self.problems.push(SettingProblem { hint, ..SettingProblem::new(&value.origin, message) });
        None
    }

    /// Notes the value that counts, for `--print-config`.
    pub(super) fn note(&mut self, key: &str, yaml: String, origin: &SettingOrigin) {
        self.values.push(EffectiveValue { key: key.to_owned(), yaml, origin: origin.clone() });
    }

    /// Of settings that exclude each other, returns the one with the highest precedence.
    pub(super) fn exclusive(&mut self, given: &GivenSettings, keys: &[&'static str]) -> Option<&'static str> {
        let mut given: Vec<(&'static str, &GivenValue)> =
            keys.iter().filter_map(|key| Some((*key, given.get(key)?))).collect();
        given.sort_by(|(_, one), (_, other)| one.origin.cmp(&other.origin));
        let (key, value) = given.pop()?;
        let same_rank = |(_, other): &(_, &GivenValue)| other.origin.is_equal_in_rank(&value.origin);
        if let Some((other, other_value)) = given.pop().filter(same_rank) {
            let other = match &other_value.origin {
                SettingOrigin::Flag(name) | SettingOrigin::Variable(name) => name.clone(),
                SettingOrigin::File { .. } | SettingOrigin::Default => {
                    format!("`{}`", other.rsplit('.').next().unwrap_or(other))
                }
            };
            self.problems.push(SettingProblem::conflict(&value.origin, key, other));
        }
        Some(key)
    }

    /// Refuses flags that another flag makes useless. Variables and the settings file may be
    /// overridden.
    fn refuse_flags(&mut self, given: &GivenSettings, unused: &[&str], switch: &str) {
        let flag =
            |key: &str| given.get(key).map(|value| &value.origin).filter(|at| matches!(at, SettingOrigin::Flag(_)));
        let Some(switch) = flag(switch) else { return };
        for (key, origin) in unused.iter().filter_map(|key| Some((key, flag(key)?))) {
            self.problems.push(SettingProblem::conflict(origin, key, switch));
        }
    }
}
