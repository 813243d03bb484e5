//! The table of `serin status`.

use jiff::Timestamp;

use serin_base::text::{render_columns, render_table};
use serin_report::status::AgentStatus;
use serin_report::times::span;
use serin_report::view::AgentView;

const HEADERS: [&str; 10] =
    ["NAMESPACE", "NAME", "READY", "STATUS", "STEP", "WEIGHT", "STABLE", "CANDIDATE", "AGE", "MESSAGE"];

/// Renders the table.
pub(super) fn render_list(views: &[AgentView], has_headers: bool, now: Timestamp) -> String {
    let rows: Vec<_> = views.iter().map(|view| cells(view, now)).collect();
    if has_headers { render_table(HEADERS, &rows) } else { render_columns(&rows) }
}

fn cells(view: &AgentView, now: Timestamp) -> [String; 10] {
    let status = &view.status;
    let rollout = status.rollout.as_ref();
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let ready = view.total_pods().map(|pods| format!("{}/{}", pods.ready, pods.wanted));
    let step = rollout.and_then(|rollout| Some(format!("{}/{}", rollout.step?, rollout.steps?)));
    // As in `kubectl get hpa`: the current value, and the desired one.
    let weight = rollout.map(|rollout| format!("{}%/{}%", rollout.delivered_weight, rollout.desired_weight));
    let age = status.created_at.map(|created| span(now.duration_since(created)));
    [
        status.agent.namespace.clone(),
        status.agent.name.clone(),
        or_dash(ready),
        view.health.to_string(),
        or_dash(step),
        or_dash(weight),
        or_dash(status.stable_version.clone()),
        or_dash(view.candidate_label()),
        or_dash(age),
        with_old_pods_warning(status, message(status)),
    ]
}

/// The message, with the cause of the last rejection in the place of its details.
fn message(status: &AgentStatus) -> String {
    let rest = status.without_rejection(&status.message);
    match status.current_rejection().filter(|_| rest != status.message) {
        Some(rejected) if rest.is_empty() => rejected.summary(),
        Some(rejected) => format!("{rest}; {}", rejected.summary()),
        None => rest,
    }
}

/// Adds the warning to the `message` of a line that names only one version for stable.
pub(super) fn with_old_pods_warning(status: &AgentStatus, message: String) -> String {
    match status.details.old_pods_warning() {
        Some(warning) if message.is_empty() => warning,
        Some(warning) => format!("{message}; {warning}"),
        None => message,
    }
}
