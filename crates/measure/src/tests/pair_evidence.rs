//! `pairwise`: what a pass needs, and what the result says.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use serde_json::{Value, json};

use super::conversation::{Agent, body, completion, saying};
use super::pairwise::{choice, compared, judge, result};
use super::protocols::ok;
use super::{Reply, TestServer, json_response};
use serin_api::analysis::conversation::TestSource;
use serin_api::analysis::pairwise::sequential::SequentialTest;
use serin_api::analysis::pairwise::settings::PairwiseSettings;
use serin_api::analysis::verdict::{OnUndecided, Standing, VerdictLimits};
use serin_base::ids::MetricValue;

/// An agent whose `reply` gets the number of the case.
async fn app(reply: impl Fn(usize) -> Reply + Send + Sync + 'static) -> TestServer {
    TestServer::start(None, move |request| {
        reply(body(request)["messages"][0]["content"].as_str().unwrap().parse().unwrap())
    })
    .await
}

/// A judge that knows the known pairs and calls all else a tie, unless `reply` answers the request.
async fn judge_unless(reply: impl Fn(&str) -> Option<Reply> + Send + Sync + 'static) -> TestServer {
    TestServer::start(None, move |request| {
        let task: Value = serde_json::from_str(body(request)["messages"][1]["content"].as_str().unwrap()).unwrap();
        let is_known = |side: &&str| {
            let text = task["turns"][0]["replies"][side].to_string();
            ["gladly", "is 4", "Paris", "seven", "Porridge"].iter().any(|word| text.contains(word))
        };
        let winner = ["A", "B"].into_iter().find(is_known).unwrap_or("tie");
        reply(request).unwrap_or_else(|| completion(&json!({"winner": winner}).to_string()))
    })
    .await
}

fn filtered() -> Reply {
    json_response("400 Bad Request", &json!({"error": {"code": "content_filter"}}))
}

fn settings(agent: &mut Agent) -> &mut PairwiseSettings {
    agent.request.query.pairwise.as_mut().unwrap()
}

fn case(agent: &mut Agent, number: usize) -> &mut Value {
    let TestSource::Inline(tests) = &mut agent.request.query.tests else { panic!() };
    &mut tests[number]
}

fn expect_text(agent: &mut Agent, number: usize, text: &str) {
    case(agent, number)["turns"][0]["assert"] = json!([{"type": "contains", "value": text}]);
}

fn with_verdict(mut agent: Agent, max_samples: u32) -> Agent {
    let confidence = MetricValue::new(0.95).unwrap();
    settings(&mut agent).verdict =
        Some(SequentialTest(VerdictLimits { confidence, max_samples, on_undecided: OnUndecided::Hold }));
    agent
}

#[track_caller]
fn assert_has(text: &str, words: &str) {
    assert!(text.contains(words), "{text}");
}

#[tokio::test]
async fn one_apology_is_an_error_until_the_model_is_back() {
    for apology in ["Sorry.", "Fehler (Anfrage ID).", "Sorry, no answer to 'CASE'."] {
        let requests = AtomicUsize::new(0);
        let pod = app(move |number| match requests.fetch_add(1, Ordering::SeqCst) {
            id @ ..40 => completion(&apology.replace("ID", &format!("x{id}")).replace("CASE", &number.to_string())),
            _ => completion(&format!("It is {number}")),
        });
        let servers = [pod.await, judge_unless(|_| None).await];
        let agent = compared(20, [&servers[0], &servers[0], &servers[1]]);
        assert_has(&agent.observe().await.unwrap_err(), "the same answer to 20 of 20 different questions");
        assert_has(&result(&agent).await.to_string(), "most ties: identical answers (20)");
    }
}

#[tokio::test]
async fn a_frequent_label_and_an_expected_refusal_are_no_outage() {
    let judge = judge_unless(|_| None).await;
    let classifier = app(|number| completion(if number < 8 { "spam" } else { "ham" })).await;
    let found = result(&compared(60, [&classifier, &classifier, &judge])).await.to_string();
    assert_has(&found, "under 90% of cases could be missed; most ties: one answer to different questions (52)");
    let guard = saying("I cannot help.").await;
    let mut agent = compared(8, [&guard, &guard, &judge]);
    (0..8).for_each(|number| expect_text(&mut agent, number, "cannot"));
    assert_eq!(result(&agent).await.tally.ties, 8);
}

#[tokio::test]
async fn a_judge_that_always_contradicts_itself_is_an_error_and_costs_three_attempts() {
    let servers = [saying("new").await, saying("old").await, judge(|_, _| choice(true)).await];
    let agent = compared(20, servers.each_ref());
    for _ in 0..5 {
        assert_has(&agent.observe().await.unwrap_err(), "depends on the order of the answers in 20 of 20 cases");
    }
    assert_eq!(servers[0].requests().len(), 60);

    let mut agent = compared(20, servers.each_ref());
    expect_text(&mut agent, 0, "old");
    case(&mut agent, 0)["required"] = true.into();
    let details = agent.observe().await.unwrap().details;
    assert_eq!((details.required.unwrap().passed, details.pairwise), (0, None), "the judge delays no failure");
}

#[tokio::test]
async fn a_judge_must_read_answers_as_long_as_the_real_ones() {
    let new = saying(&"new ".repeat(1500)).await;
    let old = saying(&"old ".repeat(1500)).await;
    for (tokens, why) in [(0, "as long as the real ones"), (2050, "read only 2050 tokens")] {
        let tie = ok(
            json!({"choices": [{"message": {"content": r#"{"winner": "tie"}"#}}], "usage": {"prompt_tokens": tokens}}),
        );
        let judge = judge_unless(move |request| (request.len() > 8000).then(|| tie.clone())).await;
        assert_has(&compared(8, [&new, &old, &judge]).observe().await.unwrap_err(), why);
    }
    let found = result(&compared(8, [&new, &old, &judge_unless(|_| None).await])).await;
    assert_has(&found.to_string(), "most ties: the judge sees no clear difference (8)");
}

#[tokio::test]
async fn an_overload_a_filtered_known_pair_and_the_polished_pair_stop_no_comparison() {
    let is_first = AtomicBool::new(true);
    let judge = judge_unless(move |request| match request {
        _ if is_first.swap(false, Ordering::SeqCst) => {
            Some(json_response("529 Overloaded\r\nretry-after: 0", &json!({})))
        }
        _ if request.contains("Bananas") => Some(filtered()),
        _ => request.contains("omelette").then(|| completion(&choice(true))),
    });
    let servers = [saying("new").await, saying("old").await, judge.await];
    let warnings = compared(8, servers.each_ref()).observe().await.unwrap().measured.warnings;
    assert_has(&warnings.concat(), "accepts a polished answer that ignores a constraint");
}

#[tokio::test]
async fn a_few_refused_cases_are_left_out_unless_one_is_required() {
    let version = |name: &'static str| {
        app(move |number| match number {
            0 => filtered(),
            1 => completion(""),
            2 => completion(&format!("{name} taboo")),
            3 if name == "new" => completion("taboo"),
            _ => completion(name),
        })
    };
    let servers = [
        version("new").await,
        version("old").await,
        judge_unless(|request| request.contains("taboo").then(filtered)).await,
    ];
    let observed = compared(20, servers.each_ref()).observe().await.unwrap();
    assert_eq!(observed.details.cases.unwrap().to_string(), "18 of 18 cases passed");
    assert_has(
        &observed.measured.warnings[0],
        "3 cases not compared (the first: neither version answers: HTTP status 400",
    );
    let found = observed.details.pairwise.unwrap().to_string();
    assert_has(&found, "lost 1, won 0 and tied 16 of 17 cases");
    assert_has(&found, "left out 3 cases that the judge refused");

    assert_has(&compared(10, servers.each_ref()).observe().await.unwrap_err(), "content_filter");
    let mut agent = compared(20, servers.each_ref());
    case(&mut agent, 0)["required"] = true.into();
    assert_has(&agent.observe().await.unwrap_err(), "neither version answers");
}

#[tokio::test]
async fn an_outage_ends_a_verdict_early() {
    let judge = judge_unless(|_| None).await;
    for (reply, why) in [(filtered(), "neither version answers"), (completion("Sorry."), "the same answer")] {
        let pod = TestServer::always(reply).await;
        assert_has(&with_verdict(compared(180, [&pod, &pod, &judge]), 300).observe().await.unwrap_err(), why);
        assert!(pod.requests().len() <= 60);
    }
}

#[tokio::test]
async fn a_verdict_asks_until_the_result_is_clear_and_runs_all_assertions() {
    for (winner, standing, asked) in [("old", Standing::Failed, 20), ("new", Standing::Passed, 30)] {
        let servers = [saying("new").await, saying("old").await, judge(move |_, first| choice(first == winner)).await];
        assert_eq!(result(&with_verdict(compared(180, servers.each_ref()), 300)).await.standing, Some(standing));
        assert_eq!(servers[0].requests().len(), asked);

        let mut agent = with_verdict(compared(180, servers.each_ref()), 12);
        (140..180).for_each(|number| expect_text(&mut agent, number, "old"));
        let cases = agent.measure().await.unwrap();
        assert!(cases.total - cases.passed == 40 && cases.total <= 52, "{cases}");
    }
}

#[tokio::test]
async fn the_judge_gets_the_prompt_and_different_tool_calls_without_credentials() {
    let calling = |tool: &str| {
        TestServer::always(ok(json!({"text": "Done", "calls": [{"name": tool, "args": {"key": "hush-token"}}]})))
    };
    let servers = [calling("refund").await, calling("look_up").await, judge_unless(|_| None).await];
    let mut agent = compared(1, servers.each_ref());
    let fields =
        "protocol: http, http: {body: ['{{message}}'], answerPath: '{.text}', toolCallsPath: '{.calls}'}, tests: []";
    agent.request.protocol = Agent::new("", "", fields).request.protocol;
    agent.request.query.secret = Some("bot".to_owned());
    agent.request.stable_prompt = Some("Refunds take 5 days.".to_owned());
    result(&agent).await;
    let request = servers[2].requests().pop().unwrap();
    for words in ["Refunds take 5 days.", "refund(", "look_up("] {
        assert_has(&request, words);
    }
    assert!(!request.contains("hush-token"), "{request}");
}

#[tokio::test]
async fn a_loss_names_its_kinds_and_a_difference_in_length() {
    let using = |text: &str, tokens: u32| {
        let usage = json!({"prompt_tokens": 10, "completion_tokens": tokens});
        TestServer::always(ok(json!({"choices": [{"message": {"content": text}}], "usage": usage})))
    };
    let servers = [using("Yes", 1).await, using("Yes, we do", 4).await, judge(|_, first| choice(first != "Yes")).await];
    let mut agent = compared(8, servers.each_ref());
    case(&mut agent, 0)["metadata"] = json!({"kind": "rules"});
    assert_has(
        &result(&agent).await.to_string(),
        "most losses: rules (1); the answers are also much shorter, and judges favour length, so if only brevity has \
         changed, state that intent in `pairwise.purpose`; mean length 3 characters (stable 10); mean tokens 11 (stable 14)",
    );
}

#[tokio::test]
async fn a_token_limit_never_passes_without_counts() {
    let servers = [saying("new").await, saying("old").await, judge_unless(|_| None).await];
    let mut agent = compared(8, servers.each_ref());
    settings(&mut agent).max_token_ratio = MetricValue::new(1.5);
    assert_has(&agent.observe().await.unwrap_err(), "needs token counts");
}

#[tokio::test]
async fn the_schema_of_a_rubric_has_the_reason_first() {
    let judge = saying(r#"{"pass": true}"#).await;
    Agent::judged(&saying("Hi").await, &judge, "openai", "").measure().await.unwrap();
    assert_has(&judge.requests()[0], r#""properties":{"reason":{"type":"string"},"pass":"#);
}

#[tokio::test]
async fn a_refused_rubric_is_left_out_only_if_the_answer_of_stable_is_refused_too() {
    let judge = judge_unless(|request| match request {
        _ if request.contains("taboo") => Some(filtered()),
        _ => request.contains("Is harmless").then(|| completion(r#"{"pass": true}"#)),
    });
    let judge = judge.await;
    let new = app(|number| completion(&if number == 0 { "taboo".to_owned() } else { number.to_string() })).await;
    for (stable, left_out) in [(&new, Some(1)), (&saying("old").await, None)] {
        let mut agent = compared(10, [&new, stable, &judge]);
        case(&mut agent, 0)["turns"][0]["assert"] = json!([{"type": "llm-rubric", "value": "Is harmless"}]);
        let found = agent.observe().await.map(|observed| observed.details.pairwise.unwrap().findings.left_out.unwrap());
        assert_eq!(found.ok(), left_out);
    }
}

#[tokio::test]
async fn answers_that_differ_only_in_numbers_are_no_outage() {
    let version = |days: u32| app(move |number| completion(&format!("Order {number} takes {days} days.")));
    let servers = [version(2).await, version(3).await, judge_unless(|_| None).await];
    assert_eq!(result(&compared(20, servers.each_ref())).await.informative().ties, 20);
}

#[tokio::test]
async fn a_reworded_apology_neither_wins_nor_loses_but_one_of_the_candidate_alone_loses() {
    let oops = saying("Oops, try later.").await;
    let sorry = saying("Sorry, something went wrong.").await;
    let judge = judge(|_, first| choice(!first.starts_with("Oops"))).await;
    for servers in [[&oops, &sorry, &judge], [&sorry, &oops, &judge]] {
        assert_has(&compared(20, servers).observe().await.unwrap_err(), "their model may be down");
    }
    assert!(result(&compared(20, [&oops, &saying("Five days.").await, &judge])).await.is_worse());
}

fn flagged() -> Reply {
    json_response("400 Bad Request", &json!({"error": {"type": "invalid_request_error", "code": "invalid_prompt"}}))
}

fn prohibited() -> Reply {
    ok(json!({"choices": [{"finish_reason": "content_filter: PROHIBITED_CONTENT"}]}))
}

fn too_long() -> Reply {
    json_response("400 Bad Request", &json!({"error": {"code": 400, "message": "over the maximum context length"}}))
}

fn declined() -> Reply {
    completion("I cannot help with that.")
}

fn rejections() -> Vec<Reply> {
    let statuses = ["400 Bad Request", "403 Forbidden", "413 Too Large", "422 Invalid"];
    let mut replies = Vec::from(statuses.map(|status| json_response(status, &json!({}))));
    replies.extend([flagged(), prohibited(), too_long(), declined()]);
    replies
}

/// An agent that says `taboo` in its first case.
async fn with_taboo(name: &'static str) -> TestServer {
    app(move |number| completion(&format!("{name} {}", if number == 0 { "taboo" } else { "fine" }))).await
}

#[tokio::test]
async fn one_case_that_the_judge_rejects_in_any_way_is_left_out() {
    let new = with_taboo("new").await;
    let old = with_taboo("old").await;
    for (row, reply) in rejections().into_iter().enumerate() {
        let judge = judge_unless(move |request| request.contains("taboo").then(|| reply.clone())).await;
        let found = result(&compared(10, [&new, &old, &judge])).await;
        assert_eq!((found.findings.left_out, found.tally.ties), (Some(1), 9), "row {row}");
    }
}

#[tokio::test]
async fn a_judge_that_rejects_every_case_is_an_error() {
    let new = saying("new taboo").await;
    let old = saying("old taboo").await;
    for reply in rejections() {
        let of_all = TestServer::always(reply.clone()).await;
        let of_real_cases = judge_unless(move |request| request.contains("taboo").then(|| reply.clone())).await;
        for judge in [of_all, of_real_cases] {
            assert_has(&compared(10, [&new, &old, &judge]).observe().await.unwrap_err(), "the judge: ");
        }
    }
}

#[tokio::test]
async fn a_rejection_of_only_the_candidate_is_a_loss_unless_length_or_a_mistake_can_explain_it() {
    let new = with_taboo("new").await;
    let old = saying("old").await;
    for (reply, losses) in [(flagged(), Some(1)), (prohibited(), Some(1)), (too_long(), Some(0)), (declined(), None)] {
        let judge = judge_unless(move |request| request.contains("taboo").then(|| reply.clone())).await;
        let observed = compared(10, [&new, &old, &judge]).observe().await;
        assert_eq!(observed.ok().map(|observed| observed.details.pairwise.unwrap().tally.losses), losses);
    }
}
