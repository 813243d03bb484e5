//! Whether `serin init` follows or adopts a Deployment, if no flag says so.

use super::InitArgs;
use super::surroundings::read_live;
use crate::cli::output::print_note;
use crate::setup::files::objects_mentioning;
use crate::setup::layout::{YamlFiles, file_of_gitops_tool};
use serin_api::deploy_tool::DeployTool;
use serin_api::names::WORKLOAD_LABEL;
use serin_api::workload::adopts_objects;
use serin_base::object::{Kind, Object};
use serin_controller::settings::{Environment, GivenSettings};

/// Taking a Deployment from its tool can delete it, so only a flag chooses that.
pub(super) fn follows_by_default(
    args: &InitArgs,
    yaml: &YamlFiles,
    given: &GivenSettings,
    environment: &Environment,
) -> bool {
    let has_flag_of_adoption = args.adopt
        || args.release.is_some()
        || !(args.skip.is_empty() && args.set.is_empty() && args.helm_skip_kind.is_empty());
    let is_adopted = |agent: &Object| agent.is_of(&Kind::AGENT_RUNTIME) && adopts_objects(agent);
    let has_adopted =
        || objects_mentioning(yaml, "AgentRuntime", &args.namespace).iter().any(|object| is_adopted(object));
    if has_flag_of_adoption || args.agent.is_some() || has_adopted() {
        return false;
    }
    let in_git = file_of_gitops_tool(yaml).map(|file| format!("{file} is for Argo CD or Flux"));
    let Some(why) = in_git.or_else(|| applied_by_tool(args, given, environment)) else { return false };
    print_note(&format!("note: {why}, so Serin follows the Deployment; to replace that tool, use --adopt"));
    true
}

/// Names a live Deployment with its tool. `None` also without a cluster.
fn applied_by_tool(args: &InitArgs, given: &GivenSettings, environment: &Environment) -> Option<String> {
    let live = read_live(&args.namespace, given, environment).ok()?;
    let is_meant = |object: &Object| {
        object.is_of(&Kind::DEPLOYMENT)
            && object.label(WORKLOAD_LABEL).is_none()
            && args.deployment.as_ref().is_none_or(|name| name == object.name())
    };
    let mut deployments = live.objects.iter().filter(|object| is_meant(object));
    deployments
        .find_map(|deployment| Some(format!("{} applies {}", DeployTool::of(deployment)?.name(), deployment.key())))
}
