//! `compareResponses` in rollouts, with canaries and in place.

use AgentHealth::Healthy;

use super::app::{AppTest, TESTS};
use super::*;
use serin_engine::state::recorded::RolloutState;
use serin_report::RolloutOutcome;

const LOSS: &str = "the block \"related\" in 0 of 3 cases (stable: 3)";

fn tests() -> String {
    let cases = ["ant", "bee", "cat"].map(|topic| json!({"turns": [{"message": topic}]}));
    template(&format!("protocol: openai, compareResponses: true, tests: {}", json!(cases)))
}

fn answer(topic: &str, has_block: bool) -> String {
    let block = if has_block { "<related>more</related>" } else { "" };
    format!("The {} is an animal. {block}", topic.to_uppercase())
}

fn released(candidate: fn(&str) -> String) -> (AgentTest, CommitSha) {
    let test = installed();
    test.write("prod/smoke.yaml", &tests());
    let mut test = joined(test, "replicas: 2", STEPS);
    test.metrics.set_answers(Arc::new(
        move |side, topic| if side == AgentSide::Stable { answer(topic, true) } else { candidate(topic) },
    ));
    let commit = test.release("brief", "plain", 120);
    test.deploy();
    test.run_for(60);
    (test, commit)
}

/// An app in place, whose answers lack their block if its image is `plain`.
fn in_place() -> AppTest {
    let mut app = AppTest::in_place("Deployment");
    let cluster = Arc::clone(&app.test.cluster);
    app.test.metrics.set_answers(Arc::new(move |_, topic| {
        let workload = cluster.live(&key(Kind::DEPLOYMENT, "agent")).unwrap();
        answer(topic, !workload.text("/spec/template/spec/containers/0/image").unwrap().contains("plain"))
    }));
    app.test.push_files(&[(TESTS, tests().replace("initialDelay: 20s, ", ""))]);
    app.test.run_for(30);
    app
}

/// Statuses with each field of a loss, of the changes, and of the remembered responses.
pub(super) fn with_each_record() -> Vec<Value> {
    let mut app = in_place();
    app.release("1.0", "plain", 60);
    let recorded = app.test.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
    let mut status = recorded.at("/status").unwrap().clone();
    // A script has only a text, so it sets none of these.
    let traits = json!({"awaited": ["pay"], "open": ["refund"], "isCutOff": true, "hasStockText": true, "milliseconds": 9,
        "tokens": 9, "resultBytes": 9, "failed": ["pay"], "items": {"sources": 2}, "wording": {"language": "German", "isRefusal": true, "showsReasoning": true},
    });
    status["pods"]["releaseCheck"]["responses"]["0123"] = traits;
    status["pods"]["releaseCheck"]["checkedReturn"] = 1.into();

    let mut measured = crate::conversations::with_confirmation()
        .live(Kind::AGENT_ROLLOUT, "agent")
        .unwrap()
        .at("/status")
        .unwrap()
        .clone();
    let counts = json!({"passed": 1, "tries": 9});
    let sizes = json!({"candidate": 1, "stable": 9});
    let list = json!([{"kind": "list", "name": "sources", "candidate": 1, "stable": 9}]);
    let fields = json!({
        "loss": {
            "kind": "oneText", "candidate": counts, "stable": counts, "example": "ant",
            "clue": "unfinishedText",
            "others": [{"kind": "cutOff"}, {"kind": "approval", "of": "pay"}, {"kind": "part", "of": {"kind": "json"}}],
        },
        "blind": "oneText",
        "review": [{"figure": "part", "of": {"kind": "tool", "name": "pay"}, "size": "large", "candidate": 0, "stable": 3, "cases": 3}],
        "changes": {"cases": 3, "characters": sizes, "milliseconds": sizes, "tokens": sizes, "parts": list, "lists": list},
    });
    json_patch::merge(find_field(&mut measured, "confirmation").unwrap(), &fields);
    find_field(&mut measured, "confirmation").unwrap()["cases"][0]["new"] = true.into();
    let mut reverted =
        with_reverted_block().0.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status").unwrap().clone();
    let figures = json!({"profile": {"tokens": 9, "items": 9, "casesWithTools": 1, "milliseconds": 9}, "largeChanges": ["tokens"]});
    json_patch::merge(&mut reverted["releases"][1], &figures);
    reverted["releases"][1]["unconfirmed"] = reverted["releases"][1]["commits"].clone();
    reverted["followed"]["version"]["undoes"] = reverted["releases"][1]["commits"][0].clone();
    vec![status, measured, reverted]
}

/// The image 1.6.0 has added a block, and is promoted.
fn with_added_block() -> AgentTest {
    let test = installed();
    test.write("prod/smoke.yaml", &tests());
    let mut test = joined(test, "replicas: 2", STEPS);
    let cluster = Arc::clone(&test.cluster);
    test.metrics.set_answers(Arc::new(move |side, topic| {
        let name = if side == AgentSide::Stable { "agent-stable" } else { "agent-canary" };
        answer(
            topic,
            json!(cluster.live(&key(Kind::DEPLOYMENT, name)).unwrap().spec()).to_string().contains("bot:1.6.0"),
        )
    }));
    test.release("1.0.0", "1.6.0", 400);
    test
}

/// A person has reverted that image, after another release.
fn with_reverted_block() -> (AgentTest, CommitSha) {
    let mut test = with_added_block();
    test.release("brief", "kind", 400);
    let revert = test.release("1.6.0", "1.0.0", 400);
    (test, revert)
}

#[test]
fn what_a_reverted_release_had_added_is_no_loss() {
    let (test, revert) = with_reverted_block();
    assert_eq!(test.versions(), ["2 bot:1.0.0 kind", "none"], "{}", test.message());
    assert_eq!((test.repository.tip(&test.branch), test.started_rollouts()), (Some(revert), 3));
}

#[test]
fn a_return_needs_no_review_for_differing_from_the_release_that_it_leaves() {
    let mut test = with_added_block();
    let back = test.release("1.6.0", "1.0.0", 120);
    assert_eq!((test.versions(), test.started_rollouts()), (["2 bot:1.0.0 brief", "none"].map(str::to_owned), 1));
    test.assert_result(&back, "Live(");
    test.assert_status(Healthy, "");
}

fn find_field<'a>(value: &'a mut Value, name: &str) -> Option<&'a mut Value> {
    match value {
        Value::Object(fields) => {
            fields.iter_mut().find_map(|(key, inner)| if key == name { Some(inner) } else { find_field(inner, name) })
        }
        Value::Array(items) => items.iter_mut().find_map(|item| find_field(item, name)),
        _ => None,
    }
}

#[test]
fn a_lost_block_holds_a_release_and_reverts_nothing() {
    let (test, commit) = released(|topic| answer(topic, false));
    assert!(test.message().contains(&format!("held for review: smoke: {LOSS}")), "{}", test.message());
    assert_eq!((test.repository.tip(&test.branch), test.serving()), (Some(commit), [2, 0]));
    let lines = crate::advice::first_lines(&test.view(), test.clock.now());
    assert!(lines.contains("to approve the held release, run `serin resume`"), "{lines}");
    assert!(test.transcripts().contains("The ANT is an animal. <related>"));
    test.assert_only_transcripts_have("animal");
}

#[test]
fn one_text_rejects_a_release_until_a_person_accepts_it() {
    let (mut test, _) = released(|_| "Ask our staff.".to_owned());
    let cause = test.last_rejection().cause().to_owned();
    assert!(cause.starts_with("the candidate gives one text") && cause.ends_with("as in case \"ant\""), "{cause}");

    let accepted = test.accept("plain");
    assert_eq!(accepted.outcome, Some(RolloutOutcome::Promoted));
    let record = &accepted.metrics[0].record;
    assert_eq!(record.last[0].warnings, ["a person has waived that the version gives one text to most messages"]);
    assert_eq!(record.response_changes().unwrap().rows().last().unwrap().candidate, "in 0 of 3 cases");
}

#[test]
fn in_place_a_release_is_compared_with_the_last_good_one_also_after_a_restart() {
    let mut app = in_place();
    app.release("1.0", "2.0", 60);
    app.assert(Healthy, "True", "");
    app.test.restart();
    let recorded = app.test.live(Kind::AGENT_ROLLOUT, "agent");
    let state = RolloutState::read(&app.test.live_agent().unwrap(), recorded.as_deref()).unwrap();
    let remembered = json!(state.release_check().unwrap().evidence.responses).to_string();
    assert!(remembered.contains("related") && !remembered.contains("animal"), "{remembered}");

    let bad = app.release("2.0 # by", "plain # by", 60);
    app.test.assert_result(&bad, "Held(\"users already get this release, and it needs a review: smoke: the block");
    assert_eq!(app.host.requests().len(), 0);
    app.approve();
    app.test.assert_result(&bad, "Live(");
}
