//! What must be true when nothing happens any more.

use serde_json::Value;
use serin_api::names::TRACK_LABEL;
use serin_api::{AgentRuntime, Pause, RollbackMode, Step};
use serin_base::ids::BranchName;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::simulated::SimulatedCluster;
use serin_controller::simulation::Simulation;
use serin_engine::ClusterManifest;

use super::desired::{CRASHING, NAMES, SECRET, WRONG};
use super::invariants::{agent, has_crashing_image, manifest, published_state, state, total_replicas};
use super::metrics::answers_well;
use super::people::{is_good, newest_version};
use super::routes::are_restored;

/// Whether an object belongs to the agent with this name.
fn is_of(object: &Object, name: &str) -> bool {
    object.name() == name || object.name().strip_prefix(name).is_some_and(|rest| rest.starts_with('-'))
}

fn check_deleted(cluster: &SimulatedCluster, name: &str) -> Result<(), String> {
    match cluster.all_objects().iter().find(|object| is_of(object, name)) {
        Some(left) => Err(format!("{} is left of an agent that is not in git", left.key())),
        None => Ok(()),
    }
}

/// Compares the cluster and the status branch with the config branch.
pub(super) fn check(simulation: &Simulation) -> Result<(), String> {
    let (cluster, repository, branch) = (&*simulation.cluster, &simulation.repository, &simulation.branch);
    let manifest = repository.tip(branch).and_then(|tip| manifest(repository, &tip));
    let name = manifest.as_ref().map(|manifest| manifest.name().to_owned());
    for deleted in NAMES.into_iter().filter(|known| name.as_deref() != Some(known)) {
        check_deleted(cluster, deleted)?;
    }
    let Some(manifest) = manifest else {
        return if are_restored(cluster) { Ok(()) } else { Err("the routes of the user are not as before".into()) };
    };
    let key = agent(manifest.name());
    let recorded = state(cluster, &key);
    let wanted = ClusterManifest::of(manifest, &recorded).object;
    let live = cluster.live(&ObjectKey::agent(&key)).ok_or("the agent does not exist")?;
    for field in ["promptPackRef", "rollout", "runtime", "podOverrides"] {
        let of = |object: &Object| object.at("/spec").and_then(|spec| spec.get(field)).cloned();
        if of(&wanted) != of(&live) {
            return Err(format!("git says {field} {:?}, the cluster has {:?}", of(&wanted), of(&live)));
        }
    }
    if wanted.at("/spec/framework/image") != live.at("/spec/framework/image") {
        return Err(format!("the cluster has the image {:?}", live.at("/spec/framework/image")));
    }
    let status = repository.tip(&BranchName::new("serin/status/simulation")).map(|tip| repository.files(&tip));
    if status.iter().flatten().any(|(_, text)| String::from_utf8_lossy(text).contains(SECRET)) {
        return Err("the status branch has the value of a variable".into());
    }
    let conditions = live.at("/status/conditions").and_then(Value::as_array).into_iter().flatten();
    if let Some(synced) = conditions.filter(|it| it["type"] == "Synced").find(|it| it["reason"] != "NotPromoted") {
        return Err(format!("the manifest is not applied: {synced}"));
    }
    if published_state(repository, &key) != recorded.without_cluster() {
        return Err("the status branch does not have the state for a new cluster".into());
    }
    let spec = AgentRuntime::read(&wanted).unwrap();
    let version = spec.prompt_pack_ref.version.as_deref().unwrap_or_default();
    if recorded.stable.is_none() && (!is_good(version) || has_crashing_image(&wanted)) {
        // The first deployment has this version, and waits for people.
        return Ok(());
    }
    let message = live.text("/status/rollout/message").unwrap_or_default();
    let pods: Vec<_> = cluster.pods().into_iter().filter(|pod| is_named(&pod.deployment, &key.name)).collect();
    let serving = pods.iter().filter(|pod| pod.is_available).count();
    let total = total_replicas(cluster, &key).unwrap();
    if (serving as u64) < total {
        return Err(format!("{serving} of {total} pods are available at the end: {message}"));
    }
    let rollout = spec.rollout.as_ref().unwrap();
    let candidate = rollout.candidate.as_ref().and_then(|candidate| candidate.prompt_pack_ref.clone());
    let candidate = candidate.and_then(|reference| reference.version).filter(|candidate| candidate != version);
    // An edit of the image alone is tried with the version of stable.
    let edit = wanted.annotation("serin.dev/edit").filter(|edit| !edit.contains("waits"));
    let candidate = candidate.or(edit.map(|_| version.to_owned()));
    let has_image = |tag: &str| edit.is_some_and(|edit| edit.contains(tag));
    let Some(candidate) = candidate else {
        let service = ObjectKey::new(Kind::SERVICE, "prod", &key.name);
        let (has_gateway, track_prefix) =
            (live.at("/spec/rollout/trafficRouting/gateway").is_some(), format!("{}-", key.name));
        let newest = newest_version(repository, branch);
        let current = version.split('.').next().and_then(|number| number.parse().ok());
        let is_missed = rollout.trigger.is_some() && current < newest;
        // Under another name, Serin knows only from git that a person has removed the version.
        let reasons = ["does not start again by itself", "a person has removed this version from the manifest"];
        return if is_missed && !reasons.iter().any(|reason| message.contains(reason)) {
            Err(format!("version {newest:?} is not the candidate: {message}"))
        } else if recorded.active.is_some() {
            Err(format!("a rollout without a candidate is in progress: {message}"))
        } else if cluster.live(&candidate_deployment(&key.name)).is_some() {
            Err("pods of a candidate are left".into())
        } else if cluster
            .live(&service)
            .is_some_and(|it| it.at("/spec/selector").unwrap().get(TRACK_LABEL).is_some() != has_gateway)
        {
            Err("the Service does not select the tracks that it has to".into())
        } else if cluster
            .all_objects()
            .iter()
            .any(|it| it.is_of(&Kind::SERVICE) && it.name().starts_with(&track_prefix))
        {
            Err("the Service of a track is left".into())
        } else if !are_restored(cluster) {
            Err("the routes of the user are not as before".into())
        } else if pods.iter().any(|pod| !pod.is_available) {
            Err("stable is not complete".into())
        } else {
            Ok(())
        };
    };
    let is_automatic = rollout.rollback.mode == RollbackMode::Automatic;
    let starts = is_good(&candidate) && !has_image(CRASHING);
    let waits_for_people = rollout.steps.contains(&Step::Pause(Pause::Indefinite))
        || message.contains("the candidate has no pods")
        || message.contains("the spec has changed since the rollout started")
        || (!starts && !is_automatic)
        || ((!answers_well(&candidate) || has_image(WRONG)) && !is_automatic && message.contains("analysis failed"))
        // A bad candidate without pods cannot fail.
        || (!starts && message.contains("setWeight 0"));
    if waits_for_people {
        return Ok(());
    }
    Err(format!("the candidate {candidate} is neither promoted nor rolled back: {message}"))
}

fn is_named(deployment: &ObjectKey, agent: &str) -> bool {
    *deployment == stable_deployment(agent) || *deployment == candidate_deployment(agent)
}

pub(super) fn stable_deployment(agent: &str) -> ObjectKey {
    ObjectKey::new(Kind::DEPLOYMENT, "prod", agent)
}

pub(super) fn candidate_deployment(agent: &str) -> ObjectKey {
    ObjectKey::new(Kind::DEPLOYMENT, "prod", format!("{agent}-canary"))
}
