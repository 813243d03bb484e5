//! What pure modules may use, and where each library may be used.

use std::fs;

use regex::Regex;

use super::source::{Source, UsedPath, product};
use super::{assert_none, root};

/// Pure modules: no IO, no clock, no logs, no shared state.
const PURE: &[&str] = &[
    "ids",
    "chain",
    "object",
    "encoding",
    "characters",
    "spelling",
    "text",
    "api",
    "manifest",
    "apply",
    "workload",
    "decision",
    "rollout",
    "follow",
    "report",
    "status_branch",
    "released/api",
    "released/apply",
    "released/candidates",
    "released/condition",
    "released/decision",
    "released/fact",
    "released/history",
    "released/manifest",
    "released/measurement_request",
    "released/measurements",
    "released/report",
    "released/rollout",
    "released/rollout_analysis",
    "released/routing",
    "released/state",
    "released/world",
    "ui/page",
    "blame/attribute",
    "blame/edits",
    "blame/explain",
    "blame/files",
    "blame/identify",
    "blame/inputs",
    "blame/later",
    "blame/names",
    "blame/overrides",
    "blame/undo",
    "blame/words",
    "cli/eval/trial_plan",
    "setup/advice",
    "setup/agent",
    "setup/environments",
    "detection/evidence",
    "detection/example",
    "detection/example_body",
    "detection/logins",
    "detection/non_answer",
    "detection/openapi",
    "detection/recipe",
    "detection/targets",
    "setup/in_place",
    "setup/istio",
    "setup/layout",
    "setup/policies",
    "setup/quality_gate/default_test",
    "setup/quality_gate/error_rate",
    "setup/quality_gate/manifests",
    "setup/quality_gate/passages",
    "setup/quality_gate/rule_file",
    "setup/repository",
    "measure/no_value",
    "measure/conversation/pair_sums",
    "measure/conversation/confirm/burst",
    "measure/conversation/confirm/case_record",
    "measure/conversation/confirm/ledger",
    "measure/conversation/confirm/load",
    "measure/conversation/confirm/losses",
    "measure/conversation/confirm/lost_cases",
    "measure/conversation/confirm/response_pair",
    "measure/conversation/confirm/running",
    "measure/conversation/confirm/wording",
    "measure/conversation/rounds",
    "measure/conversation/shared_answer",
    "measure/conversation/text_traits",
    "web/hook",
    "cluster/secrecy",
    "git/message",
    "git/revision",
    "git_host/status",
    "reconcile/leader/lease",
];

/// Plain data and pure functions of other modules that pure modules may use.
const PLAIN_DATA: &[&str] = &[
    "blame::BlamedCause",
    "blame::GuiltyCommits",
    "blame::PathHistory",
    "blame::Succession",
    "cluster::ClusterError",
    "packed::PackedObject",
    "git::CommitInfo",
    "git::CommitMessage",
    "git::RepoAddress",
    "git::Revision",
    "git::SkippedEntry",
    "git::checkout::MAIN_BRANCH",
    "detection::MESSAGE",
    "setup::files::PlannedFile",
    "setup::quality_gate::QualityGate",
    "setup::revert_paths::release_name",
    "setup::revert_paths::release_of",
    "setup::values::SerinValues",
    "setup::values::TokenAccess",
    "setup::values::VALUES_FILE",
    "measure::Observation",
    "measure::conversation::CASES_PER_REFUSAL",
    "measure::conversation::CaseAttempt",
    "measure::conversation::CaseResult",
    "measure::conversation::PairwiseTask",
    "measure::conversation::TextDigest",
    "measure::conversation::traits_of",
    "measure::conversation::FailedAnswers",
    "measure::conversation::JudgedPair",
    "measure::conversation::MISSES_IF_DOWN",
    "measure::conversation::MissingEvidence",
    "measure::conversation::batch::MAX_WARNINGS",
    "measure::conversation::cache_marks::STILL_CACHED",
    "measure::conversation::case_error::CaseError",
    "measure::conversation::contents::AWAITS_APPROVAL",
    "measure::conversation::contents::add_part",
    "measure::conversation::protocols::selection::NO_TEXT",
    "measure::conversation::case_error::NEITHER_ANSWERS",
    "measure::conversation::confirm::ConfirmError",
    "measure::conversation::pair_evidence::check_answers",
    "measure::conversation::pair_evidence::check_refusals",
    "measure::conversation::runner::failure_name",
    "measure::conversation::sum_up_pairs",
    "measure::conversation::throttling::LastResponse",
    "measure::conversation::throttling::RequestCounts",
    "measure::conversation::unclear_text::EMPTY_ANSWER",
    "render::CHART_FILE",
    "render::FileRevert",
    "render::KUSTOMIZATION_FILES",
    "render::RevertedTexts",
    "render::resolve",
    "render::yaml_values",
    "settings::yaml_string",
];

/// The parts of the standard library and the libraries that pure modules may use.
const PURE_LIBRARIES: &[&str] = &[
    "std::array",
    "std::borrow",
    "std::cell",
    "std::cmp",
    "std::collections",
    "std::error",
    "std::fmt",
    "std::hash",
    "std::io",
    "std::iter",
    "std::mem",
    "std::ptr",
    "std::ops",
    "std::path::Path",
    "std::rc",
    "std::slice",
    "std::str",
    "std::sync::Arc",
    "std::sync::LazyLock",
    "std::time::Duration",
    "askama",
    "base64",
    "boon",
    "csv",
    "fancy_regex",
    "hmac",
    "imbl",
    "include_dir",
    "jiff",
    "json_patch",
    "jsonpath_rust",
    "percent_encoding",
    "regex",
    "semver",
    "serde",
    "serde_json",
    "serde_saphyr",
    "sha2",
    "similar",
    "strsim",
    "thiserror",
    "url",
    "yaml_edit",
];

/// What is impure in the language, and in the types of those libraries.
const IMPURE: &str = r"::now\b|\basync\b|\bstatic mut\b|\b(thread_local|e?print(ln)?|dbg)!|\bstd(in|out|err)\(|\.(exists|is_file|is_dir|canonicalize|read_dir|read_link)\(\)";

/// Libraries that only these directories may use, so that they are easy to replace.
const RESERVED: &[(&str, &[&str])] = &[
    ("askama", &["ui"]),
    ("boon", &["api/analysis/conversation/json"]),
    ("cel", &["policy"]),
    ("git2", &["git"]),
    ("kube", &["cluster/api_server"]),
    ("k8s_openapi", &["cluster/api_server"]),
    ("axum", &["web", "ui"]),
    ("prometheus_client", &["telemetry"]),
    ("clap", &["cli", "released/cli", "settings"]),
    ("reqwest", &["git_host", "http", "measure", "notification"]),
    ("jsonpath_rust", &["api/analysis/json_path"]),
    ("yaml_edit", &["decision", "manifest"]),
];

/// The names of the crates that `src` can use.
fn crates() -> Vec<String> {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).expect("a file");
    let sections =
        manifest.split("\n[").filter(|it| it.lines().next().is_some_and(|name| name.ends_with("dependencies]")));
    let sections = sections.filter(|section| !section.starts_with("dev-"));
    let names = sections.flat_map(str::lines).filter_map(|line| Some(line.split_once(" = ")?.0.replace('-', "_")));
    names.chain(["crate", "std", "core", "alloc"].map(str::to_owned)).collect()
}

/// The places in which a file is not pure.
fn impurities(source: &Source, crates: &[String]) -> Vec<String> {
    let own = PURE.iter().chain(PLAIN_DATA).map(|module| format!("crate::{}", module.replace('/', "::")));
    let allowed: Vec<String> = own.chain(PURE_LIBRARIES.iter().map(ToString::to_string)).collect();
    let is_among = |used: &UsedPath, parents: &[String]| parents.iter().any(|parent| used.is_in(parent));
    let paths = source.paths().into_iter().filter(|used| is_among(used, crates) && !is_among(used, &allowed));
    paths.map(|used| used.place).chain(source.find(&Regex::new(IMPURE).expect("a pattern"))).collect()
}

#[test]
fn pure_modules_use_only_what_is_known_to_be_pure() {
    let (sources, crates): (Vec<Source>, _) = (product().collect(), crates());
    let mut found = Vec::new();
    for module in PURE {
        let files: Vec<&Source> = sources.iter().filter(|source| source.is_in(module)).collect();
        assert!(!files.is_empty(), "there is no module {module}");
        found.extend(files.iter().flat_map(|source| impurities(source, &crates)));
    }
    assert_none(&found, "pass values and the time as arguments, or add what is pure to the lists of this test:");
}

#[test]
fn each_file_that_claims_to_be_pure_is_checked() {
    let claim = Regex::new(r"(?m)^//!.*\bPure\b").unwrap();
    let unchecked =
        product().filter(|source| claim.is_match(&source.text) && !PURE.iter().any(|module| source.is_in(module)));
    assert_none(&Vec::from_iter(unchecked.map(|source| source.path)), "add these files to PURE:");
}

#[test]
fn each_kind_of_impurity_is_found() {
    let is_pure = |text: &str| {
        impurities(&Source { path: "rollout/a.rs".into(), text: text.into(), is_test: false }, &crates()).is_empty()
    };
    for bad in [
        "use tokio::time;",
        "use std::{collections::BTreeMap, fs};",
        "use std::sync::Mutex;",
        "std::env::var(\"A\")",
        "let now = Timestamp::now();",
        "tempfile::tempdir()",
        "use crate::render::Builder;",
        "use super::super::git::checkout::Checkout;",
        "crate::http::client()",
        "async fn a() {}",
        "tracing::info!(\"a\")",
    ] {
        assert!(!is_pure(bad), "{bad}");
    }
    for good in ["env.tracing(inputs);", "use std::time::Duration;", "use crate::api::Step;", "// tokio::time"] {
        assert!(is_pure(good), "{good}");
    }
}

#[test]
fn libraries_are_used_only_in_their_directories() {
    let mut found = Vec::new();
    for source in product() {
        let forbidden = || RESERVED.iter().filter(|(_, directories)| !directories.iter().any(|it| source.is_in(it)));
        let paths = source.paths().into_iter().filter(|used| forbidden().any(|(library, _)| used.is_in(library)));
        found.extend(paths.map(|used| used.place));
    }
    assert_none(&found, "these libraries must only be used in their directories:");
}
