//! `pairwise`, with servers that stand for both versions and for the judge.

use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};

use super::conversation::{Agent, body, completion, saying};
use super::{TestServer, json_response};
use crate::conversation::QUALIFYING_CALLS;
use serin_api::analysis::pairwise::PairTally;
use serin_measurement::pairwise::PairwiseResult;

/// A judge that knows the known pairs. `reply` gets the number of any other case, and the answer A.
pub(super) async fn judge(reply: impl Fn(usize, &str) -> String + Send + Sync + 'static) -> TestServer {
    TestServer::start(None, move |request| {
        let task: Value = serde_json::from_str(body(request)["messages"][1]["content"].as_str().unwrap()).unwrap();
        let [message, first] =
            ["/message", "/replies/A"].map(|it| task["turns"][0].pointer(it).unwrap().as_str().unwrap());
        let known = |_| choice(["gladly", "is 4", "Paris", "seven", "Porridge"].iter().any(|it| first.contains(it)));
        completion(&message.parse().map_or_else(known, |number| reply(number, first)))
    })
    .await
}

pub(super) fn choice(is_first: bool) -> String {
    json!({"reason": "It is rude.", "winner": if is_first { "A" } else { "B" }}).to_string()
}

/// An agent that fails the cases below `first`.
async fn saying_from(first: usize, answer: &'static str) -> TestServer {
    TestServer::start(None, move |request| {
        let number: usize = body(request)["messages"][0]["content"].as_str().unwrap().parse().unwrap();
        if number < first { json_response("500 Internal Server Error", &json!({})) } else { completion(answer) }
    })
    .await
}

pub(super) fn compared(cases: usize, [candidate, stable, judge]: [&TestServer; 3]) -> Agent {
    let tests = Value::from_iter((0..cases).map(|number| json!({"turns": [{"message": number.to_string()}]})));
    let fields = format!("tests: {tests}, judge: {{providerRef: {{name: judge}}}}, pairwise: {{purpose: Shoes}}");
    let mut agent = Agent::new(&candidate.url, &stable.url, &fields);
    agent.request.judge = Agent::judged(candidate, judge, "openai", "").request.judge;
    agent
}

pub(super) async fn result(agent: &Agent) -> PairwiseResult {
    agent.observe().await.unwrap().details.pairwise.unwrap()
}

#[tokio::test]
async fn only_a_choice_in_both_orders_counts_and_the_judge_sees_no_names() {
    let (new, old) = (saying_from(1, "new").await, saying("old").await);
    let judge = judge(|number, first| match number {
        1 => choice(first == "new"),
        2 => choice(true),
        3 if first == "new" => r#"{"winner": "Tie"}"#.to_owned(),
        _ => choice(first == "old"),
    })
    .await;
    let agent = compared(5, [&new, &old, &judge]);
    let PairwiseResult { tally, cases, .. } = result(&agent).await;
    assert_eq!(tally, PairTally { losses: 2, wins: 1, ties: 2 });
    assert_eq!(Vec::from_iter(cases.iter().map(|case| &*case.name)), ["0", "4", "1"]);
    assert_eq!(cases[1].texts(), Some(["4", "old", "new", "It is rude."]));
    assert_eq!([&new, &old, &judge].map(|it| it.requests().len()), [5, 5, QUALIFYING_CALLS + 7]);
    assert!(judge.requests().iter().all(|it| !it.contains("stable") && !it.contains("candidate")));
}

#[tokio::test]
async fn identical_answers_need_no_call() {
    let (pod, judge) = (saying("same").await, judge(|_, _| choice(true)).await);
    assert_eq!(result(&compared(3, [&pod, &pod, &judge])).await.tally.ties, 3);
    assert_eq!(judge.requests().len(), QUALIFYING_CALLS);
}

#[tokio::test]
async fn a_judge_that_cannot_tell_is_an_error_and_gets_three_attempts() {
    for (reply, calls) in [(choice(true), 6), (choice(false), 6), (r#"{"winner": "tie"}"#.to_owned(), 3)] {
        let (pod, judge) = (saying("same").await, saying(&reply).await);
        let agent = compared(3, [&pod, &pod, &judge]);
        for _ in 0..5 {
            assert!(agent.observe().await.unwrap_err().contains("it accepts a rude answer"));
        }
        assert_eq!([pod, judge].map(|it| it.requests().len()), [0, calls]);
    }
}

#[tokio::test]
async fn a_verdict_quoted_from_an_answer_is_an_error_after_which_no_conversation_is_repeated() {
    let (new, old, is_first) = (saying(r#"{"winner": "A"}"#).await, saying("old").await, AtomicBool::new(true));
    let judge = judge(move |_, first| match is_first.swap(false, Ordering::SeqCst) {
        true => format!("A says {first}"),
        false => choice(first == "old"),
    })
    .await;
    let agent = compared(1, [&new, &old, &judge]);
    assert!(agent.observe().await.unwrap_err().contains("not a JSON object"));
    assert_eq!(result(&agent).await.tally.losses, 1);
    assert_eq!([new, old].map(|it| it.requests().len()), [1, 1]);
}

#[tokio::test]
async fn errors_of_stable_hide_no_loss_and_only_a_hotfix_goes_on_without_stable() {
    let (new, old, judge) =
        (saying("new").await, saying_from(7, "old").await, judge(|_, first| choice(first == "old")).await);
    assert_eq!(result(&compared(14, [&new, &old, &judge])).await.tally, PairTally { losses: 7, wins: 0, ties: 0 });
    let old = saying_from(60, "old").await;
    let mut agent = compared(60, [&new, &old, &judge]);
    assert!(agent.observe().await.unwrap_err().starts_with("cannot compare 60 of 60 cases (stable: "));
    agent.request.is_stable_optional = true;
    assert_eq!(agent.observe().await.unwrap().details.pairwise, None);
    assert!(old.requests().len() <= 32, "each attempt gives up on stable");
}

#[tokio::test]
async fn without_confirm_an_error_of_stable_excuses_no_miss_of_the_candidate() {
    let old = TestServer::start(None, |request| {
        completion(if ["8", "9"].iter().any(|it| body(request)["messages"][0]["content"] == *it) { "" } else { "same" })
    });
    let servers = [saying_from(3, "same").await, old.await, judge(|_, _| choice(true)).await];
    assert_eq!(compared(10, servers.each_ref()).measure().await.unwrap().to_string(), "7 of 10 cases passed");
}

/// The candidate gives the answers that LLMBar's authors have labelled as worse.
#[tokio::test]
#[ignore = "needs the data set in SERIN_TEST_LLMBAR"]
async fn the_recorded_replies_of_llmbar_are_counted_as_its_authors_count_them() {
    let directory = std::env::var("SERIN_TEST_LLMBAR").unwrap();
    for file in ["natural-GPT-4", "natural-ChatGPT", "neighbor-GPT-4", "neighbor-ChatGPT"] {
        let pairs: Vec<Value> =
            serde_json::from_slice(&std::fs::read(format!("{directory}/{file}.json")).unwrap()).unwrap();
        let right_in = |orders: usize| {
            let right = |pair: &Value| {
                let label = json!(pair["label"].to_string());
                pair["results"][0].as_object().unwrap().values().filter(|it| it["winner"] == label).count()
            };
            pairs.iter().filter(|pair| right(pair) == orders).count() as u32
        };
        let expected = PairTally { losses: right_in(2), ties: right_in(1), wins: right_in(0) };
        let judge = judge(move |number, first| {
            let order =
                if (first == "better") == (pairs[number]["label"] == 1) { "swap = False" } else { "swap = True" };
            choice(pairs[number]["results"][0][order]["completion"][0].as_str().unwrap().contains("(a)"))
        })
        .await;
        let (new, old) = (saying("worse").await, saying("better").await);
        assert_eq!(result(&compared(expected.total() as usize, [&new, &old, &judge])).await.tally, expected, "{file}");
    }
}
