//! The list of all settings, and the flags that follow from it.

use Scope::{General, Login, Recipient, Secret, Shared, Source};
use clap::{Arg, ArgAction};

use serin_git::host::HostProgram;

/// A setting, as a flag, as an environment variable and in the settings file.
#[derive(Debug)]
pub(crate) struct Setting {
    /// The key in the settings file. `sources[]` stands for each source.
    pub(crate) key: &'static str,
    pub(crate) scope: Scope,
    /// The commands with the flag, separated by spaces. `serin` stands for all of them, `commit`
    /// for `promote`, `abort`, `resume` and `retry`, and `publish` for `pack publish`.
    commands: &'static str,
    /// The flag with its value, such as `--branch NAME`. `NAME...` can be repeated, `[=BOOL]` can
    /// be left out. Without a flag, the setting exists only in the settings file.
    usage: &'static str,
    /// The default as a user would write it; empty if there is none, or if it depends on other
    /// settings.
    pub(crate) default: &'static str,
    /// `{hosts}` stands for the names of the git hosts.
    help: &'static str,
}

/// What a setting applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// All of Serin.
    General,
    /// One source. A flag cannot set it for several.
    Source,
    /// One source, or all of them by `defaults` in the settings file.
    Shared,
    /// Like `Shared`, and part of the login for one server, which no other server may receive.
    Login,
    /// Like `Login`, and enough to log in.
    Secret,
    /// One recipient of notifications. Only the settings file has them.
    Recipient,
}

const fn setting(
    key: &'static str,
    scope: Scope,
    commands: &'static str,
    usage: &'static str,
    default: &'static str,
    help: &'static str,
) -> Setting {
    Setting { key, scope, commands, usage, default, help }
}

/// All settings, by the heading that the help shows them under.
#[rustfmt::skip]
const SETTINGS: &[(&str, &[Setting])] = &[
    ("Source", &[
        setting("sources[].name", Source, "run", "NAME", "",
            "Name of the source, unique in the settings file"),
        setting("sources[].repo", Source, "run diff status commit publish wait", "--repo URL", "",
            "Repository to follow: an https, http, ssh or git URL, user@host:path, or a path"),
        setting("sources[].branch", Source, "run status preview commit publish wait", "--branch NAME", "main",
            "Branch that Serin follows, and commits promotions and rollbacks to"),
        setting("sources[].tag", Source, "run", "--tag NAME", "",
            "Tag to follow instead of a branch; candidates are not promoted, because Serin cannot commit"),
        setting("sources[].commit", Source, "run", "--commit SHA", "",
            "Commit to apply instead of a branch; candidates are not promoted, because Serin cannot commit"),
        setting("sources[].path", Source, "run diff leave commit publish", "--path DIR", "",
            "Manifest directory in the repository [default: the whole repository]"),
        setting("sources[].build", Shared, "run diff leave check preview commit publish", "--build TOOL", "none",
            "Tool that renders the manifests: none, kustomize or helm"),
        setting("sources[].revertPaths", Source, "run diff leave check preview commit", "--revert-path PATH...", "",
            "File or directory outside the source that a rollback may edit, relative to the repository root; can be repeated"),
        setting("sources[].toolNamespaces", Shared, "run", "--tool-namespace NAME...", "",
            "Namespace with the Argo CD or Flux objects of followed apps; can be repeated"),
        setting("sources[].defaultNamespace", Shared, "run diff leave check preview commit publish", "--default-namespace NAME", "default",
            "Namespace for manifests that do not set one"),
        setting("sources[].kinds", Shared, "run diff check preview", "--allow-kind KIND...", "*.omnia.altairalabs.ai,ConfigMap",
            "Kind that the source may apply: Kind, Kind.group, *.group or *; can be repeated"),
        setting("sources[].skip", Shared, "run diff leave check preview commit", "--skip OBJECT...", "",
            "Objects that Serin neither applies nor deletes: a kind such as Secret, or one object such as Job/migrate; can be repeated"),
        setting("sources[].namespaces", Shared, "run diff check preview", "--allow-namespace NAME...", "",
            "Namespace that the source may use besides its default namespace; can be repeated. * allows all except \
             kube-* and Serin's namespace"),
        setting("sources[].serviceAccounts", Shared, "run diff check preview", "--allow-service-account NAME...", "",
            "ServiceAccount that agents may run as, in addition to their own; can be repeated. FromFollowedDeployment allows \
             the one that a followed Deployment names"),
        setting("sources[].serviceAccount", Shared, "run", "--service-account NAME", "",
            "ServiceAccount whose permissions limit the source: NAME, in the namespace of each object, or NAMESPACE/NAME \
             [default: Serin's permissions]"),
        setting("sources[].adoptKinds", Shared, "run diff", "--adopt-kind KIND...", "",
            "Kind whose existing objects the source adopts, in addition to *.omnia.altairalabs.ai; can be repeated"),
        setting("sources[].adoptFrom", Source, "run", "NAME...", "",
            "Other sources to adopt objects from, once those sources no longer contain the objects"),
        setting("sources[].decisions", Shared, "run diff preview", "--no-decisions[=BOOL]", "true",
            "Ignore candidates and never push to the branch; use when another cluster promotes them"),
        setting("sources[].onEdit", Shared, "run diff check preview publish", "--on-edit ACTION", "apply",
            "Which agent edits start a rollout: none (apply), reference changes (rollout), or also pod changes (rollout-all)"),
        setting("sources[].preset", Shared, "run diff check preview publish", "--preset NAME", "none",
            "Rollout preset for agents that set neither one nor a workloadRef: safe or none"),
        setting("sources[].maxPrune", Shared, "run", "--max-prune PERCENT", "50%",
            "Percentage of objects that a commit may delete without confirmation; up to 10 deletions need none, unless \
             they empty the source"),
    ]),
    ("Helm", &[
        setting("sources[].helm.chart", Source, "run diff leave check preview commit", "--helm-chart DIR", "",
            "Chart directory, relative to the source directory [default: the only chart in the source]"),
        setting("sources[].helm.releaseName", Source, "run diff leave check preview commit", "--helm-release NAME", "",
            "Helm release name; the release uses the source's default namespace [default: the chart name]"),
        setting("sources[].helm.valuesFiles", Source, "run diff leave check preview commit", "--helm-values FILE...", "",
            "Values file, relative to the source directory; can be repeated, and later files take precedence"),
        setting("sources[].helm.kubeVersion", Shared, "run diff leave check preview commit", "--helm-kube-version VERSION", "1.33.0",
            "Kubernetes version reported to templates"),
        setting("sources[].helm.apiVersions", Shared, "run diff leave check preview commit", "--helm-api-version GROUP/VERSION...", "",
            "API version reported to templates, in addition to the built-in APIs; can be repeated"),
        setting("sources[].helm.skipKinds", Shared, "run diff leave check preview commit", "--helm-skip-kind KIND...", "",
            "Kind in the chart that another tool applies, such as Secret; can be repeated"),
        setting("sources[].helm.set", Source, "run diff leave check preview commit", "--helm-set ASSIGNMENT...", "",
            "KEY=VALUE as for helm --set; can be repeated"),
        setting("sources[].helm.enforceSchema", Shared, "run diff leave check preview commit", "--helm-enforce-schema[=BOOL]", "true",
            "Reject commits whose values violate the chart's values.schema.json"),
    ]),
    ("Git", &[
        setting("sources[].pollInterval", Shared, "run", "--poll-interval DURATION", "60s",
            "Interval between fetches, with 10% jitter"),
        setting("sources[].author.name", Shared, "run", "--author-name NAME", "Serin",
            "Author name for Serin's commits"),
        setting("sources[].author.email", Shared, "run", "--author-email EMAIL", "",
            "Author email for Serin's commits [default: serin@<cluster name>.invalid]"),
        setting("sources[].commitPrefix", Shared, "run commit publish", "--commit-prefix TEXT", "",
            "Commit subject prefix, such as 'chore:', for servers that enforce a subject format"),
        setting("sources[].annotateOutcomes", Shared, "run", "--annotate-outcomes[=BOOL]", "false",
            "Record the last promotion and the last rollback as annotations in the manifest"),
        setting("sources[].signingKeyFile", Shared, "run", "--signing-key-file FILE", "",
            "SSH private key for signing Serin's commits; must not have a passphrase"),
        setting("sources[].statusSigningKeyFile", Shared, "run", "--status-signing-key-file FILE", "",
            "SSH private key for signing the status branch; must not have a passphrase, or be an allowed signer"),
        setting("sources[].allowedSignersFile", Shared, "run", "--allowed-signers-file FILE", "",
            "Apply only commits signed by a key in this file, which uses ssh-keygen's allowed signers format"),
        setting("sources[].webhook.secretFile", Source, "run", "--webhook-secret-file FILE", "",
            "File containing the webhook secret for POST /hooks/default"),
        setting("sources[].webhook.secretEnv", Source, "run", "--webhook-secret-env NAME", "",
            "Environment variable containing the webhook secret, instead of a file"),
        setting("gitTimeout", General, "run diff status", "--git-timeout DURATION", "30s",
            "Maximum time to wait for data from a git server"),
        setting("mirrorDir", General, "run diff status", "--mirror-dir DIR", "",
            "Directory for repository mirrors [default: ~/.cache/serin, or /var/cache/serin]"),
        setting("statusBranch.enabled", General, "run", "--no-status-branch[=BOOL]", "true",
            "Do not write a status branch"),
        setting("statusBranch.name", General, "run status preview commit wait", "--status-branch NAME", "",
            "Branch where Serin records the observed status [default: serin/status/<cluster name>]"),
        setting("statusBranch.interval", General, "run", "--status-interval DURATION", "10s",
            "Minimum time between two commits to the status branch"),
        setting("statusBranch.historyLimit", General, "run", "--history-limit N", "",
            "Number of rollouts per agent to keep on the status branch [default: all]"),
    ]),
    ("Git host", &[
        setting("sources[].host.type", Shared, "run commit publish", "--git-host TYPE", "",
            "Git host, for pull requests and commit statuses: {hosts}"),
        setting("sources[].host.url", Source, "run commit publish", "--git-host-url URL", "",
            "Web URL of the git host [default: the repository's server]"),
        setting("sources[].host.tokenFile", Source, "run commit publish", "--git-host-token-file FILE", "",
            "File containing a token for the git host's API [default: the git token or password]"),
        setting("sources[].host.tokenEnv", Source, "run commit publish", "--git-host-token-env NAME", "",
            "Environment variable containing a token for the git host's API"),
        setting("sources[].host.appId", Source, "run", "--github-app-id ID", "",
            "ID of a GitHub App to authenticate as, instead of using a token"),
        setting("sources[].host.appKeyFile", Source, "run", "--github-app-key-file FILE", "",
            "File containing the GitHub App's private key"),
        setting("sources[].host.caFile", Shared, "run commit publish", "--git-host-ca-file FILE", "",
            "PEM CA bundle for the git host's API [default: the CA bundle from the git credentials]"),
        setting("sources[].host.pullRequests", Shared, "run", "--pull-requests WHEN", "when-refused",
            "When to open a pull request for a decision: when-refused, always or never"),
        setting("sources[].host.merge", Shared, "run", "--merge METHOD", "never",
            "How Serin merges its pull requests once the host allows it: never, merge, squash or rebase"),
    ]),
    ("Notifications", &[
        setting("notifications[].name", Recipient, "run", "NAME", "",
            "Name of the recipient, unique in the settings file"),
        setting("notifications[].type", Recipient, "run", "TYPE", "",
            "Message format: slack, teams, or webhook for CloudEvents"),
        setting("notifications[].urlFile", Recipient, "run", "FILE", "",
            "File containing the recipient's URL"),
        setting("notifications[].urlEnv", Recipient, "run", "NAME", "",
            "Environment variable containing the recipient's URL"),
        setting("notifications[].secretFile", Recipient, "run", "FILE", "",
            "File containing the key for signing webhook requests"),
        setting("notifications[].secretEnv", Recipient, "run", "NAME", "",
            "Environment variable containing the key for signing webhook requests"),
        setting("notifications[].caFile", Recipient, "run", "FILE", "",
            "PEM CA bundle to trust in addition to the system CAs"),
        setting("notifications[].events", Recipient, "run", "EVENT...", "",
            "Events to send: started, waiting, promoted, rolled-back, suspect or stuck [default: all]"),
        setting("notifications[].namespaces", Recipient, "run", "NAME...", "",
            "Notify only about agents in these namespaces [default: all]"),
        setting("notifications[].labels", Recipient, "run", "KEY=VALUE...", "",
            "Notify only about agents with these labels"),
    ]),
    ("Credentials", &[
        setting("sources[].credentials.dir", Secret, "run diff status", "--credentials-dir DIR", "",
            "Directory of a mounted Secret: username, password, bearerToken and ca.crt for HTTPS; \
             identity and known_hosts for SSH"),
        setting("sources[].credentials.username", Login, "run diff status", "--username NAME", "",
            "Username for HTTPS [default: git, or x-access-token with a token]"),
        setting("sources[].credentials.passwordFile", Secret, "run diff status", "--password-file FILE", "",
            "File containing the password"),
        setting("sources[].credentials.passwordEnv", Secret, "run diff status", "--password-env NAME", "",
            "Environment variable containing the password"),
        setting("sources[].credentials.tokenFile", Secret, "run diff status", "--token-file FILE", "",
            "File containing an access token"),
        setting("sources[].credentials.tokenEnv", Secret, "run diff status", "--token-env NAME", "",
            "Environment variable containing an access token"),
        setting("sources[].credentials.tokenAs", Shared, "run diff status", "--token-as FORM", "basic",
            "How to send the token: basic (as a password) or bearer"),
        setting("sources[].allowPlainHttp", Shared, "run diff status commit publish", "--allow-plain-http[=BOOL]", "false",
            "Send credentials unencrypted to an http:// repository or git host on another machine"),
        setting("sources[].credentials.caFile", Shared, "run diff status", "--ca-file FILE", "",
            "PEM CA bundle to trust in addition to the system CAs"),
        setting("sources[].credentials.proxy", Shared, "run diff status", "--proxy URL", "",
            "Proxy for HTTPS and HTTP, or none [default: HTTPS_PROXY, HTTP_PROXY, ALL_PROXY and NO_PROXY]"),
        setting("sources[].credentials.privateKeyFile", Secret, "run diff status", "--private-key-file FILE", "",
            "SSH private key"),
        setting("sources[].credentials.passphraseFile", Login, "run diff status", "--passphrase-file FILE", "",
            "File containing the private key's passphrase"),
        setting("sources[].credentials.knownHostsFile", Shared, "run diff status", "--known-hosts-file FILE", "",
            "Trusted SSH host keys [default: ~/.ssh/known_hosts]"),
    ]),
    ("Cluster", &[
        setting("clusterName", General, "run status preview commit publish wait", "--cluster-name NAME", "",
            "Cluster name, unique among the clusters that share a repository. Required by serin run; other commands use it to select the status branch"),
        setting("simulate", General, "run", "--simulate[=BOOL]", "false",
            "Use an in-process simulated cluster instead of Kubernetes. Decisions are still pushed to --repo"),
        setting("allowPush", General, "run", "--allow-push[=BOOL]", "false",
            "With --simulate: allow a remote --repo, and push the simulated promotions to it"),
        setting("kubernetes.context", General, "run diff eval init leave suspend status commit publish preview wait", "--context NAME", "",
            "Kubeconfig context [default: the current context, or the pod's ServiceAccount]"),
        setting("kubernetes.kubeconfig", General, "run diff eval init leave suspend status commit publish preview wait", "--kubeconfig FILE", "",
            "Kubeconfig file [default: KUBECONFIG, or ~/.kube/config]"),
        setting("kubernetes.namespaces", General, "run", "--watch-namespace NAME...", "",
            "Namespace to watch, or * for all; can be repeated [default: the namespaces of the sources]"),
        setting("lease.enabled", General, "run", "--no-lease[=BOOL]", "true",
            "Disable leader election; safe only if no other Serin instance runs for this cluster"),
        setting("lease.name", General, "run", "--lease-name NAME", "serin",
            "Name of the Lease for leader election"),
        setting("lease.namespace", General, "run", "--lease-namespace NAME", "",
            "Namespace of the Lease [default: the first --watch-namespace, or the pod's or context's namespace]"),
        setting("workers", General, "run", "--workers N", "32",
            "Number of agents to reconcile concurrently"),
    ]),
    ("Freeze", &[
        setting("freeze.reason", General, "run", "--freeze REASON", "",
            "Block new rollouts and promotions, and report this reason; rollbacks still run"),
        setting("freeze.from", General, "run", "--freeze-from TIME", "",
            "Start of the freeze, such as 2026-12-24T00:00:00Z [default: now]"),
        setting("freeze.until", General, "run", "--freeze-until TIME", "",
            "End of the freeze [default: when --freeze is removed]"),
    ]),
    ("Policies", &[
        setting("policies", General, "run diff check preview", "--policies PATH...", "",
            "File or directory of ValidatingAdmissionPolicies that manifests must pass, in addition to the \
             repository's .serin/policies.yaml; can be repeated"),
    ]),
    ("Workloads", &[
        setting("mesh", General, "run", "--mesh WHEN", "detect",
            "Whether Istio can split agent traffic: detect (from namespace and pod labels), always or never"),
        setting("images.facade", General, "run", "--facade-image IMAGE", "",
            "Facade image for agents that do not set one"),
        setting("images.frameworks", General, "run", "--framework-image TYPE=IMAGE...", "",
            "Runtime image of a framework type for agents that do not set one; can be repeated"),
    ]),
    ("Analyses", &[
        setting("allowMetadataServices", General, "run", "--allow-metadata-services[=BOOL]", "false",
            "Allow metric queries to link-local addresses and cloud metadata services, which expose node credentials"),
        setting("portForward", General, "run", "--port-forward[=BOOL]", "false",
            "Reach agent pods through the API server's port forwarding, which bypasses mutual TLS, \
             AuthorizationPolicies and NetworkPolicies"),
        setting("quoteEvaluations", General, "run", "--quote-evaluations[=BOOL]", "false",
            "Quote the reasons for failed session evaluations in commits. The reasons can contain personal data"),
        setting("quoteAnswers", General, "run", "--quote-answers[=BOOL]", "false",
            "Also write the messages and answers of failed test cases to git: the status branch, commits and pull requests"),
    ]),
    ("Observability", &[
        setting("listen", General, "run", "--listen ADDRESS", "0.0.0.0:8080",
            "Listen address for metrics, health checks and webhooks, or none"),
        setting("webhookListen", General, "run", "--webhook-listen ADDRESS", "",
            "Separate listen address for webhooks [default: same as --listen]"),
    ]),
    ("Web page", &[
        setting("ui.listen", General, "run", "--ui-listen ADDRESS", "",
            "Listen address for the read-only web page, which shows prompts and has no authentication [default: disabled]"),
        setting("ui.url", General, "run", "--ui-url URL", "",
            "Public URL of the web page, for links in commit statuses and notifications"),
    ]),
    ("Log", &[
        setting("log.format", General, "serin", "--log-format FORMAT", "auto",
            "Log format: text, json, or auto (text on a terminal)"),
        setting("log.level", General, "serin", "--log-level LEVEL", "info",
            "Log level: error, warn, info, debug, trace, or RUST_LOG directives"),
    ]),
];

impl Setting {
    /// All settings.
    pub(crate) fn all() -> impl Iterator<Item = &'static Self> {
        SETTINGS.iter().flat_map(|(_, settings)| *settings)
    }

    /// The setting with this key.
    pub(crate) fn named(key: &str) -> &'static Self {
        Self::all().find(|setting| setting.key == key).unwrap_or_else(|| unreachable!("{key} is in the list"))
    }

    /// The name of the flag, without dashes.
    pub(crate) fn flag(&self) -> Option<&'static str> {
        self.usage.strip_prefix("--").and_then(|usage| usage.split([' ', '[']).next())
    }

    fn value_name(&self) -> &'static str {
        self.usage.split_once(' ').map_or("BOOL", |(_, value)| value.trim_end_matches("..."))
    }

    pub(crate) fn is_list(&self) -> bool {
        self.usage.ends_with("...") && !self.is_map()
    }

    /// Whether the settings file has an object, whose entries are `KEY=VALUE` as flags.
    pub(crate) fn is_map(&self) -> bool {
        self.usage.ends_with("...") && self.usage.contains('=')
    }

    fn is_switch(&self) -> bool {
        self.usage.ends_with("[=BOOL]")
    }

    /// Whether the flag says the opposite of the key, as `--no-lease` and `lease.enabled` do.
    pub(crate) fn is_negated(&self) -> bool {
        self.usage.starts_with("--no-")
    }

    fn help(&self) -> String {
        self.help.replace("{hosts}", &HostProgram::choices())
    }

    fn help_with_default(&self) -> String {
        if self.default.is_empty() { self.help() } else { format!("{} [default: {}]", self.help(), self.default) }
    }

    /// Whether the value may contain a secret, by mistake or not. Errors do not quote it.
    pub(crate) fn may_contain_secret(&self) -> bool {
        self.usage.ends_with(" URL") || self.key.ends_with("Env")
    }
}

/// The flags of a command that are settings.
pub fn setting_flags(command: &str) -> Vec<Arg> {
    let mut flags = Vec::new();
    for (heading, settings) in SETTINGS {
        for setting in settings.iter().filter(|setting| setting.commands.split(' ').any(|name| name == command)) {
            let Some(flag) = setting.flag() else { continue };
            let arg = Arg::new(flag).long(flag).value_name(setting.value_name()).help_heading(*heading);
            // `-h` fits on a screen without the many ways to log in.
            let is_login = ["sources[].credentials.", "sources[].host."].iter().any(|it| setting.key.starts_with(it));
            let arg = arg.hide_short_help(is_login && flag != "git-host");
            flags.push(if setting.is_switch() {
                arg.num_args(0..=1).require_equals(true).default_missing_value("true").help(setting.help)
            } else if setting.is_list() || setting.is_map() {
                arg.action(ArgAction::Append).help(setting.help_with_default())
            } else {
                arg.help(setting.help_with_default())
            });
        }
    }
    flags
}

#[cfg(test)]
mod tests {
    use serde_json::{Map, Value, json};

    use super::*;
    use serin_api::duration::PATTERN;

    /// Settings that the pod of the Helm chart has as variables, or that make no sense in it.
    const NOT_IN_CHART: &str =
        "allowPush kubernetes.context kubernetes.kubeconfig lease.namespace listen mirrorDir simulate webhookListen";

    /// The schema of an object in the settings file. The keys of its settings start with `prefix`.
    fn schema_of(prefix: &str, is_in_object: &dyn Fn(&Setting) -> bool) -> Value {
        let mut properties = Map::new();
        for setting in Setting::all().filter(|setting| is_in_object(setting)) {
            let Some(rest) = setting.key.strip_prefix(prefix) else { continue };
            let (name, value) = match rest.split_once('.') {
                Some((name, _)) => (name, schema_of(&format!("{prefix}{name}."), is_in_object)),
                None => (rest, schema_of_value(setting)),
            };
            properties.insert(name.to_owned(), value);
        }
        json!({"type": "object", "additionalProperties": false, "properties": properties})
    }

    fn schema_of_value(setting: &Setting) -> Value {
        let label = r"^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$";
        let text = match setting.key {
            _ if setting.usage.ends_with(" DURATION") => json!({"type": "string", "pattern": PATTERN}),
            "clusterName" | "sources[].name" | "sources[].defaultNamespace" => {
                json!({"type": ["string", "number"], "pattern": label})
            }
            "sources[].namespaces" | "kubernetes.namespaces" => {
                json!({"type": ["string", "number"], "pattern": format!(r"^\*$|{label}")})
            }
            _ => json!({"type": ["string", "number"]}),
        };
        let mut schema = match setting {
            _ if setting.is_switch() => json!({"type": "boolean"}),
            _ if setting.is_list() => json!({"type": "array", "items": text}),
            _ if setting.is_map() => json!({"type": "object", "additionalProperties": text}),
            _ => text,
        };
        let help = setting.help();
        // The help is that of a flag such as `--no-lease`.
        schema["description"] = match setting.key {
            "lease.enabled" => "Elect a leader with a Lease. Without it, only one Serin may run for this cluster",
            "statusBranch.enabled" => "Write a status branch",
            "sources[].decisions" => "Whether this cluster promotes candidates",
            _ => help.as_str(),
        }
        .into();
        schema
    }

    /// The schema of a settings file without the keys in `omitted`.
    fn schema_of_file(omitted: &[&str]) -> Value {
        let mut settings = schema_of("", &|setting| setting.scope == General && !omitted.contains(&setting.key));
        settings["properties"]["defaults"] = schema_of("sources[].", &|it| !matches!(it.scope, General | Source));
        for (list, required) in [("sources", json!(["name"])), ("notifications", json!(["name", "type"]))] {
            settings["properties"][list] =
                json!({"type": "array", "items": schema_of(&format!("{list}[]."), &|_| true)});
            settings["properties"][list]["items"]["required"] = required;
        }
        settings
    }

    #[test]
    fn the_helm_chart_and_editors_have_the_schema_of_all_settings() {
        let path = |file| format!("{}/../../{file}", env!("CARGO_MANIFEST_DIR"));
        let [of_chart, of_editors] =
            ["deploy/helm/serin/values.schema.json", "docs/schemas/settings.schema.json"].map(path);
        let mut chart: Value = serde_json::from_slice(&std::fs::read(&of_chart).unwrap()).unwrap();
        // The chart passes no flags, which could set these.
        let settings = &mut chart["properties"]["settings"];
        *settings = schema_of_file(&Vec::from_iter(NOT_IN_CHART.split(' ')));
        settings["required"] = json!(["clusterName", "sources"]);
        settings["properties"]["sources"]["minItems"] = 1.into();
        settings["properties"]["sources"]["items"]["required"] = json!(["name", "repo"]);
        for (path, schema) in [(of_chart, chart), (of_editors, schema_of_file(&[]))] {
            let schema = serde_json::to_string_pretty(&schema).unwrap() + "\n";
            if std::env::var_os("UPDATE_SCHEMA").is_some() {
                std::fs::write(&path, &schema).unwrap();
            }
            let found = std::fs::read_to_string(path).unwrap();
            assert_eq!(found, schema, "write it with UPDATE_SCHEMA=1 cargo test -p serin-controller settings::list");
        }
    }

    #[test]
    fn every_setting_is_documented_with_its_default() {
        let page = include_str!("../../../../docs/reference/settings.md");
        for setting in Setting::all() {
            let Some(flag) = setting.flag() else { continue };
            let names = format!("| `--{flag}` | `{}` | ", setting.key);
            let row = page.lines().find_map(|line| line.strip_prefix(&names)).expect(&names);
            let default = row.split(" | ").next().unwrap_or_default().replace(['`', ' '], "");
            assert!(setting.default.is_empty() || setting.default == default, "{names}{default}");
        }
    }
}
