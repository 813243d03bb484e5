//! `serin init --follow`: writes an agent for a Deployment that another tool keeps applying.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;

use serde_json::{Value, json};

use super::choice::{choose_deployment, choose_service};
use super::layout::{OWN_DIRECTORY, below};
use super::plan::{
    SCALED_PODS, VALUES_FILE, agent_files, first_share, first_values, helm_arguments, install_steps, notes,
};
use super::quality_gate::QualityGateArgs;
use super::revert_paths::TeamRepository;
use super::{InitArgs, check_source, note_gaps, plain_objects, read_values, refuse_existing, with_origin, write_new};
use crate::api::deploy_tool::DeployTool;
use crate::api::names::WORKLOAD_LABEL;
use crate::api::workload::{AUTOSCALER_KINDS, account_of, binding_kind, bypass_warning, single_node_warning};
use crate::cli::common::connect::{cluster_failure, connect, connection, with_cluster_timeout};
use crate::cli::common::exit::{ExitStatus, Failure};
use crate::cli::common::output::{print_note, print_result, to_yaml};
use crate::cli::common::rendered::read_rendered;
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::common::source::is_same_repository;
use crate::cluster::ClusterReader;
use crate::decision::edit::edit_document;
use crate::ids::{AgentKey, TreePath};
use crate::manifest::rules::Rules;
use crate::manifest::workload::DeploymentLinks;
use crate::manifest::workload::followed::{join, serves_pods_of, used_by_pods};
use crate::object::{Kind, Object, ObjectKey};
use crate::settings::{Environment, GivenSettings};

pub(super) fn run(
    args: &InitArgs,
    team: &TeamRepository<'_>,
    given: &GivenSettings,
    environment: &Environment,
) -> Result<ExitStatus, Failure> {
    // 1. Find the Deployment, and check that Serin can follow it.
    let here = &environment.current_dir;
    let all = match &args.rendered {
        Some(file) => read_rendered(here, file, &args.namespace)?,
        None => read_live(&args.namespace, &args.quality_gate, given, environment)
            .map_err(|failure| failure.hint("without a cluster, pass the manifests with --rendered"))?,
    };
    let mut objects = Vec::from_iter(all.iter().map(AsRef::as_ref).filter(|it| it.label(WORKLOAD_LABEL).is_none()));
    let workloads = Vec::from_iter(objects.iter().copied().filter(|it| it.kind().group == "apps"));
    let deployment = choose_deployment(&workloads, &[], args)?;
    objects.retain(|it| it.namespace() == deployment.namespace());
    let (links, agent) = (DeploymentLinks::among(&objects), deployment.agent_key());
    let (service, port) = choose_service(&agent.name, &links, args)?;
    let mut manifest = Object::bare(&ObjectKey::agent(&agent));
    manifest.set(
        &["spec", "workloadRef"],
        json!({"kind": "Deployment", "name": agent.name, "service": service, "port": port, "follow": {}}),
    );
    let accounts = Vec::from_iter(account_of(&deployment.spec()["template"]).map(str::to_owned));
    let rules = Rules { service_accounts: accounts.clone(), ..Rules::default() };
    join(&manifest, deployment, &all, &rules).map_err(|why| Failure::message(ExitStatus::Findings, why))?;

    // 2. Find its files and its scale.
    let keys = DeployTool::of(deployment).map(DeployTool::into_keys).unwrap_or_default();
    let paths = team.revert_paths(deployment, all.iter().map(AsRef::as_ref).find(|it| keys.contains(&it.key())));
    let autoscaler = AUTOSCALER_KINDS.into_iter().rev().find_map(|kind| links.linked_to(&agent.name, kind).next());
    let (runtime, pods) = scale_of(deployment, autoscaler);
    manifest.merge(&json!({"spec": {"workloadRef": {"follow": {"revertPaths": paths}}, "runtime": runtime}}));
    manifest.remove_nulls();

    // 3. Write the agent, and add it to Serin's values.
    let own_values = Some(team.root.join(VALUES_FILE)).filter(|file| file.exists());
    let installed = args
        .extend
        .as_ref()
        .map(|file| here.join(file))
        .or(own_values.clone())
        .map(|file| read_values(&file))
        .transpose()?;
    let mut values = installed.clone().unwrap_or_else(|| first_values(&[]));
    let new = with_origin(
        team.root,
        json!({"defaultNamespace": agent.namespace, "serviceAccounts": accounts, "revertPaths": paths}),
    );
    let (source, has_source) = add_source(&mut values, &new, &agent);
    let (directory, name) =
        (below(source["path"].as_str().unwrap_or_default(), &agent.namespace), format!("{}.yaml", agent.name));
    let file = below(&directory, &name);
    refuse_existing(team.root, [&file])?;
    let mut known = plain_objects(team.yaml, &agent.namespace);
    known.retain(|it| it.is_of(&Kind::PROVIDER));
    let quality_gate = args.quality_gate.discover(&agent, deployment, &[known, all.clone()].concat())?;
    let part = |field: &str| {
        to_yaml(&json!({field: manifest.spec()[field]})).map(|text| text.trim_end().replace('\n', "\n  "))
    };
    let workload = format!("{}\n  {}", part("workloadRef")?, part("runtime")?);
    let files = agent_files(&name, deployment, &workload, first_share(pods.max(2)), &quality_gate);
    let mut files = Vec::from_iter(files.into_iter().map(|(name, text)| (below(&directory, &name), text)));
    files.extend(
        own_values
            .is_none()
            .then_some((VALUES_FILE.to_owned(), format!("# Serin's Helm values.\n{}", to_yaml(&values)?))),
    );
    let failure = |why: String| Failure::message(ExitStatus::Internal, format!("cannot update {VALUES_FILE}: {why}"));
    let edit = |file| {
        let text = fs::read(file).map_err(|error| failure(error.to_string()))?;
        edit_document(&TreePath::new(VALUES_FILE), &text, 0, |old| *old = values)
            .map_err(|why| failure(why.to_string()))
    };
    let edited = own_values.as_ref().map(edit).transpose()?;
    write_new(team.root, &files)?;
    if let Some((path, text)) = own_values.zip(edited) {
        fs::write(path, text).map_err(|error| failure(error.to_string()))?;
        print_note(&format!("updated {VALUES_FILE}"));
    }

    findings(deployment, &all, autoscaler, &paths).iter().for_each(|note| print_note(&format!("note: {note}")));
    note_gaps(team.root, &directory, &agent)?;
    let status = check_source(team.root, source["name"].as_str().map(str::to_owned), environment)?;
    let zero = how_to_scale_down(&team.replica_keys(deployment, &paths), autoscaler);
    let push = format!(
        "Adapt the protocol and the tests in {file} to your agent. Commit the new files, and push.\n   \
         Only Serin may apply that directory."
    );
    // A running source would refuse the agent until it has the new values.
    let [first, second] = match has_source {
        true => [
            format!(
                "Allow the new agent. Serin refuses it until its pod has the values, about a minute later:\n     \
                 helm upgrade {}",
                helm_arguments()
            ),
            push,
        ],
        false => [push, install_steps(installed.is_some())],
    };
    print_result(&format!(
        "\nNext, in the root of the repository:\n1. {first}\n2. {second}\n\
         3. Wait until Serin's pods serve beside yours. Continue only if this succeeds:\n     \
            serin wait --timeout 10m\n\
         4. {zero}\n   Push and deploy that. The agent is guarded when it is Healthy:\n     serin status {agent}\n"
    ))?;
    Ok(status)
}

/// The objects of a namespace that concern its Deployments, and those of the tools that apply them.
pub(super) fn read_live(
    namespace: &str,
    quality_gate: &QualityGateArgs,
    given: &GivenSettings,
    environment: &Environment,
) -> Result<Vec<Arc<Object>>, Failure> {
    let runtime = single_thread_runtime()?;
    runtime.block_on(with_cluster_timeout(async {
        let cluster = connect(&connection(given, environment)).await?;
        let mut objects = cluster.list(&Kind::DEPLOYMENT, Some(namespace)).await.map_err(cluster_failure)?;
        let releases =
            BTreeSet::from_iter(objects.iter().filter_map(|it| DeployTool::of(it)).flat_map(DeployTool::into_keys));
        objects.extend(cluster.list(&Kind::SERVICE, Some(namespace)).await.map_err(cluster_failure)?);
        // The others may not be installed, or not readable for this user.
        for kind in
            AUTOSCALER_KINDS.iter().chain([&Kind::from_api_version("v1", "PersistentVolumeClaim"), &binding_kind()])
        {
            objects.extend(cluster.list(kind, Some(namespace)).await.unwrap_or_default());
        }
        if quality_gate.searches_prompt() {
            objects.extend(cluster.list(&Kind::CONFIG_MAP, Some(namespace)).await.unwrap_or_default());
        }
        for key in releases {
            objects.extend(cluster.get(&key).await.unwrap_or_default());
        }
        Ok(objects)
    }))
}

/// `spec.runtime`, and the number of pods that the steps assume. KEDA's triggers can be secret.
fn scale_of(deployment: &Object, autoscaler: Option<&Object>) -> (Value, u32) {
    let Some(hpa) = autoscaler.filter(|it| it.is_of(&Kind::HORIZONTAL_POD_AUTOSCALER)).map(Object::spec) else {
        let pods = deployment.integer("/spec/replicas").and_then(|it| u32::try_from(it).ok()).unwrap_or(1).max(1);
        return (json!({"replicas": pods}), pods);
    };
    let target = |name: &str| {
        let mut resources = hpa["metrics"].as_array()?.iter().map(|metric| &metric["resource"]);
        Some(&resources.find(|it| it["name"] == name)?["target"]["averageUtilization"])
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

/// Lets a source of plain manifests in the `values` allow what the `new` one needs, or adds one.
/// Returns that source, and whether it existed.
fn add_source(values: &mut Value, new: &Value, agent: &AgentKey) -> (Value, bool) {
    let mut sources = values["settings"]["sources"].as_array().cloned().unwrap_or_default();
    let is_here = |it: &Value| {
        it["repo"].as_str().zip(new["repo"].as_str()).is_some_and(|(one, other)| is_same_repository(one, other))
    };
    let existing = sources.iter().position(|it| is_here(it) && it["build"].is_null());
    let index = existing.unwrap_or_else(|| {
        let free = |field: &str, start: &str| {
            let names = [start.to_owned()].into_iter().chain((2..).map(|number: usize| format!("{start}-{number}")));
            names.into_iter().find(|name| sources.iter().all(|it| it[field] != *name))
        };
        let source = json!({
            "name": free("name", "agents"),
            "path": free("path", OWN_DIRECTORY),
            "repo": new["repo"],
            "branch": new["branch"],
            "defaultNamespace": new["defaultNamespace"],
        });
        sources.push(source);
        sources.len() - 1
    });
    for field in ["serviceAccounts", "revertPaths"] {
        new[field].as_array().into_iter().flatten().for_each(|item| add_item(&mut sources[index][field], item));
    }
    // Without such a list, all namespaces are allowed.
    for list in [sources[index].get_mut("namespaces"), values.pointer_mut("/settings/kubernetes/namespaces")]
        .into_iter()
        .flatten()
    {
        add_item(list, &json!(agent.namespace));
    }
    values["settings"]["sources"] = sources.into();
    (values["settings"]["sources"][index].clone(), existing.is_some())
}

fn add_item(list: &mut Value, item: &Value) {
    let mut items = match list.take() {
        Value::Array(items) => items,
        Value::Null => Vec::new(),
        one => vec![one],
    };
    if !items.contains(item) {
        items.push(item.clone());
    }
    *list = items.into();
}

fn findings(
    deployment: &Object,
    objects: &[Arc<Object>],
    autoscaler: Option<&Object>,
    paths: &BTreeSet<String>,
) -> Vec<String> {
    let tool = DeployTool::of(deployment).map_or("your tool", |tool| tool.name());
    let mut found = vec![format!("{tool} keeps applying {}", deployment.key())];
    found.push(match Vec::from_iter(paths.iter().map(String::as_str)).join(", ").as_str() {
        "" => format!(
            "no file of the app found, so failures are not reverted; \
             fill `revertPaths` in the agent and in {VALUES_FILE}"
        ),
        paths => format!(
            "a rollback may restore {paths}; \
             to add files, or to exclude those of other environments, see \"Add an app\" in docs/guides/follow.md"
        ),
    });
    found.extend(autoscaler.map(|it| match it.is_of(&Kind::SCALED_OBJECT) {
        true => format!("copy the limits and triggers of {} to `runtime.autoscaling`", it.key()),
        false => format!(
            "`runtime.autoscaling` has the limits and the utilization targets of {}, and no other metric or behavior",
            it.key()
        ),
    }));
    let used = used_by_pods(deployment);
    found.extend(objects.iter().filter(|it| used.contains(&it.key())).filter_map(|claim| single_node_warning(claim)));
    found.extend(
        objects.iter().filter(|it| serves_pods_of(it, deployment)).filter_map(|it| bypass_warning(it, objects)),
    );
    found.extend(notes(&Value::Null, deployment, &BTreeSet::new()));
    found
}

fn how_to_scale_down(keys: &[String], autoscaler: Option<&Object>) -> String {
    let keys = match keys.len() {
        1..=3 => keys.join(" or "),
        _ => "the replicas of the Deployment (in most charts, `replicaCount`)".to_owned(),
    };
    let autoscaler =
        autoscaler.map(|it| format!(", and remove {} (in most charts, `autoscaling.enabled: false`)", it.key()));
    format!("Set {keys} to 0{}.", autoscaler.unwrap_or_default())
}
