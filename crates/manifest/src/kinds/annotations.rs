//! Checks of the annotations with the domain of Serin.

use crate::syntax::{CheckRule, Content, Diagnostic, MapEntry, Node, names, quote};
use serin_api::duration::parse_duration;
use serin_api::names::{
    ACCEPT_ANNOTATION, AFTER_TESTS_ANNOTATION, CREDENTIALS_ANNOTATION, DRAIN_TIMEOUT_ANNOTATION, IGNORE_ANNOTATION,
    LOGS_ANNOTATION, LOGS_IGNORE, ON_DELETE_ANNOTATION, ON_DELETE_DELETE, ON_DELETE_RELEASE, ON_EDIT_ANNOTATION,
    ON_EDIT_APPLY, PROGRESS_DEADLINE_ANNOTATION, PROMOTE_ANNOTATION, PROMOTION_ANNOTATION,
    REGISTRATION_DELAY_ANNOTATION, REJECT_ANNOTATION, RESUME_ANNOTATION, RETRY_ANNOTATION, ROLLBACK_ANNOTATION,
};
use serin_api::switches::SWITCHES;
use serin_api::version::OnEdit;
use serin_api::version::content::CONTENT_KINDS;
use serin_api::waiver::Waiver;
use serin_base::object::Kind;
use serin_base::spelling::did_you_mean;

const DOMAIN: &str = "serin.dev/";

/// The annotations that Serin commits for people.
const NOTES: [&str; 2] = [PROMOTION_ANNOTATION, ROLLBACK_ANNOTATION];

/// The annotations that the manifest of this kind may set.
fn known(kind: &Kind) -> &'static [&'static str] {
    if *kind == Kind::AGENT_RUNTIME {
        &[
            ACCEPT_ANNOTATION,
            AFTER_TESTS_ANNOTATION,
            DRAIN_TIMEOUT_ANNOTATION,
            IGNORE_ANNOTATION,
            LOGS_ANNOTATION,
            ON_DELETE_ANNOTATION,
            ON_EDIT_ANNOTATION,
            PROGRESS_DEADLINE_ANNOTATION,
            PROMOTE_ANNOTATION,
            REGISTRATION_DELAY_ANNOTATION,
            REJECT_ANNOTATION,
            RESUME_ANNOTATION,
            RETRY_ANNOTATION,
        ]
    } else if *kind == Kind::ROLLOUT_ANALYSIS {
        &[CREDENTIALS_ANNOTATION, IGNORE_ANNOTATION, ON_DELETE_ANNOTATION]
    } else if *kind == Kind::PROMPT_PACK {
        &[IGNORE_ANNOTATION, ON_DELETE_ANNOTATION]
    } else if CONTENT_KINDS.contains(kind) {
        &[ON_DELETE_ANNOTATION, ON_EDIT_ANNOTATION]
    } else {
        &[ON_DELETE_ANNOTATION]
    }
}

/// Checks the annotations of an object of this kind, whose document is `root`.
pub(crate) fn check(kind: &Kind, root: &Node) -> Vec<Diagnostic> {
    let known = known(kind);
    let annotations = root.get("metadata").map_or(&[][..], |metadata| metadata.entries("annotations"));
    let ours = annotations.iter().filter(|entry| entry.key.starts_with(DOMAIN) && !NOTES.contains(&entry.key.as_str()));
    ours.filter_map(|entry| {
        if known.contains(&entry.key.as_str()) { invalid(kind, entry) } else { Some(unknown(entry, known)) }
    })
    .collect()
}

fn unknown(entry: &MapEntry, known: &[&str]) -> Diagnostic {
    let message = "this annotation has no effect";
    let of_switch =
        SWITCHES.contains(&entry.key.as_str()).then(|| "set it on the live AgentRuntime instead".to_owned());
    let hint =
        of_switch.or_else(|| did_you_mean(&entry.key, known.iter().copied())).unwrap_or_else(|| "remove it".to_owned());
    Diagnostic::new(entry.key_at, CheckRule::Suspicious, field(entry), message).hint(hint)
}

/// Checks the value of a known annotation. The schema reports values that are not strings.
fn invalid(kind: &Kind, entry: &MapEntry) -> Option<Diagnostic> {
    let Content::String(text) = &entry.value.content else { return None };
    if [DRAIN_TIMEOUT_ANNOTATION, PROGRESS_DEADLINE_ANNOTATION, REGISTRATION_DELAY_ANNOTATION]
        .contains(&entry.key.as_str())
    {
        let error = parse_duration(text).err()?;
        let found = Diagnostic::new(entry.value.at, CheckRule::InvalidField, field(entry), error.to_string());
        return Some(Diagnostic { hint: error.hint(), ..found });
    }
    if entry.key == ACCEPT_ANNOTATION {
        let message = format!("this value has no effect: {}", Waiver::parse(text).err()?);
        let warning = Diagnostic::new(entry.value.at, CheckRule::Suspicious, field(entry), message);
        return Some(warning.hint("remove it, and run `serin retry AGENT --accept REASON`"));
    }
    if entry.key == CREDENTIALS_ANNOTATION {
        let why = names::check_subdomain(text).err()?;
        let message = format!("invalid value {}: {why}", quote(text));
        let error = Diagnostic::new(entry.value.at, CheckRule::InvalidField, field(entry), message);
        return Some(error.hint("write the name of a Secret in the namespace of the template"));
    }
    if entry.key == IGNORE_ANNOTATION {
        let rules: Vec<&str> = CheckRule::all().filter(|rule| rule.is_optional()).map(CheckRule::as_str).collect();
        let unknown = ignored(text).find(|name| !rules.contains(name))?;
        let message = format!("rule {} not found", quote(unknown));
        let hint =
            did_you_mean(unknown, rules.iter().copied()).unwrap_or_else(|| format!("use one of {}", rules.join(", ")));
        return Some(Diagnostic::new(entry.value.at, CheckRule::Suspicious, field(entry), message).hint(hint));
    }
    if entry.key == ON_EDIT_ANNOTATION && *kind != Kind::AGENT_RUNTIME {
        let warning = Diagnostic::new(entry.value.at, CheckRule::Suspicious, field(entry), "this value has no effect");
        return (text != ON_EDIT_APPLY).then(|| warning.hint("write `apply`, or remove the annotation"));
    }
    let values = match entry.key.as_str() {
        ON_EDIT_ANNOTATION => Some(&OnEdit::NAMES[..]),
        LOGS_ANNOTATION => Some(&[LOGS_IGNORE][..]),
        ON_DELETE_ANNOTATION => Some(&[ON_DELETE_RELEASE, ON_DELETE_DELETE][..]),
        _ => None,
    };
    if let Some(values) = values {
        let message = format!("invalid value {}: must be {}", quote(text), values.join(" or "));
        let error = Diagnostic::new(entry.value.at, CheckRule::InvalidField, field(entry), message);
        return (!values.contains(&text.as_str())).then_some(error);
    }
    if entry.key != RESUME_ANNOTATION {
        return None;
    }
    let is_valid = text
        .split_once('@')
        .is_some_and(|(rollout, step)| !rollout.is_empty() && step.parse::<u32>().is_ok_and(|step| step > 0));
    let message = format!("invalid value {}: must be <rollout>@<step>", quote(text));
    let warning = Diagnostic::new(entry.value.at, CheckRule::Suspicious, field(entry), message);
    (!is_valid).then(|| warning.hint("copy the value from `serin status <agent>`"))
}

/// The names in the value of [`IGNORE_ANNOTATION`].
fn ignored(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|name| !name.is_empty())
}

/// Whether the value of an object's [`IGNORE_ANNOTATION`] turns a rule off.
pub(crate) fn ignores(value: Option<&str>, rule: CheckRule) -> bool {
    rule.is_optional() && value.is_some_and(|value| ignored(value).any(|name| name == rule.as_str()))
}

fn field(entry: &MapEntry) -> String {
    format!("metadata.annotations[{}]", entry.key)
}
