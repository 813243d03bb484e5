//! Whether the repositories can be read and pushed to.
//!
//! A dry run of a push succeeds even if a rule protects the branch. So the status branch gets a
//! real, empty commit. Only the API of the git host tells whether Serin may push to the config
//! branch, before the daemon has tried.

use std::collections::BTreeSet;

use super::report::DoctorCheck;
use crate::cli::common::connect::command_mirror;
use crate::cli::common::loaded_source::LoadedSource;
use serin_base::chain::Chain;
use serin_base::commit::message::with_prefix;
use serin_base::ids::BranchName;
use serin_controller::settings::validated::{Settings, SourceSettings, WebhookSecret};
use serin_controller::status_reader::read_clusters;
use serin_git::host::{HostError, RequestUse};
use serin_git::mirror::Mirror;
use serin_git::{NewCommit, Publication, PublishOutcome, Repository, RepositoryError, Revision};
use serin_io::clock::{Clock, SystemClock};
use serin_report::{DecidedDirectory, SourceStatus, rival_clusters};

const MESSAGE: &str =
    "Check that Serin can push\n\nThis commit is from `serin doctor`, and changes no file.\n\n[skip ci]\n";

/// How often a push is tried again after the daemon has pushed first.
const MAX_CONFLICTS: usize = 5;

/// Checks the repository of one source. `published` is what the running daemon says about it. Also
/// returns the namespaces of its manifests.
pub(super) async fn check(
    settings: &Settings,
    source: &SourceSettings,
    published: Option<&SourceStatus>,
) -> (Vec<DoctorCheck>, BTreeSet<String>) {
    let about = format!("{}: ", source.options.name);
    let mut checks = Vec::from_iter(check_credentials(source));
    let read = async {
        let opened = command_mirror(source, settings)?;
        let fetched = LoadedSource::fetch(opened.mirror.clone(), source.options.clone()).await?;
        Ok::<_, RepositoryError>((opened, fetched.loaded))
    };
    let (opened, loaded) = match read.await {
        Ok(read) => read,
        Err(error) => {
            checks.push(DoctorCheck::error("git read", &about, &error));
            return (checks, BTreeSet::new());
        }
    };
    checks.push(DoctorCheck::ok("git read", format!("{about}{} is at {}", source.revision, loaded.commit.short())));
    checks.extend(check_clusters(settings, source, opened.mirror.as_ref()).await);
    checks.extend(check_pushes(settings, source, published, opened.mirror.as_ref()).await);
    (checks, loaded.desired.objects.keys().map(|key| key.namespace.clone()).collect())
}

/// Names the keys of a mounted Secret that Serin does not read. A Secret of Flux can have them.
pub(super) fn check_credentials(source: &SourceSettings) -> Option<DoctorCheck> {
    let mut unused = source.access.unused_files(source.repo.protocol());
    unused.retain(|path| !matches!(&source.webhook, Some(WebhookSecret::File(file)) if file == path));
    unused.retain(|path| source.status_signing_key.as_ref() != Some(path));
    if let Some((host, _)) = &source.host {
        let of_host = host.access.unused_files(source.repo.protocol());
        unused.retain(|path| of_host.contains(path) && host.app.as_ref().is_none_or(|app| app.key_file != *path));
    }
    let keys: Vec<_> = unused.iter().filter_map(|path| Some(path.file_name()?.to_string_lossy())).collect();
    let directory = unused.first()?.parent()?.display();
    let message = format!("{}: Serin does not use these keys in {directory}: {}", source.options.name, keys.join(", "));
    let hint = "certificate authorities must be in ca.crt; a GitHub App is set in `host`; client certificates are not supported";
    Some(DoctorCheck::unknown("credentials", message, hint))
}

/// Checks whether Serin may push to the status branch and to the branch of the source.
async fn check_pushes(
    settings: &Settings,
    source: &SourceSettings,
    published: Option<&SourceStatus>,
    repository: &Mirror,
) -> Vec<DoctorCheck> {
    let about = format!("{}: ", source.options.name);
    if !source.options.rules.decides && settings.status_branch.is_none() {
        return vec![DoctorCheck::ok(
            "git push",
            format!("{about}not needed, because decisions and the status branch are off"),
        )];
    }
    if let Err(error) = repository.check_push() {
        return vec![DoctorCheck::error("git push", &about, &error)];
    }
    let mut checks = Vec::new();
    if let Some(status) = settings.status_branch.as_ref().filter(|_| writes_status(settings, source)) {
        checks.push(match push(repository, source, &status.name).await {
            Ok(PublishOutcome::Published(_)) => DoctorCheck::ok("git push", format!("{about}{}", status.name)),
            Ok(PublishOutcome::Refused { why }) => {
                let hint = format!("allow the user of Serin to push to {}", status.name);
                DoctorCheck::failed("git push", format!("{about}push to {} rejected: {why}", status.name), hint)
            }
            Ok(PublishOutcome::RemoteMoved { .. }) => {
                let message = format!("{about}somebody else keeps pushing to {}", status.name);
                DoctorCheck::unknown("git push", message, "try again")
            }
            Err(error) => {
                let message = format!("{about}cannot push to {}: {}", status.name, Chain(&error));
                DoctorCheck::failed("git push", message, "give the user or key of Serin write access to the repository")
            }
        });
    }
    if let Revision::Branch(branch) = &source.revision {
        let rejection = published.and_then(|published| published.push_rejection.as_ref());
        if let Some((host, policy)) = &source.host {
            checks.push(check_host(&about, branch, host.client().may_push(branch).await, policy.when));
            if (source.access.signing_key.is_none() || host.app.is_some()) && host.requires_signatures(branch).await {
                // The user of Serin may be allowed to bypass the rule.
                let message =
                    format!("{about}{branch} has the rule required_signatures, and Serin makes no verified commits");
                let hint =
                    "use the token of a user, its key in `signingKeyFile`, and its verified address in `author.email`";
                checks.push(DoctorCheck::unknown("git push", message, hint));
            }
            return checks;
        }
        checks.push(match (rejection, source.repo.local_path()) {
            (Some(why), _) => {
                let hint = format!("allow the user of Serin to push to {branch}");
                DoctorCheck::failed("git push", format!("{about}{why}"), hint)
            }
            (None, Some(_)) => DoctorCheck::ok("git push", format!("{about}{branch}")),
            (None, None) => DoctorCheck::unknown(
                "git push",
                format!("{about}cannot check whether Serin may push to {branch}"),
                format!("if {branch} is protected, allow the user of Serin to push to it"),
            ),
        });
    }
    checks
}

/// Says how decisions reach the branch, from the answer of the git host.
fn check_host(
    about: &str,
    branch: &BranchName,
    may_push: Result<Option<bool>, HostError>,
    when: RequestUse,
) -> DoctorCheck {
    let ok = |what: &str| DoctorCheck::ok("git push", format!("{about}{branch}{what}"));
    let hint = format!("allow the user of Serin to push to {branch}, or remove `pullRequests: never`");
    match (may_push, when) {
        (Err(error), _) => {
            let hint = "check `host.type` and `host.url`, and that the token may use the repository";
            DoctorCheck::failed("git host", format!("{about}{error}"), hint)
        }
        (Ok(_), RequestUse::Always) => ok(" gets pull requests"),
        (Ok(Some(true)), _) => ok(""),
        (Ok(Some(false)), RequestUse::WhenRefused) => ok(" is protected, so it gets pull requests"),
        (Ok(None), RequestUse::WhenRefused) => ok(" gets pull requests if it refuses a push"),
        (Ok(Some(false)), RequestUse::Never) => {
            DoctorCheck::failed("git push", format!("{about}Serin may not push to {branch}"), hint)
        }
        (Ok(None), RequestUse::Never) => {
            DoctorCheck::unknown("git push", format!("{about}{branch} is protected"), hint)
        }
    }
}

/// Reports if several clusters decide about the manifests of the source, or none.
pub(super) async fn check_clusters(
    settings: &Settings,
    source: &SourceSettings,
    repository: &dyn Repository,
) -> Option<DoctorCheck> {
    let (Revision::Branch(branch), Some(_)) = (&source.revision, &settings.status_branch) else { return None };
    let about = format!("{}: ", source.options.name);
    let records = match read_clusters(repository).await {
        Ok(records) => records,
        Err(error) => return Some(DoctorCheck::error("clusters", &about, &error)),
    };
    let directory =
        DecidedDirectory { branch: branch.clone(), path: source.options.root.clone(), requires_signatures: false };
    let others = rival_clusters(&settings.cluster_name, &directory, &records, SystemClock.now());
    match SourceStatus::rivalry(&others) {
        Some((problem, hint)) if source.options.rules.decides => {
            Some(DoctorCheck::failed("clusters", format!("{about}{problem}"), hint))
        }
        None if !source.options.rules.decides => {
            let message = format!("{about}no cluster promotes the candidates in these manifests");
            Some(DoctorCheck::failed("clusters", message, "set `decisions: true` for the source in one cluster"))
        }
        Some(_) | None => None,
    }
}

/// Whether the daemon pushes the status branch of a repository with the credentials of this source.
/// It takes the first source that follows a branch, or else the first one.
pub(super) fn writes_status(settings: &Settings, source: &SourceSettings) -> bool {
    let sharing = settings.sources.iter().filter(|other| other.repo.is_same_repository(&source.repo));
    let writer = sharing.min_by_key(|other| !matches!(other.revision, Revision::Branch(_)));
    writer.is_some_and(|writer| writer.options.name == source.options.name)
}

/// Pushes an empty commit.
async fn push(
    repository: &dyn Repository,
    source: &SourceSettings,
    branch: &BranchName,
) -> Result<PublishOutcome, RepositoryError> {
    let mut outcome = PublishOutcome::RemoteMoved { found: None };
    for _ in 0..MAX_CONFLICTS {
        let expected_tip = repository.fetch_branch(branch).await?;
        let commit = NewCommit {
            message: with_prefix(source.options.commit_prefix.as_deref(), MESSAGE),
            author: source.options.author.clone(),
            at: SystemClock.now(),
            edits: [].into(),
        };
        let publication = Publication { branch: branch.clone(), expected_tip, commits: vec![commit] };
        outcome = repository.publish(&publication).await?;
        if !matches!(outcome, PublishOutcome::RemoteMoved { .. }) {
            break;
        }
    }
    Ok(outcome)
}
