//! Replays what Argo CD and helm-controller have written, from `tests/fixtures/tools`.

use super::*;

/// Long enough for Serin to confirm an error, and for a rollout.
const REST: i64 = 45;

/// A prompt is `prompt 1` or `prompt 2`.
const RECORDED_VALUES: &str = "replicas: 0\ntag: 1.0.0\nprompt: prompt 1\nnotes: []\n";

struct Replay {
    test: AgentTest,
    /// The recorded objects.
    state: Value,
    /// The recorded hashes, each with its commit in the test.
    commits: Vec<(String, CommitSha)>,
    shown: BTreeMap<String, String>,
    lines: Vec<String>,
}

impl Replay {
    fn push(&mut self, hash: &str, subject: &str) {
        let mut values = self.test.in_git(VALUES);
        if subject.starts_with("Change prompt") {
            values = values.replace("prompt 1", "prompt 2");
        } else {
            values = values.replace('[', "[edit, ");
        }
        if subject.contains("image") {
            values = values.replace("1.0.0", "2.0.0");
        }
        self.test.write(if subject.contains("README") { "README" } else { VALUES }, &values);
        self.test.fetch();
        self.commits.push((hash.to_owned(), self.test.repository.tip(&self.test.branch).unwrap()));
        self.lines.push(format!("push {}: {subject}", self.commits.len()));
    }

    fn apply(&mut self, patch: &Value) {
        json_patch::merge(&mut self.state, patch);
        let mut text =
            self.state.to_string().replace("bot-prompt", "prompt").replace("bot", "agent").replace("shop", "prod");
        for (hash, commit) in &self.commits {
            text = text.replace(hash, commit.as_str()).replace(&hash[..12], &commit.as_str()[..12]);
        }
        let state: Value = serde_json::from_str(&text).unwrap();
        let cluster = &self.test.cluster;
        let tool = Object::from_value(state["tool"].clone()).unwrap();
        cluster.delete_by_hand("tool", &tool.key());
        cluster.deploy(&Object::bare(&tool.key())).unwrap();
        let live = cluster.edit("tool", &tool.key(), |live| live.merge(&state["tool"])).unwrap();
        cluster.set_identity(&tool.key(), &live.uid().unwrap(), tool.generation());

        let mut config_map = Object::bare(&key(Kind::CONFIG_MAP, "prompt"));
        if let Some(recorded) = state.get("configMap") {
            config_map.merge(&json!({"metadata": recorded["metadata"], "data": {"PROMPT": recorded["prompt"]}}));
            cluster.apply_as("tool", &config_map).unwrap();
        } else {
            cluster.delete_by_hand("tool", &config_map.key());
        }
        let update = |live: &mut Object| {
            live.merge(&json!({"metadata": state["deployment"]["metadata"]}));
            let image = format!("bot:{}", state["deployment"]["tag"].as_str().unwrap());
            live.fields_mut()["spec"]["template"]["spec"]["containers"][0]["image"] = image.into();
        };
        cluster.edit("tool", &key(Kind::DEPLOYMENT, "agent"), update).unwrap();
    }

    /// Notes each change of the candidate, of the health, and of the result of each new commit.
    fn run_for(&mut self, seconds: i64, first_new: usize) {
        for _ in 0..seconds {
            self.test.run_for(1);
            let test = &self.test;
            let mut now = vec![("candidate".to_owned(), test.pods_of("agent-canary"))];
            now.push(("degraded".to_owned(), (test.health().0 == AgentHealth::Degraded).to_string()));
            for (index, (_, commit)) in self.commits.iter().enumerate().skip(first_new) {
                let result = test.result_of(commit);
                if !result.starts_with("Pending") || result.contains("/agent ") {
                    now.push((format!("wait {}", index + 1), result));
                }
            }
            for (name, mut value) in now {
                for (index, (_, commit)) in self.commits.iter().enumerate() {
                    value = value.replace(commit.short(), &(index + 1).to_string());
                }
                if self.shown.insert(name.clone(), value.clone()).as_ref() != Some(&value) {
                    self.lines.push(format!("  {name}: {value}"));
                }
            }
        }
    }
}

fn replay(recording: &str) -> String {
    let test = installed();
    test.write(VALUES, RECORDED_VALUES);
    let mut replay = Replay { test, state: json!({}), commits: Vec::new(), shown: BTreeMap::new(), lines: Vec::new() };
    let mut first_new = None;
    let mut second = 0;
    for event in recording.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()) {
        let time = event["second"].as_i64().unwrap();
        if let Some(first_new) = first_new {
            let is_later_push = event["commit"].is_string() && replay.commits.len() > first_new;
            replay.run_for(time - second + if is_later_push { REST } else { 0 }, first_new);
        }
        second = time;
        match event["commit"].as_str() {
            Some(hash) => replay.push(hash, event["subject"].as_str().unwrap()),
            None => replay.apply(&event["patch"]),
        }
        if first_new.is_none() && event["patch"].is_object() {
            replay.test =
                joined(replay.test, "replicas: 1", "steps: [{setWeight: 0}, {analysis: {templateName: smoke}}]");
            first_new = Some(replay.commits.len());
        }
    }
    replay.run_for(3 * REST, first_new.unwrap());
    assert_eq!(replay.test.commits("roll back"), 0);
    replay.lines.join("\n")
}

fn replay_all(tool: &str) -> String {
    let directory = std::fs::read_dir(format!("{}/tests/fixtures/tools/{tool}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let mut results = Vec::new();
    for file in directory.map(|entry| entry.unwrap().path()) {
        let name = file.file_stem().unwrap().to_str().unwrap();
        let result = replay(&std::fs::read_to_string(&file).unwrap());
        let has_mixture = result.contains("and image") && result.contains("candidate: 1 bot:1.0.0");
        assert!(!has_mixture, "{name} tests half of a release:\n{result}");
        results.push(format!("# {name}\n{result}\n"));
    }
    results.sort();
    results.join("\n")
}

#[test]
#[ignore = "slow"]
fn argo_cd() {
    insta::assert_snapshot!(replay_all("argo-cd"));
}

#[test]
#[ignore = "slow"]
fn helm_controller() {
    insta::assert_snapshot!(replay_all("flux"));
}
