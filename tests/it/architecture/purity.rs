//! What pure modules may use.

use std::fs;

use regex::Regex;

use super::source::{Source, UsedPath, module_of, product};
use super::{assert_none, root};

/// Pure modules: no IO, no clock, no logs, no shared state.
const PURE: &[&str] = &[
    "base/ids",
    "base/chain",
    "base/object",
    "base/encoding",
    "base/characters",
    "base/spelling",
    "base/text",
    "base/commit",
    "base/defaults",
    "api",
    "measurement",
    "manifest",
    "workload",
    "engine",
    "report",
    "controller/ui/page",
    "revert/blame/attribute",
    "revert/blame/derived",
    "revert/blame/edits",
    "revert/blame/explain",
    "revert/blame/files",
    "revert/blame/identify",
    "revert/blame/inputs",
    "revert/blame/later",
    "revert/blame/live_value",
    "revert/blame/names",
    "revert/blame/overrides",
    "revert/blame/undo",
    "revert/blame/words",
    "serin/cli/eval/trial_plan",
    "serin/setup/advice",
    "serin/setup/agent",
    "serin/setup/environments",
    "measure/detection/evidence",
    "measure/detection/example",
    "measure/detection/example_body",
    "measure/detection/logins",
    "measure/detection/non_answer",
    "measure/detection/openapi",
    "measure/detection/recipe",
    "measure/detection/targets",
    "serin/setup/in_place",
    "serin/setup/istio",
    "serin/setup/layout",
    "serin/setup/policies",
    "serin/setup/quality_gate/default_test",
    "serin/setup/quality_gate/error_rate",
    "serin/setup/quality_gate/manifests",
    "serin/setup/quality_gate/passages",
    "serin/setup/quality_gate/rule_file",
    "serin/setup/repository",
    "measure/no_value",
    "measure/logs/kinds",
    "measure/conversation/answer_wording",
    "measure/conversation/confirm/changes",
    "measure/conversation/confirm/figures",
    "measure/conversation/moved_parts",
    "measure/conversation/source_lists",
    "serin/setup/quality_gate/suggestions",
    "measure/conversation/pair_sums",
    "measure/conversation/confirm/blindness",
    "measure/conversation/confirm/burst",
    "measure/conversation/confirm/case_record",
    "measure/conversation/confirm/history",
    "measure/conversation/confirm/ledger",
    "measure/conversation/confirm/load",
    "measure/conversation/confirm/losses",
    "measure/conversation/confirm/lost_cases",
    "measure/conversation/confirm/replays",
    "measure/conversation/confirm/response_pair",
    "measure/conversation/confirm/running",
    "measure/conversation/confirm/wording",
    "measure/conversation/rounds",
    "measure/conversation/shared_answer",
    "measure/conversation/text_traits",
    "git/host/hook",
    "cluster/secrecy",
    "git/revision",
    "git/host/status",
    "controller/reconcile/decisions/revert_scope",
    "controller/reconcile/leader/lease",
    "controller/reconcile/telling/commit_page",
];

/// Plain data and pure functions of other modules that pure modules may use.
const PLAIN_DATA: &[&str] = &[
    "revert::blame::BlamedCause",
    "revert::blame::GuiltyCommits",
    "revert::blame::PathHistory",
    "revert::blame::Succession",
    "cluster::ClusterError",
    "base::packed::PackedObject",
    "git::RepoAddress",
    "git::Revision",
    "git::checkout::MAIN_BRANCH",
    "measure::detection::MESSAGE",
    "serin::setup::files::PlannedFile",
    "serin::setup::quality_gate::QualityGate",
    "serin::setup::revert_paths::release_name",
    "serin::setup::revert_paths::release_of",
    "serin::setup::values::SerinValues",
    "serin::setup::values::TokenAccess",
    "serin::setup::values::VALUES_FILE",
    "measure::Observation",
    "measure::conversation::CASES_PER_REFUSAL",
    "measure::conversation::CaseAttempt",
    "measure::conversation::CaseResult",
    "measure::conversation::PairwiseTask",
    "measure::conversation::TextDigest",
    "measure::conversation::events::types_of",
    "measure::conversation::is_echo",
    "measure::conversation::traits_of",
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
    "measure::conversation::throttling::names_overload",
    "measure::conversation::throttling::RequestCounts",
    "measure::conversation::unclear_text::EMPTY_ANSWER",
    "revert::render::CHART_FILE",
    "revert::render::FileRevert",
    "revert::render::KUSTOMIZATION_FILES",
    "revert::render::RevertedTexts",
    "revert::render::resolve",
    "revert::render::yaml_values",
    "controller::settings::yaml_string",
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
    "std::sync::OnceLock",
    "std::time::Duration",
    "askama",
    "base64",
    "boon",
    "csv",
    "encoding_rs",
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
    "serde_path_to_error",
    "serde_saphyr",
    "sha2",
    "similar",
    "strsim",
    "thiserror",
    "url",
    "whichlang",
    "yaml_edit",
];

/// What is impure in the language, and in the types of those libraries.
const IMPURE: &str = r"::now\b|\basync\b|\bstatic mut\b|\b(thread_local|e?print(ln)?|dbg)!|\bstd(in|out|err)\(|\.(exists|is_file|is_dir|canonicalize|read_dir|read_link)\(\)";

/// The names of all crates of the workspace, and of their libraries.
fn crates() -> Vec<String> {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).expect("a file");
    let section = manifest.split("\n[").find(|it| it.starts_with("workspace.dependencies]")).expect("dependencies");
    let names = section.lines().filter_map(|line| Some(line.split_once(" = ")?.0.replace('-', "_")));
    names.chain(["serin", "std", "core", "alloc"].map(str::to_owned)).collect()
}

/// The places in which a file is not pure.
fn impurities(source: &Source, crates: &[String]) -> Vec<String> {
    let own = PURE.iter().chain(PLAIN_DATA).map(|module| module_of(&module.replace("::", "/")));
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
        impurities(&Source { path: "engine/a.rs".into(), text: text.into(), is_test: false }, &crates()).is_empty()
    };
    for bad in [
        "use tokio::time;",
        "use std::{collections::BTreeMap, fs};",
        "use std::sync::Mutex;",
        "std::env::var(\"A\")",
        "let now = Timestamp::now();",
        "tempfile::tempdir()",
        "use serin_revert::render::Builder;",
        "use serin_git::checkout::Checkout;",
        "serin_io::http::client()",
        "async fn a() {}",
        "tracing::info!(\"a\")",
    ] {
        assert!(!is_pure(bad), "{bad}");
    }
    for good in ["env.tracing(inputs);", "use std::time::Duration;", "use serin_api::Step;", "// tokio::time"] {
        assert!(is_pure(good), "{good}");
    }
}
