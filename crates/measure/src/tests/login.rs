//! Test conversations with an agent behind a login.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;

use super::conversation::{Agent, completion};
use super::protocols::ok;
use super::{Reply, TestServer, json_response, response};

const TOKEN_LOGIN: &str =
    "login: {path: /login, body: {u: '{{username}}', p: '{{password}}'}, tokenPath: '{.access_token}'},";
const COOKIE_LOGIN: &str = "login: {path: /login, form: {u: '{{username}}', p: '{{password}}'}},";

/// Each login replaces the last one, and expires after `uses` answers. An answer repeats the
/// secrets.
async fn app(uses: usize) -> TestServer {
    let logins = AtomicUsize::new(0);
    let answers = AtomicUsize::new(0);
    let redirect = |headers: &str| Reply::Response(response(&format!("302 Found\r\n{headers}"), "text/html", ""));
    TestServer::start(None, move |request| {
        if request.starts_with("GET ") {
            return Reply::Response(response("200 OK", "text/html", "<form>"));
        }
        if request.starts_with("POST /login") && request.contains("hush-password") {
            answers.store(0, Ordering::SeqCst);
            let grant = format!("hush-grant-{}", logins.fetch_add(1, Ordering::SeqCst) + 1);
            let has_cookie = request.contains("p=hush");
            return if has_cookie {
                redirect(&format!("location: /\r\nset-cookie: s={grant}"))
            } else {
                ok(json!({"access_token": grant}))
            };
        }
        let grant = format!("hush-grant-{}", logins.load(Ordering::SeqCst));
        if request.contains(&grant) && !request.contains("Basic") && answers.fetch_add(1, Ordering::SeqCst) < uses {
            ok(json!({"choices": [{"message": {"content": format!("Hi {grant} hush-password")}}]}))
        } else if request.contains("cookie:") {
            redirect("location: /login?next=/")
        } else {
            json_response("401 Unauthorized", &json!({"error": request}))
        }
    })
    .await
}

/// Three cases of two turns, whose last answer must contain `word`.
fn agent(candidate: &TestServer, stable: &TestServer, login: &str, word: &str) -> Agent {
    let cases =
        format!("{{turns: [{{message: a}}, {{message: b, assert: [{{type: contains, value: {word}}}]}}]}},").repeat(3);
    let mut agent = Agent::new(
        &candidate.url,
        &stable.url,
        &format!("{login} secretRef: {{name: bot}}, concurrency: 1, tests: [{cases}]"),
    );
    agent.credentials = vec![("username", "me".to_owned()), ("password", "hush-password".to_owned())];
    agent
}

fn with_oauth(mut agent: Agent, provider: &TestServer) -> Agent {
    let others =
        [("clientId", "me"), ("clientSecret", "hush-password"), ("scope", "a b"), ("header.x-key", "of-agent")];
    agent.credentials = others.map(|(key, value)| (key, value.to_owned())).into();
    agent.credentials.push(("tokenUrl", format!("{}/login", provider.url)));
    agent
}

fn logins(server: &TestServer) -> Vec<String> {
    server.requests().into_iter().filter(|request| request.starts_with("POST /login")).collect()
}

#[tokio::test]
async fn cases_share_a_token_but_no_cookie_and_both_are_renewed() {
    for (login, uses, expected) in
        [(TOKEN_LOGIN, 9, 1), (TOKEN_LOGIN, 3, 2), (COOKIE_LOGIN, 9, 3), (COOKIE_LOGIN, 1, 6)]
    {
        let server = app(uses).await;
        assert_eq!(agent(&server, &server, login, "Hi").measure().await.unwrap().passed, 3, "{login}");
        assert_eq!(logins(&server).len(), expected, "{login}");
    }
}

#[tokio::test]
async fn a_quoted_answer_has_no_credential() {
    let server = &app(9).await;
    let failing = |login| agent(server, server, login, "Bye");
    for agent in [failing(TOKEN_LOGIN), failing(COOKIE_LOGIN), with_oauth(failing(""), server)] {
        let shown = format!("{:?}", agent.measure().await.unwrap());
        assert!(shown.contains("Hi *** ***") && !shown.contains("hush"), "{shown}");
    }
}

#[tokio::test]
async fn a_refused_login_fails_the_candidate_only_if_stable_accepts_it() {
    let refusing = TestServer::start(None, |request| json_response("401 Unauthorized", &request.into())).await;
    let cases = agent(&refusing, &app(9).await, TOKEN_LOGIN, "Hi").measure().await.unwrap();
    assert!(cases.passed == 0 && cases.failed[0].assertion.contains("login failed"), "{cases:?}");
    assert_eq!(refusing.requests().len(), 1);
    let error = agent(&refusing, &refusing, TOKEN_LOGIN, "Hi").measure().await.unwrap_err();
    assert!(error.contains("neither version answers: login failed") && !error.contains("hush"), "{error}");
}

#[tokio::test]
async fn an_oauth_token_is_renewed_and_its_provider_gets_no_header_of_the_agent() {
    let server = app(3).await;
    assert_eq!(with_oauth(agent(&server, &server, "", "Hi"), &server).measure().await.unwrap().passed, 3);
    let requests = logins(&server);
    assert!(requests[0].contains("Basic ") && requests[0].ends_with("grant_type=client_credentials&scope=a+b"));
    assert!(requests.len() == 4 && !requests.concat().contains("of-agent"), "{requests:?}");
}

#[tokio::test]
async fn an_error_of_the_identity_provider_blames_no_version() {
    let server = app(9).await;
    let provider = TestServer::always(json_response("500 Internal Server Error", &json!({}))).await;
    let error = with_oauth(agent(&server, &server, "", "Hi"), &provider).measure().await.unwrap_err();
    assert!(error.contains("cannot get an OAuth token"), "{error}");
    assert_eq!((provider.requests().len(), server.requests().len()), (1, 0));
}

#[tokio::test]
async fn a_limit_on_logins_does_not_fail_the_candidate() {
    let limited = TestServer::always(json_response("429 Too Many Requests\r\nretry-after: 0", &json!({}))).await;
    let error = agent(&limited, &app(9).await, COOKIE_LOGIN, "Hi").measure().await.unwrap_err();
    assert!(error.contains("login failed: HTTP status 429"), "{error}");
}

#[tokio::test]
async fn a_denied_request_is_not_repeated_if_a_tool_may_have_run() {
    for denial in [
        json_response("401 Unauthorized\r\nx-should-retry: false", &json!({})),
        json_response("403 Forbidden", &json!({"tool_calls": [{"name": "refund"}]})),
    ] {
        let candidate = TestServer::start(None, move |request| {
            if request.starts_with("POST /login") { ok(json!({"access_token": "hush-grant"})) } else { denial.clone() }
        });
        let candidate = candidate.await;
        let cases = agent(&candidate, &app(9).await, TOKEN_LOGIN, "Hi").measure().await.unwrap();
        assert!(cases.failed[0].assertion.contains("a tool may have run"), "{cases:?}");
        assert_eq!(candidate.requests().len(), 4, "one login, and one request for each case");
    }
}

#[tokio::test]
async fn each_case_gets_the_token_and_the_cookie_of_a_login_that_has_moved() {
    let server = TestServer::start(None, |request| {
        if request.starts_with("POST /login ") {
            json_response("307 Temporary Redirect\r\nlocation: /login/", &json!({}))
        } else if request.starts_with("POST /login/ ") && request.contains("hush-password") {
            json_response("200 OK\r\nset-cookie: s=hush-cookie", &json!({"access_token": "hush-grant"}))
        } else if request.contains("Bearer hush-grant") && request.contains("s=hush-cookie") {
            completion("Hi")
        } else {
            json_response("403 Forbidden", &json!({}))
        }
    })
    .await;
    assert_eq!(agent(&server, &server, TOKEN_LOGIN, "Hi").measure().await.unwrap().passed, 3);
    assert_eq!(logins(&server).len(), 6, "two requests for each case");
}

/// An app whose login also starts a session with its own history. It greets in the first two turns
/// of a session, and in a request without one. `refuses` gets the number of each login, from 1.
async fn app_with_sessions(refuses: fn(usize) -> bool) -> TestServer {
    let turns = parking_lot::Mutex::new(Vec::<usize>::new());
    TestServer::start(None, move |request| {
        let mut turns = turns.lock();
        if request.starts_with("POST /login") {
            if refuses(turns.len() + 1) {
                return json_response("429 Too Many Requests\r\nretry-after: 3600", &json!({}));
            }
            turns.push(0);
            let status = format!("200 OK\r\nset-cookie: s=hush-session-{}", turns.len() - 1);
            return json_response(&status, &json!({"access_token": "hush-grant"}));
        }
        let session = (0..turns.len()).find(|number| request.contains(&format!("s=hush-session-{number}")));
        let Some(session) = session else { return completion("Hi") };
        turns[session] += 1;
        completion(if turns[session] <= 2 { "Hi" } else { "As I said" })
    })
    .await
}

#[tokio::test]
async fn cases_share_no_session_that_comes_with_a_token_even_if_the_app_limits_logins() {
    for refuses in [|_| false, |login| login > 1] {
        let server = app_with_sessions(refuses).await;
        assert_eq!(agent(&server, &server, TOKEN_LOGIN, "Hi").measure().await.unwrap().passed, 3);
    }
}

#[tokio::test]
async fn a_measurement_uses_an_earlier_token_if_no_login_is_left() {
    let server = app_with_sessions(|login| login > 2).await;
    let (first, mut second) = (agent(&server, &server, TOKEN_LOGIN, "Hi"), agent(&server, &server, TOKEN_LOGIN, "Hi"));
    assert_eq!(first.measure().await.unwrap().passed, 3);
    assert!(second.measure().await.unwrap_err().contains("set `login.shared`"));
    second.earlier_logins = first.earlier_logins.clone();
    assert_eq!(second.measure().await.unwrap().passed, 3);
}

#[tokio::test]
async fn a_shared_login_is_sent_once_to_each_version() {
    for login in [TOKEN_LOGIN, COOKIE_LOGIN] {
        let (candidate, stable) = (app_with_sessions(|_| false).await, app_with_sessions(|_| false).await);
        let shared = login.replace("{path:", "{shared: true, path:");
        assert_eq!(agent(&candidate, &stable, &shared, "i").measure().await.unwrap().passed, 3);
        assert_eq!(logins(&candidate).len(), 1, "{login}");
    }
}

#[tokio::test]
async fn cases_share_a_login_if_the_app_ends_earlier_ones_or_limits_them() {
    for (limit, needs_cookie, denial) in [
        (usize::MAX, false, "401 Unauthorized"),
        (usize::MAX, true, "401 Unauthorized"),
        (usize::MAX, true, "403 Forbidden"),
        (2, true, "403 Forbidden"),
    ] {
        let count = AtomicUsize::new(0);
        let server = TestServer::start(None, move |request| {
            let last = count.load(Ordering::SeqCst);
            let has_cookie = request.contains(&format!("hush-cookie-{last}."));
            if request.starts_with("POST /login") && last < limit {
                let number = count.fetch_add(1, Ordering::SeqCst) + 1;
                let status = format!("200 OK\r\nset-cookie: s=hush-cookie-{number}.");
                json_response(&status, &json!({"access_token": format!("hush-grant-{number}.")}))
            } else if request.contains("POST /v1")
                && request.contains(&format!("hush-grant-{last}."))
                && (has_cookie || !needs_cookie)
            {
                completion("Hi")
            } else {
                json_response(denial, &json!({}))
            }
        })
        .await;
        let cases = "{turns: [{message: a}, {message: b}]},".repeat(40);
        let fields = format!("{TOKEN_LOGIN} secretRef: {{name: bot}}, concurrency: 8, tests: [{cases}]");
        let mut parallel = Agent::new(&server.url, &server.url, &fields);
        parallel.credentials = agent(&server, &server, TOKEN_LOGIN, "Hi").credentials;
        let measured = parallel.measure().await.unwrap();
        assert_eq!(measured.passed, 40, "{limit}, {needs_cookie}, {denial}: {measured:?}");
        assert!(logins(&server).len() < 20, "{}", logins(&server).len());
        let first_message = server.requests().iter().position(|request| request.starts_with("POST /v1")).unwrap();
        assert_eq!(first_message, logins(&server).len(), "no login ends the session of a running conversation");
    }
}

#[tokio::test]
async fn a_password_follows_no_redirect_to_another_server() {
    let other = app(9).await;
    let moved = format!("308 Permanent Redirect\r\nlocation: {}/login", other.url);
    let server = TestServer::always(json_response(&moved, &json!({}))).await;
    let error = agent(&server, &server, TOKEN_LOGIN, "Hi").measure().await.unwrap_err();
    assert!(error.contains("redirected to another server") && other.requests().is_empty(), "{error}");
}

#[tokio::test]
async fn measurements_share_an_oauth_token_until_it_expires_or_is_refused() {
    for (expires_in, accepted, expected) in [(86400, 1, 1), (86400, 2, 2), (30, 1, 2)] {
        let issued = AtomicUsize::new(0);
        let provider = TestServer::start(None, move |_| {
            let number = issued.fetch_add(1, Ordering::SeqCst) + 1;
            ok(json!({"access_token": format!("hush-{number}"), "expires_in": expires_in}))
        })
        .await;
        let server = TestServer::start(None, move |request| match request.contains("hush-1") && accepted > 1 {
            true => json_response("401 Unauthorized", &json!({})),
            false => completion("Hi"),
        })
        .await;
        let first = with_oauth(agent(&server, &server, "", "Hi"), &provider);
        let mut second = with_oauth(agent(&server, &server, "", "Hi"), &provider);
        second.oauth_tokens = first.oauth_tokens.clone();
        assert_eq!(first.measure().await.unwrap().passed + second.measure().await.unwrap().passed, 6);
        assert_eq!(provider.requests().len(), expected, "{expires_in}, {accepted}");
    }
}
