//! `serin eval --rendered`: tests a temporary pod of a rendered version against the running app.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, IsTerminal as _};
use std::path::Path;
use std::sync::Arc;

use tokio::signal::unix::{SignalKind, signal};
use uuid::Uuid;

use super::EvalArgs;
use super::suite::{EvalSecrets, Suite};
use super::template::{LocalTemplate, TestScope};
use super::trial_plan::{TrialAccess, TrialInput, TrialPlan, is_claim};
use super::trial_pod::TrialPod;
use crate::cli::commit::is_confirmed_on;
use crate::cli::common::app_pod::{AppPod, FORWARDING_RIGHTS, require_rights};
use crate::cli::common::connect::{cluster_failure, connect};
use crate::cli::common::rendered::read_rendered;
use crate::cli::common::signals::StopSignals;
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use crate::cli::output::print_note;
use crate::setup::quality_gate::passages::untested_changes;
use serin_api::neighbours::{Neighbours, watched_neighbours};
use serin_base::object::{Kind, Object};
use serin_base::text::some_of;
use serin_cluster::api_server::{ApiServer, Connection};
use serin_cluster::{ClusterReader as _, if_served};
use serin_controller::reconcile::agent::neighbours::add_listed;
use serin_manifest::workload::followed::used_by_pods;
use serin_manifest::workload::prompt::{config_maps_of, prompts_of};

/// Checked first, so that the command creates nothing that it cannot delete.
const RIGHTS: [(&str, &str); 9] = [
    ("get", "pods"),
    ("create", "pods"),
    ("patch", "pods"),
    ("delete", "pods"),
    ("get", "configmaps"),
    ("create", "configmaps"),
    ("delete", "configmaps"),
    ("get", "services"),
    ("list", "services"),
];

pub(super) async fn run(
    args: &EvalArgs,
    file: &Path,
    here: &Path,
    connection: &Connection,
) -> Result<ExitStatus, Failure> {
    // 1. Read the tests and the version. Exit code 1 must mean that a test has failed.
    let template = LocalTemplate::find(args, args.namespace.as_deref(), here)?;
    let rendered = read_rendered(here, file, args.namespace.as_deref().unwrap_or(template.namespace()));
    let rendered = rendered.map_err(|failure| usage(failure.text()))?;
    let deployment = choose_deployment(&rendered, &template)?;
    let namespace = deployment.namespace();
    if let Some(named) = args.namespace.as_ref().filter(|named| *named != namespace) {
        return Err(
            usage(format!("{} is not in namespace {named:?}", deployment.key())).hint("render it for that namespace")
        );
    }
    let tests = template.tests(args, &TestScope { agent: deployment.agent_key(), has_baseline: true })?;

    // 2. Check everything that needs no new pod.
    let cluster = &connect(connection).await?;
    require_rights(cluster, namespace, &[&RIGHTS[..], &FORWARDING_RIGHTS].concat()).await?;
    let input = TrialInput {
        deployment,
        reference: &template.workload_ref(deployment.name()),
        rendered: &rendered,
        live: &read_live(cluster, deployment, &rendered).await?,
        id: &Uuid::new_v4().to_string()[..8],
    };
    let refusal = |why: String| usage(format!("cannot start a second version: {why}"));
    let agent = input.agent().map_err(refusal)?;
    let no_app = format!("the tests compare with the running app; check the namespace and {}", connection.describe());
    let running = AppPod::find(cluster, &agent).await.map_err(|failure| failure.hint(&no_app))?;
    let access =
        TrialAccess { running: &running.object, secrets: &args.allow_secret, service_accounts: &args.allow_account };
    let plan = &input.plan(access).map_err(refusal)?;
    let rules = Vec::from_iter(tests.metrics.iter().flat_map(|it| &it.cases).filter_map(|case| case.rule.clone()));
    for note in prompt_notes(cluster, &running.object, deployment, &rendered, &rules).await {
        print_note(&format!("note: {note}"));
    }
    let secrets = EvalSecrets { variable: &|name| std::env::var(name).ok(), cluster: Some(cluster) };
    let suite = Suite::prepare(args, tests, args.stable_prompt(here)?, &secrets).await?;
    confirm(args, plan, connection)?;

    // 3. Test the pod. The app's pods can be replaced while it starts.
    let pod = TrialPod { cluster, plan };
    with_pod(&pod, async {
        let candidate = pod.started().await?;
        let stable = AppPod::find(cluster, &plan.agent).await?;
        print_note(&format!("testing pod {} (agent) against pod {} (baseline)", candidate.name, stable.name));
        let mut report = suite.run(&candidate.server.into(), Some(&stable.server.into())).await?;
        report.tested = format!("pod {} against pod {}", candidate.name, stable.name);
        report.with_differences().print(args.output, args.report.as_deref())
    })
    .await
}

/// Says which changes from the prompt of a running `pod` have no test with one of the `rules`.
async fn prompt_notes(
    cluster: &ApiServer,
    pod: &Object,
    deployment: &Object,
    rendered: &[Arc<Object>],
    rules: &[String],
) -> Vec<String> {
    let mut running = deployment.clone();
    running.set(&["spec", "template", "spec"], pod.spec().clone());
    let mut live = Vec::new();
    let mut new = rendered.to_vec();
    let mut keys = BTreeSet::from_iter(config_maps_of(&running));
    keys.extend(config_maps_of(deployment));
    for key in keys {
        // A missing part of a prompt would look like a change.
        let Ok(found) = cluster.get(&key).await else { return Vec::new() };
        if !rendered.iter().any(|object| object.is_named_by(&key)) {
            new.extend(found.clone());
        }
        live.extend(found);
    }
    let texts = |owner, objects| Vec::from_iter(prompts_of(owner, objects).texts.into_iter().map(|(_, text)| text));
    let before = texts(&running, &live);
    if before.is_empty() && !rules.is_empty() {
        return vec!["found no prompt in the running app, so a new rule without a test goes unnoticed".to_owned()];
    }
    let mut notes = untested_changes(&before, &texts(deployment, &new), rules);
    if !notes.is_empty() {
        notes.push("once an intended change is promoted, run `serin init` with a judge to update the tests".to_owned());
    }
    notes
}

/// Creates the pod, runs `work`, and deletes the pod, also after a signal.
async fn with_pod(
    pod: &TrialPod<'_>,
    work: impl Future<Output = Result<ExitStatus, Failure>>,
) -> Result<ExitStatus, Failure> {
    pod.delete_expired().await.map_err(cluster_failure)?;
    let mut signals = StopSignals::listen()?;
    let mut hangup = signal(SignalKind::hangup()).map_err(Failure::internal)?;
    let interrupted =
        |name: &str| Err(Failure::message(ExitStatus::Unavailable, format!("stopped by {name}, without a result")));
    // No signal cancels a write, because its object could then appear after the cleanup.
    let result = match pod.create().await {
        Err(error) => Err(cluster_failure(error)),
        Ok(()) => tokio::select! {
            result = work => result,
            name = signals.next() => interrupted(name),
            _ = hangup.recv() => interrupted("SIGHUP"),
        },
    };
    let key = pod.plan.pod.key();
    match pod.delete().await {
        Ok(false) => {}
        Ok(true) => {
            print_note(&format!("deleted pod {}; waiting until it has stopped (Ctrl-C skips this)", key.name));
            tokio::select! {
                () = pod.terminated() => {}
                _ = signals.next() => {}
            }
        }
        Err(error) => print_note(&format!(
            "warning: the cleanup failed: {error}; run `kubectl delete pod {} -n {}`",
            key.name, key.namespace
        )),
    }
    result
}

/// The Deployment that `--arg agent` names, or else that of an agent with this template.
fn choose_deployment<'a>(rendered: &'a [Arc<Object>], template: &LocalTemplate) -> Result<&'a Object, Failure> {
    let names = template.agent_names();
    let all = Vec::from_iter(rendered.iter().map(AsRef::as_ref).filter(|object| object.is_of(&Kind::DEPLOYMENT)));
    let matching =
        Vec::from_iter(all.iter().filter(|deployment| names.is_empty() || names.contains(deployment.name())));
    let found = some_of(all.iter().map(|deployment| deployment.name()));
    match matching[..] {
        [only] => Ok(only),
        [] if all.is_empty() => Err(not_found("the rendered manifests have no Deployment")),
        [] => {
            Err(not_found(format!("the tests are for {}, but the rendered Deployments are: {found}", some_of(&names)))
                .hint("check the release name, or choose one with --arg agent=NAME"))
        }
        _ => Err(usage(format!("there is more than one Deployment: {found}")).hint("choose one with --arg agent=NAME")),
    }
}

async fn read_live(cluster: &ApiServer, deployment: &Object, rendered: &[Arc<Object>]) -> Result<Neighbours, Failure> {
    let namespace = Some(deployment.namespace());
    let objects = cluster.list(&Kind::SERVICE, namespace).await.map_err(cluster_failure)?;
    let mut live = Neighbours { objects, ..Neighbours::default() };
    for kind in watched_neighbours().filter(|kind| kind.kind == "TargetGroupBinding") {
        // Without the list, Serin cannot promise that no user reaches the pod.
        live.objects.extend(if_served(cluster.list(&kind, namespace).await).map_err(cluster_failure)?);
    }
    for key in used_by_pods(deployment) {
        if is_claim(&key) {
            live.objects.extend(cluster.get(&key).await.map_err(cluster_failure)?);
        } else if key.kind == Kind::SECRET && rendered.iter().any(|object| object.is_named_by(&key)) {
            add_listed(&mut live, Kind::SECRET, cluster.get(&key).await.map(Vec::from_iter));
        }
    }
    Ok(live)
}

fn confirm(args: &EvalArgs, plan: &TrialPlan, connection: &Connection) -> Result<(), Failure> {
    print_note(&format!(
        "This starts one pod of {} in {}. No Service sends it requests.\n\
         It gets the app's Secrets and permissions, and may run migrations or pull jobs.\n\
         The test messages also go to a running pod of the app.",
        plan.agent.agent_key(),
        connection.describe()
    ));
    for warning in &plan.warnings {
        print_note(&format!("warning: {warning}"));
    }
    if args.yes {
        return Ok(());
    }
    // Stdin can have the manifests.
    let terminal = if io::stderr().is_terminal() { File::open("/dev/tty").ok() } else { None };
    let terminal = terminal.ok_or_else(|| usage("cannot ask for confirmation without a terminal").hint("add --yes"))?;
    if is_confirmed_on(BufReader::new(terminal), "Continue?")? {
        Ok(())
    } else {
        Err(usage("not confirmed, so nothing was started"))
    }
}
