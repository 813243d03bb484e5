mod arena_eval;
mod bursts;
mod caches;
mod confirm;
mod conversation;
mod reachability;
mod judge_client;
mod limits;
mod live_scores;
mod host;
mod login;
mod overload;
mod pair_evidence;
mod pairwise;
mod port_forward;
mod prometheus_servers;
mod promptfoo;
mod protocols;
mod responses;
mod review;
mod recorded;
mod server;
mod shown_answers;
mod stable_alone;
mod throttling;
mod unclear_text;

use std::collections::BTreeMap;
use std::io::Write as _;
use std::net::{IpAddr, SocketAddr};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::future::join_all;
use jiff::SignedDuration;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::Barrier;

use super::*;
use crate::source::MetricSource as _;
use serin_api::analysis::metric_providers::web::{WebMethod, WebQuery};
use serin_base::object::Object;

use server::{Reply, Shown, TestServer, certificate, response};

fn source() -> HttpMetricSource {
    HttpMetricSource::new(MetadataServices::Refused)
}

impl HttpMetricSource {
    async fn value_of(&self, query: &MetricQuery, credentials: Option<&Credentials>) -> Result<MeasuredValue, String> {
        Ok(self.ask(query, credentials).await?.measured)
    }
}

fn web(url: impl Into<String>) -> WebQuery {
    WebQuery {
        url: url.into(),
        method: WebMethod::Get,
        headers: BTreeMap::new(),
        json_path: None,
        params: BTreeMap::new(),
        body: None,
        total: None,
        timeout: SignedDuration::from_secs(30),
    }
}

fn prometheus(address: impl Into<String>) -> MetricQuery {
    MetricQuery::Prometheus { address: address.into(), query: "up == 1".to_owned() }
}

/// The value, or the error.
async fn measure(query: WebQuery, credentials: Option<&Credentials>) -> Result<f64, String> {
    Ok(source().value_of(&MetricQuery::Web(query.into()), credentials).await?.value.get())
}

/// The error without the address of the server.
async fn failure(server: &TestServer) -> String {
    let why = measure(web(&server.url), None).await.unwrap_err();
    why.replace(&server.url, "URL")
}

/// A Secret with these fields.
fn secret(fields: &[(&str, &str)]) -> Object {
    let data: BTreeMap<&str, String> = fields.iter().map(|(name, value)| (*name, STANDARD.encode(value))).collect();
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login"}, "data": data});
    Object::from_value(secret).unwrap()
}

fn credentials(fields: &[(&str, &str)]) -> Credentials {
    Credentials::read(&secret(fields)).unwrap()
}

fn json_response(status: &str, body: &Value) -> Reply {
    Reply::Response(response(status, "application/json", body.to_string()))
}

/// The result of a query that Prometheus answers with `data`.
async fn result_of(result_type: &str, result: Value) -> Result<f64, String> {
    let answer = json!({"status": "success", "data": {"resultType": result_type, "result": result}});
    let server = TestServer::always(json_response("200 OK", &answer)).await;
    Ok(source().value_of(&prometheus(&server.url), None).await?.value.get())
}

#[tokio::test]
async fn prometheus_gets_the_query_in_the_body() {
    let answer = json!({
        "status": "success",
        "data": {"resultType": "vector", "result": [{"metric": {}, "value": [1.5, "0.25"]}, {"value": [1.5, "7"]}]},
        "warnings": ["PromQL warning:\nbad bucket"],
        "infos": ["not a counter"],
    });
    let server = TestServer::always(json_response("200 OK", &answer)).await;
    let measured = source().value_of(&prometheus(format!("{}/prometheus/", server.url)), None).await.unwrap();
    assert_eq!(measured.value.get(), 0.25);
    assert_eq!(
        measured.warnings,
        ["the query returned 2 series, and only the first counts", "PromQL warning: bad bucket", "not a counter"]
    );
    let request = &server.requests()[0];
    assert!(request.starts_with("POST /prometheus/api/v1/query HTTP/1.1\r\n"), "{request}");
    assert!(request.ends_with("\r\n\r\npartial_response=false&deny_partial_response=1&query=up+%3D%3D+1"), "{request}");
}

#[tokio::test]
async fn a_useless_result_of_prometheus_is_explained() {
    let sample = |value: &str| json!([{"metric": {}, "value": [0, value]}]);
    assert_eq!(result_of("scalar", json!([0, "2"])).await, Ok(2.0));
    for (result_type, result, why) in [
        ("vector", json!([]), "the query selects no series; check its metric names and labels"),
        ("vector", sample("NaN"), "the result is NaN, usually because of a division by zero; the candidate may get no"),
        ("vector", sample("+Inf"), "the result is infinite, usually because of a division by zero"),
        ("vector", json!([{"histogram": [0, {}]}]), "the query returns a histogram, not a number"),
        ("matrix", json!([{"values": [[0, "1"]]}]), "the query returns several samples of each series"),
        ("string", json!([0, "1"]), "the query returns a string, not a number"),
        ("other", json!([]), "the response is not one of Prometheus; check the address"),
    ] {
        let found = result_of(result_type, result).await.unwrap_err();
        assert!(found.starts_with(why), "{found}");
    }
}

#[tokio::test]
async fn an_error_of_prometheus_is_shown() {
    let error = json!({"status": "error", "errorType": "bad_data", "error": "1:4: parse error: unexpected end"});
    for (reply, why) in [
        (json_response("400 Bad Request", &error), "bad_data: 1:4: parse error: unexpected end"),
        (Reply::Response(response("404 Not Found", "text/plain", "404")), "HTTP status 404 Not Found"),
        (
            Reply::Response(response("200 OK", "text/html; charset=utf-8", "<html>")),
            "the response is not valid JSON; its content type is text/html; charset=utf-8; \
             check whether the URL requires a login",
        ),
    ] {
        let server = TestServer::always(reply).await;
        assert_eq!(source().value_of(&prometheus(&server.url), None).await, Err(why.to_owned()));
    }
}

#[tokio::test]
async fn a_web_metric_sends_its_headers_and_no_body() {
    let server = TestServer::always(json_response("200 OK", &json!({"data": {"score": "0.5"}}))).await;
    let mut query = web(format!("{}/score?a=b", server.url));
    query.method = WebMethod::Post;
    query.headers = BTreeMap::from([("X-Agent".to_owned(), "shop".to_owned())]);
    query.json_path = Some("{.data.score}".to_owned());
    assert_eq!(measure(query.clone(), None).await, Ok(0.5));
    let request = &server.requests()[0];
    assert!(request.starts_with("POST /score?a=b HTTP/1.1\r\nx-agent: shop\r\n"), "{request}");
    assert!(request.contains("\r\ncontent-length: 0\r\n") && request.ends_with("\r\n\r\n"), "{request}");

    query.headers = BTreeMap::from([("X-Agent".to_owned(), "café".to_owned())]);
    assert_eq!(measure(query.clone(), None).await, Ok(0.5));
    assert!(server.requests()[1].contains("\r\nx-agent: café\r\n"));

    query.headers = BTreeMap::from([("X-Agent".to_owned(), "a\nb".to_owned())]);
    assert_eq!(measure(query, None).await, Err("invalid name or value of header \"X-Agent\"".to_owned()));
}

#[tokio::test]
async fn a_web_response_without_a_number_is_an_error() {
    let reply = |status, kind, body: &str| Reply::Response(response(status, kind, body));
    let number = TestServer::always(reply("200 OK", "text/html", " 0.95\n")).await;
    assert_eq!(measure(web(&number.url), None).await, Ok(0.95));
    for (reply, why) in [
        (reply("500 Internal Server Error", "text/plain", "1"), "HTTP status 500 Internal Server Error"),
        (reply("206 Partial Content", "text/plain", "1"), "HTTP status 206 Partial Content"),
        (reply("204 No Content", "text/plain", ""), "the response is not a number; its content type is text/plain"),
        (
            reply("200 OK", "text/plain", "nan"),
            "the result is NaN, usually because of a division by zero; the candidate may get no requests, or finish none",
        ),
        (
            reply("200 OK", "text/html", "<form>"),
            "the response is not a number; its content type is text/html; check whether the URL requires a login",
        ),
    ] {
        assert_eq!(failure(&TestServer::always(reply).await).await, why);
    }
}

#[tokio::test]
async fn at_most_1_mib_of_a_response_is_read() {
    let mut bomb = GzEncoder::new(Vec::new(), Compression::best());
    (0..16).for_each(|_| bomb.write_all(&[b'0'; 1 << 20]).unwrap());
    let bomb = response("200 OK\r\ncontent-encoding: gzip", "text/plain", bomb.finish().unwrap());
    assert!(bomb.len() < 1 << 15);
    let endless = |status| Reply::Endless(format!("HTTP/1.1 {status}\r\n\r\n").into_bytes());
    let too_large = "request to URL failed: the response is larger than 1 MiB";
    for (reply, why) in [
        (Reply::Response(bomb), too_large),
        (endless("200 OK"), too_large),
        (endless("502 Bad Gateway"), "HTTP status 502 Bad Gateway"),
    ] {
        assert_eq!(failure(&TestServer::always(reply).await).await, why);
    }
}

#[tokio::test]
async fn redirects_stay_on_the_server() {
    let redirect = |to: &str| Reply::Response(response(&format!("302 Found\r\nlocation: {to}"), "text/plain", ""));
    let server = TestServer::start(None, move |request| match request.split(' ').nth(1) {
        Some("/") => redirect("/score"),
        Some("/loop") => redirect("/loop"),
        Some("/login") => redirect("https://login.example/?from=hush"),
        _ => Reply::Response(response("200 OK", "text/plain", "3")),
    });
    let server = server.await;
    assert_eq!(measure(web(&server.url), None).await, Ok(3.0));
    let at =
        async |path| measure(web(format!("{}{path}", server.url)), None).await.unwrap_err().replace(&server.url, "URL");
    assert_eq!(at("/login").await, "request to URL failed: redirected to another server, https://login.example");
    assert_eq!(at("/loop").await, "request to URL failed: more than 10 redirects");
}

#[tokio::test]
async fn a_connection_problem_has_a_short_error() {
    let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let why = format!("request to http://{closed} failed: Connection refused");
    assert_eq!(measure(web(format!("http://{closed}/x")), None).await, Err(why));
    let silent = TestServer::always(Reply::Silence).await;
    let query = WebQuery { timeout: SignedDuration::from_millis(50), ..web(&silent.url) };
    assert_eq!(measure(query, None).await, Err(format!("request to {} failed: timed out after 50ms", silent.url)));
    let why = failure(&TestServer::always(Reply::Close).await).await;
    assert_eq!(why, "request to URL failed: connection closed before message completed");
    for (url, why) in [
        ("metrics.example/x", "invalid URL: must start with http:// or https://"),
        ("ftp://metrics.example/x", "invalid URL: must start with http:// or https://"),
        ("http://metrics.example:x/hush", "invalid URL: invalid port number"),
    ] {
        assert_eq!(measure(web(url), None).await, Err(why.to_owned()));
    }
}

#[tokio::test]
async fn certificates_are_verified_with_the_authorities_of_the_secret() {
    for (shown, result) in [
        (Shown::Good, Ok(1.0)),
        (Shown::Expired, Err("request to URL failed: certificate has expired on 2002-02-03")),
        (Shown::OtherHost, Err("request to URL failed: certificate is valid for other.example, not for 127.0.0.1")),
    ] {
        let (config, authority) = certificate(shown);
        let one = Reply::Response(response("200 OK", "text/plain", "1"));
        let server = TestServer::start(Some(config), move |_| one.clone()).await;
        let own = credentials(&[("address", &server.url), ("ca.crt", &authority)]);
        let found = measure(web(&server.url), Some(&own)).await.map_err(|why| why.replace(&server.url, "URL"));
        assert_eq!(found, result.map_err(str::to_owned));
        if shown == Shown::Good {
            let other = credentials(&[("address", "https://other.example"), ("ca.crt", &authority)]);
            let why = measure(web(&server.url), Some(&other)).await.unwrap_err();
            assert!(why.contains("signed by an unknown authority; to trust it, set ca.crt of the Secret"), "{why}");
        }
    }
}

#[tokio::test]
async fn credentials_are_only_sent_to_their_address() {
    let echo = |request: &str| {
        let error = json!({"status": "error", "errorType": "execution", "error": request});
        json_response("401 Unauthorized", &error)
    };
    let (own, other) = (TestServer::start(None, echo).await, TestServer::start(None, echo).await);
    for (fields, sent) in [
        (&[("token", "hush-1\n")][..], "authorization: Bearer hush-1\r\n"),
        (&[("username", "ann"), ("password", "hush-2")], "authorization: Basic YW5uOmh1c2gtMg==\r\n"),
        (&[("header.X-Scope-OrgID", "hush-3")], "x-scope-orgid: hush-3\r\n"),
    ] {
        let credentials = credentials(&[&[("address", own.url.as_str())], fields].concat());
        for server in [&own, &other] {
            let why = source().value_of(&prometheus(&server.url), Some(&credentials)).await.unwrap_err();
            assert!(why.contains("POST /api/v1/query"), "{why}");
            let request = server.requests().pop().unwrap();
            assert_eq!(request.contains(sent), server.url == own.url, "{request}");
            let shown = format!("{why}{credentials:?}");
            assert!(!shown.contains("hush") && !shown.contains("YW5u"), "{shown}");
        }
        let why = measure(web(&other.url), Some(&credentials)).await.unwrap_err();
        assert_eq!(why, "HTTP status 401 Unauthorized; the credentials are for another address");
        assert_eq!(measure(web(&own.url), Some(&credentials)).await.unwrap_err(), "HTTP status 401 Unauthorized");
    }
}

#[test]
fn an_invalid_secret_is_refused_without_its_values() {
    let address = ("address", "https://h:1/");
    for (fields, why) in [
        (&[("token", "hush")][..], "address is required: scheme, host and port of the only server"),
        (&[("address", "https://hush@h")], "address is required"),
        (&[("address", "https://h/hush")], "address is required"),
        (&[address, ("token", "hush"), ("password", "hush")], "must have either token, or username and password"),
        (&[address, ("username", "hush")], "must have either token, or username and password"),
        (&[address, ("token", "hush\nhush")], "token has invalid characters"),
        (&[address, ("header.", "hush")], "header. does not name a header"),
        (&[address, ("ca.crt", "hush")], "ca.crt must have certificates in PEM format"),
    ] {
        let found = Credentials::read(&secret(fields)).unwrap_err();
        assert!(found.starts_with(&format!("invalid Secret \"login\": {why}")), "{found}");
        assert!(!found.contains("hush"), "{found}");
    }
    let mut binary = secret(&[address]);
    binary.set(&["data", "token"], "/w==");
    assert_eq!(Credentials::read(&binary).unwrap_err(), "invalid Secret \"login\": token is not text");
}

/// Resolves all names to one address.
struct FixedDns(IpAddr);

impl Resolve for FixedDns {
    fn resolve(&self, _name: Name) -> Resolving {
        let found = SocketAddr::new(self.0, 0);
        Box::pin(async move { Ok(Box::new([found].into_iter()) as Addrs) })
    }
}

#[tokio::test]
async fn link_local_addresses_and_metadata_services_are_refused() {
    let refused = "is a link-local address or a metadata service, which templates must not use";
    let addresses =
        ["169.254.1.2", "fe80::1", "100.100.100.200", "168.63.129.16", "fd00:ec2::254", "::ffff:169.254.169.254"];
    for address in addresses.map(|address| address.parse::<IpAddr>().unwrap()) {
        let why = measure(web(format!("http://{}/x", SocketAddr::new(address, 80))), None).await.unwrap_err();
        assert!(why.ends_with(refused), "{why}");
        let mut source = source();
        Arc::get_mut(&mut source.client).unwrap().dns = Arc::new(FixedDns(address));
        let found = source.value_of(&MetricQuery::Web(web("http://metrics.example/x").into()), None).await;
        assert_eq!(found, Err(format!("request to http://metrics.example failed: metrics.example {refused}")));
    }
    // Other spellings of 169.254.169.254.
    for host in ["0xa9fea9fe", "2852039166", "169.254.43518", "169.254.169.254."] {
        assert!(measure(web(format!("http://{host}/")), None).await.unwrap_err().ends_with(refused), "{host}");
    }
    let url = reqwest::Url::parse("http://169.254.169.254").unwrap();
    assert_eq!(MetadataServices::Allowed.check(&url), Ok(()));
}

#[tokio::test]
async fn host_names_are_resolved() {
    let server = TestServer::always(Reply::Response(response("200 OK", "text/plain", "1"))).await;
    assert_eq!(measure(web(server.url.replace("127.0.0.1", "localhost")), None).await, Ok(1.0));
    let why = measure(web("http://metrics.invalid"), None).await.unwrap_err();
    assert!(why.starts_with("request to http://metrics.invalid failed: failed to lookup address"), "{why}");
}

#[tokio::test]
async fn a_server_gets_16_requests_at_a_time() {
    let server = TestServer::always(Reply::Together(Arc::new(Barrier::new(16)))).await;
    let (source, query) = (source(), MetricQuery::Web(web(&server.url).into()));
    let found = join_all((0..48).map(|_| source.value_of(&query, None))).await;
    assert!(found.iter().all(Result::is_ok), "{found:?}");
    assert_eq!(server.most_running(), 16);
}

#[tokio::test]
async fn a_slow_server_only_delays_its_own_measurements() {
    let slow = TestServer::always(Reply::Silence).await;
    let fast = TestServer::always(Reply::Response(response("200 OK", "text/plain", "1"))).await;
    let source = source();
    let of = |url: &str| MetricQuery::Web(WebQuery { timeout: SignedDuration::from_millis(500), ..web(url) }.into());
    let (of_slow, of_fast) = (of(&slow.url), of(&fast.url));
    // The time limit of the last one starts when the others have ended.
    let late = join_all((0..17).map(|_| source.value_of(&of_slow, None)));
    let (late, quick) = tokio::join!(late, source.value_of(&of_fast, None));
    assert!(quick.is_ok(), "{quick:?}");
    assert!(
        late.iter().all(|found| found.as_ref().is_err_and(|why| why.ends_with("timed out after 500ms"))),
        "{late:?}"
    );
    assert_eq!(slow.requests().len(), 17);
}

#[tokio::test]
async fn the_signing_keys_are_those_that_the_issuer_names() {
    let server = TestServer::start(None, |request| {
        let host = request.lines().find_map(|line| line.strip_prefix("host: ")).unwrap();
        match request.split(' ').nth(1).unwrap() {
            "/shop/.well-known/openid-configuration" => {
                json_response("200 OK", &json!({"jwks_uri": format!("http://{host}/keys")}))
            }
            "/keys" => json_response("200 OK", &json!({"keys": [{"kid": "a"}]})),
            "/empty/.well-known/openid-configuration" => json_response("200 OK", &json!({})),
            _ => Reply::Response(response("404 Not Found", "text/plain", "")),
        }
    })
    .await;
    let keys_of = async |path: &str| {
        let keys = source().signing_keys(&format!("{}{path}", server.url)).await;
        keys.map_err(|why| why.replace(&server.url, "URL"))
    };
    assert_eq!(keys_of("/shop/").await, Ok(r#"{"keys":[{"kid":"a"}]}"#.to_owned()));
    assert_eq!(keys_of("/empty").await, Err("URL/empty/.well-known/openid-configuration has no jwks_uri".to_owned()));
    let missing = "URL/.well-known/openid-configuration: HTTP status 404 Not Found";
    assert_eq!(keys_of("").await, Err(missing.to_owned()));
}
