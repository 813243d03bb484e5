//! Compares an agent with the HTTPRoute that it names.

use serin_api::AgentRuntime;
use serin_api::routing::gateway::{CONFIRM_COPIES, SplitForm, escapes_policies};
use serin_api::workload::service_key;
use serin_base::object::{Kind, ObjectKey};

use crate::assemble::Desired;
use crate::file::{Manifest, about_field};
use crate::syntax::{CheckRule, Diagnostic};

const FIELD: &str = "spec.rollout.trafficRouting.gateway.httpRoute";

/// Warns of what would hold each rollout of the agent.
pub(super) fn check(
    desired: &Desired,
    key: &ObjectKey,
    manifest: &Manifest,
    agent: &AgentRuntime,
) -> Option<Diagnostic> {
    let rollout = agent.rollout.as_ref()?;
    let routing = &rollout.traffic_routing.as_ref()?.gateway.as_ref()?.routing;
    let (name, object) = (routing.http_route.as_ref()?, manifest.object());
    let route = desired.objects.get(&ObjectKey::new(Kind::HTTP_ROUTE, &key.namespace, name)).map(|it| it.object());
    let form = SplitForm::of_agent(&object);
    let warning = |message| about_field(key, manifest, CheckRule::Suspicious, FIELD, message);
    let needs_confirmation = !rollout.headers.largest_split().rules.is_empty() && !form.copies_named_rules;
    let named = routing.rules.first().cloned().or_else(|| routing.named_rule(&service_key(&object), route.as_ref()?));
    if let Some(rule) = named.filter(|_| needs_confirmation) {
        return Some(warning(format!("no rollout starts: {}", escapes_policies(&rule, name))).hint(CONFIRM_COPIES));
    }
    let why = routing.problem(&service_key(&object), route.as_ref()?, &rollout.headers, form)?;
    Some(warning(format!("no rollout starts: {why}")).hint("correct the route, or this field"))
}
