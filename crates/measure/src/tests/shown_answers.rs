//! Serin grades what a user would read: all of it, and nothing else.

use serde_json::Value;

use super::conversation::Agent;
use super::protocols::{equals, events, failure, ok};
use super::{Reply, TestServer, response};

fn yaml(text: &str) -> Value {
    serde_saphyr::from_str(text).unwrap()
}

/// The `items` of a YAML list as JSON, each between two texts.
fn joined(items: &str, [before, after]: [&str; 2]) -> String {
    yaml(&format!("[{items}]")).as_array().unwrap().iter().map(|it| [before, &it.to_string(), after].concat()).collect()
}

pub(super) fn stream(items: &str) -> Reply {
    events(&joined(items, ["data: ", "\n\n"]))
}

fn lines(kind: &str, items: &str) -> Reply {
    Reply::Response(response("200 OK", kind, joined(items, ["", "\r\n\n"]).trim_end()))
}

/// The settings for a protocol, for an `answerPath`, or for `http` without one.
pub(super) fn settings(what: &str) -> String {
    match what {
        "openai" | "a2a" => format!("protocol: {what}"),
        "" => "protocol: http, http: {body: ['{{message}}']}".to_owned(),
        path => format!("protocol: http, http: {{body: ['{{{{message}}}}'], answerPath: {path:?}}}"),
    }
}

async fn each_says_five_days(cases: impl IntoIterator<Item = (&str, Reply)>) {
    for (index, (what, reply)) in cases.into_iter().enumerate() {
        let found = failure(&TestServer::always(reply).await, &settings(what), &equals("a", "5 days")).await;
        assert_eq!(found, Ok(None), "case {index}: {what}");
    }
}

#[tokio::test]
async fn reasoning_and_tool_events_are_no_part_of_the_answer() {
    let chat = |content: &str| ok(yaml(&format!("choices: [{{message: {{content: {content}}}}}]")));
    each_says_five_days([
        ("openai", chat("'<think>a</think> <thinking>b</thinking> 5 days'")),
        ("openai", chat("[{type: reasoning, text: a}, {type: text, text: 5 days}]")),
        ("a2a", ok(yaml("result: {parts: [{text: a, metadata: {adk_thought: true}}, {text: 5 days}]}"))),
        ("{..parts[*].text}", ok(yaml("[{content: {parts: [{text: a, thought: true}, {text: 5 days}]}}]"))),
        ("{.delta}", stream("{type: reasoning-delta, delta: a}, {type: text-delta, delta: 5 days}")),
        ("{.delta}", stream("{type: TOOL_CALL_ARGS, delta: a}, {type: STATE_DELTA, delta: []}, {delta: 5 days}")),
        ("{.text}", stream("{type: tool_result, error: a}, {text: '<thi'}, {text: 'nk>a</think>5 days'}")),
        ("", events("event: thinking\ndata: a\n\ndata: 5 days\n\n")),
    ])
    .await;
    let server = TestServer::always(chat("'<think>5 days'")).await;
    for (value, expected) in [("voucher", "empty answer"), ("<think>", "not-contains \"<think>\"")] {
        let turn = format!("{{message: a, assert: [{{type: not-contains, value: '{value}'}}]}}");
        assert_eq!(failure(&server, "protocol: openai", &turn).await.unwrap().unwrap(), expected);
    }
}

#[tokio::test]
async fn each_piece_of_the_answer_counts_once() {
    let of_n8n = "{type: begin}, {type: item, content: 5 d}, {type: item, content: ays}, {type: end}";
    let history = "[{role: agent, parts: [{text: a}]}, {role: user}, {role: agent, parts: [{text: 5 days}]}]";
    each_says_five_days([
        ("{.content}", lines("application/json", of_n8n)),
        ("{.content}", lines("application/x-ndjson", of_n8n)),
        ("", lines("application/json", of_n8n)),
        ("{.text}", stream("{text: 5 d, partial: true}, {text: ays, partial: true}, {text: 5 days}")),
        ("{.text}", stream("{text: 5 d, partial: true}, {text: ays, partial: false}")),
        ("{.answer}", stream("{event: message, answer: a}, {event: message_replace, answer: 5 days}")),
        ("a2a", ok(yaml(&format!("result: {{status: {{state: completed}}, history: {history}}}")))),
        ("openai", ok(yaml("choices: [{message: {content: '', refusal: 5 days}}]"))),
        ("openai", stream("{choices: [{delta: {content: 5 days}, finish_reason: stop}]}, {choices: [{delta: {}}]}")),
    ])
    .await;
}

#[tokio::test]
async fn a_filter_can_test_the_event_itself() {
    let of_flowise = stream("{event: start, data: '5'}, {event: token, data: 5 days}, {event: end, data: '[DONE]'}");
    each_says_five_days([
        ("{[?(@.event=='token')].data}", of_flowise.clone()),
        ("{$..[?(@.event=='token')].data}", of_flowise),
        ("{[?(@.event=='token')].data}", events("event: status\ndata: a\n\nevent: token\ndata: 5 days\n\n")),
        ("{[?(@.type=='tool_result')].text}", stream("{text: a}, {type: tool_result, text: 5 days}")),
    ])
    .await;
}

#[tokio::test]
async fn an_error_event_is_no_answer() {
    for reply in [
        stream("{delta: a}, {type: error, errorText: limit}"),
        stream("{delta: a}, {event: error, message: limit}"),
        stream("{delta: a}, {type: RUN_ERROR, message: limit}"),
        stream("{delta: a}, {event: workflow_finished, data: {status: failed}}"),
        stream("{delta: a}, {choices: [{finish_reason: error}]}"),
        lines("application/json", "{delta: a}, {type: error}"),
        ok(yaml("[{delta: a}, {author: bot, errorCode: SAFETY}]")),
        ok(yaml("{__error__: {error: a}}")),
    ] {
        let server = TestServer::always(reply).await;
        for what in ["{.delta}", "", "openai"] {
            let found = failure(&server, &settings(what), "{message: a}").await.unwrap_err();
            assert!(found.ends_with("reports an error"), "{found}");
        }
    }
}

#[tokio::test]
async fn each_tool_call_counts_once_also_if_its_id_repeats() {
    let (call, fields) = ("{id: call_0, name: refund}", "protocol: http, http: {body: ['{{message}}'], toolCallsPath:");
    let once = "assert: [{type: 'trajectory:tool-used', value: {name: refund, min: 1, max: 1}}]";
    let turns = format!("{{message: first, {once}}}, {{message: second, {once}}}");
    let announced = stream(
        "{type: tool-input-start, toolCallId: a, toolName: refund}, \
         {type: tool-input-available, toolCallId: a, toolName: refund}",
    );
    let calls = |count| ok(yaml(&format!("calls: [{}]", vec![call; count].join(", "))));
    for (path, replies) in [
        ("'{.calls}'", [calls(1), calls(2)]),
        ("'{.calls}', repeatsToolCalls: false", [calls(1), calls(1)]),
        ("'{.toolName}'", [announced.clone(), announced]),
    ] {
        let server = TestServer::start(None, move |it| replies[usize::from(it.contains("second"))].clone()).await;
        assert_eq!(failure(&server, &format!("{fields} {path}}}"), &turns).await, Ok(None), "{path}");
    }
}

const CUT_OFF: &str = "the stream ends before its last event";

const WITHOUT_END: &str = "{choices: [{delta: {content: 5 d}}]}, {choices: [{delta: {content: ays}}]}";
const WITH_END: &str = "{delta: a, choices: [{delta: {content: a}, finish_reason: stop}]}";

#[tokio::test]
async fn a_stream_needs_no_end_marker_if_stable_sends_none() {
    each_says_five_days([
        ("openai", stream(WITHOUT_END)),
        ("", stream(WITHOUT_END)),
        ("{.choices[0].delta.content}", stream(WITHOUT_END)),
        ("{.delta}", stream("{type: text-start}, {delta: 5 days}")),
    ])
    .await;
}

#[tokio::test]
async fn a_missing_end_is_no_answer_if_stable_sends_one_or_is_down() {
    let stable = TestServer::always(stream(WITH_END)).await;
    let down = TestServer::always(Reply::Close).await;
    for reply in [
        stream("{choices: [{delta: {content: a}, finish_reason: null}]}"),
        stream("{type: RUN_STARTED}, {delta: a}, {type: TEXT_MESSAGE_END}"),
        stream("{type: text-start}, {delta: a}"),
        lines("application/x-ndjson", "{delta: a, done: false}"),
    ] {
        let candidate = TestServer::always(reply).await;
        for what in ["{.delta}", "", "openai"] {
            let fields = format!("{}, tests: [{{turns: [{{message: a}}]}}]", settings(what));
            let cases = Agent::new(&candidate.url, &stable.url, &fields).measure().await.unwrap();
            assert!(cases.failed[0].assertion.ends_with(CUT_OFF), "{cases:?}");
            let failing = fields.replace("message: a", "message: a, assert: [{type: contains, value: 5 days}]");
            let error = Agent::new(&candidate.url, &down.url, &failing).measure().await.unwrap_err();
            assert!(error.contains("neither version answers") && error.contains(CUT_OFF), "{error}");
        }
    }
}

#[tokio::test]
async fn two_streams_that_end_before_any_text_are_an_outage() {
    let server = TestServer::always(stream("{choices: [{delta: {role: assistant}}]}")).await;
    assert_eq!(failure(&server, "protocol: openai", "{message: a}").await, Err(CUT_OFF.to_owned()));
}

#[tokio::test]
async fn a_hotfix_without_an_end_marker_passes_with_a_warning_while_stable_is_down() {
    let candidate = TestServer::always(stream(WITHOUT_END)).await;
    let down = TestServer::always(Reply::Close).await;
    let fields = "tests: [{turns: [{message: a, assert: [{type: contains, value: 5 days}]}]}]";
    let observed = Agent::new(&candidate.url, &down.url, fields).observe().await.unwrap();
    assert_eq!(observed.details.cases.unwrap().passed, 1);
    assert!(observed.measured.warnings.iter().any(|warning| warning.contains("may have been cut off")));
}

const TWO_PIECES: &str = "{delta: 5 d}, {delta: ays}";

fn forbidding(answer_path: &str, value: &str) -> String {
    let turn = format!("{{message: a, assert: [{{type: not-contains, value: {value}}}]}}");
    format!("{}, tests: [{{turns: [{turn}]}}]", settings(answer_path))
}

#[tokio::test]
async fn a_forbidden_name_fails_a_candidate_that_starts_to_call_this_tool() {
    let stable = TestServer::always(stream(TWO_PIECES)).await;
    for call in [
        "{type: tool_call, name: delete_order}",
        "{event: on_tool_start, data: {name: delete_order}}",
        "{tool: delete_order}",
        "{message: {tool_calls: [{function: {name: delete_order}}]}}",
    ] {
        let candidate = TestServer::always(stream(&format!("{call}, {TWO_PIECES}"))).await;
        let cases = Agent::new(&candidate.url, &stable.url, &forbidding("", "delete_order")).measure().await.unwrap();
        assert_eq!(cases.passed, 0, "{call}");
        assert_eq!(cases.failed[0].assertion, "not-contains \"delete_order\", but a tool event has that name");
    }
}

#[tokio::test]
async fn a_forbidden_tool_is_found_at_the_end_of_a_long_stream() {
    let stable = TestServer::always(stream(TWO_PIECES)).await;
    let results = format!("{{type: tool_result, output: {}}}, ", "a".repeat(3000)).repeat(100);
    let events = format!("{results}{{type: tool_call, name: delete_order}}, {TWO_PIECES}");
    let candidate = TestServer::always(stream(&events)).await;
    let cases = Agent::new(&candidate.url, &stable.url, &forbidding("", "delete_order")).measure().await.unwrap();
    assert_eq!(cases.failed[0].assertion, "not-contains \"delete_order\", but a tool event has that name");
}

#[tokio::test]
async fn any_other_match_outside_the_answer_passes_with_a_warning() {
    let call = "{type: tool_call, name: delete_order, delta: voucher}";
    let calling = TestServer::always(stream(&format!("{call}, {TWO_PIECES}"))).await;
    let plain = TestServer::always(stream(TWO_PIECES)).await;
    for (stable, fields, warnings) in [
        (&calling, forbidding("", "delete_order"), 1),
        (&plain, forbidding("", "delete"), 1),
        (&plain, forbidding("", "voucher"), 1),
        (&plain, forbidding("{.delta}", "voucher"), 1),
        (&plain, forbidding("{.delta}", "delete_order"), 0),
        (&plain, forbidding("", "refund"), 0),
    ] {
        let observed = Agent::new(&calling.url, &stable.url, &fields).observe().await.unwrap();
        assert_eq!(observed.details.cases.unwrap().passed, 1, "{fields}");
        assert_eq!(observed.measured.warnings.len(), warnings, "{fields}");
    }
    assert!(plain.requests().is_empty());
}

#[tokio::test]
async fn the_json_of_events_is_no_answer() {
    let responses = |text: &str| {
        stream(&format!("{{type: response.created, response: {{output: []}}}}, {text} {{type: response.completed}}"))
    };
    for (what, reply) in
        [("", responses("")), ("{.delta}", responses("")), ("", stream("{type: open, id: a}, {type: end}"))]
    {
        let found = failure(&TestServer::always(reply).await, &settings(what), "{message: a}").await;
        assert_eq!(found, Ok(Some("empty answer".to_owned())), "{what}");
    }
    each_says_five_days([
        ("", responses("{type: response.output_text.delta, delta: 5 days},")),
        ("", stream("{type: start, message: Thinking}, {id: a, payload: {reply: 5 days}}, {sources: [{text: a}]}")),
        ("", stream("{bit: 5 days, done: false}, {done: true}")),
        ("", stream("{content: {parts: [{text: 5 d}, {text: a, thought: true}, {text: ays}]}}")),
        ("", stream("{event: workflow_started}, {data: {text: 5 days}}, {event: workflow_finished, title: a}")),
        ("", stream("{role: user, content: a}, {event: token, data: 5 days}, {event: end, data: '[DONE]'}")),
        ("", stream("{bit: 5 d}, {role: tool, content: an error}, {bit: ays}")),
        ("", events("data: 5 d\n\ndata: ays\n\ndata: {\"type\": \"end\"}\n\nevent: end\ndata: END\n\n")),
    ])
    .await;
}

#[tokio::test]
async fn a_final_event_adds_only_new_text() {
    let of_agno =
        "{event: RunContent, content: 5 d}, {event: RunContent, content: ays}, {event: RunCompleted, content: 5 days}";
    let message = |text| {
        format!(
            "{{type: response.output_text.delta, delta: {text}}}, {{type: response.output_text.done, text: {text}}}"
        )
    };
    each_says_five_days([
        ("", stream(of_agno)),
        ("{.content}", stream(of_agno)),
        ("", stream(&format!("{}, {}", message("5 d"), message("ays")))),
        ("", stream("{token: 5 days}, {answer: 5 days}")),
        ("{.text}", stream("{text: 5 d}, {text: ays, done: true}")),
        ("{.text}", stream("{text: 5 d}, {text: 5 days, done: true}")),
    ])
    .await;
    let server = TestServer::always(stream("{text: ha}, {text: ha}")).await;
    assert_eq!(failure(&server, &settings(""), &equals("a", "haha")).await, Ok(None));
}

#[tokio::test]
async fn reasoning_can_lack_its_opening_tag() {
    let reply = ok(yaml("choices: [{message: {content: \"No.\\n</think>\\n\\n5 days\"}}]"));
    each_says_five_days([("openai", reply.clone())]).await;
    let turn = "{message: a, assert: [{type: not-contains, value: '</think>'}]}";
    assert!(failure(&TestServer::always(reply).await, "protocol: openai", turn).await.unwrap().is_some());
}

#[tokio::test]
async fn data_is_graded_alone_only_for_an_assertion_about_json() {
    let server = TestServer::always(stream("{delta: Sorry}")).await;
    assert!(failure(&server, &settings(""), "{message: a, assert: [{type: is-json}]}").await.unwrap().is_some());
    let task = "result: {status: {state: completed, message: {parts: [{text: 5 days}]}}, artifacts: [{parts: [{data: {a: 1}}]}]}";
    for (what, reply, text) in
        [("a2a", ok(yaml(task)), "5 days\n{\"a\":1}"), ("", stream("{answer: 5 days, a: 1}"), "5 days")]
    {
        let turns = equals("a", text) + ", {message: a, assert: [{type: is-json}]}";
        assert_eq!(failure(&TestServer::always(reply).await, &settings(what), &turns).await, Ok(None), "{what}");
    }
}

#[tokio::test]
async fn the_arguments_of_parallel_calls_are_joined() {
    let turn = "{message: a, assert: [{type: 'trajectory:tool-args-match', value: {name: tool0, args: {n: 5}}}, \
                {type: 'trajectory:tool-args-match', value: {name: tool1, args: {n: 6}}}]}";
    for (path, start, piece) in [
        (
            "{.toolCallName}",
            "{toolCallId: c#, toolCallName: tool#}",
            "{type: TOOL_CALL_ARGS, toolCallId: c#, delta: '$'}",
        ),
        (
            "{.calls}",
            "{calls: [{index: #, id: c#, function: {name: tool#}}]}",
            "{calls: [{index: #, function: {arguments: '$'}}]}",
        ),
        (
            "{.block}",
            "{index: #, block: {name: tool#, input: {}}}",
            "{type: content_block_delta, index: #, delta: {partial_json: '$'}}",
        ),
    ] {
        let all = [
            (start, "0", ""),
            (start, "1", ""),
            (piece, "0", "{\"n\":"),
            (piece, "1", "{\"n\":6}"),
            (piece, "0", "5}"),
        ];
        let all = all.map(|(event, index, text)| event.replace('#', index).replace('$', text)).join(", ");
        let server = TestServer::always(stream(&format!("{all}, {TWO_PIECES}"))).await;
        let fields = format!("protocol: http, http: {{body: ['{{{{message}}}}'], toolCallsPath: '{path}'}}");
        assert_eq!(failure(&server, &fields, turn).await, Ok(None), "{path}");
    }
}
