//! The first lines of `serin status AGENT`: what users get now, why, and the next command.

use jiff::Timestamp;

use serin_api::conditions::Reason;
use serin_base::text::counted;
use serin_report::statements::statement_lines;
use serin_report::times::moment;
use serin_report::view::AgentView;

/// The longest label, and the spaces after it.
const LABEL_WIDTH: usize = 12;

pub(super) fn lead(view: &AgentView, now: Timestamp) -> Vec<[String; 2]> {
    let status = &view.status;
    let mut rows = vec![("agent", status.agent.to_string()), ("status", view.health.to_string())];
    rows.extend(traffic(view).map(|traffic| ("traffic", traffic)));
    let rejected = status.current_rejection();
    if let Some(rejected) = rejected {
        let name = rejected.candidate.name();
        rows.push(("rejected", format!("{name} ({}), {}", rejected.reason, moment(rejected.at, now))));
        rows.push(("why", rejected.cause().to_owned()));
    }
    rows.push(("message", status.without_rejection(&status.message)));
    rows.extend(status.details.review.iter().map(|line| ("review", line.clone())));
    rows.extend(status.details.warnings.iter().map(|warning| ("warning", warning.clone())));
    let mut next = Vec::from_iter(view.next.as_ref().map(|next| match next.at {
        Some(at) => format!("{}: {}", moment(at, now), next.what),
        None => next.what.clone(),
    }));
    next.extend(status.next_steps().into_iter().map(|step| match step.command {
        Some(command) => format!("{}: {command}", step.what),
        None => step.what,
    }));
    for (index, step) in next.into_iter().enumerate() {
        rows.push((if index == 0 { "next" } else { "" }, step));
    }
    let mut lines = Vec::new();
    for (label, text) in rows {
        for (index, line) in statement_lines(&text, LABEL_WIDTH).into_iter().enumerate() {
            lines.push([if index == 0 { label } else { "" }.to_owned(), line]);
        }
    }
    lines
}

/// Which pods get the requests of users. `None`: the message says why none may answer them.
fn traffic(view: &AgentView) -> Option<String> {
    let status = &view.status;
    let ready = view.ready_pods;
    if ready.outdated > 0 {
        let earlier = counted(ready.outdated, "pod");
        return Some(format!("{earlier} from before the release, and {} with it", counted(ready.updated, "pod")));
    }
    if status.stable_version.is_none() || status.has_outage() || view.pods.is_some_and(|pods| pods.total().ready == 0) {
        return None;
    }
    if status.details.has_inherited_pods {
        return Some("not known, because pods of an earlier candidate may still serve".to_owned());
    }
    if status.has_unknown_split() {
        return Some("not known, because stable may run two versions".to_owned());
    }
    if let Some(pods) = status.mode().words().traffic {
        return Some(pods.to_owned());
    }
    let weight = status.rollout.as_ref().map_or(0, |rollout| rollout.delivered_weight.percent());
    let split = match weight {
        0 => "100% stable".to_owned(),
        100 => "100% candidate".to_owned(),
        weight => format!("{}% stable, {weight}% candidate", 100 - weight),
    };
    let has_other_pods = status.conditions.iter().any(|it| it.reason == Reason::OriginalHasPods.to_string());
    Some(if has_other_pods { "your Deployment's own pods, beside those of Serin".to_owned() } else { split })
}
