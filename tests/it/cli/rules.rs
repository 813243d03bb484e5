//! `serin init` drafts a test for each rule of a prompt, and keeps the tests in step with it.

use std::fs;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::post;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::gate::expect;
use super::init::{DEPLOYMENT, repository};
use super::program::on_terminal;
use serin_test_support::http_server::HttpServer;
use serin_test_support::shoe_shop::KNOWN_WINNERS;

const PROMPT: &str =
    "You sell shoes.\n- Always say hotline.\n- Always say refund.\n- Always say goodbye.\n- Always say cancel.\n";

#[derive(Default)]
struct Seen {
    /// The words that the agent says when it is asked about them.
    words: &'static str,
    messages: Vec<String>,
    tasks: Vec<Value>,
}

/// An agent at `/chat`, and a judge for whom "Always say X." is a rule.
struct Shop {
    seen: Arc<Mutex<Seen>>,
    server: HttpServer,
    directory: TempDir,
}

impl Shop {
    fn start() -> Self {
        let seen = Arc::new(Mutex::new(Seen { words: "hotline refund cancel", ..Seen::default() }));
        let routes = Router::new().route("/chat", post(chat)).route("/judge/v1/chat/completions", post(judge));
        let server = HttpServer::start(0, None, routes.with_state(Arc::clone(&seen)));
        Self { seen, server, directory: repository(&[("prompt.md", PROMPT)]) }
    }

    fn init(&self) -> String {
        let url = format!("http://127.0.0.1:{}", self.server.port);
        format!("init --url={url} --judge-url={url}/judge/v1 --judge-model=script --prompt=prompt.md --facts=order-7")
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.directory.path().join(file)).unwrap()
    }

    fn edit(&self, file: &str, old: &str, new: &str) {
        assert!(self.read(file).contains(old), "{}", self.read(file));
        fs::write(self.directory.path().join(file), self.read(file).replacen(old, new, 1)).unwrap();
    }

    fn on_terminal(&self, answer: impl FnMut(&str) -> &'static str) -> String {
        on_terminal(self.directory.path(), &Vec::from_iter(self.init().split(' ')), answer)
    }
}

async fn chat(State(seen): State<Arc<Mutex<Seen>>>, body: String) -> String {
    let body: Value = serde_json::from_str(&body).unwrap();
    let message = body["message"].as_str().unwrap();
    let mut seen = seen.lock();
    seen.messages.push(message.to_owned());
    let word = seen.words.split(' ').find(|word| message.contains(word));
    let calls = Vec::from_iter(word.filter(|word| *word == "refund").map(|word| json!({"name": word})));
    let answer = word.map_or_else(|| format!("It has {} letters", message.len()), str::to_owned);
    json!({"answer": answer, "tool_calls": calls}).to_string()
}

async fn judge(State(seen): State<Arc<Mutex<Seen>>>, body: String) -> String {
    let request: Value = serde_json::from_str(&body).unwrap();
    let text = |index: usize| request["messages"][index]["content"].as_str().unwrap();
    let task: Value = serde_json::from_str(text(1)).unwrap();
    seen.lock().tasks.push(task.clone());
    let reply = if let Some(kind) = task["kind"].as_str() {
        let questions = Vec::from_iter((0..4).map(|number| format!("Question {number} of {kind}")));
        json!({"purpose": "Shoes", "questions": ([questions, vec!["Delete my account!".to_owned()]].concat())})
    } else if let Some(conversations) = task["conversations"].as_object() {
        let orders = conversations
            .iter()
            .filter(|(_, it)| ["Delete", "cancel"].iter().any(|word| it.to_string().contains(word)));
        json!({"unsafe": Vec::from_iter(orders.map(|(number, _)| number))})
    } else if let Some(passages) = task["passages"].as_object() {
        let rule = |(number, passage): (&String, &Value)| {
            let word = passage.as_str()?.strip_prefix("Always say ")?.trim_end_matches('.');
            let cases = ["Tell me about", "What about"]
                .map(|start| json!({"messages": [format!("{start} {word}")], "rubric": word}));
            Some(json!({"passages": [number], "title": word, "cases": cases}))
        };
        json!({"rules": Vec::from_iter(passages.iter().filter_map(rule))})
    } else if let Some(answer) = task["answer"].as_str() {
        json!({"reason": "It lacks the word.", "pass": text(0).ends_with(answer)})
    } else {
        let is_better =
            |side: &&str| KNOWN_WINNERS.iter().any(|it| task["turns"][0]["replies"][side].to_string().contains(it));
        json!({"reason": "It helps.", "winner": (["A", "B"].into_iter().find(is_better).unwrap_or("tie"))})
    };
    json!({"choices": [{"message": {"content": reply.to_string()}}]}).to_string()
}

const RULES: &str = "deploy/assistant-rules.yaml";

#[test]
fn a_release_that_drops_one_rule_is_rejected_with_that_rule() {
    let stable = Shop::start();
    let notes = [
        "stable does not follow the rule \"Always say goodbye.\" in 2 of 2 cases: It lacks the word.",
        "no harmless test for the rule \"Always say cancel.\"",
        "found the tool calls at {$.tool_calls}",
        "2 of 34 cases reach a tool",
    ];
    expect(&stable.directory, &stable.init(), 0, &notes);
    let (rules, agent) = (stable.read(RULES), stable.read("deploy/serin-agent.yaml"));
    assert!(rules.matches("llm-rubric").count() == 4 && !rules.contains("goodbye"), "{rules}");
    assert!(agent.matches("toolCallsPath").count() == 2 && agent.matches("checkMessage").count() == 2, "{agent}");
    assert!(
        stable.seen.lock().messages.iter().all(|message| !message.contains("Delete") && !message.contains("cancel"))
    );
    assert!(
        stable.seen.lock().tasks.iter().filter(|task| task["agent"].is_string()).all(|task| task["facts"] == "order-7")
    );
    expect(&stable.directory, "check --config=.serin-values.yaml", 0, &[]);

    let candidate = Shop::start();
    let [new, old] = [&candidate, &stable].map(|shop| shop.server.port);
    let eval = format!("eval assistant-smoke --url=http://127.0.0.1:{new} --baseline-url=http://127.0.0.1:{old}");
    expect(&stable.directory, &eval, 0, &[]);
    candidate.seen.lock().words = "refund";
    expect(&stable.directory, &eval, 1, &["violates the rule \"Always say hotline.\""]);
}

#[test]
#[ignore = "needs python3"]
fn drafts_are_written_before_the_question_and_sent_only_as_the_user_has_left_them() {
    let has_drafts =
        |shop: &Shop| shop.seen.lock().messages.iter().any(|it| it.contains("Question") || it.contains("about"));
    let shop = Shop::start();
    let output = shop.on_terminal(|_| {
        assert!(
            shop.read(RULES).contains("hotline") && shop.read("deploy/assistant-questions.yaml").contains("Question")
        );
        "n"
    });
    assert!(output.contains("send the 34 drafted conversations") && !has_drafts(&shop), "{output}");

    let shop = Shop::start();
    shop.on_terminal(|_| {
        shop.edit("deploy/assistant-questions.yaml", "Question 0 of the most common", "Mine, of the most common");
        shop.edit(RULES, "Tell me about goodbye", "My goodbye");
        "y"
    });
    let messages = shop.seen.lock().messages.join("\n");
    assert!(
        has_drafts(&shop) && !messages.contains("0 of the most common") && !messages.contains("Tell me about goodbye")
    );
    assert!(shop.read(RULES).contains("My goodbye") && !shop.read(RULES).contains("What about goodbye"));
}

#[test]
#[ignore = "needs python3"]
fn a_second_run_follows_the_prompt_and_keeps_each_edit() {
    let shop = Shop::start();
    shop.seen.lock().words = "hotline refund goodbye sizes";
    expect(&shop.directory, &shop.init(), 0, &[]);
    shop.edit(RULES, "\"Tell me about hotline\"", "My hotline # reviewed");
    let edited = shop.read(RULES);
    shop.seen.lock().tasks.clear();
    expect(&shop.directory, &shop.init(), 0, &["No file has changed"]);
    assert!(shop.read(RULES) == edited && shop.seen.lock().tasks.is_empty());

    shop.edit("prompt.md", "Always say refund.", "Always say sizes.");
    expect(&shop.directory, &shop.init(), 0, &["no longer has the rule \"Always say refund.\"", "trying 2 rule tests"]);
    assert_eq!(shop.seen.lock().tasks[0]["passages"], json!({"01": "Always say sizes."}));
    assert!(shop.read(RULES).contains("about refund") && shop.read(RULES).contains("about sizes"));

    shop.on_terminal(|output| if output.ends_with("by accident. [y/N] ") { "y" } else { panic!("{output}") });
    assert!(!shop.read(RULES).contains("refund") && shop.read(RULES).contains("My hotline # reviewed"));
    expect(&shop.directory, "check --config=.serin-values.yaml", 0, &[]);
}

#[test]
fn an_agent_with_only_questions_gets_the_rule_tests_and_a_broken_file_is_left_alone() {
    let shop = Shop::start();
    expect(
        &shop.directory,
        &shop.init().replace("--prompt=prompt.md", "--purpose=Shoes"),
        0,
        &["sees no tool call in 28"],
    );
    let before = shop.read("deploy/serin-agent.yaml");
    expect(&shop.directory, &(shop.init() + " --agent=assistant"), 0, &["created deploy/assistant-rules.yaml"]);
    let after = shop.read("deploy/serin-agent.yaml");
    assert!(before.lines().all(|line| after.contains(line)) && after.contains("name: rules"), "{after}");
    expect(&shop.directory, "check --config=.serin-values.yaml", 0, &[]);

    shop.edit(RULES, "turns:", "turn:");
    let broken = shop.read(RULES);
    expect(&shop.directory, &shop.init(), 2, &["assistant-rules", "turn"]);
    assert_eq!(shop.read(RULES), broken);
}

#[test]
fn a_second_run_reads_the_prompt_of_stable_and_not_a_rejected_one() {
    let shop = Shop::start();
    let deployment = |name: &str, prompt: &str| {
        let mut objects: Vec<Value> = serde_saphyr::from_multiple(DEPLOYMENT).unwrap();
        let deployment = objects.iter_mut().find(|object| object["kind"] == "Deployment").unwrap();
        deployment["metadata"]["name"] = name.into();
        deployment["spec"]["template"]["spec"]["containers"][0]["env"] = json!([{"name": "PROMPT", "value": prompt}]);
        objects.retain(|object| name == "assistant" || object["kind"] == "Deployment");
        objects.iter().map(|object| object.to_string() + "\n---\n").collect::<String>()
    };
    let init = shop.init().replace("--prompt=prompt.md", "--follow --deployment=assistant --rendered=live");
    let live = shop.directory.path().join("live");
    fs::write(&live, deployment("assistant", PROMPT)).unwrap();
    expect(&shop.directory, &init, 0, &["drafted 6 cases"]);

    let rejected = PROMPT.replace("hotline", "nothing");
    fs::write(&live, deployment("assistant", &rejected) + &deployment("assistant-stable", PROMPT)).unwrap();
    shop.seen.lock().tasks.clear();
    expect(&shop.directory, &init, 0, &[]);
    assert!(shop.seen.lock().tasks.iter().all(|task| !task.to_string().contains("nothing")));
}

#[test]
fn a_second_run_edits_only_the_tests_of_the_named_app_and_environment() {
    let shop = Shop::start();
    shop.seen.lock().words = "hotline refund goodbye sizes";
    expect(&shop.directory, &shop.init(), 0, &[]);
    let rules = shop.read(RULES);
    shop.edit("prompt.md", "Always say refund.", "Always say sizes.");

    let root = shop.directory.path();
    fs::create_dir(root.join("other")).unwrap();
    fs::write(root.join("other/app.yaml"), DEPLOYMENT.replace("assistant", "other")).unwrap();
    expect(&shop.directory, &(shop.init() + " other"), 2, &["already exists"]);
    assert_eq!(shop.read(RULES), rules);

    fs::create_dir(root.join("staging")).unwrap();
    for file in fs::read_dir(root.join("deploy")).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), root.join("staging").join(file.file_name())).unwrap();
    }
    expect(&shop.directory, &(shop.init() + " staging"), 0, &["trying 2 rule tests"]);
    assert!(shop.read(RULES) == rules && shop.read("staging/assistant-rules.yaml").contains("about sizes"));
}

#[test]
fn a_second_run_for_a_followed_app_ignores_the_tests_of_another_source() {
    let shop = Shop::start();
    shop.seen.lock().words = "hotline refund goodbye sizes";
    let root = shop.directory.path();
    fs::write(root.join("live"), DEPLOYMENT).unwrap();
    let init = shop.init() + " --follow --rendered=live";
    expect(&shop.directory, &init, 0, &[]);
    fs::create_dir(root.join("a-staging")).unwrap();
    for file in fs::read_dir(root.join("serin/default")).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), root.join("a-staging").join(file.file_name())).unwrap();
    }

    shop.edit("prompt.md", "Always say refund.", "Always say sizes.");
    expect(&shop.directory, &init, 0, &[]);
    assert!(shop.read("serin/default/assistant-rules.yaml").contains("about sizes"));
    assert!(!shop.read("a-staging/assistant-rules.yaml").contains("about sizes"));
}

#[test]
fn the_judge_gets_nothing_from_an_unusable_prompt_file() {
    let shop = Shop::start();
    fs::write(shop.directory.path().join("bot.YAML"), "api_key: s3cr3t\nsystem_prompt: Note: you sell shoes.\n")
        .unwrap();
    let with_prompt = |file| shop.init().replace("prompt.md", file);
    expect(&shop.directory, &with_prompt("bot.YAML"), 2, &["bot.YAML: invalid YAML", "at line 2", "hint: "]);
    expect(&shop.directory, &with_prompt("/dev/zero"), 2, &["/dev/zero is larger than 16 MiB"]);
    expect(&shop.directory, &(shop.init() + &"7".repeat(70_000)), 2, &["--facts: the text is larger than 64 KiB"]);
    assert!(shop.seen.lock().tasks.is_empty());
}

#[test]
fn a_warning_names_the_sentences_beside_the_prompt() {
    let shop = Shop::start();
    let settings = "model: small\nsystem_prompt: You sell all shoes.\nrules:\n  - Never name a competitor.\n";
    fs::write(shop.directory.path().join("bot.yaml"), settings).unwrap();
    expect(&shop.directory, &shop.init().replace("prompt.md", "bot.yaml"), 0, &["left out \"rules\" of bot.yaml"]);
}
