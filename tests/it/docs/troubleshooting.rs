//! `docs/guides/troubleshooting.md` quotes only messages that Serin has, and every message that
//! blocks a rollout or a revert. Each reason of a `Degraded` agent leads to its entry.

use regex::Regex;

use super::{code_spans, find_all, page, product_code, rows, section};

/// A text that is more common in the code would still be found after its message was removed.
const MOST_PLACES: usize = 5;

/// A string with fewer words is a name, or only joins other messages.
const FEWEST_WORDS: usize = 3;

/// The code that writes blocking messages: a crate and a path below its `src`, with `::function`
/// if the file also has other texts.
const PLACES: &[&str] = &[
    // A rollout does not start or advance.
    "engine/rules/waiting.rs::cause_and_words",
    "engine/rules/waiting.rs::fmt",
    "engine/rules/after.rs",
    "engine/rules/pack_content.rs::why_refused",
    "engine/rules/measuring.rs",
    "engine/rules/conversations.rs::conversation_request",
    "engine/input/context.rs",
    "engine/input/deployed.rs::rival_autoscaler",
    "engine/input/version.rs",
    "engine/writes/readiness_gate.rs",
    "engine/writes/rendering.rs::check_origin",
    "engine/routing/gateway",
    "engine/routing/istio/external.rs",
    "engine/routing/istio/mod.rs",
    "api/routing/gateway",
    // A followed Deployment is refused or not guarded.
    "controller/reconcile/follow/live.rs",
    "manifest/workload/followed.rs",
    "manifest/workload/mod.rs::choose_service",
    "manifest/workload/mod.rs::complete",
    "engine/status/guarded.rs::problem",
    "engine/status/first_version.rs::problem",
    "engine/status/verdict/findings.rs",
    "engine/status/verdict/released.rs",
    "engine/status/outage.rs::problem",
    "engine/status/outage.rs::describe",
    "engine/status/outage.rs::finding",
    // A revert or another decision is not committed.
    "revert/blame",
    "controller/reconcile/decisions",
    "controller/reconcile/sources/request_book.rs",
    "engine/input/git.rs",
    "engine/status/report.rs::waiting_for",
    "engine/status/report.rs::not_pushed",
    "engine/status/revert.rs::reverting",
    "engine/status/revert.rs::not_reverting",
    "manifest/decision/candidate.rs",
    "manifest/decision/content.rs",
    "manifest/decision/edit",
    "manifest/decision/promote.rs::plan",
    "manifest/decision/revert.rs",
    "manifest/decision/trigger.rs::plan",
    "revert/render/revert/mod.rs",
    "revert/render/overlay.rs",
    "revert/render/kustomize/restore.rs",
    "revert/render/kustomize/write_back.rs",
];

/// How the other strings in these places begin. None of them is shown as a message of its own.
const OTHER_TEXTS: &[&str] = &[
    // A part of "the cause may also be", and one of the subject of a revert.
    "an edit of ...",
    "its files without ...",
    "An earlier release has passed",
    "Not reverted: ",
    "This undoes changes",
    "# Serin has restored",
    "add it again",
    "add the Service",
    "correct `targetPort`",
    "correct any outdated test",
    "correct the tests, or deploy",
    "deploy a good one",
    "deploy the Service",
    "imageTag ",
    "removal of the patch",
    "run `serin resume`",
    "the number of documents",
    "the version of ...",
];

/// The reasons with which an agent is not `Degraded`; see `AgentHealth::of_condition`. Every other
/// reason needs an entry, so a new one cannot be forgotten.
const OTHER_REASONS: &[&str] = &[
    // The condition is not `False`.
    "Adopted",
    "DeploymentCreated",
    "Following",
    "FrameworkImageResolved",
    "InPlace",
    "JWKSUpdated",
    "ManualChange",
    "NotChecked",
    "PromptPackFound",
    "ProviderFound",
    "Routed",
    "RuntimeReady",
    "Scaling",
    "ServiceCreated",
    "Suspended",
    "ToolRegistryFound",
    // The agent is `Invalid`.
    "InvalidSpec",
    "ManagedByOperator",
    "ManifestInvalid",
    "ManifestRefused",
    "PromptPackEdited",
    // The agent is at most `Progressing`.
    "NoActiveRollout",
    "NoAnalysis",
    "NotEnforced",
    "NotPromoted",
    "PodsNotReady",
    "Promoting",
    "RollingBack",
    "RolloutInProgress",
    "RuntimeNotReady",
    // `Released` and `Reconciling` only sum up other conditions.
    "NotObserved",
    "Progressing",
    "Refused",
    "Rejected",
    "Reverting",
    "Stable",
];

fn quoted_fragments(page: &str) -> Vec<&str> {
    rows(page).iter().flat_map(|row| code_spans(row[0])).collect()
}

/// The product code in a directory or file, with `...` for each value in a message.
fn code_in(path: &str) -> String {
    let code = product_code(path).join("\n");
    let value = Regex::new(r"\{[\w:?]*\}").unwrap();
    let code = value.replace_all(&code, "...");
    // `WaitReason` puts these words before each thing that it can wait for.
    let causes = "Pods|Routes|Connections|Measurements|Commit|State|WaitCause::\\w+";
    let awaited = Regex::new(&format!(r#"\((?:{causes}), (?:format!\()?""#)).unwrap();
    awaited.replace_all(&code, "(\"waiting for ").into_owned()
}

/// All functions with this name. Each ends at the first brace with the indentation of its start.
fn functions(code: &str, name: &str) -> Option<String> {
    let signature = Regex::new(&format!(r"(?m)^( *)\S*? ?(?:async )?fn {name}[(<]")).unwrap();
    let body = |found: regex::Captures<'_>| {
        let rest = &code[found.get(0)?.start()..];
        Some(&rest[..rest.find(&format!("\n{}}}", &found[1]))?])
    };
    Some(String::from_iter(signature.captures_iter(code).filter_map(body))).filter(|bodies| !bodies.is_empty())
}

/// Whether a string has enough words for a message, and does not continue another one.
fn is_message(text: &str) -> bool {
    let words = text.split(' ').filter(|word| word.starts_with(char::is_alphabetic));
    words.count() >= FEWEST_WORDS && !text.starts_with([';', ',', ' '])
}

fn messages_in(place: &str) -> Vec<String> {
    let mut parts = place.split("::");
    let path = parts.next().unwrap();
    let whole = code_in(&format!("crates/{}", path.replacen('/', "/src/", 1)));
    let code = match parts.next() {
        Some(name) => functions(&whole, name).unwrap_or_else(|| panic!("{place} not found")),
        None => whole,
    };
    // Raw strings, characters and the reasons of panics are matched only to skip their quotes.
    let skipped = r##"r#".*?"#|\br"[^"]*"|'(?:\\.|[^'\\])'|\.expect\("[^"]*""##;
    let literal = Regex::new(&format!(r#"(?s){skipped}|"((?:\\.|[^"\\])*)""#)).unwrap();
    let strings = literal.captures_iter(&code).filter_map(|found| found.get(1));
    strings.map(|string| string.as_str().to_owned()).filter(|text| is_message(text)).collect()
}

/// Whether `quoted` identifies a message. In both texts, `...` stands for a value. In `quoted`, it
/// can also be the gap between two messages that are shown together.
fn is_known(quoted: &str, code: &str) -> bool {
    let is_rare = |text: &str| (1..=MOST_PLACES).contains(&code.matches(text).count());
    let parts = || quoted.split("...").map(str::trim);
    parts().all(|part| code.contains(part)) && (is_rare(quoted) || parts().any(is_rare))
}

#[test]
fn each_quoted_message_is_in_the_code() {
    let page = page("guides/troubleshooting.md");
    let code = code_in("src") + &code_in("crates");
    let fragments = quoted_fragments(&page);
    assert!(!fragments.is_empty());
    assert!(!is_known("not found", &code) && !is_known("pods of ... have vanished", &code));
    let unknown: Vec<&str> = fragments.into_iter().filter(|fragment| !is_known(fragment, &code)).collect();
    assert!(unknown.is_empty(), "Serin has no such messages, or too many: {unknown:#?}");
}

#[test]
fn each_blocking_message_is_on_the_page() {
    let page = page("guides/troubleshooting.md");
    let fragments = quoted_fragments(&page);
    let mut unquoted = Vec::new();
    for place in PLACES {
        let messages = messages_in(place);
        assert!(!messages.is_empty(), "{place} has no messages; name their new place in PLACES");
        for message in messages {
            if !fragments.iter().any(|fragment| message.contains(*fragment)) {
                unquoted.push(message);
            }
        }
    }
    for start in OTHER_TEXTS {
        let before = unquoted.len();
        unquoted.retain(|message| !message.starts_with(*start));
        assert!(unquoted.len() < before, "remove {start:?} from OTHER_TEXTS");
    }
    assert!(unquoted.is_empty(), "quote a part of each message in docs/guides/troubleshooting.md: {unquoted:#?}");
}

/// The variants of `Reason` that make an agent `Degraded`, in alphabetical order. The type is
/// private, so they come from its source.
fn degraded_reasons() -> Vec<String> {
    let conditions = code_in("crates/api/src/conditions.rs");
    let variants = find_all(r"(?s)enum Reason \{(.*?)\n\}", &conditions)[0];
    let mut reasons = find_all(r"(?m)^ +(\w+),$", variants);
    // The code names some reasons as problems, and the list must not hide them.
    let predicates = ["stops_rollout", "is_outage", "is_failure"].map(|name| functions(&conditions, name).expect(name));
    let predicates = predicates.concat();
    let status = code_in("crates/engine/src/status");
    let mut problems = find_all(r"Self::(\w+)", &predicates);
    problems.extend(find_all(r"StatusProblem::new\(\s*Reason::(\w+)", &status));
    for other in OTHER_REASONS {
        assert!(reasons.contains(other) && !problems.contains(other), "remove {other} from OTHER_REASONS");
    }
    reasons.retain(|reason| !OTHER_REASONS.contains(reason));
    reasons.sort_unstable();
    reasons.into_iter().map(str::to_owned).collect()
}

/// The tests in `links` check that the target of each link exists.
#[test]
fn each_reason_of_a_degraded_agent_links_to_its_entry() {
    let list = section("guides/troubleshooting.md", "The agent is Degraded");
    let linked = find_all(r"(?m)^\* \[`(\w+)`\]\([^)\s]+\): \S", &list);
    let reasons = degraded_reasons();
    let missing: Vec<&String> = reasons.iter().filter(|reason| !linked.contains(&reason.as_str())).collect();
    assert!(
        missing.is_empty(),
        "add each reason with a link to docs/guides/troubleshooting.md, or to OTHER_REASONS: {missing:#?}"
    );
    assert_eq!(linked, reasons, "list only the reasons of a Degraded agent, in alphabetical order");
}
