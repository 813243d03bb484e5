//! Finds agents that Omnia's facade and runtime do not run as their manifests suggest. Only `serin
//! check` and `serin preview` need this. `docs/reference/omnia.md` explains the warnings.

use serde_json::Value;

use serin_api::duration::parse_duration;
use serin_api::names::{MOCK_PROVIDER_ANNOTATION, facade_account};
use serin_api::workload::workload_kind;
use serin_api::{AgentRuntime, AutoscalerKind};
use serin_base::ids::TreePath;
use serin_base::object::{Kind, Object, ObjectKey, non_null};

use super::references::{add_positions, ignores, object_references};
use crate::assemble::Desired;
use crate::file::{Manifest, about_field};
use crate::syntax::{CheckRule, Diagnostic};

/// The variables from which the A2A facade takes its model.
const A2A_KEYS: [&str; 3] = ["OPENAI_API_KEY", "ANTHROPIC_API_KEY", "GOOGLE_API_KEY"];

/// The variables with which a facade admits callers without `externalAuth`: all, or the dashboard.
const SIGN_IN_VARIABLES: [&str; 2] = ["OMNIA_FACADE_ALLOW_UNAUTHENTICATED", "OMNIA_MGMT_PLANE_JWKS_URL"];

/// Checks the agents that `is_checked` selects. `read` returns the contents of a file.
pub fn check_images(
    desired: &Desired,
    is_checked: impl Fn(&ObjectKey) -> bool,
    read: impl FnMut(&TreePath) -> Option<Vec<u8>>,
) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    for (key, manifest) in desired.objects.iter().filter(|(key, _)| key.kind == Kind::AGENT_RUNTIME && is_checked(key))
    {
        let object = manifest.object();
        let Ok(agent) = AgentRuntime::read(&object) else { continue };
        let mut check = Check { key, manifest, object: &object, agent: &agent, found: &mut found };
        check.other_namespaces(desired);
        if workload_kind(&object).runs_omnia() {
            check.sign_in();
            check.model();
            check.first_registry();
            check.default_trigger();
            check.durations();
        }
    }
    found.retain(|warning| !ignores(desired, warning));
    add_positions(&mut found, read);
    found
}

/// Whether the agent has a facade of Omnia that exports no `omnia_agent_*` series.
pub(super) fn lacks_agent_metrics(agent: &Object) -> bool {
    !has_facade(agent, "websocket") && !has_facade(agent, "custom") && workload_kind(agent).runs_omnia()
}

/// Whether the agent has a facade of this type.
pub(super) fn has_facade(agent: &Object, kind: &str) -> bool {
    facades(agent).iter().any(|facade| facade["type"] == kind)
}

/// The warning for a rollout that gives an agent its first ToolRegistry, at `field`. `None` if the
/// agent does not run Omnia's runtime.
pub(super) fn untested_tools(key: &ObjectKey, manifest: &Manifest, field: &str) -> Option<Diagnostic> {
    let message = "the candidate runs without tools, because stable has no ToolRegistry; \
                   all pods get the tools untested after the promotion";
    let warning = about_field(key, manifest, CheckRule::RuntimeLimit, field, message.to_owned());
    let hint = "first give stable a ToolRegistry with one harmless tool, and then roll out the other registry";
    is_promptkit(&manifest.object()).then(|| warning.hint(hint))
}

pub(super) fn is_promptkit(agent: &Object) -> bool {
    agent.text("/spec/framework/type").is_none_or(|framework| framework == "promptkit")
}

fn facades(agent: &Object) -> &[Value] {
    agent.at("/spec/facades").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default()
}

struct Check<'a> {
    key: &'a ObjectKey,
    manifest: &'a Manifest,
    object: &'a Object,
    agent: &'a AgentRuntime,
    found: &'a mut Vec<Diagnostic>,
}

impl Check<'_> {
    fn warn(&mut self, rule: CheckRule, field: &str, message: impl Into<String>, hint: impl Into<String>) {
        self.found.push(about_field(self.key, self.manifest, rule, field, message.into()).hint(hint));
    }

    fn is_set(&self, pointer: &str) -> bool {
        self.object.at(pointer).is_some_and(|value| !value.is_null())
    }

    /// Whether the facade may have one of these variables, with another value than `false`.
    fn may_have_variable(&self, names: &[&str]) -> bool {
        let lists = facades(self.object).iter().map(|facade| facade.get("extraEnv"));
        let lists = lists.chain([self.object.at("/spec/podOverrides/extraEnv")]);
        let mut variables = lists.filter_map(|list| list?.as_array()).flatten();
        self.is_set("/spec/podOverrides/extraEnvFrom")
            || variables.any(|entry| names.iter().any(|name| entry["name"] == *name) && entry["value"] != "false")
    }

    fn sign_in(&mut self) {
        let has_method = ["clientKeys", "oidc", "edgeTrust"]
            .iter()
            .any(|method| self.is_set(&format!("/spec/externalAuth/{method}")));
        // A facade of the user has its own sign-in.
        let is_of_omnia = facades(self.object).iter().any(|facade| facade["type"] != "custom");
        if is_of_omnia && !has_method && !self.may_have_variable(&SIGN_IN_VARIABLES) {
            let message =
                "the agent refuses all callers with status 401, because it has no method in `spec.externalAuth`";
            let hint = "add `oidc` or `clientKeys`, or `edgeTrust: {}` if a proxy signs users in";
            self.warn(CheckRule::NoCallers, "spec.facades", message, hint);
        }
    }

    fn model(&mut self) {
        let has_a2a = has_facade(self.object, "a2a");
        let has_runtime = !has_a2a || has_facade(self.object, "websocket");
        let a2a_hint = format!("set one of {} in `extraEnv` of the facade", A2A_KEYS.join(", "));
        if has_a2a && !self.may_have_variable(&A2A_KEYS) {
            let message = "the A2A facade has no model, because it does not use `spec.providers`";
            self.warn(CheckRule::NoProvider, "spec.facades", message, a2a_hint);
        } else if has_a2a && !self.agent.providers.is_empty() {
            let message = "the A2A facade does not use these Providers, so their rollouts do not change its answers";
            self.warn(CheckRule::RuntimeLimit, "spec.providers", message, "test Providers over another facade");
        }
        let is_mocked = self.object.annotation(MOCK_PROVIDER_ANNOTATION) == Some("true")
            || facades(self.object).iter().any(|facade| facade["handler"].as_str().is_some_and(|it| it != "runtime"));
        if has_runtime && is_promptkit(self.object) && self.agent.providers.is_empty() && !is_mocked {
            let message = "the agent fails each message, because it has no `spec.providers`";
            let hint = "add `providers: [{ name: default, providerRef: { name: ... } }]` with the name of a Provider";
            self.warn(CheckRule::NoProvider, "spec", message, hint);
        }
    }

    fn first_registry(&mut self) {
        let field = "spec.rollout.candidate.toolRegistryRef";
        if self.agent.tool_registry_ref.is_none() && self.is_set("/spec/rollout/candidate/toolRegistryRef") {
            self.found.extend(untested_tools(self.key, self.manifest, field));
        }
    }

    /// The Role of the pods and their Secrets are only in the namespace of the agent.
    fn other_namespaces(&mut self, desired: &Desired) {
        let ObjectKey { namespace, name, .. } = self.key;
        for (field, provider) in object_references(self.agent, namespace) {
            if provider.namespace == *namespace {
                continue;
            }
            let other = &provider.namespace;
            if workload_kind(self.object).runs_omnia() {
                let account = self.object.text("/spec/podOverrides/serviceAccountName");
                let account = account.map_or_else(|| facade_account(name), str::to_owned);
                let message =
                    format!("the pods crash unless a Role in namespace {other:?} lets them read this Provider");
                let hint = format!(
                    "move the Provider here, or allow ServiceAccount {namespace}/{account} to get it and its Secret"
                );
                self.warn(CheckRule::RuntimeLimit, &field, message, hint);
            } else if desired.objects.get(&provider).is_some_and(|it| has_secret(&it.object())) {
                let message = format!("the pods cannot read the Secret of this Provider in namespace {other:?}");
                self.warn(CheckRule::Suspicious, &field, message, "move both to the namespace of the agent");
            }
        }
    }

    fn default_trigger(&mut self) {
        let is_keda = self.agent.autoscaling.as_ref().is_some_and(|scaling| scaling.kind == AutoscalerKind::Keda);
        if is_keda && !self.is_set("/spec/runtime/autoscaling/keda/triggers/0") && lacks_agent_metrics(self.object) {
            let message = "the default trigger counts WebSocket connections, and this agent has none";
            self.warn(CheckRule::RuntimeLimit, "spec.runtime.autoscaling.type", message, "set `keda.triggers`");
        }
    }

    /// Durations that the CRD takes as any string, and that the images parse when they start.
    fn durations(&mut self) {
        let of_facades = facades(self.object).iter().enumerate().flat_map(|(i, facade)| {
            ["drainTimeout", "clientToolTimeout", "a2a/taskTTL", "a2a/conversationTTL"].map(|field| {
                (format!("spec.facades[{i}].{}", field.replace('/', ".")), non_null(facade, &format!("/{field}")))
            })
        });
        let fields: Vec<_> =
            of_facades.chain([("spec.context.ttl".to_owned(), self.object.at("/spec/context/ttl"))]).collect();
        for (field, value) in fields {
            if let Some(Err(error)) = value.and_then(Value::as_str).map(parse_duration) {
                self.warn(CheckRule::RuntimeLimit, &field, error.to_string(), "new pods crash with this value");
            }
        }
    }
}

fn has_secret(provider: &Object) -> bool {
    provider.text("/spec/credential/secretRef/name").is_some()
}
