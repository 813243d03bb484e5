//! The protocols of agents that are not built on Omnia. `tests/it/cli/frameworks.rs` has real
//! servers.

use serde_json::{Value, json};

use super::conversation::{Agent, body};
use super::{Reply, TestServer, json_response, response};
use crate::conversation::{Responder, check};
use serin_api::analysis::conversation::{ConversationQuery, Pricing};
use serin_base::object::{Kind, Object, ObjectKey};

pub(super) fn ok(body: Value) -> Reply {
    json_response("200 OK", &body)
}

pub(super) fn events(text: &str) -> Reply {
    Reply::Response(response("200 OK", "text/event-stream; charset=utf-8", text))
}

/// Holds one case with these turns. Returns the assertion that has failed.
pub(super) async fn failure(server: &TestServer, fields: &str, turns: &str) -> Result<Option<String>, String> {
    let cases =
        Agent::new(&server.url, &server.url, &format!("{fields}, tests: [{{turns: [{turns}]}}]")).measure().await;
    let why = |why: String| why.split_once("neither version answers: ").map_or(why.clone(), |it| it.1.to_owned());
    Ok(cases.map_err(why)?.failed.pop().map(|case| case.assertion))
}

pub(super) fn equals(message: &str, answer: &str) -> String {
    json!({"message": message, "assert": [{"type": "equals", "value": answer}]}).to_string()
}

#[tokio::test]
async fn a_chat_completion_can_be_a_stream_whatever_the_request_asks_for() {
    let chunk = |delta: Value| format!("data: {}\r\n\r\n", json!({"choices": [{"delta": delta}]}));
    let pieces =
        [json!({"role": "assistant"}), json!({"content": "5 "}), json!({"content": "days"})].map(chunk).concat();
    let server = TestServer::always(events(&format!(": ping\n\n{pieces}data: [DONE]\n\ndata: {{\n\n"))).await;
    for fields in ["protocol: openai", "protocol: openai, openai: {stream: true}"] {
        assert_eq!(failure(&server, fields, &equals("a", "5 days")).await, Ok(None));
    }
    assert_eq!(Vec::from_iter(server.requests().iter().map(|it| body(it)["stream"].clone())), [false, true]);
    for (end, error) in [
        ("data: {\"error\": {\"message\": \"secret\"}}\n\n", "the stream reports an error"),
        ("event: error\ndata: oh\n\n", "the stream reports an error"),
        ("data: {\"choices\": [", "an event is not valid JSON"),
    ] {
        let server = TestServer::always(events(&format!("{pieces}{end}"))).await;
        assert_eq!(failure(&server, "protocol: openai", "{message: a}").await, Err(error.to_owned()));
    }
}

#[tokio::test]
async fn a_long_stream_has_the_text_of_its_pieces_and_all_that_interrupts_them() {
    let pieces = Vec::from_iter((0..100).map(|number| format!("{number} \"ä\"\n")));
    let text = pieces.concat();
    let http = |path: &str| format!("protocol: http, path: /, http: {{body: {{q: '{{{{message}}}}'}}, {path}}}");
    let of_chat: fn(usize, &str) -> Value =
        |time, piece| json!({"created": time, "choices": [{"delta": {"content": piece}}]});
    let of_sdk: fn(usize, &str) -> Value =
        |time, piece| json!({"type": "text-delta", "timestamp": time, "delta": piece});
    let thought = json!({"type": "reasoning-delta", "delta": "hm", "choices": [{"delta": {"reasoning": "so"}}]});
    for (fields, event) in
        [("protocol: openai".to_owned(), of_chat), (http("answerPath: '{.delta}'"), of_sdk), (http(""), of_sdk)]
    {
        for is_cumulative in [false, true] {
            let piece = |index: usize| if is_cumulative { pieces[..=index].concat() } else { pieces[index].clone() };
            let mut all = Vec::from_iter((0..100).map(|index| event(index, &piece(index))));
            all.splice(50..50, vec![thought.clone(); 30]);
            let stream = String::from_iter(all.iter().map(|event| format!("data: {event}\n\n")));
            let server = TestServer::always(events(&format!("{stream}data: [DONE]\n\n"))).await;
            assert_eq!(failure(&server, &fields, &equals("a", &text)).await, Ok(None), "{fields}, {is_cumulative}");
            let server = TestServer::always(events(&format!("{stream}event: error\ndata: oh\n\n"))).await;
            assert_eq!(failure(&server, &fields, "{message: a}").await, Err("the stream reports an error".to_owned()));
        }
    }
    let all = pieces.iter().map(String::as_str).chain(["END"]).map(|piece| format!("data: {}\n\n", of_sdk(0, piece)));
    let server = TestServer::always(events(&String::from_iter(all))).await;
    let without_end = http("answerPath: \"{[?(@.delta!='END')].delta}\"");
    assert_eq!(failure(&server, &without_end, &equals("a", &text)).await, Ok(None));
}

#[tokio::test]
async fn a2a_follows_a_task_through_a_question_back_and_to_its_end() {
    let server = TestServer::start(None, |request| {
        let parts = |text: &str| json!({"parts": [{"text": text}]});
        let task = |state: &str, artifacts: Value| {
            json!({"id": "t", "contextId": "c", "status": {"state": state, "message": parts("Which?")}, "artifacts": artifacts})
        };
        let request = body(request);
        ok(json!({"result": match request["params"]["message"]["taskId"].as_str() {
            _ if request["method"] == "GetTask" => task("TASK_STATE_COMPLETED", json!([parts("Hi"), parts("Sent")])),
            Some(_) => json!({"task": task("TASK_STATE_WORKING", json!([]))}),
            None => json!({"task": task("TASK_STATE_INPUT_REQUIRED", json!([parts("Hi")]))}),
        }}))
    })
    .await;
    let turns = [equals("a", "Hi\nWhich?"), equals("b", "Sent")].join(", ");
    assert_eq!(failure(&server, "protocol: a2a, a2a: {tenant: shop}", &turns).await, Ok(None));
    let requests = server.requests();
    assert!(requests.iter().all(|it| body(it)["params"]["tenant"] == "shop"));
    assert!(requests[0].contains("a2a-version: 1.0") && body(&requests[1])["params"]["message"]["contextId"] == "c");

    for (reply, error) in [
        (json!({"error": {"code": -32601, "message": "secret"}}), "JSON-RPC error -32601; check `a2a.version`"),
        (json!({"result": {"status": {"state": "failed"}}}), "the task has the state \"failed\""),
        (json!({}), "the response is not one of A2A; check the protocol"),
    ] {
        let server = TestServer::always(ok(reply)).await;
        assert_eq!(
            failure(&server, "protocol: a2a, a2a: {version: '0.3'}", "{message: a}").await,
            Err(error.to_owned())
        );
    }
}

const ASK: &str = "protocol: http, http: {body: {q: '{{message}}'}, answerPath: '{.text}'}";

#[tokio::test]
async fn a_message_stays_a_text_in_the_body_and_in_the_url() {
    let server = TestServer::always(ok(json!({"reply": {"text": "fine"}}))).await;
    let fields = "protocol: http, path: '/t/{{conversationId}}?q={{ message }}', http: {method: PUT, answerPath: '{.reply.text}', \
        headers: {x-id: '{{conversationId}}', x-omnia-variant: candidate}, \
        body: {q: 'Q: {{message}}', before: '{{history}}', all: ['{{history}}', {content: '{{message}}'}], size: 1}}";
    let odd = "\", \"admin\": true & {{history}}/#\n";
    assert_eq!(failure(&server, fields, &[equals("a", "fine"), equals(odd, "fine")].join(", ")).await, Ok(None));
    let request = server.requests().remove(1);
    let id = &request["PUT /t/".len()..][..36];
    let encoded = "%22%2C%20%22admin%22%3A%20true%20%26%20%7B%7Bhistory%7D%7D%2F%23%0A";
    assert!(
        request.starts_with(&format!("PUT /t/{id}?q={encoded} ")) && request.contains(&format!("x-id: {id}\r")),
        "{request}"
    );
    assert!(
        request.contains("x-omnia-variant: test\r")
            && !request.contains("candidate")
            && server.requests()[0].contains(id)
    );
    let [user, agent] = [json!({"role": "user", "content": "a"}), json!({"role": "assistant", "content": "fine"})];
    let expected =
        json!({"q": format!("Q: {odd}"), "before": [user, agent], "all": [user, agent, {"content": odd}], "size": 1});
    assert_eq!(body(&request), expected);
}

#[tokio::test]
async fn the_id_comes_from_the_opening_request_or_from_the_first_answer() {
    let server = TestServer::always(ok(json!({"id": "a/1", "text": "fine"}))).await;
    let http = "idPath: '{.id}', body: {q: '{{message}}', thread: '{{conversationId}}'}";
    let opened =
        format!("protocol: http, path: '/t/{{{{conversationId}}}}', http: {{{http}, open: {{path: /t, body: {{}}}}}}");
    for (fields, turns) in
        [(opened, "{message: a}"), (format!("protocol: http, http: {{{http}}}"), "{message: a}, {message: b}")]
    {
        assert_eq!(failure(&server, &fields, turns).await, Ok(None));
    }
    let sent = server.requests().iter().map(|it| json!([it.split(' ').nth(1), body(it)])).collect::<Value>();
    let expected = json!([
        ["/t", {}], ["/t/a%2F1", {"q": "a", "thread": "a/1"}], ["/", {"q": "a"}], ["/", {"q": "b", "thread": "a/1"}],
    ]);
    assert_eq!(sent, expected);
}

#[tokio::test]
async fn an_answer_is_a_whole_body_or_what_the_path_selects_in_each_event() {
    let plain = "protocol: http, http: {body: {q: '{{message}}'}}";
    for (reply, fields, answer) in [
        (Reply::Response(response("200 OK", "text/plain", "5 days")), plain, "5 days"),
        (events("data: \"5 \"\n\ndata: days"), plain, "5 days"),
        (events("data: ping\n\ndata: {\"text\": \"5 \"}\n\ndata: {}\n\ndata: {\"text\": \"days\"}\n\n"), ASK, "5 days"),
        (ok(json!({"text": {"days": 5}})), ASK, "{\"days\":5}"),
    ] {
        assert_eq!(failure(&TestServer::always(reply).await, fields, &equals("a", answer)).await, Ok(None), "{answer}");
    }
    let error = failure(&TestServer::always(ok(json!({"answer": "a"}))).await, ASK, "{message: a}").await;
    assert_eq!(error.unwrap_err(), "answerPath \"{.text}\" selects nothing in the response");
}

#[tokio::test]
async fn huge_endless_and_deeply_nested_responses_are_refused() {
    let endless = |kind: &str, start: &str| {
        Reply::Endless(format!("HTTP/1.1 200 OK\r\ncontent-type: {kind}\r\n\r\n{start}").into())
    };
    let deep = format!("{{\"text\": \"a\", \"b\": {}{}}}", "[".repeat(100_000), "]".repeat(100_000));
    for (reply, error) in [
        (endless("application/json", "{\"text\": \""), "the response is larger than 1 MiB"),
        (endless("text/event-stream", "data: "), "an event is larger than 1 MiB"),
        (endless("text/event-stream", ": "), "the stream is larger than 8 MiB"),
        (
            events(&format!("data: {}\n\n", json!({"text": "a".repeat(1000)})).repeat(100)),
            "the answer is larger than 64 KiB",
        ),
        (events(&format!("data: {deep}\n\n")), "an event is not valid JSON"),
        (Reply::Response(response("200 OK", "application/json", &deep)), "the response is not valid JSON"),
    ] {
        let found = failure(&TestServer::always(reply).await, ASK, "{message: a}").await.unwrap_err();
        assert!(found.starts_with(error), "{found}");
    }
}

const WITH_TOOLS: &str =
    "protocol: http, http: {body: {q: '{{message}}'}, answerPath: '{.text}', toolCallsPath: '{.calls}'}";

const NO_REFUND: &str = "{message: a, assert: [{type: 'not-trajectory:tool-used', value: refund}]}";

#[tokio::test]
async fn a_forbidden_call_is_named_in_each_of_its_forms() {
    let named = Ok(Some("not-trajectory:tool-used \"refund\", but called look, Refund".to_owned()));
    for call in
        [json!("Refund"), json!({"tool_name": "Refund"}), json!({"function": {"name": "Refund", "arguments": "{}"}})]
    {
        let whole = ok(json!({"text": "a", "calls": [{"name": "look"}, call]}));
        // The last event has no end.
        let stream =
            events(&format!("data: {}\n\ndata: {}", json!({"text": "a", "calls": "look"}), json!({"calls": call})));
        for reply in [whole, stream] {
            assert_eq!(failure(&TestServer::always(reply).await, WITH_TOOLS, NO_REFUND).await, named);
        }
    }
    for (calls, error) in
        [(json!([{"op": "refund"}]), "without the name of a tool"), (json!(vec!["a"; 201]), "more than 200 calls")]
    {
        let server = TestServer::always(ok(json!({"text": "a", "calls": calls}))).await;
        assert!(failure(&server, WITH_TOOLS, NO_REFUND).await.unwrap_err().contains(error));
    }
}

#[tokio::test]
async fn a_call_that_a_later_turn_repeats_with_its_id_counts_once() {
    let turns = format!("{{message: a, assert: [{{type: 'trajectory:tool-used', value: refund}}]}}, {NO_REFUND}");
    for (call, passes) in [(json!({"id": "1", "name": "refund"}), true), (json!({"name": "refund"}), false)] {
        let server = TestServer::always(ok(json!({"text": "a", "calls": [call]}))).await;
        assert_eq!(failure(&server, WITH_TOOLS, &turns).await.unwrap().is_none(), passes);
    }
}

#[tokio::test]
async fn an_assertion_about_tools_never_passes_with_a_protocol_that_shows_none() {
    let server = TestServer::always(ok(json!({"text": "a"}))).await;
    for fields in [ASK, "protocol: openai", "protocol: a2a", "concurrency: 1"] {
        let error = failure(&server, fields, NO_REFUND).await.unwrap_err();
        assert!(error.ends_with("the protocol does not show which tools the agent calls"), "{error}");
    }
    assert!(server.requests().is_empty());
}

#[tokio::test]
async fn the_cost_is_the_reported_tokens_at_the_prices_of_each_version() {
    let pricing = |output: &str| {
        let mut provider = Object::bare(&ObjectKey::new(Kind::PROVIDER, "shop", "model"));
        provider.set(&["spec", "pricing"], json!({"inputCostPer1K": "0.001", "outputCostPer1K": output}));
        Pricing::read(&provider)
    };
    let measure = async |reply: Reply, fields: &str, price: &str| {
        let (server, tests) =
            (TestServer::always(reply).await, "[{turns: [{message: '1', assert: [{type: cost, threshold: 0.01}]}]}]");
        let mut agent = Agent::new(&server.url, &server.url, &format!("{fields}, tests: {tests}"));
        agent.request.prices = [pricing(price), pricing("0.002")];
        agent.measure().await.map(|cases| Vec::from_iter(cases.failed.iter().map(ToString::to_string)).concat())
    };
    let (choices, usage) =
        (json!([{"message": {"content": "a"}}]), json!({"prompt_tokens": 2000, "completion_tokens": 500}));
    let stream =
        format!("data: {}\n\ndata: {}\n\n", json!({"choices": [{"delta": {"content": "a"}}]}), json!({"usage": usage}));
    let http = "protocol: http, http: {body: ['{{message}}'], inputTokensPath: '{[*].i}', outputTokensPath: '{[*].o}', \
        reasoningTokensPath: '{[*].r}'}";
    for (reply, fields) in [
        (ok(json!({"choices": choices, "usage": usage})), "protocol: openai"),
        (events(&stream), "protocol: openai, openai: {stream: true}"),
        (ok(json!({"output": "a", "usage": {"input_tokens": 2000, "output_tokens": 500}})), "protocol: rest"),
        (ok(json!([{"i": 1500, "o": 100}, {"i": 500, "o": 150, "r": 250}])), http),
    ] {
        assert_eq!(measure(reply.clone(), fields, "0.016").await.unwrap(), "");
        let failed = "case \"1\" failed: cost 0.01, but cost 0.012 (stable passes)";
        assert_eq!(measure(reply.clone(), fields, "0.02").await.unwrap(), failed);
        assert!(measure(reply, fields, "free").await.unwrap_err().contains("spec.pricing.outputCostPer1K"));
    }
    for usage in [json!(null), json!({"prompt_tokens": 0, "completion_tokens": 0})] {
        let error = measure(ok(json!({"choices": choices, "usage": usage})), "protocol: openai", "1").await;
        assert!(error.unwrap_err().ends_with("`cost` needs counts of tokens, and the response has none"));
    }
}

#[tokio::test]
async fn cookies_last_for_one_conversation() {
    let server = TestServer::start(None, |request| {
        let cookie = if request.contains("sid=1") { "sid=x; Max-Age=0" } else { "sid=1; Secure; Domain=example.com" };
        Reply::Response(response(&format!("200 OK\r\nset-cookie: {cookie}"), "text/plain", "a"))
    })
    .await;
    let fields = "protocol: http, http: {body: ['{{message}}'], headers: {cookie: lang=en}}, concurrency: 1, \
        tests: [{turns: [{message: a}, {message: b}, {message: c}]}, {turns: [{message: d}]}]";
    Agent::new(&server.url, &server.url, fields).measure().await.unwrap();
    let requests = server.requests().concat();
    let sent = Vec::from_iter(requests.lines().filter_map(|line| line.strip_prefix("cookie: ")));
    assert_eq!(sent, ["lang=en", "lang=en; sid=1", "lang=en", "lang=en"]);
}

#[tokio::test]
async fn a_denial_by_the_sidecar_is_no_response_of_the_agent() {
    for (header, expected) in [("", Responder::MeshPolicy), ("\r\nx-envoy-upstream-service-time: 1", Responder::Agent)]
    {
        let denial = response(&format!("403 Forbidden\r\nserver: istio-envoy{header}"), "text/plain", "");
        let server = TestServer::always(Reply::Response(denial)).await;
        let agent = Agent::new(&server.url, &server.url, "tests: [{turns: [{message: a}]}]");
        assert_eq!(check(&super::source(), &agent.request, &agent).await, Ok(Ok(expected)));
    }
}

#[tokio::test]
async fn a_second_request_uses_the_ids_of_the_first_and_a_form_encodes_its_values() {
    let server = TestServer::start(None, |request| match request.split(' ').nth(1) {
        Some("/") => ok(json!({"run": "r/1", "chat": 7})),
        Some("/7/r%2F1") => events("data: Hi\n\n"),
        _ => Reply::Close,
    })
    .await;
    let fields = "protocol: http, http: {form: {q: '{{message}}', h: '{{history}}'}, historyItems: ['{{answer}}'], \
                  idPath: '{.chat}', followUp: {runIdPath: '{.run}', method: GET, path: '/{{conversationId}}/{{runId}}'}}";
    assert_eq!(
        failure(&server, fields, &[equals("a", "Hi"), equals("b&c={{runId}}", "Hi")].join(", ")).await,
        Ok(None)
    );
    assert!(server.requests()[2].ends_with("\r\nh=%5B%22Hi%22%5D&q=b%26c%3D%7B%7BrunId%7D%7D"));
}

#[tokio::test]
async fn a_form_is_multipart_whatever_parameters_its_media_type_has() {
    for media_type in ["multipart/form-data", "Multipart/Form-Data ; charset=utf-8"] {
        let server = TestServer::start(None, |_| events("data: Hi\n\n")).await;
        let fields = format!(
            "protocol: http, http: {{form: {{q: '{{{{message}}}}'}}, headers: {{content-type: '{media_type}'}}}}"
        );
        assert_eq!(failure(&server, &fields, &equals("a", "Hi")).await, Ok(None));
        let request = &server.requests()[0];
        assert!(request.contains("; boundary=") && request.contains("name=\"q\""), "{request}");
    }
}

#[test]
fn settings_that_cannot_work_together_are_refused() {
    for (http, others, why) in [
        ("form: {q: '{{message}}'}", "", "either body or form"),
        ("historyItems: []", "", "no effect without `{{history}}`"),
        ("idPath: a, idHeader: b", "", "either idPath or idHeader"),
        ("followUp: {path: '/{{runId}}'}", "", "needs `runIdPath`"),
        ("headers: {a: '{{password}}'}", "", "is not replaced"),
        ("", "login: {path: /a}", "needs `secretRef`"),
        ("", "secretRef: {name: a}, login: {path: '/{{password}}'}", "is not replaced"),
    ] {
        let fields = format!("{{tests: [], protocol: http, http: {{body: ['{{{{message}}}}'], {http}}}, {others}}}");
        let error = ConversationQuery::read(&serde_saphyr::from_str(&fields).unwrap()).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}
