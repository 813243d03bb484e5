//! Renders the objects that one version of an agent runs as.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use crate::input::context::{AgentContext, name_taken};
use crate::input::git::{AgentOrigin, GitView, ManifestStatus};
use crate::input::version::{AgentVersion, UnresolvedReference};
use crate::routing::istio::mesh::{is_in_use, mesh_routing};
use serin_api::conditions::{ConditionType, Reason};
use serin_api::version::{ACCOUNT, FIELDS};
use serin_api::workload::{FOLLOWED_ACCOUNTS, Workload, account_of, adopts_objects, followed_deployment, pod_source};
use serin_api::{DEFAULT_ROLE, names};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_manifest::apply::omitted_fields;
use serin_workload::of_deployment::{DeploymentInputs, render_workload};
use serin_workload::{AgentSide, Inputs, RenderError, ResolvedProvider, WorkloadSettings};

/// How long a pod of a candidate is ready before routes may send traffic to it. Proxies can learn
/// of a new weight before they learn of a new pod.
const SECONDS_BEFORE_TRAFFIC: u32 = 5;

/// The objects of a version cannot be rendered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RenderingProblem {
    /// The condition of the AgentRuntime that shows the error.
    pub(crate) condition: ConditionType,
    pub(crate) reason: Reason,
    pub(crate) message: String,
}

impl From<&UnresolvedReference> for RenderingProblem {
    fn from(reference: &UnresolvedReference) -> Self {
        let (condition, reason) = (ConditionType::DeploymentReady, Reason::DeploymentFailed);
        Self { condition, reason, message: reference.message.clone() }
    }
}

impl From<RenderError> for RenderingProblem {
    fn from(error: RenderError) -> Self {
        Self { condition: error.condition_type(), reason: error.condition_reason(), message: error.to_string() }
    }
}

/// Renders the objects of `version` with this number of pods, in the order in which to apply them.
pub(crate) fn render(
    agent: &AgentContext<'_>,
    side: AgentSide,
    version: &AgentVersion,
    replicas: u32,
) -> Result<Vec<Object>, RenderingProblem> {
    check_omitted_fields(agent)?;
    // The API allows an `int32`.
    let deadline =
        i32::try_from(agent.progress_deadline().as_secs()).ok().and_then(|seconds| u32::try_from(seconds).ok());
    let has_routes = agent.routing.as_ref().is_ok_and(|mode| mode.has_routes());
    let min_ready = (has_routes && side == AgentSide::Candidate).then_some(SECONDS_BEFORE_TRAFFIC);
    // Kubernetes requires a longer deadline than `minReadySeconds`.
    let deadline = deadline.filter(|seconds| *seconds > 0 && side == AgentSide::Candidate);
    let deadline = deadline.map(|seconds| seconds.max(min_ready.unwrap_or(0) + 1));
    let with_version = with_copies(with_version(agent, version), version);
    let Some(pack) = version.pack.as_ref()? else {
        check_origin(agent)?;
        let inputs = DeploymentInputs {
            side,
            version_digest: &version.digest,
            replicas,
            progress_deadline_seconds: deadline,
            min_ready_seconds: min_ready,
        };
        return Ok(render_workload(&with_version, inputs, &settings_for(agent, &with_version))?);
    };
    check_access(agent)?;
    let credential = |provider| {
        serin_workload::secret_in_use(provider).and_then(|secret| agent.world.references.credentials.get(&secret))
    };
    let providers: Vec<ResolvedProvider<'_>> = version
        .providers
        .as_ref()?
        .iter()
        .map(|(name, provider)| ResolvedProvider {
            name,
            object: provider.as_deref(),
            credential: provider.as_deref().and_then(credential),
        })
        .collect();
    let url = |peer| serin_workload::peer_url(agent.world.peer(&peer)?).map(|url| (peer, url));
    let mut objects = serin_workload::render(&Inputs {
        agent: &with_version,
        side,
        references: AgentSide::Stable,
        pack,
        providers: &providers,
        credentials: &credentials(agent),
        // Without its ToolRegistry, stable runs without tools, and a candidate does not start.
        tool_registry: version.registry.as_ref().ok().and_then(Option::as_deref),
        version_digest: &version.digest,
        replicas,
        progress_deadline_seconds: deadline,
        min_ready_seconds: min_ready,
        waypoint: waypoint(agent),
        a2a_peers: &serin_workload::peers(&agent.world.agent).filter_map(url).collect(),
        settings: &agent.world.settings,
    })?;
    if let Some(binding) = objects.iter_mut().find(|object| object.is_of(&Kind::ROLE_BINDING)) {
        serin_workload::bind_accounts(binding, &agent.world.agent, other_accounts(agent), &agent.world.settings);
    }
    Ok(objects)
}

/// The settings, which also allow the account of a followed `version` if the source says so.
fn settings_for<'a>(agent: &AgentContext<'a>, version: &Object) -> Cow<'a, WorkloadSettings> {
    let settings = agent.world.settings.as_ref();
    // No source allows anything to an agent that it no longer contains. Its pods keep their
    // account.
    let has_left_git = matches!(agent.world.origin, AgentOrigin::Git(GitView { manifest: None, .. }));
    if !(settings.service_accounts.contains(FOLLOWED_ACCOUNTS) || has_left_git)
        || followed_deployment(version).is_none()
    {
        return Cow::Borrowed(settings);
    }
    let template = pod_source(version).template().map(Workload::template);
    let templates = if agent.is_synced() {
        Vec::from_iter(&template)
    } else {
        // An editor of AgentRuntimes can have written this spec, so it gets no new account.
        let running = [AgentSide::Stable, AgentSide::Candidate].map(|side| agent.live_template(side));
        running.into_iter().filter(|template| !template.is_null()).collect()
    };
    let mut settings = settings.clone();
    settings.service_accounts.extend(templates.into_iter().filter_map(account_of).map(str::to_owned));
    Cow::Owned(settings)
}

/// The live agent with `version` in its spec, as it will be after a promotion.
fn with_version<'a>(agent: &AgentContext<'a>, version: &AgentVersion) -> Cow<'a, Object> {
    let live = agent.world.agent.as_ref();
    if version.digest == agent.stable.digest {
        return Cow::Borrowed(live);
    }
    let has_own_pods = !version.written.has_pods_of(&agent.stable.written);
    let mut object = live.clone();
    version.written.write(&mut object, FIELDS.iter().filter(|field| has_own_pods || field.in_candidate().is_some()));
    // The API server has added no defaults to an edit.
    let providers = object.fields_mut().get_mut("spec").and_then(|spec| spec.get_mut("providers")?.as_array_mut());
    for reference in providers.into_iter().flatten().filter_map(Value::as_object_mut) {
        reference.entry("role").or_insert_with(|| DEFAULT_ROLE.into());
    }
    Cow::Owned(object)
}

/// An agent that names the copies of the content of `version`, and not the objects from git.
fn with_copies<'a>(mut agent: Cow<'a, Object>, version: &AgentVersion) -> Cow<'a, Object> {
    if version.written.content().is_some() {
        version.written.name_copies(agent.to_mut());
    }
    agent
}

/// The ServiceAccounts that may differ from the one in the spec. These are the candidate's, and
/// during a rollout the ones that the live Deployments use.
fn other_accounts<'a>(agent: &'a AgentContext<'_>) -> impl Iterator<Item = Option<&'a str>> {
    let has_own_pods = |version: &&AgentVersion| !version.written.has_pods_of(&agent.stable.written);
    let of_candidate = agent.candidate.as_ref().filter(has_own_pods).map(|it| it.written.get(ACCOUNT)?.as_str());
    let is_in_use = |live: &&Arc<Object>| {
        agent.stable.written.has_pods()
            && agent.candidate_deployment.is_some()
            && live.is_of(&Kind::DEPLOYMENT)
            && live.is_controlled_by(&agent.uid)
    };
    let deployments = agent.world.live.iter().filter(is_in_use);
    of_candidate.into_iter().chain(deployments.map(|live| live.text("/spec/template/spec/serviceAccountName")))
}

/// The waypoint that routes the traffic of the Service.
fn waypoint<'a>(agent: &'a AgentContext<'_>) -> Option<&'a str> {
    let waypoint = mesh_routing(&agent.spec)?.waypoint.as_deref()?;
    is_in_use(agent).then_some(waypoint)
}

/// Fails if the agent has fields that only its manifest has, and the manifest is not applied. The
/// reason is [`Reason::NotChecked`] until Serin has read git after its start.
fn check_omitted_fields(agent: &AgentContext<'_>) -> Result<(), RenderingProblem> {
    let Some(field) = omitted_fields(&agent.world.agent).next() else { return Ok(()) };
    let is_unread =
        matches!(&agent.world.origin, AgentOrigin::Git(git) if git.manifest_status == ManifestStatus::Unread);
    Err(RenderingProblem {
        condition: ConditionType::DeploymentReady,
        reason: if is_unread { Reason::NotChecked } else { Reason::FieldsNotSupported },
        message: format!(
            "the installed CRD has no {field}, so the agent needs a valid manifest in git; the pods are left unchanged"
        ),
    })
}

/// Fails for an agent with a `workloadRef` that is not in git.
fn check_origin(agent: &AgentContext<'_>) -> Result<(), RenderingProblem> {
    if agent.is_in_git() {
        return Ok(());
    }
    let message = if adopts_objects(&agent.world.agent) {
        "an agent with `workloadRef` must be in git, beside its Deployment"
    } else {
        "only Serin may apply an agent with `workloadRef`; move it to the directory of a source"
    };
    Err(RenderingProblem {
        condition: ConditionType::DeploymentReady,
        reason: Reason::DeploymentFailed,
        message: message.to_owned(),
    })
}

/// Fails if the ServiceAccount, the Role or the RoleBinding of the agent belongs to somebody else.
/// The pods would get rights that are not meant for them.
fn check_access(agent: &AgentContext<'_>) -> Result<(), RenderingProblem> {
    let name = names::facade_account(&agent.key.name);
    for kind in [Kind::SERVICE_ACCOUNT, Kind::ROLE, Kind::ROLE_BINDING] {
        if agent.world.live(&kind, &name).is_some_and(|live| !live.is_controlled_by(&agent.uid)) {
            let message = name_taken(&ObjectKey::new(kind, &agent.key.namespace, &name));
            return Err(RenderingProblem {
                condition: ConditionType::DeploymentReady,
                reason: Reason::NameTaken,
                message,
            });
        }
    }
    Ok(())
}

/// The names of the Secrets with the credentials of all Providers in use. While pods of another
/// version exist, names are only added: these pods keep their Providers, also if they restart.
fn credentials(agent: &AgentContext<'_>) -> BTreeSet<String> {
    let providers = agent.world.references.providers.iter().flatten();
    let secrets = providers.flat_map(|provider| serin_workload::provider_secrets(provider));
    // A Role has no effect in other namespaces.
    let secrets = secrets.filter(|secret| secret.namespace == agent.key.namespace).map(|secret| secret.name);
    let role = agent.world.live(&Kind::ROLE, &names::facade_account(&agent.key.name));
    let role = role.filter(|_| agent.candidate_deployment.is_some() || agent.has_old_stable_pods());
    let known = role.into_iter().flat_map(|role| serin_workload::readable_secrets(role)).map(str::to_owned);
    secrets.chain(known).collect()
}
