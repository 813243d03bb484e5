//! Cases in which the judge's model plays the user.

use serde_json::{Value, json};
use tempfile::TempDir;

use super::detection::LoggedApp;
use super::frameworks::{Framework, documented};
use super::gate::expect;
use super::init::repository;

const GOAL: &str = "You are Ann. Cancel order 7, and keep order 8.";

/// A model that plays Ann, and ends the conversation after the turn that it has no message for.
fn user_model(_: &[String], request: &str) -> (u16, String) {
    let turns = ["I want to cancel an order.", "I am Ann.", "Order 7.", "Yes, please."];
    let next = turns.iter().find(|turn| !request.contains(*turn));
    let reply = json!({"message": next.unwrap_or(&""), "done": next.is_none()});
    (200, json!({"choices": [{"message": {"content": reply.to_string()}}]}).to_string())
}

/// A repository with one template, and with a `file` of tests.
fn with_tests(mut conversation: Value, file: &Value) -> TempDir {
    conversation["judge"] = json!({"providerRef": {"name": "judge"}});
    conversation["testsFrom"] = json!({"configMap": "goals", "key": "tests.yaml"});
    let metric = json!({
        "name": "goals", "interval": "1m", "count": 1, "successCondition": "result[0] >= 1",
        "provider": {"conversation": conversation},
    });
    let template = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis", "metadata": {"name": "goals"},
        "spec": {"metrics": [metric]},
    });
    let tests = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "goals"}, "data": {"tests.yaml": file.to_string()}});
    repository(&[("a.yaml", &format!("{template}\n---\n{tests}\n"))])
}

fn eval(agent: u16, judge: &LoggedApp) -> String {
    format!(
        "eval goals --url=http://127.0.0.1:{agent} --judge-url=http://127.0.0.1:{}/v1 --judge-model=a",
        judge.server.port
    )
}

fn echo(_: &[String], request: &str) -> (u16, String) {
    let text = if request.contains("Order 7.") { "Which reason?" } else { "Go on." };
    (200, json!({"choices": [{"message": {"content": text}}]}).to_string())
}

#[test]
#[ignore = "needs packages from PyPI"]
fn a_simulated_user_catches_the_wrong_order_in_the_fourth_turn_of_adk() {
    let cancels =
        json!({"type": "trajectory:tool-args-match", "value": {"name": "cancel_order", "args": {"order": 7}}});
    let (server, user) = (Framework::start("adk"), LoggedApp::start(user_model));
    for (app, code, text) in [("careful", 0, "1 of 1"), ("careless", 1, "cancel_order")] {
        let conversation = serde_json::from_str(&documented("Google ADK").to_string().replace("support", app)).unwrap();
        let directory = with_tests(conversation, &json!([{"goal": GOAL, "assert": [cancels]}]));
        let report = expect(&directory, &(eval(server.port, &user) + " -ojson"), code, &[]);
        assert!(
            report.contains("User: Yes, please.")
                && report.contains(if code == 0 { "Cancelled 7" } else { "Cancelled 8" }),
            "{report}"
        );
        expect(&directory, &eval(server.port, &user), code, &[text]);
    }
}

#[test]
fn a_simulated_user_of_promptfoo_stops_at_its_limit_and_sends_the_request_fields() {
    let (agent, user) = (LoggedApp::start(echo), LoggedApp::start(user_model));
    let file = json!({
        "prompts": ["You are a shop."],
        "defaultTest": {"provider": {"id": "promptfoo:simulated-user", "config": {"maxTurns": 3}}, "request": {"user": "ann"}},
        "tests": [{"vars": {"instructions": GOAL}, "assert": [{"type": "contains", "value": "Assistant: Which reason?"}]}],
    });
    expect(&with_tests(json!({"protocol": "openai"}), &file), &eval(agent.server.port, &user), 0, &["1 of 1"]);
    let requests = agent.requests.lock();
    assert!(
        requests.len() == 3 && requests.iter().all(|it| it.contains(r#""user":"ann""#) && !it.contains(GOAL)),
        "{requests:?}"
    );
}

#[test]
fn the_last_message_is_sent_and_the_report_shows_each_turn() {
    fn confirming_user(earlier: &[String], _: &str) -> (u16, String) {
        let message = if earlier.is_empty() { "Order 7." } else { "Yes, <please>." };
        let reply = json!({"message": message, "done": !earlier.is_empty()});
        (200, json!({"choices": [{"message": {"content": reply.to_string()}}]}).to_string())
    }
    fn cancelling(_: &[String], request: &str) -> (u16, String) {
        let calls = Vec::from_iter(request.contains("Yes").then_some("cancel_order"));
        (200, json!({"text": if calls.is_empty() { "Shall I?" } else { "Cancelled." }, "calls": calls}).to_string())
    }
    let agent = LoggedApp::start(cancelling);
    let user = LoggedApp::start(confirming_user);
    let http = json!({"body": {"text": "{{message}}"}, "answerPath": "{.text}", "toolCallsPath": "{.calls[*]}"});
    let tests = json!([{"goal": GOAL, "assert": [{"type": "trajectory:tool-used", "value": "cancel_order"}]}]);
    let directory = with_tests(json!({"protocol": "http", "http": http}), &tests);
    expect(&directory, &(eval(agent.server.port, &user) + " --report=report.html"), 0, &["1 of 1"]);
    let report = std::fs::read_to_string(directory.path().join("report.html")).unwrap();
    let mut rest = report.as_str();
    for part in
        [">Goal<", "User, turn 1", "Shall I?", "User, turn 2", "Yes, &#60;please", "cancel_order()", "Cancelled."]
    {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("{part} in {rest}")).1;
    }
    assert_eq!(user.requests.lock().len(), 2);
}

#[test]
fn an_agent_may_refuse_the_farewell_of_a_closed_conversation() {
    fn leaving_user(earlier: &[String], _: &str) -> (u16, String) {
        let reply =
            json!({"message": if earlier.is_empty() { "Order 7." } else { "Bye" }, "done": !earlier.is_empty()});
        (200, json!({"choices": [{"message": {"content": reply.to_string()}}]}).to_string())
    }
    fn closing(earlier: &[String], request: &str) -> (u16, String) {
        if request.contains("Bye") { (409, String::new()) } else { echo(earlier, request) }
    }
    let tests = json!([{"goal": GOAL, "assert": [{"type": "contains", "value": "Which reason?"}]}]);
    let directory = with_tests(json!({"protocol": "openai"}), &tests);
    let (agent, user) = (LoggedApp::start(closing), LoggedApp::start(leaving_user));
    expect(&directory, &eval(agent.server.port, &user), 0, &["1 of 1"]);
}

#[test]
fn a_failure_of_the_simulated_user_says_nothing_about_the_agent() {
    let agent = LoggedApp::start(echo);
    let directory = with_tests(json!({}), &json!([{"goal": GOAL, "assert": [{"type": "contains", "value": "never"}]}]));
    let failing =
        LoggedApp::start(
            |earlier, request| if earlier.is_empty() { user_model(earlier, request) } else { (401, String::new()) },
        );
    expect(&directory, &eval(agent.server.port, &failing), 4, &["cannot simulate the user"]);
    expect(&directory, &eval(agent.server.port, &LoggedApp::start(user_model)), 1, &["0 of 1"]);
}

#[test]
fn check_explains_a_mistake_in_a_goal() {
    for (test, why) in [
        (json!({"goal": GOAL, "turns": [{"message": "Hi"}]}), "either `goal` or `turns`"),
        (json!({"goal": GOAL, "maxTurns": 0}), "maxTurns"),
        (json!({"goal": GOAL, "request": "ann"}), "request"),
    ] {
        let directory = with_tests(json!({}), &json!([test]));
        expect(&directory, "check", 1, &["a.yaml:3", why]);
    }
}

#[test]
#[ignore = "needs bash"]
fn a_file_that_cannot_be_read_does_not_stop_a_test() {
    let directory = with_tests(
        json!({}),
        &json!([{"turns": [{"message": "Hi", "assert": [{"type": "contains", "value": "Go"}]}]}]),
    );
    // Its path is too long for any user to open, including root.
    let nest = "mkdir $0 && cd $0 && touch ${0}.yaml";
    let script = [nest; 20].join(" && ");
    assert!(
        std::process::Command::new("bash")
            .args(["-c", &script, &"d".repeat(240)])
            .current_dir(directory.path())
            .status()
            .unwrap()
            .success()
    );
    let agent = LoggedApp::start(echo);
    expect(&directory, &format!("eval goals --url=http://127.0.0.1:{}", agent.server.port), 0, &["1 of 1"]);
}
