//! Chooses the Deployment, its Service and the port. Asks wherever more than one could be right.

use std::io::{self, IsTerminal as _};

use serde_json::Value;

use super::InitArgs;
use crate::cli::commit::is_confirmed;
use crate::cli::exit::{Failure, not_found, usage};
use crate::cli::output::print_note;
use crate::setup::layout::{DEPLOYERS, OTHER_WORKLOADS, why_unsupported};
use crate::setup::prefer;
use serin_api::workload::STATEFUL_SET;
use serin_base::object::{Kind, Object};
use serin_manifest::Diagnostic;

pub(super) fn choose_deployment<'a>(
    objects: &[&'a Object],
    diagnostics: &[Diagnostic],
    args: &InitArgs,
) -> Result<&'a Object, Failure> {
    if let Some(agent) = objects.iter().find(|object| object.is_of(&Kind::AGENT_RUNTIME)) {
        return Err(usage(format!("the manifests have {} already", agent.key())));
    }
    let may_run_agent = |it: &&Object| {
        it.is_of(&Kind::DEPLOYMENT)
            || it.kind().group == "serving.knative.dev"
            || DEPLOYERS.iter().chain(&OTHER_WORKLOADS).any(|kind| it.kind().kind == *kind)
    };
    let mut found = Vec::from_iter(objects.iter().copied().filter(may_run_agent));
    if let Some(name) = &args.deployment {
        found.retain(|it| it.name() == name);
        prefer(&mut found, |it| it.is_of(&Kind::DEPLOYMENT));
        prefer(&mut found, |it| it.namespace() == args.namespace);
    }
    if !args.in_place && !found.iter().any(|it| it.is_of(&Kind::DEPLOYMENT)) {
        found.truncate(1);
    }
    let label = |it: &&Object| {
        if it.is_of(&Kind::DEPLOYMENT) { it.name().to_owned() } else { format!("{} {}", it.kind().kind, it.name()) }
    };
    let what = if found.iter().all(|it| it.is_of(&Kind::DEPLOYMENT)) { "Deployment" } else { "workload" };
    let Some(chosen) = choose(what, found, label, "--deployment NAME")? else {
        let named = args.deployment.as_ref().map(|name| format!(" {name:?}")).unwrap_or_default();
        let error = diagnostics.iter().find(|it| it.is_error()).map(|it| format!("\n{}", it.render()));
        let failure = not_found(format!("no valid Deployment{named} found{}", error.unwrap_or_default()));
        if args.follow && args.rendered.is_none() {
            return Err(failure.hint(&format!("the namespace is {:?}; select another one with -n", args.namespace)));
        }
        return Err(failure);
    };
    if chosen.is_of(&Kind::DEPLOYMENT) || args.in_place && chosen.is_of(&STATEFUL_SET) {
        return Ok(chosen);
    }
    Err(not_found(format!("{} is no Deployment, so nothing was written", label(&chosen)))
        .hint(why_unsupported(&chosen.kind().kind)))
}

/// `workloadRef.service` and `workloadRef.port`. The port is `None` if it is the first one.
pub(super) fn choose_service(
    deployment: &str,
    mut services: Vec<&Object>,
    args: &InitArgs,
) -> Result<(Option<String>, Option<Value>), Failure> {
    services.retain(|it| args.service.as_deref().is_none_or(|name| it.name() == name));
    prefer(&mut services, |it| it.spec()["clusterIP"] != "None");
    prefer(&mut services, |it| it.name() == deployment);
    let Some(service) = choose("Service", services, |it| it.name().to_owned(), "--service NAME")? else {
        return Ok((args.service.clone(), None));
    };
    let mut ports = Vec::from_iter(service.spec()["ports"].as_array().into_iter().flatten());
    let label = |port: &&Value| port["name"].as_str().map_or_else(|| port["port"].to_string(), str::to_owned);
    ports.retain(|port| args.port.as_ref().is_none_or(|named| [label(port), port["port"].to_string()].contains(named)));
    prefer(&mut ports, |port| !label(port).contains("metrics"));
    prefer(&mut ports, |port| label(port) == "http");
    let port = choose("port", ports, label, "--port NAME")?
        .ok_or_else(|| not_found(format!("Service {:?} has no such port", service.name())))?;
    Ok((Some(service.name().to_owned()), (*port != service.spec()["ports"][0]).then(|| port["port"].clone())))
}

/// The `paths` from which a person says that the app is deployed.
pub(super) fn choose_paths(paths: Vec<String>) -> Result<Vec<String>, Failure> {
    let purpose = "so that a rollback may restore";
    match &paths[..] {
        [] => return Ok(paths),
        [only] if is_confirmed(&format!("Does your tool deploy the app from {only}, {purpose} it?"))? => {
            return Ok(paths);
        }
        [_] => return Ok(Vec::new()),
        _ => {}
    }
    (1..).zip(&paths).for_each(|(number, path): (usize, _)| print_note(&format!("{number}. {path}")));
    loop {
        print_note(&format!(
            "From which of these does your tool deploy the app, {purpose} them? Type their numbers, or none:"
        ));
        let answer = io::stdin().lines().next().and_then(Result::ok).unwrap_or_default();
        let words = answer.split([' ', ',']).filter(|word| !["", "none"].contains(word));
        let chosen = words.map(|word| paths.get(word.parse::<usize>().ok()?.checked_sub(1)?).cloned());
        if let Some(chosen) = chosen.collect() {
            return Ok(chosen);
        }
    }
}

/// The only choice, or the one that a person on a terminal makes. `how` names it without one.
pub(super) fn choose<T>(
    what: &str,
    mut choices: Vec<T>,
    label: impl Fn(&T) -> String,
    how: &str,
) -> Result<Option<T>, Failure> {
    if choices.len() <= 1 {
        return Ok(choices.pop());
    }
    let labels = Vec::from_iter(choices.iter().map(label));
    let undecided = usage(format!("there is more than one {what}: {}", labels.join(", ")))
        .hint(&format!("choose one with `{how}`"));
    if !io::stdin().is_terminal() {
        return Err(undecided);
    }
    (1..).zip(labels).for_each(|(number, label): (usize, _)| print_note(&format!("{number}. {label}")));
    print_note(&format!("Which {what} is that of the agent? Type its number:"));
    let answer = io::stdin().lines().next().and_then(|line| line.ok()?.trim().parse::<usize>().ok());
    answer.and_then(|number| choices.into_iter().nth(number.checked_sub(1)?)).map(Some).ok_or(undecided)
}
