//! The recipients of notifications.

use super::credentials::check_file;
use super::given::{GivenSettings, SettingOrigin};
use super::parse::{Invalid, Parsed, parse_choice, parse_label};
use super::problem::SettingProblem;
use super::resolve::Resolver;
use crate::notification::{NotificationEvent, NotificationFilter, RecipientKind, RecipientSettings};
use serin_manifest::{check_label_value, check_qualified_name};

const NAME: &str = "notifications[].name";
const TYPE: &str = "notifications[].type";
const URL: [&str; 2] = ["notifications[].urlFile", "notifications[].urlEnv"];
const SECRET: [&str; 2] = ["notifications[].secretFile", "notifications[].secretEnv"];

/// Each one can keep a worker waiting.
const MAX_RECIPIENTS: usize = 100;

pub(super) fn resolve_recipients(
    resolver: &mut Resolver<'_>,
    all: &[(SettingOrigin, GivenSettings)],
) -> Vec<RecipientSettings> {
    let mut recipients: Vec<RecipientSettings> = Vec::new();
    for (origin, given) in all {
        let has = |keys: &[&str]| keys.iter().any(|key| given.get(key).is_some());
        let kinds =
            [("slack", RecipientKind::Slack), ("teams", RecipientKind::Teams), ("webhook", RecipientKind::Webhook)];
        let name = resolver.optional(given, NAME, parse_label);
        let kind = resolver.optional(given, TYPE, |text| parse_choice(text, kinds));
        let (url, secret) = (resolver.secret(given, URL), resolver.secret(given, SECRET));
        let ca_file = resolver.checked_path(given, "notifications[].caFile", check_file);
        let filter = NotificationFilter {
            events: resolver.list(given, "notifications[].events", |text| parse_choice(text, NotificationEvent::NAMES)),
            namespaces: resolver.list(given, "notifications[].namespaces", parse_label),
            labels: resolver.list(given, "notifications[].labels", parse_pair).into_iter().collect(),
        };
        let is_webhook = kind.map(|kind| kind == RecipientKind::Webhook);
        let problems = [
            (!has(&[NAME]), "`name` is required"),
            (!has(&[TYPE]), "`type` is required"),
            (!has(&URL), "`urlFile` or `urlEnv` is required"),
            (is_webhook == Some(true) && !has(&SECRET), "a webhook requires `secretFile` or `secretEnv`"),
            (is_webhook == Some(false) && has(&SECRET), "only a webhook has a secret"),
            (recipients.iter().any(|other| Some(&other.name) == name.as_ref()), "duplicate name of a recipient"),
            (recipients.len() == MAX_RECIPIENTS, "`notifications` must have at most 100 items"),
        ];
        let problems = problems.into_iter().filter(|(is_found, _)| *is_found);
        resolver.problems.extend(problems.map(|(_, message)| SettingProblem::new(origin, message)));
        if let (Some(name), Some(kind), Some(url)) = (name, kind, url) {
            recipients.push(RecipientSettings { name, kind, url, secret, ca_file, filter });
        }
    }
    recipients
}

fn parse_pair(text: &str) -> Parsed<(String, String)> {
    let (name, value) = text.split_once('=').unwrap_or((text, ""));
    let is_valid = check_qualified_name(name).is_ok() && check_label_value(value).is_ok();
    is_valid.then(|| (name.to_owned(), value.to_owned())).ok_or_else(|| Invalid::new("must be a label of Kubernetes"))
}
