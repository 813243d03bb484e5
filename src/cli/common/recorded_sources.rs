//! Finds the recorded sources of a repository. Commands take the settings of a source from its
//! status branch or from the cluster, unless flags or variables set them.

use std::collections::BTreeSet;
use std::path::Path;

use crate::cli::common::clone::{CloneDepth, UserClone};
use crate::cli::common::connect::{command_mirror, connect, connection, with_cluster_timeout};
use crate::cli::common::daemons::SerinStates;
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::common::selection::Selection;
use crate::cli::common::status_branches::{named_branch, status_patterns};
use crate::cli::output::print_note;
use serin_base::ids::{BranchName, TreePath};
use serin_base::text::some_of;
use serin_controller::settings::resolve::load;
use serin_controller::settings::{Environment, GivenSettings, SettingsUse};
use serin_controller::status_reader::{read_cluster, read_sources};
use serin_git::Repository;
use serin_git::checkout::{Checkout, MAIN_BRANCH};
use serin_io::clock::{Clock as _, SystemClock};
use serin_manifest::ChartSettings;
use serin_report::applied::SourceRecord;
use serin_report::status_branch::{DEFAULT_PREFIX, SOURCES};

const HELM_SET: &str = "sources[].helm.set";
const REPO: &str = "sources[].repo";
pub(crate) const BRANCH: &str = "sources[].branch";
pub(crate) const PATH: &str = "sources[].path";

/// Where a command may look. The cluster is asked only if git has no record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// The status branches that the clone has.
    Clone,
    /// Also the status branches that the user's own git can fetch.
    Git,
    /// Also the cluster.
    GitAndCluster,
    /// Like `GitAndCluster`, for a command that reads `--repo` with the credentials in its flags.
    MirrorAndCluster,
}

/// Where a command runs.
#[derive(Debug, Default)]
struct Place {
    /// The directory in the repository. `None`: it is not known to be in it.
    directory: Option<TreePath>,
    /// Whether the user has named it, so that it must stay.
    is_named: bool,
    /// Whether it has a kustomization, as the base of the sources does.
    has_kustomization: bool,
    checked_out: Option<BranchName>,
}

/// The settings `given`, completed with the settings of the source that has `directory`, by default
/// the current directory. A setting that cannot be read keeps its default.
pub(crate) fn with_recorded_settings(
    given: &GivenSettings,
    environment: &Environment,
    directory: Option<&Path>,
    reach: Reach,
) -> GivenSettings {
    let Ok(runtime) = single_thread_runtime() else { return given.clone() };
    let (here, named) = (&environment.current_dir, given.text(PATH).map(|path| TreePath::new(path.trim_matches('/'))));
    let mut place = Place { is_named: named.is_some() || directory.is_some(), directory: named, ..Place::default() };
    let (mut records, address) = match given.text(REPO).filter(|_| directory.is_none()) {
        Some(repository) => {
            place.directory.get_or_insert_with(|| TreePath::new(""));
            (runtime.block_on(in_repository(repository, given, environment, reach)), repository.to_owned())
        }
        None => {
            let directory = directory.map_or_else(|| here.clone(), |directory| here.join(directory));
            let inside = if directory.is_file() { directory.parent().unwrap_or(here) } else { &directory };
            let (Ok(checkout), Ok(clone)) = (Checkout::find(inside), UserClone::around(inside, None)) else {
                return given.clone();
            };
            place.directory.get_or_insert_with(|| TreePath::new(checkout.path_of(&directory).unwrap_or_default()));
            let own = place.directory.as_ref().map(|it| checkout.root().join(it.as_str()).join("kustomization.yaml"));
            place.has_kustomization = own.is_some_and(|file| file.is_file());
            place.checked_out = clone.branch().ok().map(BranchName::new);
            (runtime.block_on(in_clone(&clone, given, reach)), clone.address())
        }
    };
    let lacks_values = given.text(HELM_SET).is_none() && !withheld_keys(&records).is_empty();
    if (records.is_empty() || lacks_values) && matches!(reach, Reach::GitAndCluster | Reach::MirrorAndCluster) {
        let in_cluster = runtime.block_on(sources_in_cluster(&address, given, environment));
        if !in_cluster.is_empty() {
            records = in_cluster;
        }
    }
    let withheld = some_of(withheld_keys(&records));
    if lacks_values && !withheld.is_empty() {
        print_note(&format!(
            "warning: Serin renders a chart with values for {withheld}, which are not in git; \
             to render the same manifests, add --config or --helm-set"
        ));
    }
    let mut taken = settings_of(&records, given.text(BRANCH), &place);
    taken.retain(|(key, _)| given.text(key).is_none());
    let given = taken.iter().fold(given.clone(), |given, (key, value)| given.with_items(key, value));
    // Show the branch and the path, because they decide which files count.
    let shown = taken.iter().filter(|(key, _)| [BRANCH, PATH].contains(key));
    let shown: Vec<String> =
        shown.map(|(key, value)| format!("{} {value}", key.trim_start_matches("sources[]."))).collect();
    if !shown.is_empty() {
        print_note(&format!("note: Serin follows {}", shown.join(", ")));
    }
    given
}

/// The keys of `helm.set` whose values the `records` lack.
fn withheld_keys(records: &[SourceRecord]) -> BTreeSet<&String> {
    records.iter().flat_map(|record| &record.helm).flat_map(|chart| &chart.withheld_keys).collect()
}

/// The config branch of all sources on a status branch, unless it is the default.
pub(crate) async fn recorded_branch(repository: &dyn Repository, status_branch: &BranchName) -> Option<String> {
    let records = on_branch(repository, status_branch).await?;
    settings_of(&records, None, &Place::default()).pop().map(|(_, branch)| branch)
}

/// The settings, other than defaults, on which the sources agree. Only the sources that a command
/// in this `place` can mean count.
fn settings_of(records: &[SourceRecord], branch: Option<&str>, place: &Place) -> Vec<(&'static str, String)> {
    let has_branch =
        |record: &&SourceRecord| branch.is_none_or(|it| record.branch.as_ref().is_some_and(|own| own.as_str() == it));
    let mut records: Vec<&SourceRecord> = records.iter().filter(has_branch).collect();
    let mut prefer = |is_meant: &dyn Fn(&SourceRecord) -> bool| {
        let is_found = records.iter().any(|record| is_meant(record));
        records.retain(|record| !is_found || is_meant(record));
        is_found
    };
    let is_in_source = place.directory.as_ref().is_some_and(|it| prefer(&|record| record.path.overlaps(it)));
    prefer(&|record| Some(&record.path) == place.directory.as_ref());
    prefer(&|record| record.branch == place.checked_out);
    let agreed = |value: fn(&SourceRecord) -> Option<String>| {
        let mut values: BTreeSet<Option<String>> = records.iter().map(|record| value(record)).collect();
        values.pop_first().filter(|_| values.is_empty()).flatten()
    };
    let mut found = vec![(BRANCH, agreed(|it| Some(it.branch.as_ref()?.to_string())).filter(|it| it != MAIN_BRANCH))];
    let (path, build) = (
        agreed(|it| Some(it.path.to_string())),
        agreed(|it| Some(it.helm.as_ref().map(|_| "helm").or(it.build.map(|_| "kustomize"))?.to_owned())),
    );
    let is_base = !is_in_source && place.has_kustomization && build.as_deref() == Some("kustomize");
    if let Some(directory) = place.directory.as_ref().map(TreePath::as_str).filter(|_| is_in_source || is_base) {
        // A part of plain manifests can be read by itself, and a part of an overlay cannot.
        let is_meant = |path: &String| path != directory && (build.is_some() || path.len() > directory.len());
        let moved = path.clone().filter(|path| is_in_source && !place.is_named && is_meant(path));
        found.extend([
            ("sources[].build", build.filter(|_| is_base || moved.is_some() || path.as_deref() == Some(directory))),
            (PATH, moved),
            (
                "sources[].defaultNamespace",
                agreed(|it| Some(it.default_namespace.clone())).filter(|it| it != "default"),
            ),
            ("sources[].onEdit", agreed(|it| it.on_edit.clone())),
            ("sources[].preset", agreed(|it| it.preset.clone())),
            ("sources[].namespaces", agreed(|it| it.namespaces.clone())),
            ("sources[].kinds", agreed(|it| it.kinds.clone())),
            ("sources[].revertPaths", agreed(|it| it.revert_paths.clone())),
            ("sources[].skip", agreed(|it| it.skip.clone())),
            ("sources[].serviceAccounts", agreed(|it| it.service_accounts.clone())),
        ]);
        let chart = records
            .first()
            .and_then(|first| first.helm.as_ref())
            .filter(|_| records.iter().all(|it| it.helm == records[0].helm));
        found.extend(chart.into_iter().flat_map(ChartSettings::as_given));
    }
    found.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}

async fn in_repository(
    address: &str,
    given: &GivenSettings,
    environment: &Environment,
    reach: Reach,
) -> Vec<SourceRecord> {
    let local = environment.current_dir.join(address);
    if local.is_dir() {
        return in_directory(&local, given).await.unwrap_or_default();
    }
    if reach != Reach::MirrorAndCluster {
        let Ok(clone) = UserClone::empty(address) else { return Vec::new() };
        return in_clone(&clone, given, reach).await;
    }
    let settings = load(None, given.clone(), environment, SettingsUse::Repository).map(|loaded| loaded.settings);
    let Some(remote) = settings.ok().and_then(|it| command_mirror(&it.sources[0], &it).ok()) else { return Vec::new() };
    on_status_branches(remote.mirror.as_ref(), given).await
}

/// These settings rarely change, so a clone that has them fetches nothing.
async fn in_clone(clone: &UserClone, given: &GivenSettings, reach: Reach) -> Vec<SourceRecord> {
    let read = async || in_directory(clone.root(), given).await.unwrap_or_default();
    let fetch = || clone.fetch_branches(&status_patterns(named_branch(given).as_ref()), CloneDepth::Tip).is_ok();
    match read().await {
        none if none.is_empty() && reach != Reach::Clone && fetch() => read().await,
        records => records,
    }
}

async fn in_directory(repository: &Path, given: &GivenSettings) -> Option<Vec<SourceRecord>> {
    let checkout = Checkout::find(repository).ok()?;
    // Without a chosen commit, it can read the working tree instead of a branch.
    let (_, any) = checkout.branches("").ok()?.pop_first()?;
    Some(on_status_branches(&checkout.at(any.as_str()).ok()?, given).await)
}

/// The records of the cluster that the flags name, or else of all clusters.
async fn on_status_branches(repository: &dyn Repository, given: &GivenSettings) -> Vec<SourceRecord> {
    let branches = match named_branch(given) {
        Some(named) => vec![named],
        None => repository.list_branches(DEFAULT_PREFIX).await.unwrap_or_default(),
    };
    let mut records = Vec::new();
    for branch in branches {
        records.extend(on_branch(repository, &branch).await.unwrap_or_default());
    }
    records
}

/// `None`: the branch cannot be read, or its cluster no longer runs.
async fn on_branch(repository: &dyn Repository, branch: &BranchName) -> Option<Vec<SourceRecord>> {
    let tip = repository.fetch_branch(branch).await.ok()??;
    let cluster = read_cluster(repository, &tip).await.ok()??;
    if !cluster.is_active(SystemClock.now()) {
        return None;
    }
    let snapshot = repository.snapshot(&tip, &TreePath::new(SOURCES.trim_end_matches('/'))).await.ok()?;
    let sources = read_sources(repository, &snapshot).await.ok()?;
    Some(sources.into_iter().map(|(_, record)| record).collect())
}

/// The sources in the cluster that follow a repository. Empty if it cannot be read.
async fn sources_in_cluster(repository: &str, given: &GivenSettings, environment: &Environment) -> Vec<SourceRecord> {
    let read = with_cluster_timeout(async {
        let server = connect(&connection(given, environment)).await?;
        Ok(SerinStates::read(&server, &Selection::parse(None, None)?).await.records_of(repository))
    });
    read.await.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_command_gets_the_settings_on_which_the_sources_in_its_place_agree() {
        let record = |branch: &str, path: &str, build: Option<&str>| -> SourceRecord {
            let record =
                json!({"version": 2, "branch": branch, "path": path, "build": build, "defaultNamespace": "shop"});
            serde_json::from_value(record).unwrap()
        };
        let found = |records: &[SourceRecord], directory: &str, is_named: bool| {
            let has_kustomization = directory == "base";
            let place = Place {
                directory: Some(TreePath::new(directory)),
                is_named,
                has_kustomization,
                checked_out: Some(BranchName::new("next")),
            };
            settings_of(records, None, &place).into_iter().map(|(_, value)| value).collect::<Vec<_>>().join(" ")
        };
        let overlay = [record("live", "prod", Some("kustomize"))];
        assert_eq!(found(&overlay, "", false), "live kustomize prod shop");
        assert_eq!(found(&overlay, "prod/patches", false), "live kustomize prod shop");
        assert_eq!(found(&overlay, "prod", true), "live kustomize shop");
        assert_eq!(found(&overlay, "", true), "live shop");
        assert_eq!(found(&overlay, "base", false), "live kustomize shop");
        assert_eq!(found(&overlay, "other", true), "live");
        let plain = [record("main", "prod", None), record("main", "staging", None)];
        assert_eq!(found(&plain, "", false), "shop");
        assert_eq!(found(&plain, "prod/team", false), "shop");
        assert_eq!(found(&[record("live", "", None), record("next", "", None)], "", false), "next shop");
        assert_eq!(found(&[record("live", "", None), record("main", "", None)], "", false), "shop");
    }
}
