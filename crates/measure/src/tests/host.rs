//! Apps that check the `Host` header.

use serde_json::json;

use super::conversation::{Agent, completion};
use super::{TestServer, json_response};

/// Returns the result, and how many requests had the message.
async fn ask(status: &'static str, accepted: &'static str) -> (Result<u32, String>, usize) {
    let server = TestServer::start(None, move |request| match request.contains(accepted) {
        true => completion("hello"),
        false => json_response(status, &json!({})),
    })
    .await;
    let mut agent = Agent::new(&server.url, &server.url, "tests: [{turns: [{message: refund}]}]");
    agent.request.service_hosts = vec!["bot.shop:80".to_owned(), "bot".to_owned()];
    let port: u16 = server.url.rsplit(':').next().unwrap().parse().unwrap();
    let probe = json!({"httpGet": {"httpHeaders": [{"name": "Host", "value": "bot.example.com"}]}});
    let container = json!({"ports": [{"name": "facade", "containerPort": port}], "readinessProbe": probe});
    agent.pod_patch = json!({"spec": {"containers": [container]}});
    let passed = agent.measure().await.map(|cases| cases.passed);
    (passed, server.requests().iter().filter(|request| request.contains("refund")).count())
}

#[tokio::test]
async fn a_refused_address_is_replaced_with_the_host_of_a_probe_or_of_the_service() {
    for status in ["421 Misdirected Request", "400 Bad Request", "403 Forbidden"] {
        for host in ["host: bot.example.com\r", "host: bot\r"] {
            assert_eq!(ask(status, host).await, (Ok(1), 2), "{status}, {host}");
        }
    }
}

#[tokio::test]
async fn a_message_that_is_refused_for_another_reason_goes_once_to_each_version() {
    let (result, messages) = ask("400 Bad Request", "HEAD ").await;
    assert_eq!((result.is_err(), messages), (true, 2));
    assert!(ask("421 Misdirected Request", "host: other").await.0.unwrap_err().contains("`header.Host`"));
}
