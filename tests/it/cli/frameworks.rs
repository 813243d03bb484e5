//! `serin eval` talks to the servers of real frameworks, with the settings that the manual shows.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::gate::expect;
use super::init::repository;
use crate::cli::program::serin_in;
use serin_test_support::control_plane::tool;
use serin_test_support::process::{self, Running};

const PAGES: [&str; 2] = ["reference/agent-protocols.md", "reference/agent-servers.md"];

/// An agent with a Provider, whose prices `cost` needs.
const AGENT: &str = "apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: {name: support}
spec: {facades: [{type: websocket}], promptPackRef: {name: a, version: 1.0.0}, providers: [{name: a, providerRef: {name: a}}]}
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: Provider
metadata: {name: a}
spec: {type: mock, pricing: {inputCostPer1K: '1', outputCostPer1K: '10'}}
";

/// A server in Python.
pub(super) struct Framework {
    pub(super) port: u16,
    /// Its working directory.
    pub(super) directory: PathBuf,
    _process: Running,
}

impl Framework {
    pub(super) fn start(name: &str) -> Self {
        Self::of_script("frameworks.py", "agent-frameworks", name)
    }

    pub(super) fn of_script(script: &str, packages: &str, name: &str) -> Self {
        let (port, directory) = (process::free_port(), process::scratch(&name.replace(':', "-")));
        let arguments = [
            format!("--chdir={}", directory.display()),
            format!("PYTHONPATH={}", tool(packages).display()),
            format!("PYTHONPYCACHEPREFIX={}", tool(packages).join("cache").display()),
            "python3".to_owned(),
            format!("{}/tests/it/cli/{script}", env!("CARGO_MANIFEST_DIR")),
            name.to_owned(),
            port.to_string(),
        ];
        let mut running = Running::start(Path::new("env"), &arguments, directory.join("log"));
        process::wait_for_port(port, &mut running);
        Self { port, directory, _process: running }
    }

    /// Holds a conversation of two turns, twice. The first turn also has the assertions `more`.
    /// Returns the exit code and the output.
    fn eval(&self, mut conversation: Value, more: &[Value]) -> (i32, String) {
        let first = [&[json!({"type": "equals", "value": "a \"b\""})], more].concat();
        let second = json!({"message": "c", "assert": [{"type": "equals", "value": "a \"b\" + c"}]});
        let case = json!({"turns": [{"message": "a \"b\"", "assert": first}, second]});
        conversation["tests"] = json!([case, case]);
        self.eval_with(&conversation, &[])
    }

    /// Runs `serin eval` with further `flags`.
    pub(super) fn eval_with(&self, conversation: &Value, flags: &[&str]) -> (i32, String) {
        let metric = json!({
            "name": "smoke", "interval": "1m", "count": 1, "successCondition": "result[0] >= 1",
            "provider": {"conversation": conversation},
        });
        let template = json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis", "metadata": {"name": "smoke"},
            "spec": {"metrics": [metric]},
        });
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("all.yaml"), format!("{AGENT}---\n{template}\n")).unwrap();
        let url = format!("http://127.0.0.1:{}", self.port);
        let output = serin_in(directory.path(), &[&["eval", "smoke", "--url", &url], flags].concat());
        (output.code, output.stdout + &output.stderr)
    }

    /// Checks that `serin init` finds settings with which the agent repeats its message.
    #[track_caller]
    fn assert_detected(&self, protocol: &str) {
        let (directory, url) = (repository(&[]), format!("--url=http://127.0.0.1:{}", self.port));
        expect(&directory, &format!("init {url}"), 0, &[&format!("detected protocol {protocol}")]);
        let report: Value =
            serde_json::from_str(&expect(&directory, &format!("eval assistant-smoke -ojson {url}"), 0, &[])).unwrap();
        assert!(report["metrics"][0]["cases"][0]["answers"][0].as_str().unwrap().ends_with("Hello!"), "{report}");
    }

    #[track_caller]
    fn assert_passes(&self, conversation: Value, more: &[Value]) {
        let (code, shown) = self.eval(conversation, more);
        assert!(code == 0 && shown.contains("2 of 2 cases passed"), "{shown}");
    }
}

/// `conversation` in the first block of YAML below a heading of the manual.
pub(super) fn documented(heading: &str) -> Value {
    let pages = PAGES.map(|page| fs::read_to_string(format!("{}/docs/{page}", env!("CARGO_MANIFEST_DIR"))).unwrap());
    let manual = pages.concat().replace("NAME", "support");
    let (_, section) = manual.split_once(&format!("# {heading}\n")).unwrap();
    let (block, _) = section.split_once("```yaml\n").unwrap().1.split_once("```").unwrap();
    serde_saphyr::from_str::<Value>(block).unwrap()["conversation"].take()
}

#[test]
#[ignore = "needs packages from PyPI"]
fn the_sdk_of_a2a_is_understood_in_both_versions() {
    let (server, mut conversation) = (Framework::start("a2a"), documented("A2A"));
    server.assert_detected(r#""a2a" at "/""#);
    for version in ["1.0", "0.3"] {
        conversation["a2a"]["version"] = version.into();
        server.assert_passes(conversation.clone(), &[]);
    }
}

#[test]
#[ignore = "needs packages from PyPI"]
fn adk_shows_its_tools_and_its_tokens_with_and_without_a_stream() {
    let (server, mut conversation) = (Framework::start("adk"), documented("Google ADK"));
    server.assert_detected(r#""http" at "/run""#);
    let call = json!({"type": "trajectory:tool-args-match", "value": {"name": "refund", "args": {"order": 7}}});
    let more = [call, json!({"type": "cost", "threshold": 4}), json!({"type": "not-cost", "threshold": 3.9})];
    for path in ["/run", "/run_sse"] {
        conversation["path"] = path.into();
        server.assert_passes(conversation.clone(), &more);
    }
    let (code, shown) = server.eval(conversation, &[json!({"type": "not-trajectory:tool-used", "value": "ref*"})]);
    assert!(code == 1 && shown.contains("but called refund"), "{shown}");
}

#[test]
#[ignore = "needs packages from PyPI"]
fn the_sdk_of_agentcore_keeps_a_session_and_streams() {
    Framework::start("agentcore").assert_passes(documented("AgentCore"), &[]);
}

#[test]
#[ignore = "needs packages from PyPI"]
fn the_chat_of_a_fastapi_app_is_detected() {
    Framework::start("fastapi").assert_detected(r#""http" at "/api/ask""#);
}
