//! Labels, annotations and object names.
//!
//! The names with `omnia.altairalabs.ai` come from the Omnia operator. Facade and runtime images
//! read them, so they cannot change.

use serin_base::ids::{AgentKey, RolloutId};

/// Label on pods and in selectors: `stable` or `canary`.
pub const TRACK_LABEL: &str = "omnia.altairalabs.ai/track";
/// Label on PromptPacks: `spec.packName`.
pub const PROMPT_PACK_LABEL: &str = "omnia.altairalabs.ai/promptpack";
/// Annotation on AgentRuntimes: the last PromptPack version that was rolled back.
pub const LAST_ROLLED_BACK_ANNOTATION: &str = "omnia.altairalabs.ai/last-rolled-back-version";

/// Label and value on Secrets with credentials of Providers. Serin watches only Secrets with this
/// label; changes in others have an effect with the next reconcile.
pub const CREDENTIALS_LABEL: (&str, &str) = ("omnia.altairalabs.ai/type", "credentials");

/// Label and value on the Deployments of an agent and the objects that their pods need.
pub const MANAGED_BY_LABEL: (&str, &str) = ("app.kubernetes.io/managed-by", "omnia-operator");

/// Label on the pods of an agent: its name.
pub const AGENT_LABEL: &str = "app.kubernetes.io/instance";

/// Marks a canary Deployment that stays only until its pods have terminated.
pub const RETIRED_ANNOTATION: &str = "serin.dev/retired";

/// Annotation on an AgentRuntime: the runtime answers without a model, for tests.
pub const MOCK_PROVIDER_ANNOTATION: &str = "omnia.altairalabs.ai/mock-provider";

/// Annotation on an AgentRuntime: the file with the answers of the mock provider.
pub const MOCK_CONFIG_ANNOTATION: &str = "omnia.altairalabs.ai/mock-config-path";
/// Label on an AgentRuntime: its Workspace, for pods that do not get it as a variable.
pub const WORKSPACE_LABEL: &str = "omnia.altairalabs.ai/workspace";

/// Label on objects from git: the name of their source.
pub const SOURCE_LABEL: &str = "serin.dev/source";
/// Label and value on the ConfigMap with the state of the sources.
pub const SOURCES_LABEL: (&str, &str) = ("serin.dev/contains", "sources");
/// Annotation on objects from git: their source, kind, namespace and name. A copy under another
/// name has the wrong value, so it is not pruned.
pub const TRACKING_ANNOTATION: &str = "serin.dev/tracking";
/// Annotation on objects that Serin applies: the namespace and the name of its Lease. The sources
/// of two installations can have the same name.
pub const INSTALLATION_ANNOTATION: &str = "serin.dev/installation";
/// The end of the name of the ConfigMap with the transcripts of an agent.
pub const TRANSCRIPTS_SUFFIX: &str = "-serin-transcripts";
/// Annotation on objects that Serin applies: a hash of what was applied.
pub const APPLIED_ANNOTATION: &str = "serin.dev/applied";
/// Annotation on AgentRuntimes: how long candidate pods may take to become available, a Go
/// duration.
pub const PROGRESS_DEADLINE_ANNOTATION: &str = "serin.dev/progress-deadline";
/// Annotation on AgentRuntimes: how long a promotion waits for the open connections of old pods, a
/// Go duration.
pub const DRAIN_TIMEOUT_ANNOTATION: &str = "serin.dev/drain-timeout";
/// Annotation on AgentRuntimes: how long a load balancer needs to register a pod, a Go duration.
pub const REGISTRATION_DELAY_ANNOTATION: &str = "serin.dev/registration-delay";
/// Annotation on AgentRuntimes: with [`LOGS_IGNORE`], Serin reads no logs of its pods.
pub const LOGS_ANNOTATION: &str = "serin.dev/logs";
pub const LOGS_IGNORE: &str = "ignore";
/// Annotation on pods: when `kubectl rollout restart` has asked for them.
pub const RESTARTED_AT_ANNOTATION: &str = "kubectl.kubernetes.io/restartedAt";
/// Annotation on live AgentRuntimes: aborts a rollout. The value is its id, and then a reason.
pub const ABORT_ANNOTATION: &str = "serin.dev/abort";
/// Annotation on live AgentRuntimes: with `true`, Serin writes only the status.
pub const SUSPEND_ANNOTATION: &str = "serin.dev/suspend";
/// Annotation on live AgentRuntimes: why the agent is suspended.
pub const SUSPEND_REASON_ANNOTATION: &str = "serin.dev/suspend-reason";
/// Annotation on AgentRuntimes: the rollout that skips all steps but its analyses at weight 0.
pub const AFTER_TESTS_ANNOTATION: &str = "serin.dev/promote-after-tests";
/// Annotation on AgentRuntimes: the rollout whose rejected version starts again.
pub const RETRY_ANNOTATION: &str = "serin.dev/retry";
/// Annotation on AgentRuntimes: the tests that one version need not pass.
pub const ACCEPT_ANNOTATION: &str = "serin.dev/accept";
/// Annotation on a followed Deployment: the commit that its tool has applied.
pub const REVISION_ANNOTATION: &str = "serin.dev/revision";
/// With `"true"`, a workload is no sibling of any agent.
pub const SKIP_CHECK_ANNOTATION: &str = "serin.dev/skip-release-check";
/// The readiness gate of the candidate pods of a followed Deployment.
pub const TRAFFIC_GATE: &str = "serin.dev/traffic";

/// Marks the temporary objects of `serin eval --rendered`.
pub const EVAL_LABEL: (&str, &str) = ("serin.dev/eval", "true");
/// Annotation in the manifest of a followed agent: rolls the rollout with this id back.
pub const REJECT_ANNOTATION: &str = "serin.dev/reject";
/// Annotation on AgentRuntimes: ends a pause. The value is `<rollout id>@<step>`.
pub const RESUME_ANNOTATION: &str = "serin.dev/resume";
/// Annotation on AgentRuntimes in git: the last promotion, for people.
pub const PROMOTION_ANNOTATION: &str = "serin.dev/last-promotion";
/// Annotation on AgentRuntimes in git: the last rollback, for people.
pub const ROLLBACK_ANNOTATION: &str = "serin.dev/last-rollback";
/// Annotation on AgentRuntimes: with the value [`ON_EDIT_ROLLOUT`], an edit of the versions in the
/// spec is rolled out.
pub const ON_EDIT_ANNOTATION: &str = "serin.dev/on-edit";
/// See [`ON_EDIT_ANNOTATION`].
pub(crate) const ON_EDIT_ROLLOUT: &str = "rollout";
/// The value of [`ON_EDIT_ANNOTATION`] with which each edit of the pod template is rolled out.
pub(crate) const ON_EDIT_ROLLOUT_ALL: &str = "rollout-all";
/// The value of [`ON_EDIT_ANNOTATION`] with which an edit is applied directly. The default.
pub const ON_EDIT_APPLY: &str = "apply";
/// Annotation on live AgentRuntimes: the version in git, while the spec has another one.
pub const EDIT_ANNOTATION: &str = "serin.dev/edit";
/// Annotation on live AgentRuntimes with [`ON_EDIT_ROLLOUT_ALL`]: the digest of the fields of the
/// pods.
pub const PODS_ANNOTATION: &str = "serin.dev/pods";
/// Annotation on live AgentRuntimes whose versions include content: the digests of the objects that
/// the spec and the candidate name.
pub const CONTENT_ANNOTATION: &str = "serin.dev/content";
/// Label on the copy of an object that pods read: the source that has made it.
pub const COPY_LABEL: &str = "serin.dev/copied-by";
/// Annotation on objects from git: what happens when the manifest is deleted. With the value
/// [`ON_DELETE_RELEASE`], the object stays and no longer belongs to a source.
pub const ON_DELETE_ANNOTATION: &str = "serin.dev/on-delete";
/// See [`ON_DELETE_ANNOTATION`].
pub const ON_DELETE_RELEASE: &str = "release";
/// The other value of [`ON_DELETE_ANNOTATION`]: the object is deleted. The default.
pub const ON_DELETE_DELETE: &str = "delete";
/// Annotation on AgentRuntimes: skips the remaining steps of the rollout of an edit. The value is
/// the id of the rollout.
pub const PROMOTE_ANNOTATION: &str = "serin.dev/promote";
/// Annotation on RolloutAnalysis templates: the name of a Secret with credentials for their
/// queries.
pub const CREDENTIALS_ANNOTATION: &str = "serin.dev/credentials";
/// Annotation on AgentRuntimes and RolloutAnalysis templates: the warnings to turn off, separated
/// by commas.
pub const IGNORE_ANNOTATION: &str = "serin.dev/ignore-warnings";
/// The ServiceAccount in the namespace of a Workspace with whose tokens Serin reads sessions.
pub const SESSIONS_ACCOUNT: &str = "serin-sessions";
/// The ServiceAccount of eval workers, which the chart creates in the namespace of a Workspace.
pub const EVAL_WORKER_ACCOUNT: &str = "serin-eval-worker";
/// Annotation on Deployments: the digest of the version of the agent that their pods run.
pub const VERSION_ANNOTATION: &str = "serin.dev/variant";

/// Finalizer on AgentRuntimes that the Omnia operator manages.
pub const OPERATOR_FINALIZER: &str = "agentruntime.omnia.altairalabs.ai/finalizer";
/// Annotation on AgentRuntimes: when Serin last removed [`OPERATOR_FINALIZER`], and which
/// generation of the spec the pods ran then. The value is `<generation>@<time>`, and ends with
/// `@repeated` if the operator has added the finalizer again.
pub const TAKEN_OVER_ANNOTATION: &str = "serin.dev/taken-over";
/// Annotation on Deployments whose pods keep the template of the Omnia operator: the hash of the
/// Deployment that Serin would apply instead. When it changes, the pods are replaced.
pub const KEPT_TEMPLATE_ANNOTATION: &str = "serin.dev/kept-template";

/// Annotation on Deployments whose pods keep the template of an earlier version of Serin: the hash
/// of the Deployment that this version would apply instead. When it changes, the pods are replaced.
pub const PENDING_TEMPLATE_ANNOTATION: &str = "serin.dev/pending-template";
/// Annotation on objects from git: the fields of the manifest that the installed CRD lacks, each
/// with a hash of its value.
pub const OMITTED_FIELDS_ANNOTATION: &str = "serin.dev/omitted-fields";

/// Annotation on pods: a hash of the fields that Omnia's images read only when they start.
pub const STARTUP_HASH_ANNOTATION: &str = "serin.dev/startup-hash";
/// Annotation on stable pods: their provider references, which the runtime reads as a file.
pub const PROVIDERS_ANNOTATION: &str = "serin.dev/providers";
/// Label on the pods of standalone agents.
pub const STANDALONE_LABEL: (&str, &str) = ("serin.dev/standalone", "true");
/// Annotation on the pods of standalone agents: the port of their metrics.
pub const METRICS_PORT_ANNOTATION: &str = "prometheus.io/port";
/// Annotation on the pods of standalone agents: the path of their metrics.
pub const METRICS_PATH_ANNOTATION: &str = "prometheus.io/path";

/// Label on the pods and the objects of a `workloadRef`: the name of the agent.
pub const WORKLOAD_LABEL: &str = "serin.dev/agent";
/// Annotation on the pods of a `workloadRef`: the port that users call.
pub const PORT_ANNOTATION: &str = "serin.dev/port";
/// Annotation on the pods of a followed Deployment: identifies its last restart.
pub const RESTART_ANNOTATION: &str = "serin.dev/restart";

/// How the [`VERSION_ANNOTATION`] of the canary Deployment begins while it runs a control.
pub const CONTROL_PREFIX: &str = "control-";
/// Annotation on the pods of a followed Deployment: the containers whose `imagePullPolicy` Serin
/// has changed from `Always` to `IfNotPresent`, separated by commas.
pub const PINNED_ANNOTATION: &str = "serin.dev/pinned";
/// Annotation on the manifests of the objects of a `workloadRef`: the name of the agent. A sync
/// leaves them to this agent.
pub const APPLIED_BY_ANNOTATION: &str = "serin.dev/applied-by";
/// Annotation on a live Deployment: the tool that has applied it so far no longer does.
pub const HANDED_OVER_ANNOTATION: &str = "serin.dev/handed-over";
/// Annotation on the stable Deployment of an app that leaves Serin: when it has last lost pods.
pub const SHRUNK_ANNOTATION: &str = "serin.dev/shrunk-at";

/// Finalizer on AgentRuntimes: Serin has changed routes or a Deployment of the user, and changes
/// them back before the agent is deleted.
pub const ROUTING_FINALIZER: &str = "serin.dev/routing";

/// The suffix of the candidate's object names, and its value of [`TRACK_LABEL`].
pub const CANARY: &str = "canary";

/// The value of [`RESUME_ANNOTATION`] that ends a pause. Steps are counted from 1.
pub fn resume_value(rollout: &RolloutId, step: usize) -> String {
    format!("{rollout}@{step}")
}

/// The name of the candidate's Deployment.
pub fn candidate_deployment(agent: &str) -> String {
    format!("{agent}-{CANARY}")
}

/// The agent whose candidate's Deployment has this name.
pub fn candidate_of(name: &str) -> Option<&str> {
    name.strip_suffix(CANARY)?.strip_suffix('-')
}

/// The name of the ConfigMap with the candidate's provider references.
pub fn candidate_config(agent: &str) -> String {
    format!("{agent}-{CANARY}-config")
}

/// The name of the ConfigMap with the tools of stable pods.
pub fn tools_config(agent: &str) -> String {
    format!("{agent}-tools")
}

/// The name of the ConfigMap with the tools of candidate pods.
pub fn candidate_tools_config(agent: &str) -> String {
    format!("{agent}-{CANARY}-tools")
}

/// The host name of the Service of an agent.
pub fn service_host(agent: &AgentKey) -> String {
    format!("{}.{}.svc.cluster.local", agent.name, agent.namespace)
}

/// Whether Istio takes `host`, in an object in the agent's namespace, for the agent's Service.
pub fn is_service_of(agent: &AgentKey, host: &str) -> bool {
    service_of_host(&agent.namespace, host).as_ref() == Some(agent)
}

/// The Service that `host` names in an Istio object in `namespace`. Istio completes only names
/// without a dot. Clusters can have any domain.
pub fn service_of_host(namespace: &str, host: &str) -> Option<AgentKey> {
    match host.splitn(4, '.').collect::<Vec<_>>()[..] {
        [name] => Some(AgentKey::new(namespace, name)),
        [name, namespace, "svc", domain] if !domain.is_empty() => Some(AgentKey::new(namespace, name)),
        _ => None,
    }
}

/// The name of the VirtualService and the DestinationRule of an agent.
pub fn routes(agent: &str) -> String {
    format!("{agent}-rollout")
}

/// The name of the ConfigMap with the state of the sources, beside the Lease of this name.
pub fn sources_config(lease: &str) -> String {
    format!("{lease}-sources")
}

/// A key in that ConfigMap, with the time when its Serin last started without leader election.
pub const ABANDONED_KEY: &str = "abandonedAt";

/// The name of the Secret with the signing keys of the OIDC issuer that an agent accepts.
pub fn signing_keys(agent: &str) -> String {
    format!("agent-{agent}-oidc-jwks")
}

/// The name of the Deployment that evaluates the sessions of a service group.
pub fn eval_worker(group: &str) -> String {
    format!("arena-eval-worker-{group}")
}

/// The name of the Deployment that records the sessions of a service group.
pub fn session_api(workspace: &str, group: &str) -> String {
    format!("session-{workspace}-{group}")
}

/// The name of an agent's default ServiceAccount, Role and RoleBinding.
pub fn facade_account(agent: &str) -> String {
    format!("{agent}-facade")
}

/// The Service that selects only the pods of stable. That of the candidate is named like its
/// Deployment.
pub fn stable_service(agent: &str) -> String {
    format!("{agent}-stable")
}

/// The label of the Service of one track, and so of its EndpointSlices.
pub const TRACK_SERVICE_LABEL: (&str, &str) = ("serin.dev/track-service", "true");

/// The annotation of an agent's Service while a gateway reaches the candidate without it.
pub const BESIDE_GATEWAY_ANNOTATION: &str = "serin.dev/beside-gateway";

/// Kubernetes rotates this ConfigMap, so pods must read the live one.
pub const CLUSTER_CA: &str = "kube-root-ca.crt";

/// The labels with the revision of a pod of a Deployment, and of a StatefulSet.
pub const TEMPLATE_HASH_LABEL: &str = "pod-template-hash";
pub const REVISION_HASH_LABEL: &str = "controller-revision-hash";
