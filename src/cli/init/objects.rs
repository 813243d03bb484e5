//! Loads the team's manifests, and decides which of them stay with another tool.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use regex::bytes::Regex;
use serde_json::Value;

use super::InitArgs;
use crate::cli::common::connect::repository_failure;
use crate::cli::common::overlay::load_checkout;
use crate::cli::exit::{ExitStatus, Failure, usage};
use crate::setup::layout::{Packaging, from_own_directory};
use crate::setup::source::NewChart;
use serin_base::ids::TreePath;
use serin_base::object::{Kind, Object};
use serin_base::text::some_of;
use serin_controller::reconcile::sources::LoadedCommit;
use serin_controller::settings::resolve::load;
use serin_controller::settings::{Environment, GivenSettings, SettingsUse, SourceOptions};
use serin_git::checkout::Checkout;
use serin_manifest::PLACEHOLDER;
use serin_manifest::checks::adoption::placeholders::lacks_real_values;
use serin_manifest::rules::Rules;
use serin_manifest::{CheckRule, Desired, KindRule, SkipRule, kind_name};

/// The API groups that are safe to apply. An unknown kind may be cluster-scoped, or start a task
/// when it is created. With RBAC, a push could escalate privileges.
const APPLIED_GROUPS: &str = "apps autoscaling autoscaling.k8s.io batch bitnami.com cert-manager.io cilium.io cloud.google.com \
    external-secrets.io flagger.app gateway.networking.k8s.io keda.sh monitoring.coreos.com networking.gke.io networking.istio.io \
    networking.k8s.io omnia.altairalabs.ai policy route.openshift.io secrets-store.csi.x-k8s.io security.istio.io traefik.io";

/// The kinds in these groups that are skipped. A Job or a Pod that is gone would run again.
const SKIPPED: [&str; 4] = ["Secret", "Job", "Pod", "GatewayClass"];

/// A template action whose result depends on a Helm release or on the cluster.
static READS_RELEASE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"\.Release\.(IsInstall|IsUpgrade|Revision)|\blookup +""#).expect("a valid pattern"));

/// A directory with a chart, a kustomization or manifests.
pub(super) struct TeamFiles<'a> {
    pub(super) root: &'a Path,
    pub(super) packaging: Packaging,
    pub(super) directory: &'a str,
    /// The values files, from the root of the repository.
    pub(super) values: &'a [String],
    pub(super) args: &'a InitArgs,
    pub(super) environment: &'a Environment,
}

#[derive(Default)]
pub(super) struct TeamObjects {
    pub(super) desired: Desired,
    /// `skip` of the source.
    pub(super) skip: BTreeSet<String>,
    /// `helm` of the source.
    pub(super) chart: Option<NewChart>,
    /// Rules that skip the same objects as these settings.
    pub(super) rules: Rules,
    pub(super) note: Option<String>,
}

impl TeamFiles<'_> {
    pub(super) fn load(&self) -> Result<TeamObjects, Failure> {
        let (loaded, set) = self.load_with_placeholders()?;
        let desired = &loaded.desired;
        let mut rules = Rules::default();
        rules.skip.extend(self.args.skip.iter().cloned().map(SkipRule));
        let hooks = Vec::from_iter(
            desired.diagnostics.iter().filter(|problem| problem.is_about_hook()).flat_map(|problem| &problem.object),
        );
        if !hooks.is_empty() {
            let why = format!("Serin runs no hook, so nothing was written: {}", some_of(&hooks));
            let skip = rules.how_to_skip(hooks.iter().map(|key| SkipRule::of_object(&key.kind, &key.name)));
            return Err(Failure::message(ExitStatus::Findings, why)
                .hint(&format!("run each one from your pipeline, and {skip}")));
        }
        let unreal = desired.objects.iter().filter(|(_, manifest)| lacks_real_values(&manifest.object()));
        rules.skip.extend(unreal.map(|(key, _)| SkipRule::of_object(&key.kind, &key.name)));

        let of_cluster = desired
            .diagnostics
            .iter()
            .filter(|problem| problem.rule == CheckRule::Unsupported && problem.field == "kind")
            .flat_map(|problem| &problem.object);
        let risky = desired.objects.keys().chain(loaded.skipped.0.keys()).filter(|key| !is_safe_to_apply(&key.kind));
        let mut kinds = BTreeSet::from_iter(risky.chain(of_cluster).map(|key| kind_name(&key.kind)));
        let objects = BTreeSet::from_iter(rules.skip.iter().map(|rule| rule.0.clone()));
        rules.skip.extend(kinds.iter().cloned().map(SkipRule));
        let mut skip = &objects | &kinds;
        let mut chart = None;
        if let Some(overlay) = &loaded.overlay
            && overlay.is_chart()
        {
            kinds.extend(self.args.helm_skip_kind.iter().cloned().chain([kind_name(&Kind::SECRET)]));
            skip = &objects - &kinds;
            chart = Some(NewChart {
                chart: from_own_directory(self.directory),
                release_name: desired.objects.keys().find_map(|key| overlay.build.release_of(key)),
                values_files: self.values.iter().map(|file| from_own_directory(file)).collect(),
                skip_kinds: kinds,
                set,
                enforce_schema: loaded.schema_note().map(|_| false),
            });
        }
        Ok(TeamObjects { desired: desired.clone(), skip, chart, rules, note: release_note(&loaded) })
    }

    /// Also returns `helm.set`. A value of `--set` is never written, so only skipped objects may
    /// depend on it.
    fn load_with_placeholders(&self) -> Result<(Arc<LoadedCommit>, Vec<String>), Failure> {
        let real = self.load_with(&self.args.set)?;
        let set = Vec::from_iter(
            self.args.set.iter().filter_map(|it| Some(format!("{}={PLACEHOLDER}", it.split_once('=')?.0))),
        );
        if set.is_empty() {
            return Ok((real, set));
        }
        let applied = |loaded: &LoadedCommit| {
            Vec::from_iter(loaded.desired.objects.values().map(|it| without_checksums(&it.object())))
        };
        let loaded = self.load_with(&set).ok().filter(|loaded| applied(loaded) == applied(&real)).ok_or_else(|| {
            usage("a value of --set changes an object that Serin applies, so it must be in git")
                .hint("move it to a values file, and name that with -f; keep --set for the values of Secrets")
        })?;
        Ok((loaded, set))
    }

    fn load_with(&self, set: &[String]) -> Result<Arc<LoadedCommit>, Failure> {
        let loaded = load_checkout(Checkout::find(self.root).map_err(repository_failure)?, &self.options(set)?)?;
        let Some(failure) = loaded.overlay.as_ref().and_then(|overlay| overlay.build.failure.as_ref()) else {
            return Ok(loaded);
        };
        let error = Failure::message(ExitStatus::Findings, failure.render().trim_end());
        let lacks_value = failure.message.contains("execution error");
        Err(if lacks_value {
            error.hint("give `serin init` the -f and --set flags of your `helm install`")
        } else {
            error
        })
    }

    /// A source with all kinds. Serin's directory does not exist yet, so the team's stands in.
    pub(super) fn options(&self, set: &[String]) -> Result<SourceOptions, Failure> {
        let (args, up) = (self.args, "../".repeat(self.directory.split_terminator('/').count()));
        let settings = [
            ("repo", ".".to_owned()),
            ("defaultNamespace", args.namespace.clone()),
            ("build", self.packaging.build().unwrap_or_default().to_owned()),
            ("skip", [&args.skip[..], &[kind_name(&Kind::SECRET)]].concat().join(",")),
            ("helm.chart", ".".to_owned()),
            ("helm.releaseName", args.release.clone().unwrap_or_default()),
            ("helm.valuesFiles", Vec::from_iter(self.values.iter().map(|file| format!("{up}{file}"))).join(",")),
            ("helm.skipKinds", args.helm_skip_kind.join(",")),
            ("helm.set", set.join(",")),
            // A chart that violates its schema gets this setting too.
            ("helm.enforceSchema", "false".to_owned()),
        ];
        let settings = settings.into_iter().filter(|(_, text)| !text.is_empty());
        let given = settings
            .fold(GivenSettings::default(), |given, (key, text)| given.with_items(&format!("sources[].{key}"), &text));
        let mut options =
            load(None, given, self.environment, SettingsUse::Files).map_err(Failure::usage)?.settings.sources[0]
                .options
                .clone();
        (options.rules.kinds, options.root) = (vec![KindRule::Any], TreePath::new(self.directory));
        Ok(options)
    }
}

/// Charts restart their pods with an annotation that has the checksum of a Secret.
fn without_checksums(object: &Object) -> Value {
    let mut value = object.clone().into_value();
    if let Some(Value::Object(annotations)) = value.pointer_mut("/spec/template/metadata/annotations") {
        annotations.retain(|_, it| {
            !it.as_str().is_some_and(|it| it.len() >= 32 && it.bytes().all(|byte| byte.is_ascii_hexdigit()))
        });
    }
    value
}

fn is_safe_to_apply(kind: &Kind) -> bool {
    (kind.group.is_empty() || APPLIED_GROUPS.split(' ').any(|group| kind.group == group))
        && !SKIPPED.contains(&&*kind.kind)
        && !kind.kind.contains("Cluster")
}

/// Names the templates that may render differently than in `helm upgrade`.
fn release_note(loaded: &LoadedCommit) -> Option<String> {
    let files = loaded.overlay.as_ref().filter(|overlay| overlay.is_chart())?.build.inputs().iter();
    let templates =
        files.filter(|(path, _)| path.as_str().contains("templates/") && !path.as_str().ends_with("NOTES.txt"));
    let names = some_of(templates.filter(|(_, text)| READS_RELEASE.is_match(text)).map(|(path, _)| path));
    (!names.is_empty()).then(|| {
        format!("Serin renders each commit as a first install, in which `lookup` finds nothing; check {names}")
    })
}
