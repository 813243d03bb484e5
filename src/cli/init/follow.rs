//! `serin init --follow`: plans an agent for a Deployment that another tool keeps applying.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal as _};
use std::sync::Arc;

use serde_json::{Value, json};

use super::InitArgs;
use super::choice::{choose_deployment, choose_paths, choose_service};
use super::plan::{InitPlan, PlannedCheck};
use super::quality_gate::{AgentTests, RunningApp, TestSubject};
use super::surroundings::{
    is_serin_absent, read_all_releases, read_live, source_of_clone, tool_namespaces, with_mesh_of_repository,
};
use super::{rerun, to_in_place};
use crate::cli::common::connect::connection;
use crate::cli::common::exit::{ExitStatus, Failure, usage};
use crate::cli::common::output::{print_note, to_yaml};
use crate::cli::common::rendered::read_rendered;
use crate::setup::advice::{helm_arguments, install_steps, pre_stop_note, two_version_notes};
use crate::setup::agent::{RolloutPace, SCALED_PODS, agent_files, first_share};
use crate::setup::environments::DeployedApp;
use crate::setup::files::{PlannedFile, file_with, in_directory, kinds_in, objects_mentioning, refuse_existing};
use crate::setup::istio::IngressSetup;
use crate::setup::layout::{OWN_DIRECTORY, below, files_in};
use crate::setup::policies::bypass_policies;
use crate::setup::replica_key::ReplicaKey;
use crate::setup::repository::{TeamRepository, image_of};
use crate::setup::revert_paths::ProposedPaths;
use crate::setup::source::{FIRST_SOURCE, NewSource};
use crate::setup::values::{ListedSource, SerinValues, SourceNeeds, TokenAccess, VALUES_FILE};
use crate::setup::{SetupError, in_place};
use serin_api::deploy_tool::DeployTool;
use serin_api::names::{REVISION_ANNOTATION, WORKLOAD_LABEL};
use serin_api::neighbours::TestTraffic;
use serin_api::siblings::workload_name;
use serin_api::workload::{
    AUTOSCALER_KINDS, FOLLOWED_ACCOUNTS, RolloutMode, STATEFUL_SET, account_of, floating_tags, service_key,
    stable_name, unpinnable_images,
};
use serin_base::ids::AgentKey;
use serin_base::object::{ImageRef, Kind, Object, ObjectKey};
use serin_base::text::{names_data_store, some_of};
use serin_controller::settings::{Environment, GivenSettings};
use serin_manifest::rules::Rules;
use serin_manifest::workload::DeploymentLinks;
use serin_manifest::workload::followed::{check_canaries, join, serves_pods_of};

const NO_SPLIT: &str = "warning: the app keeps conversations on the server and has one replica, so splitting traffic \
                        between two pods can lose them; the steps have no split, but each release replaces the pod \
                        twice, so keep conversations in a database";

pub(super) fn plan(
    args: &InitArgs,
    team: &TeamRepository<'_>,
    given: &GivenSettings,
    environment: &Environment,
) -> Result<InitPlan, Failure> {
    // 1. Find the Deployment, and check that Serin can follow it.
    let here = &environment.current_dir;
    let neighbours = match &args.rendered {
        Some(file) => with_mesh_of_repository(read_rendered(here, file, &args.namespace)?, team.yaml),
        None => read_live(&args.namespace, given, environment)
            .map_err(|failure| failure.hint("without a cluster, pass the manifests with --rendered"))?,
    };
    let app = FoundApp::find(args, team, &neighbours.objects)?;
    let agent = app.deployment.agent_key();

    // 2. Find its source in Serin's values, or add one.
    let own_values = team.root.join(VALUES_FILE);
    let has_own_values = own_values.exists();
    let installed = match &args.extend {
        Some(file) => Some(here.join(file)),
        None if has_own_values => Some(own_values),
        None => None,
    };
    let mut values = SerinValues::read_or_new(installed.as_deref())?;
    let origin = source_of_clone(team.root, &agent.namespace);
    let existing = values.plain_source_in(&origin.repo);
    // The values can be left from a trial with `serin eval`.
    let is_absent = installed.is_some() && args.rendered.is_none() && is_serin_absent(given, environment);
    let installation = if is_absent {
        Installed::No
    } else if existing.is_some() {
        Installed::WithSource
    } else if installed.is_some() {
        Installed::WithoutSource
    } else {
        Installed::No
    };
    let source = match existing {
        Some(source) => source,
        None => values.add_source(NewSource {
            name: values.free_name(FIRST_SOURCE),
            path: values.free_path(OWN_DIRECTORY, &origin),
            service_accounts: if args.in_place { Vec::new() } else { vec![FOLLOWED_ACCOUNTS.to_owned()] },
            ..origin
        })?,
    };
    if args.read_only {
        make_read_only(&mut values, &source, installation)?;
    }
    let access = values.access_of(&source);

    // 3. Generate the agent. A judge costs money, so refuse a second run before it is asked.
    let directory = below(&source.path, &agent.namespace);
    let name = format!("{}.yaml", agent.name);
    let file = below(&directory, &name);
    let mut known = objects_mentioning(team.yaml, &Kind::PROVIDER.group, &agent.namespace);
    known.retain(|object| object.is_of(&Kind::PROVIDER));
    known.extend_from_slice(&neighbours.objects);
    let uses_cluster = args.rendered.is_none() || args.quality_gate.yes;
    let running = uses_cluster.then(|| RunningApp { connection: connection(given, environment), agent: &app.joined });
    let subject = TestSubject { agent: &agent, owner: app.deployment, objects: &known, app: running.as_ref() };
    // Another source can have an agent with the same name.
    let of_source = files_in(team.yaml, &source.path);
    if rerun::is_rerun(args, &of_source, &agent)? {
        // The followed Deployment can have a rejected prompt.
        let stable = ObjectKey::new(Kind::DEPLOYMENT, &agent.namespace, stable_name(&app.manifest));
        let owner = known.iter().find(|object| object.key() == stable).map_or(app.deployment, AsRef::as_ref);
        return rerun::plan(&TestSubject { owner, ..subject }, args, &of_source);
    }
    if args.in_place && is_absent && has_own_values && to_in_place::is_canary_agent(&of_source, &agent)? {
        let next_steps = steps_in_place(app.deployment, &file, installation, access);
        return to_in_place::plan(team.root, &of_source, agent, values, source, next_steps);
    }
    if args.in_place && to_in_place::is_canary_agent(&of_source, &agent)? {
        let why = format!("agent \"{agent}\" already exists with canaries, so nothing was written");
        return Err(Failure::from(SetupError::Refused { why, hint: to_in_place::BY_HAND }));
    }
    refuse_existing(team.root, [&file])?;
    let quality_gate = args.quality_gate.discover(&subject, AgentTests::None)?;
    let ingress = if args.in_place {
        IngressSetup::default()
    } else {
        IngressSetup::find(&service_key(&app.joined), &neighbours.objects, &values)
    };
    // An app with several replicas must already share its conversations between pods.
    let must_not_split = app.pods == 1 && quality_gate.keeps_conversations;
    let pace = if args.in_place {
        RolloutPace::InPlace
    } else {
        RolloutPace::Canary {
            share: if must_not_split { None } else { first_share(app.pods.max(2)) },
            is_isolated: neighbours.check(&app.joined, TestTraffic::None).gate_bypass.is_none(),
            may_register_pods: args.rendered.is_some() || neighbours.may_register_pods(),
        }
    };
    let manifests = agent_files(&name, app.deployment, &app.workload()?, pace, &quality_gate.gate, &ingress);

    // 4. Let the source apply it.
    let mut needs = app.needs(&manifests);
    let allows_any_account = values.allows_followed_accounts(&source);
    if allows_any_account {
        needs.service_accounts.clear();
    }
    values.allow(&source, &needs);
    values.add_tool_namespaces(&source, &tool_namespaces(app.deployment, &neighbours.objects));
    if app.deployment.is_of(&STATEFUL_SET) {
        values.allow_stateful_sets();
    }
    if !args.in_place {
        values.allow_workloads();
    } else if installed.is_none() {
        values.deny_workloads();
    }
    let mut notes = findings(app.deployment, &app.paths, access);
    if !args.in_place {
        notes.extend(canary_findings(app.deployment, app.autoscaler));
    }
    if !args.in_place && !allows_any_account {
        notes.push(format!(
            "Serin refuses a release with another ServiceAccount, and no pod can start if that release deletes the old one; \
             to allow it, add {FOLLOWED_ACCOUNTS} to `serviceAccounts` in {VALUES_FILE}"
        ));
    }
    if must_not_split && !args.in_place {
        notes.push(NO_SPLIT.to_owned());
    }
    if !app.unconfirmed_paths.is_empty() {
        notes.push(format!(
            "does your tool deploy the app from {}? Serin could not confirm that; \
             add the right files to `revertPaths` in the agent, and add it to the source in {VALUES_FILE}",
            some_of(&app.unconfirmed_paths)
        ));
    }
    if let Some(tag) = team.missing_tag(app.deployment, &app.paths).filter(|_| !app.paths.is_empty()) {
        notes.push(format!(
            "no file in `revertPaths` has the live image tag {tag:?}, so a rollback may not revert a new image; \
             add the file that sets it"
        ));
    }
    let notes_of_mode = if args.in_place { in_place::notes } else { two_version_notes };
    notes.extend(notes_of_mode(app.deployment, &neighbours.objects));
    let mut rules = Rules::default();
    let isolation = neighbours.check(&app.joined, rules.test_traffic()).isolation;
    notes.extend(bypass_policies(app.deployment, &neighbours.objects, isolation, &mut values));
    rules.forwards_ports = values.forwards_ports();
    if !args.in_place {
        notes.extend(neighbours.check(&app.joined, rules.test_traffic()).warnings);
    }
    notes.extend(ingress.notes);
    notes.extend(values.plain_http_note(&source));
    notes.extend(quality_gate.gate.guess_note());
    if args.in_place && quality_gate.gate.questions.is_some() {
        notes.push(in_place::UNGRADED_QUESTIONS.to_owned());
    }
    if access == TokenAccess::ReadOnly && !args.in_place {
        notes.push(format!(
            "with a read-only token, Serin rolls back the traffic, and you revert the commit; for automatic reverts, \
             give the token write access, remove `decisions` and `statusBranch` from {VALUES_FILE}, and upgrade Serin"
        ));
    }
    if values.refuses_follow_role() {
        notes.push(format!(
            "following needs the permissions of the role serin-follow; set `rbac.follow: true` in {VALUES_FILE}"
        ));
    }
    let mut new_files = in_directory(&directory, manifests);
    let mut edited_files = Vec::new();
    if has_own_values {
        edited_files.push(values.into_edited_file(team.root)?);
    } else {
        new_files.push(values.into_new_file("# Serin's Helm values.\n")?);
    }

    let next_steps = if args.in_place {
        steps_in_place(app.deployment, &file, installation, access)
    } else {
        let releases =
            if args.rendered.is_none() { read_all_releases(app.deployment, given, environment) } else { Vec::new() };
        let deployed = DeployedApp { deployment: app.deployment, live: &neighbours.objects, releases: &releases };
        let key = team.replica_key(&deployed, &app.paths, &app.unconfirmed_paths);
        if key.is_none() {
            notes.extend(team.chart_failures(app.deployment, &(&app.paths | &app.unconfirmed_paths)));
        }
        let scale_down = how_to_scale_down(key, team.has_fixed_replicas(&app.paths), app.deployment, app.autoscaler);
        ingress.first_step
            + &next_steps(&agent, &file, installation, access, &scale_down)
            + &verdict_step(app.deployment)
            + &trial_step(&agent, &file)
    };
    let check = PlannedCheck::Source { name: source.name };
    Ok(InitPlan { agent, directory, new_files, edited_files, notes, check, next_steps, trial: quality_gate.trial })
}

/// A Deployment that Serin can follow, with its files and its scale.
struct FoundApp<'a> {
    deployment: &'a Object,
    autoscaler: Option<&'a Object>,
    /// An AgentRuntime with `workloadRef` and `runtime`.
    manifest: Object,
    /// The agent with the template of the Deployment.
    joined: Object,
    /// How many pods the steps assume.
    pods: u32,
    /// The ServiceAccount of the pods, if they use one.
    accounts: Vec<String>,
    /// `revertPaths`.
    paths: BTreeSet<String>,
    unconfirmed_paths: BTreeSet<String>,
}

impl<'a> FoundApp<'a> {
    fn find(args: &InitArgs, team: &TeamRepository<'_>, all: &'a [Arc<Object>]) -> Result<Self, Failure> {
        let mut objects =
            Vec::from_iter(all.iter().map(AsRef::as_ref).filter(|object| object.label(WORKLOAD_LABEL).is_none()));
        let mut workloads = Vec::from_iter(objects.iter().copied().filter(|object| object.kind().group == "apps"));
        if args.rendered.is_none() {
            // A database in the namespace must not make the choice ambiguous.
            workloads.retain(|object| {
                object.is_of(&Kind::DEPLOYMENT)
                    || object.is_of(&STATEFUL_SET) && !names_data_store(ImageRef::parse(&image_of(object)).name)
            });
        }
        let deployment = choose_deployment(&workloads, &[], args)?;
        objects.retain(|object| object.namespace() == deployment.namespace());
        let links = DeploymentLinks::among(&objects);
        let agent = deployment.agent_key();
        let services = objects.iter().copied().filter(|object| serves_pods_of(object, deployment));
        let (service, port) = choose_service(&agent.name, services.collect(), args)?;
        let follow = if args.in_place { json!({"inPlace": true}) } else { json!({}) };
        let mut manifest = Object::bare(&ObjectKey::agent(&agent));
        manifest.set(
            &["spec", "workloadRef"],
            json!({"kind": deployment.kind().kind, "name": agent.name, "service": service, "port": port, "follow": follow}),
        );
        // In place, Serin creates no pod that could use the ServiceAccount.
        let account = if args.in_place { None } else { account_of(&deployment.spec()["template"]) };
        let accounts = Vec::from_iter(account.map(str::to_owned));
        let rules = Rules { service_accounts: accounts.clone(), ..Rules::default() };
        if !args.in_place {
            check_canaries(deployment, all, &rules)
                .map_err(|why| Failure::message(ExitStatus::Findings, why).hint(in_place::OFFER))?;
        }
        let joined =
            join(&manifest, deployment, all, &rules).map_err(|why| Failure::message(ExitStatus::Findings, why))?;

        // A second run leaves the paths as they are.
        let is_known = !matches!(file_with(team.yaml, &ObjectKey::agent(&agent)), Ok(None));
        let proposed = team.revert_paths(deployment, all);
        let ProposedPaths { confirmed: paths, unconfirmed: unconfirmed_paths } =
            if is_known { proposed } else { ask_about(proposed)? };
        let autoscaler = AUTOSCALER_KINDS.into_iter().rev().find_map(|kind| links.linked_to(&agent.name, kind).next());
        let (runtime, pods) = scale_of(deployment, autoscaler);
        let runtime = if args.in_place { Value::Null } else { runtime };
        manifest.merge(&json!({"spec": {"workloadRef": {"follow": {"revertPaths": paths}}, "runtime": runtime}}));
        manifest.remove_nulls();
        Ok(Self { deployment, autoscaler, manifest, joined, pods, accounts, paths, unconfirmed_paths })
    }

    /// The first lines of the agent's spec.
    fn workload(&self) -> Result<String, Failure> {
        let part = |field: &str| {
            to_yaml(&json!({field: self.manifest.spec()[field]})).map(|text| text.trim_end().replace('\n', "\n  "))
        };
        if !RolloutMode::of(&self.manifest).runs_pods() {
            return part("workloadRef");
        }
        Ok(format!("{}\n  {}", part("workloadRef")?, part("runtime")?))
    }

    fn needs(&self, generated: &[PlannedFile]) -> SourceNeeds {
        SourceNeeds {
            namespaces: BTreeSet::from([self.deployment.namespace().to_owned()]),
            kinds: kinds_in(generated),
            service_accounts: self.accounts.clone(),
            revert_paths: self.paths.clone(),
        }
    }
}

/// On a terminal, lets the user decide about the unconfirmed paths.
fn ask_about(mut paths: ProposedPaths) -> Result<ProposedPaths, Failure> {
    if io::stdin().is_terminal() {
        if !paths.confirmed.is_empty() && !paths.unconfirmed.is_empty() {
            print_note(&format!("found the app in {}", some_of(&paths.confirmed)));
        }
        let unconfirmed = Vec::from_iter(std::mem::take(&mut paths.unconfirmed));
        paths.confirmed.extend(choose_paths(unconfirmed)?);
    }
    Ok(paths)
}

/// Whether Serin is installed, and has a source for the new agent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Installed {
    No,
    WithoutSource,
    WithSource,
}

/// Refuses to take the reverts or the status branch from other agents.
fn make_read_only(values: &mut SerinValues, source: &ListedSource, installed: Installed) -> Result<(), Failure> {
    let affects_others = match installed {
        Installed::No => false,
        Installed::WithoutSource => values.has_status_branch(),
        Installed::WithSource => values.access_of(source) == TokenAccess::Write,
    };
    if affects_others {
        let why = format!("{VALUES_FILE} allows commits, and other agents may need them, so nothing was written");
        let hint = "to stop all commits, add `statusBranch: {enabled: false}` to its settings, \
                    and `decisions: false` to the source";
        return Err(usage(why).hint(hint));
    }
    values.make_read_only(source);
    Ok(())
}

fn trial_step(AgentKey { namespace, name }: &AgentKey, file: &str) -> String {
    format!(
        "\nNext, adapt the tests in {file} to your agent.\n\
         To try them without installing Serin, pipe `helm template` or `kustomize build` to:\n     \
         serin eval {name}-smoke -n {namespace} --rendered -\n"
    )
}

fn first_steps(file: &str, installed: Installed, access: TokenAccess) -> String {
    let push = format!("Commit the new files, and push. Only Serin may apply the directory of {file}.");
    if installed == Installed::WithSource {
        // A running source would refuse the agent until it has the new values.
        format!(
            "1. Allow the new agent. Serin refuses it until its pod has the values, about a minute later, and\n   \
                step 3 can fail until then:\n     \
                helm upgrade {}\n\
             2. {push}",
            helm_arguments()
        )
    } else {
        format!("1. {push}\n2. {}", install_steps(installed != Installed::No, access))
    }
}

fn steps_in_place(workload: &Object, file: &str, installed: Installed, access: TokenAccess) -> String {
    let agent = workload.agent_key();
    let release = match DeployTool::of(workload) {
        Some(DeployTool::Flux(_) | DeployTool::ArgoCd(_)) => "After each push, wait for the verdict:".to_owned(),
        Some(DeployTool::Helm) | None => format!(
            "After each deployment, name its commit, and wait for the verdict:\n     \
             kubectl annotate {} -n {} --overwrite {REVISION_ANNOTATION}=$(git rev-parse HEAD)",
            workload_name(workload).to_lowercase(),
            agent.namespace
        ),
    };
    let pull_requests = match access {
        TokenAccess::ReadOnly => "",
        TokenAccess::Write => "5. For reverts as pull requests, see docs/guides/in-place.md.\n",
    };
    format!(
        "To test each release, in the root of the repository:\n{}\n\
         3. Wait for the first test:\n     \
            serin wait {agent} --in-cluster --timeout 10m\n\
         4. {release}\n     \
            serin wait {agent} --in-cluster --commit HEAD --timeout 10m\n\
         {pull_requests}\n\
         Next, adapt the tests in {file} to your agent. Only their assertions and rubrics find a wrong answer.\n",
        first_steps(file, installed, access)
    )
}

fn next_steps(agent: &AgentKey, file: &str, installed: Installed, access: TokenAccess, scale_down: &str) -> String {
    let first_steps = first_steps(file, installed, access);
    format!(
        "To guard each release, in the root of the repository:\n{first_steps}\n\
         3. Wait until Serin's pods serve beside yours. Continue only if this succeeds:\n     \
            serin wait {agent} --in-cluster --timeout 10m\n\
         4. {scale_down}\n   Push and deploy that. The agent is guarded when it is Healthy:\n     \
            serin status {agent}\n"
    )
}

/// `spec.runtime`, and the number of pods that the steps assume. KEDA's triggers can be secret.
fn scale_of(deployment: &Object, autoscaler: Option<&Object>) -> (Value, u32) {
    let Some(hpa) = autoscaler.filter(|object| object.is_of(&Kind::HORIZONTAL_POD_AUTOSCALER)).map(Object::spec) else {
        let pods = deployment.integer("/spec/replicas").and_then(|count| u32::try_from(count).ok()).unwrap_or(1).max(1);
        return (json!({"replicas": pods}), pods);
    };
    let target = |name: &str| {
        let mut resources = hpa["metrics"].as_array()?.iter().map(|metric| &metric["resource"]);
        Some(&resources.find(|resource| resource["name"] == name)?["target"]["averageUtilization"])
    };
    let autoscaling = json!({
        "enabled": true,
        "minReplicas": hpa["minReplicas"],
        "maxReplicas": hpa["maxReplicas"],
        "targetCPUUtilizationPercentage": target("cpu"),
        "targetMemoryUtilizationPercentage": target("memory"),
    });
    // Stable starts with the pods that the load needs now.
    (json!({"replicas": deployment.spec()["replicas"], "autoscaling": autoscaling}), SCALED_PODS)
}

fn findings(deployment: &Object, paths: &BTreeSet<String>, access: TokenAccess) -> Vec<String> {
    let condition = if access == TokenAccess::ReadOnly { "once you allow reverts, " } else { "" };
    let tool = DeployTool::of(deployment).map_or("your tool", |tool| tool.name());
    let mut found = vec![format!("{tool} keeps applying {}", deployment.key())];
    found.push(match Vec::from_iter(paths.iter().map(String::as_str)).join(", ").as_str() {
        "" => format!(
            "no file of the app found, so failures are not reverted; \
             pass its directory to `serin init`, or fill `revertPaths` in the agent and in {VALUES_FILE}"
        ),
        paths => format!(
            "{condition}a rollback may restore {paths}; \
             to add files, or to exclude those of other environments, see \"Add an app\" in docs/guides/follow.md"
        ),
    });
    found
}

fn canary_findings(deployment: &Object, autoscaler: Option<&Object>) -> Vec<String> {
    let mut found = Vec::from_iter(autoscaler.map(|object| match object.is_of(&Kind::SCALED_OBJECT) {
        true => format!("copy the limits and triggers of {} to `runtime.autoscaling`", object.key()),
        false => format!(
            "`runtime.autoscaling` has the limits and the utilization targets of {}, and no other metric or behavior",
            object.key()
        ),
    }));
    let template = &deployment.spec()["template"];
    found.extend(unpinnable_images(template));
    for tag in floating_tags(template) {
        found.push(format!(
            "each new pod pulls {tag}; it is not guarded against a moved tag until the first restart or release, \
             when Serin pins stable to its digest. New nodes pull that digest, so let your registry keep untagged images. \
             With CRI-O, the digest may fit only one CPU architecture"
        ));
    }
    found.extend(pre_stop_note(deployment));
    found
}

fn how_to_scale_down(
    key: Option<ReplicaKey>,
    is_fixed: bool,
    deployment: &Object,
    autoscaler: Option<&Object>,
) -> String {
    let autoscaler = autoscaler
        .map(|object| format!(", and remove {} (in most charts, `autoscaling.enabled: false`)", object.key()))
        .unwrap_or_default();
    match key {
        Some(key) => key.advice(&autoscaler),
        None if is_fixed => format!(
            "Set the replicas of {} to 0{autoscaler}.\n   \
             No value of the chart does that. Edit its template, or patch the Deployment with a Helm post-renderer.",
            deployment.key()
        ),
        None => format!(
            "Set the replicas of {} to 0{autoscaler}.\n   \
             Serin could not confirm which value does that. Render your change, and check that it scales nothing else.",
            deployment.key()
        ),
    }
}

fn verdict_step(deployment: &Object) -> String {
    let example = match DeployTool::of(deployment) {
        Some(DeployTool::Flux(release)) if release.kind.kind == "Kustomization" => "flux/health-check",
        Some(DeployTool::Flux(_) | DeployTool::Helm) => "helm/verdict.yaml",
        Some(DeployTool::ArgoCd(_)) => "argo-cd/verdict.yaml",
        None => "README.md",
    };
    format!(
        "5. Your tool now reports success before a release is tested, and deploys what depends on it.\n   \
         To make it wait for the verdict, see docs/guides/follow.md and examples/follow/{example}.\n"
    )
}
