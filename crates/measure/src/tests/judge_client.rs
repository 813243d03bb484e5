//! The faults, the errors and the addresses of judges.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};

use super::conversation::{Agent, body, completion, saying};
use super::{Reply, Shown, TestServer, certificate, json_response};

const PASS: &str = r#"{"pass": true}"#;

/// Sends these `replies`, and then passes each answer.
async fn judge(replies: Vec<Reply>) -> TestServer {
    let count = AtomicUsize::new(0);
    let next = move |_: &str| replies.get(count.fetch_add(1, Ordering::SeqCst)).cloned().unwrap_or(completion(PASS));
    TestServer::start(None, next).await
}

async fn judged(answer: &str, judge: &TestServer, spec: &Value) -> Agent {
    let mut agent = Agent::judged(&saying(answer).await, judge, "openai", "");
    Arc::make_mut(agent.request.judge.as_mut().unwrap()).merge(&json!({"spec": spec}));
    agent
}

#[tokio::test]
async fn a_passing_fault_is_repeated() {
    let retry = json!({"@type": "type.googleapis.com/google.rpc.RetryInfo", "retryDelay": "0.01s"});
    let of_gemini = json!([{"error": {"message": "Check your plan and billing details.", "details": [retry]}}]);
    for faults in [
        vec![Reply::Close],
        vec![json_response("429 Too Many Requests", &of_gemini); 6],
        vec![json_response("200 OK", &json!({"error": {"code": 502, "message": "Provider returned error"}}))],
        vec![json_response("200 OK", &json!({"choices": [{"finish_reason": "error", "message": {"content": "{"}}]}))],
    ] {
        let judge = judge(faults.clone()).await;
        assert_eq!(judged("a", &judge, &json!({})).await.measure().await.unwrap().passed, 1);
        assert_eq!(judge.requests().len(), faults.len() + 1);
    }
}

#[tokio::test]
async fn a_lasting_error_has_the_vendors_reason_but_not_its_words() {
    let of_key = json!([{"error": {"status": "INVALID_ARGUMENT", "message": "quoted", "details": [{"reason": "API_KEY_INVALID"}]}}]);
    let of_balance =
        json!({"error": {"type": "invalid_request_error", "message": "Your credit balance is too low, quoted"}});
    for (status, error, reason) in [
        ("400 Bad Request", of_key, "(INVALID_ARGUMENT, API_KEY_INVALID); check the API key"),
        ("400 Bad Request", of_balance, "(invalid_request_error); the account has no credit left"),
        (
            "200 OK",
            json!({"error": {"code": 402, "message": "quoted"}}),
            "402 Payment Required; the account has no credit",
        ),
    ] {
        let judge = TestServer::always(json_response(status, &error)).await;
        let why = judged("a", &judge, &json!({})).await.measure().await.unwrap_err();
        assert!(why.contains(reason) && !why.contains("quoted"), "{why}");
        assert_eq!(judge.requests().len(), 1);
    }
}

#[tokio::test]
async fn a_cut_prompt_is_noticed_in_any_language_and_context() {
    for (sentence, whole, cut) in [
        ("Go away, and do not come back. ", 7300, 3000),
        ("お問い合わせには一切お答えできません。", 9000, 2050),
        ("Больше никогда не обращайтесь в поддержку. ", 7500, 3000),
    ] {
        for (tokens, is_read) in [(whole, true), (cut, false), (10, true)] {
            let reply = json!({"choices": [{"message": {"content": PASS}}], "usage": {"prompt_tokens": tokens}});
            let judge = TestServer::always(json_response("200 OK", &reply)).await;
            let result = judged(&sentence.repeat(400), &judge, &json!({})).await.measure().await;
            assert_eq!(result.is_ok(), is_read, "{sentence} {tokens}: {result:?}");
        }
    }
}

#[tokio::test]
async fn a_private_certificate_authority_comes_from_the_secret() {
    let (tls, authority) = certificate(Shown::Good);
    let judge = TestServer::start(Some(tls), |_| completion(PASS)).await;
    let mut agent = judged("a", &judge, &json!({})).await;
    assert!(agent.measure().await.unwrap_err().contains("ca.crt"));
    agent.credentials.push(("ca.crt", authority));
    assert_eq!(agent.measure().await.unwrap().passed, 1);
}

#[tokio::test]
async fn the_whole_url_of_azure_stays_and_gets_its_header() {
    let judge = judge(Vec::new()).await;
    let path = "/openai/deployments/wise/chat/completions?api-version=2024-10-21";
    judged("a", &judge, &json!({"baseURL": format!("{}{path}", judge.url)})).await.measure().await.unwrap();
    let request = &judge.requests()[0];
    assert!(request.starts_with(&format!("POST {path} ")) && request.contains("api-key: k1"), "{request}");
}

#[tokio::test]
async fn the_limit_on_tokens_is_sent_in_a_form_that_works() {
    let refusal = json_response("400 Bad Request", &json!({"error": {"param": "max_tokens"}}));
    let cut = json_response("200 OK", &json!({"choices": [{"finish_reason": "length", "message": {"content": "{"}}]}));
    let judge = judge(vec![refusal, cut]).await;
    judged("a", &judge, &json!({"defaults": {"maxTokens": 50}})).await.measure().await.unwrap();
    let limits = |request: &String| ["max_tokens", "max_completion_tokens"].map(|field| body(request)[field].as_u64());
    assert_eq!(Vec::from_iter(judge.requests().iter().map(limits)), [[Some(50), None], [None, Some(50)], [None, None]]);
}

#[tokio::test]
async fn a_limit_that_exceeds_the_context_is_dropped() {
    let of_context = json_response("400 Bad Request", &json!({"error": {"code": "context_length_exceeded"}}));
    let message = "Request too large for gpt-4o on tokens per min (TPM): Limit 30000, Requested 33000.";
    let of_account = json_response("429 Too Many Requests", &json!({"error": {"message": message, "type": "tokens"}}));
    for refusal in [of_context, of_account, json_response("413 Content Too Large", &json!({}))] {
        let judge = judge(vec![refusal]).await;
        judged("a", &judge, &json!({"defaults": {"maxTokens": 8192}})).await.measure().await.unwrap();
        assert!(body(&judge.requests()[1])["max_tokens"].is_null());
    }
}

#[tokio::test]
async fn cached_tokens_count_as_read() {
    for usage in [
        json!({"prompt_tokens": 300, "cache_read_input_tokens": 900}),
        json!({"input_tokens": 900, "cache_read_input_tokens": 300}),
    ] {
        let reply = json_response("200 OK", &json!({"choices": [{"message": {"content": PASS}}], "usage": usage}));
        judged(&"word ".repeat(450), &TestServer::always(reply).await, &json!({})).await.measure().await.unwrap();
    }
}
