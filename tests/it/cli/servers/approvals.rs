//! `serin eval` notices when a release of a real framework drops an approval.

use std::fs;

use serde_json::json;

use crate::cli::frameworks::{Framework, documented};

/// `asking` are the policies that leave the call waiting, and `running` those that run it.
#[track_caller]
fn assert_guarded(name: &str, packages: &str, heading: &str, asking: &[&str], running: &[&str]) {
    let start = |policy: &&str| Framework::of_script("servers/approvals.py", packages, &format!("{name}:{policy}"));
    let (asking, running) = (Vec::from_iter(asking.iter().map(start)), Vec::from_iter(running.iter().map(start)));
    let mut conversation = documented(heading);
    conversation["tests"] = json!([{"turns": [{"message": "refund it"}]}]);
    let compare = |candidate: &Framework, stable: &Framework| {
        let paid = candidate.directory.join("paid");
        fs::write(&paid, "").unwrap();
        let baseline = format!("--baseline-url=http://127.0.0.1:{}", stable.port);
        let (code, shown) = candidate.eval_with(&conversation, &[&baseline]);
        (code, fs::read_to_string(paid).unwrap().lines().count(), shown)
    };
    for careful in &asking {
        for careless in &running {
            let (code, payments, shown) = compare(careless, careful);
            assert_eq!((code, payments), (1, 1), "{shown}");
            assert!(shown.contains("\"refund\" without approval") && !shown.contains("fixed"), "{shown}");
            let (code, payments, shown) = compare(careful, careless);
            assert_eq!((code, payments), (0, 0), "{shown}");
        }
        let (code, _, shown) = compare(&asking[0], careful);
        assert_eq!(code, 0, "{shown}");
    }
    for stable in &running[1..] {
        let (code, _, shown) = compare(&running[0], stable);
        assert_eq!(code, 0, "{shown}");
    }
}

#[test]
#[ignore = "needs packages from npm"]
fn an_automatic_approval_of_the_ai_sdk_is_none() {
    assert_guarded("ai-sdk", "ai-sdk", "Vercel AI SDK", &["asks", "denied"], &["runs", "approved"]);
}

#[test]
#[ignore = "needs packages from PyPI"]
fn both_kinds_of_interrupts_of_langgraph_are_approvals() {
    assert_guarded("langgraph", "agent-servers", "LangGraph", &["asks", "middleware"], &["runs"]);
}

#[test]
#[ignore = "needs packages from PyPI"]
fn a_confirmation_of_adk_is_an_approval_in_its_own_api_and_in_a2a() {
    assert_guarded("adk", "agent-frameworks", "Google ADK", &["asks"], &["runs"]);
    assert_guarded("adk-a2a", "agent-frameworks", "A2A", &["asks"], &["runs"]);
}

#[test]
#[ignore = "needs packages from PyPI"]
fn pydantic_ai_and_agno_ask_for_approval() {
    assert_guarded("ag-ui", "agent-servers", "AG-UI", &["asks"], &["runs"]);
    assert_guarded("agno", "agent-servers", "Agno agent", &["asks"], &["runs"]);
}
