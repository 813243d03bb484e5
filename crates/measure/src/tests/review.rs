//! The review: which changes of the responses hold a release, and which do not.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};

use super::confirm::confirmation;
use super::responses::{
    Script, TOPICS, app, compare, comparing, good, held, table, with, with_field, with_sources, with_text,
};
use serin_measurement::transcript::CaseGroup;

const STORY: &str =
    "The TOPIC lives in the forest, and it looks for food at night. You can see it there in the summer.";

async fn review(candidate: Script, stable: Script) -> Vec<String> {
    held(&compare(&app(candidate).await, &app(stable).await).await)
}

fn with_usage(topic: usize, input: u32, output: u32) -> Value {
    with(good(topic), "/usage", json!({"prompt_tokens": input, "completion_tokens": output}))
}

fn with_call(topic: usize, result: &Value) -> Value {
    with_field(topic, "steps", json!([{"tool_calls": [{"id": "c1", "name": "lookup"}]}, result]))
}

fn with_result(topic: usize, bytes: usize) -> Value {
    with_call(topic, &json!({"tool_call_id": "c1", "content": "a".repeat(bytes)}))
}

/// Agno groups the sources by their query.
fn with_groups(topic: usize, sources: usize) -> Value {
    with_field(topic, "references", json!([{"query": "the topic", "references": vec!["a.md"; sources]}]))
}

#[tokio::test]
async fn each_large_change_holds_a_release_with_its_cause() {
    let story: Script = |topic| with_text(topic, STORY);
    let usual: Script = |topic| with_usage(topic, 500, 50);
    let releases: [(Script, Script, &str); 15] = [
        (good, with_sources, r#"the list "sources" in 0 of 10 cases (stable: 3)"#),
        (|topic| with_field(topic, "sources", json!(["a.md"])), with_sources, "has a length of 1 (stable: 3)"),
        (good, |topic| with_field(topic, "tool_calls", json!([{"name": "lookup"}])), r#"the tool "lookup" in 0"#),
        (good, |topic| with_text(topic, "TOPIC.\n<related id=1>\nMore?\n</related>"), r#"the block "related" in 0"#),
        (good, |topic| with_text(topic, "TOPIC:\n```Mermaid\ngraph\n```"), r#"the code fence "mermaid" in 0"#),
        (good, |topic| with_text(topic, r#"{"animal": "TOPIC"}"#), "the JSON format in 0"),
        (|topic| with_usage(topic, 2500, 50), usual, "2500 input tokens per case (stable: 500)"),
        (|topic| with_usage(topic, 250, 50), usual, "250 input tokens per case (stable: 500)"),
        (|topic| with_usage(topic, 500, 100), usual, "100 output tokens per case (stable: 50)"),
        (|topic| with_result(topic, 2000), |topic| with_result(topic, 400), "return 2000 bytes per case (stable: 400)"),
        (|topic| with_groups(topic, 2), |topic| with_groups(topic, 5), "has a length of 2 (stable: 5)"),
        (good, story, "answers of 21 characters (stable: 96)"),
        (
            |topic| with_text(topic, "Das Tier TOPIC lebt im Wald und sucht in der Nacht sein Futter."),
            story,
            "reads as German in 10 of 10 cases (stable: 0)",
        ),
        (
            |topic| with_text(topic, ["I can't discuss the TOPIC.", "Unfortunately, no TOPIC."][topic % 2]),
            good,
            "apologies or refusals in 10 of 10 cases (stable: 0)",
        ),
        (
            |topic| with_text(topic, "<think>Hm.</think>The TOPIC is an animal."),
            good,
            "reasoning is part of the answer",
        ),
    ];
    for (candidate, stable, cause) in releases {
        let large = review(candidate, stable).await;
        assert!(large.len() == 1 && large[0].contains(cause), "{cause}: {large:?}");
    }
}

#[tokio::test]
async fn the_habits_of_a_model_and_the_fields_of_its_vendor_hold_nothing() {
    let bash: Script = |topic| with_text(topic, "TOPIC:\n```bash\nls\n```");
    let releases: [(Script, Script); 9] = [
        (with_sources, good),
        (|topic| with_text(topic, "TOPIC:\n```sh\nls\n```"), bash),
        (|topic| with_text(topic, "TOPIC:\n```\nls\n```"), bash),
        (|topic| with_text(topic, r#"{"a": "TOPIC"}"#), |topic| with_text(topic, "```json\n{\"a\": \"TOPIC\"}\n```")),
        (|topic| with_text(topic, "TOPIC. Source: faq"), |topic| with_text(topic, "TOPIC. <source>faq</source>")),
        (|topic| with_field(topic, "citations", json!(["a.md", "b.md", "c.md"])), with_sources),
        (good, |topic| {
            let fields = json!({"thought_signatures": ["CiQB0e2Kb/9x+Q=="], "tiers": [{"name": "standard"}]});
            with(good(topic), "/choices/0/message/provider_specific_fields", fields)
        }),
        (good, |topic| with(good(topic), "/messages", json!([{"role": "user", "content": "a long question"}]))),
        // The release repairs an outage, so its answers need far more tokens.
        (
            |topic| with_usage(topic, 900, 90),
            |_| with(with_usage(0, 40, 9), "/choices/0/message/content", json!("Down.")),
        ),
    ];
    for (index, (candidate, stable)) in releases.into_iter().enumerate() {
        assert_eq!(review(candidate, stable).await, [""; 0], "release {index}");
    }
}

#[tokio::test]
async fn a_call_counts_only_if_it_succeeds() {
    let stable = app(|topic| with_call(topic, &json!({"tool_call_id": "c1", "content": "Error rates are low."}))).await;
    for result in [
        json!({"type": "tool-output-error", "toolCallId": "c1", "errorText": "no"}),
        json!({"tool_call_id": "c1", "tool_name": "lookup", "tool_call_error": true, "result": "no"}),
        json!({"type": "tool", "tool_call_id": "c1", "status": "error", "content": "no"}),
        json!({"type": "tool_result", "tool_use_id": "c1", "is_error": true}),
        json!({"functionResponse": {"name": "lookup", "response": {"error": "no"}}}),
        json!({"type": "TOOL_CALL_RESULT", "toolCallId": "c1", "content": "{\"error\": \"no\"}"}),
        json!({"call_id": "c1", "output": "An error occurred while running the tool. Please try again."}),
    ] {
        let shown = result.to_string();
        let found = compare(&app(move |topic| with_call(topic, &result)).await, &stable).await;
        assert_eq!(held(&found), [r#"calls of the tool "lookup" fail in 3 of 3 cases (stable: 0)"#], "{shown}");
    }
    // The model corrects its arguments.
    let results =
        json!([{"name": "lookup", "id": "c1", "is_error": true}, {"name": "lookup", "id": "c2", "result": 1}]);
    assert_eq!(held(&compare(&app(move |topic| with_call(topic, &results)).await, &stable).await), [""; 0]);
}

#[tokio::test]
async fn the_calls_and_tokens_in_an_a2a_task_are_compared() {
    let task = |has_tool: bool| {
        move |topic: usize| {
            let call = json!({"data": {"id": "c1", "name": "get_pods"}, "metadata": {"kagent_type": "function_call"}});
            let usage = json!({"promptTokenCount": if has_tool { 746 } else { 231 }, "candidatesTokenCount": 20});
            json!({"result": {
                "status": {"state": "completed"},
                "history": [{"role": "agent", "parts": Vec::from_iter(has_tool.then_some(call))}],
                "artifacts": [{"artifactId": "a", "parts": [{"text": TOPICS[topic].to_uppercase()}]}],
                "metadata": {"kagent_usage_metadata": usage},
            }})
        }
    };
    let serve = async |has_tool| {
        super::TestServer::start(None, move |request| {
            let topic = TOPICS.iter().position(|topic| request.contains(&format!("the {topic}?"))).unwrap();
            super::json_response("200 OK", &task(has_tool)(topic))
        })
        .await
    };
    let found = confirmation(&comparing(&serve(false).await, &serve(true).await, "protocol: a2a", &json!({}))).await;
    assert_eq!(
        held(&found),
        [r#"the tool "get_pods" in 0 of 10 cases (stable: 10)"#, "231 input tokens per case (stable: 746)"]
    );
}

#[tokio::test]
async fn one_lucky_call_hides_nothing() {
    let calling =
        |cases| move |topic| if topic < cases { with(good(topic), "/tool_calls", json!(["pay"])) } else { good(topic) };
    let found = compare(&app(calling(1)).await, &app(calling(5)).await).await;
    assert_eq!(held(&found), [r#"the tool "pay" in 1 of 10 cases (stable: 5)"#]);
    assert_eq!(table(&found), [r#"tool "pay": in 5 of 10 cases -> in 1 of 10 cases"#]);
}

#[tokio::test]
async fn a_change_that_the_repeats_do_not_confirm_holds_nothing() {
    let requests = AtomicUsize::new(0);
    let cold =
        app(move |topic| with_usage(topic, if requests.fetch_add(1, Ordering::SeqCst) < 10 { 1500 } else { 500 }, 50));
    assert_eq!(held(&compare(&cold.await, &app(|topic| with_usage(topic, 500, 50)).await).await), [""; 0]);
}

#[tokio::test]
async fn a_smaller_change_is_shown_without_a_repeat_and_the_factor_can_be_set() {
    let candidate = app(|topic| with_usage(topic, 1200, 50)).await;
    let stable = app(|topic| with_usage(topic, 500, 50)).await;
    let found = confirmation(&comparing(&candidate, &stable, "reviewFactor: 3", &json!({}))).await;
    assert_eq!((held(&found).len(), candidate.requests().len()), (0, 10));
    assert_eq!(found.review[0].to_string(), "1200 input tokens per case (stable: 500)");
}

#[tokio::test]
async fn a_reviewer_gets_the_answers_that_show_the_change() {
    let agent = comparing(&app(good).await, &app(with_sources).await, "", &json!({}));
    let transcripts = agent.observe().await.unwrap().details.transcripts;
    assert_eq!(Vec::from_iter(transcripts.iter().map(|case| case.group())), [CaseGroup::Changed; 3]);
}
