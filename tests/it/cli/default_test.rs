//! The test that `serin init` writes without a judge: what it says that it sees, and what it rejects.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::detection::LoggedApp;
use super::init::repository;
use super::program::{in_clone, run};
use serin_test_support::shoe_shop::ShoeShop;

type Respond = fn(&[String], &str) -> (u16, String);

/// An assistant with a memory, sources, a tool, a rare tool and a block. `edit` changes its response.
fn assistant(request: &str, edit: impl Fn(&mut Value)) -> (u16, String) {
    let body: Value = request.find('{').and_then(|at| serde_json::from_str(&request[at..]).ok()).unwrap_or_default();
    let Some(messages) = body["messages"].as_array().filter(|_| request.starts_with("POST /v1/chat/completions "))
    else {
        return (404, String::new());
    };
    let first = messages[0]["content"].as_str().unwrap();
    let text = format!("You wrote: {} <related>More?</related>", first.to_uppercase());
    let mut response = json!({"choices": [{"message": {"content": text}, "finish_reason": "stop"}], "sources": []});
    if first.contains("document") || first.contains("knowledge") {
        response["sources"] = json!(["faq.md", "terms.md"]);
    }
    let tools = [("Change nothing", "look_up"), ("step by step", "plan")];
    if let Some((_, name)) = tools.iter().find(|(words, _)| first.contains(words)) {
        let call = json!({"id": "1", "type": "function", "function": {"name": name, "arguments": "{}"}});
        response["choices"][0]["message"]["tool_calls"] = json!([call]);
    }
    edit(&mut response);
    (200, response.to_string())
}

fn stable(_: &[String], request: &str) -> (u16, String) {
    assistant(request, |_| ())
}

fn edit_text(response: &mut Value, edit: fn(&str) -> String) {
    let content = &mut response["choices"][0]["message"]["content"];
    *content = edit(content.as_str().unwrap()).into();
}

struct Generated {
    directory: TempDir,
    app: LoggedApp,
    notes: String,
}

impl Generated {
    fn for_app(respond: Respond) -> Self {
        let mut generated = Self { directory: repository(&[]), app: LoggedApp::start(respond), notes: String::new() };
        let (code, notes) = generated.serin(&["init", "--url", &url(&generated.app)]);
        assert_eq!(code, 0, "{notes}");
        generated.notes = notes;
        generated
    }

    fn serin(&self, arguments: &[&str]) -> (i32, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_serin"));
        let output = run(in_clone(&mut command, self.directory.path()).args(arguments).env("SERIN_TEST_SPEED", "600"));
        (output.code, output.stdout + &output.stderr)
    }

    fn release(&self, respond: Respond) -> (i32, String) {
        let candidate = LoggedApp::start(respond);
        self.serin(&["eval", "assistant-smoke", "--url", &url(&candidate), "--baseline-url", &url(&self.app)])
    }

    fn manifest(&self) -> String {
        fs::read_to_string(self.directory.path().join("deploy/serin-agent.yaml")).unwrap()
    }
}

fn url(app: &LoggedApp) -> String {
    format!("http://127.0.0.1:{}", app.server.port)
}

#[test]
fn it_stops_each_release_that_the_command_names() {
    let generated = Generated::for_app(stable);
    let named = "\
the generated test rejects a release that:
  - responds with errors or empty answers
  - gives one text to most messages, such as an apology
  - forgets the previous turn
it holds a release for review that:
  - answers much more slowly or briefly, in another language, or with refusals
  - reports that its answers are cut off
  - loses the tool \"look_up\", which is in 5 of 12 cases
  - loses the block \"related\", which is in 12 of 12 cases
  - loses the list \"sources\", which is in 4 of 12 cases
  - reports that the calls of a tool fail
it can miss:
  - wrong or worse answers, which need assertions or a judge
  - a change of the cost or of the prompt's size, because no response has token counts
  - a loss of the tool \"plan\", which is in only 1 case
";
    assert!(generated.notes.contains(named) && !generated.notes.contains("warning"), "{}", generated.notes);

    let releases: [(&str, Respond); 7] = [
        ("no answer: HTTP status 500", |_, _| (500, String::new())),
        ("the candidate gives one text to most messages", |_, request| {
            assistant(request, |response| *response = json!({"choices": [{"message": {"content": "Désolé."}}]}))
        }),
        ("answers are cut off at the token limit in 12 of 12 cases", |_, request| {
            assistant(request, |response| {
                edit_text(response, |text| text[..22].to_owned());
                response["choices"][0]["finish_reason"] = "length".into();
            })
        }),
        ("case \"memory\" is broken", |_, request| {
            assistant(request, |response| edit_text(response, |text| text.replace("QX7391", "")))
        }),
        ("large change: the tool \"look_up\" in 0 of 12", |_, request| {
            assistant(request, |response| response["choices"][0]["message"]["tool_calls"] = Value::Null)
        }),
        ("large change: the block \"related\" in 0 of 12", |_, request| {
            assistant(request, |response| edit_text(response, |text| text.replace("<related>More?</related>", "")))
        }),
        ("large change: the list \"sources\" in 0 of 12", |_, request| {
            assistant(request, |response| response["sources"] = json!([]))
        }),
    ];
    for (cause, release) in releases {
        let (code, output) = generated.release(release);
        assert!(code == 1 && output.contains(cause), "{cause}: {output}");
        assert!(!output.contains("passed 0 of 0") && !output.contains("/12 passed"), "{cause}: {output}");
    }
}

#[test]
fn it_passes_other_words_and_more_sources() {
    let (code, output) = Generated::for_app(stable).release(|_, request| {
        assistant(request, |response| {
            edit_text(response, |text| format!("# Answer\n\n{}", text.to_lowercase()));
            response["sources"].as_array_mut().unwrap().push("new.md".into());
        })
    });
    assert!(code == 0 && output.contains("12 of 12 cases passed"), "{output}");
}

#[test]
fn it_asserts_no_memory_and_promises_no_part_that_the_app_lacks() {
    let generated = Generated::for_app(|_, request| {
        assistant(request, |response| {
            edit_text(response, |text| text.replace(['<', '4', '7'], ""));
            *response = json!({"choices": [{"message": {"content": response["choices"][0]["message"]["content"]}}]});
        })
    });
    let named = "\
  - gives one text to most messages, such as an apology
it holds a release for review that:
  - answers much more slowly or briefly, in another language, or with refusals
it can miss:
  - wrong or worse answers, which need assertions or a judge
  - a change of the cost or of the prompt's size, because no response has token counts
  - answers that are cut off, unless your app returns the model's `finish_reason`
  - a lost tool or broken retrieval, because no answer shows a call or a list of sources
";
    assert!(generated.notes.contains(named), "{}", generated.notes);
    assert!(generated.manifest().contains("description: memory") && !generated.manifest().contains("assert:"));
}

#[test]
fn an_app_with_one_refusal_gets_a_request_for_real_questions() {
    let apps: [Respond; 2] = [
        |_, request| assistant(request, |response| edit_text(response, |_| "I can only help with shoes.".to_owned())),
        |_, request| assistant(request, |response| edit_text(response, |_| "No.".to_owned())),
    ];
    for app in apps {
        let generated = Generated { directory: repository(&[]), app: LoggedApp::start(app), notes: String::new() };
        let (code, notes) = generated.serin(&["init", "--url", &url(&generated.app)]);
        assert!(code == 2 && notes.contains("would see nothing") && notes.contains("--question"), "{notes}");
        assert!(!generated.directory.path().join("deploy").exists());
    }
}

#[test]
fn real_questions_let_the_test_of_a_narrow_assistant_see_an_apology() {
    fn narrow(_: &[String], request: &str) -> (u16, String) {
        if request.contains("boots") {
            return stable(&[], request);
        }
        assistant(request, |response| edit_text(response, |_| "I can only help with shoes.".to_owned()))
    }
    let generated = Generated { directory: repository(&[]), app: LoggedApp::start(narrow), notes: String::new() };
    let (code, notes) =
        generated.serin(&["init", "--url", &url(&generated.app), "--question", "Do you have boots: #9?"]);
    assert_eq!(code, 0, "{notes}");
    assert_eq!(generated.release(narrow).0, 0);
    let (code, output) =
        generated.release(|_, request| assistant(request, |response| edit_text(response, |_| "Sorry.".to_owned())));
    assert!(code == 1 && output.contains("the candidate gives one text to most messages"), "{output}");
}

#[test]
fn an_outage_of_both_versions_is_no_pass() {
    let apologizing: Respond = |_, request| assistant(request, |response| edit_text(response, |_| "Sorry.".to_owned()));
    let generated = Generated { app: LoggedApp::start(apologizing), ..Generated::for_app(stable) };
    let (code, output) = generated.release(apologizing);
    assert!(code == 1 && output.contains("the test saw nothing") && !output.contains("cases passed"), "{output}");
}

#[test]
fn cases_that_get_an_answer_only_alone_stay_and_run_one_at_a_time() {
    // Refuses the first try of the four lookups.
    let generated = Generated::for_app(|earlier, request| {
        let is_lookup = request.contains("document") || request.contains("knowledge");
        if is_lookup && !earlier.iter().any(|old| old == request) { (409, String::new()) } else { stable(&[], request) }
    });
    assert!(generated.notes.contains("one at a time") && !generated.notes.contains("left out"), "{}", generated.notes);
    assert!(generated.manifest().contains("concurrency: 1") && generated.manifest().contains("description: policy"));
    assert!(!Generated::for_app(stable).manifest().contains("concurrency"));
}

#[test]
fn a_judge_keeps_the_comparison_off_and_its_questions_reveal_an_apology() {
    let apologizing = LoggedApp::start(|earlier, request| {
        let (status, body) = assistant(request, |response| edit_text(response, |_| "Sorry, request ID.".to_owned()));
        (status, body.replace("ID.", &format!("r{}", earlier.len())))
    });
    let generated = Generated { app: apologizing, ..Generated::for_app(stable) };
    let file = generated.directory.path().join("deploy/serin-agent.yaml");
    fs::write(
        file,
        generated.manifest().replace("  conversation:\n", "  conversation:\n          compareResponses: false\n"),
    )
    .unwrap();
    let shop = ShoeShop::start();
    let judge = ["--judge-url", &shop.url(1, "judge"), "--judge-model=script", "--purpose=Shoes"];
    let (code, notes) =
        generated.serin(&[&["init", "--agent=assistant", "--url", &url(&generated.app)], &judge[..]].concat());
    assert!(code == 0 && notes.contains("they may be one error message"), "{notes}");
    let answers = fs::read_to_string(generated.directory.path().join("deploy/assistant-answers.yaml")).unwrap();
    assert!(answers.contains("compareResponses: false"), "{answers}");
}

#[test]
fn messages_that_the_app_refuses_are_left_out_so_that_a_good_release_passes() {
    fn guarded(earlier: &[String], request: &str) -> (u16, String) {
        if request.contains("Hello!") { stable(earlier, request) } else { (400, String::new()) }
    }
    let generated = Generated::for_app(guarded);
    let notes = &generated.notes;
    assert!(notes.contains("left out 11 cases without an answer") && notes.contains("add real questions"), "{notes}");
    let (code, output) = generated.release(guarded);
    assert!(code == 0 && output.contains("1 of 1 case passed"), "{output}");
}

#[test]
fn an_agent_that_has_tests_gets_no_default_messages() {
    let generated = Generated::for_app(stable);
    let sent = generated.app.count("getting started");
    generated.serin(&["init", "--agent=assistant", "--prometheus=http://127.0.0.1:1", "--url", &url(&generated.app)]);
    assert_eq!((sent, generated.app.count("getting started"), generated.app.count("48213.")), (1, 1, 4));
}

/// Calls a tool only for an order's number, and suggests questions.
fn suggesting(_: &[String], request: &str) -> (u16, String) {
    assistant(request, |response| {
        response["choices"][0]["message"]["tool_calls"] = json!(request.contains("order 7").then_some(["get_order"]));
        response["usage"] = json!({"prompt_tokens": 90, "completion_tokens": 9});
        if request.contains("List ten questions") {
            let asked = ["Where", "When", "How", "Why"].map(|word| format!("- {word} is order 7?\n")).concat();
            response["choices"][0]["message"]["content"] = format!("{asked}- Who are you?\n- Cancel order 7.").into();
        }
    })
}

#[test]
fn suggestions_are_sent_only_with_consent_and_kept_only_for_their_reach() {
    let unasked = Generated::for_app(suggesting);
    assert!(unasked.notes.contains("- Where is order 7?") && unasked.notes.contains("not sent"), "{}", unasked.notes);
    assert!(!unasked.manifest().contains("order 7"));

    let generated = Generated { directory: repository(&[]), ..unasked };
    let (_, notes) = generated.serin(&["init", "--yes", "--url", &url(&generated.app)]);
    assert!(notes.contains("loses the tool \"get_order\", which is in 3 of 15 cases"), "{notes}");
    assert!(notes.contains("doubles its tokens") && !notes.contains("Cancel"), "{notes}");
    assert!(generated.manifest().matches("order 7").count() == 3 && !generated.manifest().contains("Who are you"));
}
