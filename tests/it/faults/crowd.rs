//! Twenty people push to the config branch while Serin commits its decisions.

use std::path::Path;
use std::thread;

use serin_test_support::git_clone::{Clone, hermetic_git};
use serin_test_support::process::{Running, free_port, scratch};
use serin_test_support::until;

const PEOPLE: usize = 20;

/// How many commits each person pushes.
const COMMITS: usize = 3;

const AGENTS: usize = 5;

/// An agent with a candidate that can be promoted as soon as its pod is available.
fn agent(number: usize) -> String {
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata: {{name: agent-{number}, namespace: shop}}\n\
         spec:\n  facades: [{{type: websocket}}]\n  promptPackRef: {{name: support, version: 1.0.0}}\n  rollout:\n    \
         candidate:\n      promptPackRef: {{name: support, version: 1.1.0}}\n    steps: [{{setWeight: 100}}]\n"
    )
}

fn pack(version: &str) -> String {
    let name = format!("support-{}", version.replace('.', "-"));
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata: {{name: {name}, namespace: shop}}\n\
         spec: {{packName: support, version: {version}, source: {{type: configmap, configMapRef: {{name: {name}}}}}}}\n"
    )
}

/// Commits and pushes as people do: after a refused push, they pull and push again.
fn push_commits(url: &str, person: usize) -> Vec<String> {
    let clone = Clone::of(url);
    for number in 0..COMMITS {
        clone.write(&format!("notes/{person}-{number}.md"), "a note\n");
        clone.commit(&format!("note {number} of person {person}"));
        while clone.try_git(&["push", "--quiet", "origin", "main"]).is_err() {
            clone.pull();
        }
    }
    (0..COMMITS).map(|number| format!("note {number} of person {person}")).collect()
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn every_decision_lands_and_no_commit_is_lost_while_many_people_push() {
    let directory = scratch("crowd");
    let repository = directory.join("config.git");
    let created = hermetic_git().args(["init", "--quiet", "--bare"]).arg(&repository).status().unwrap();
    assert!(created.success());
    let url = repository.to_str().unwrap().to_owned();
    let clone = Clone::of(&url);
    clone.write("packs.yaml", &[pack("1.0.0"), pack("1.1.0")].join("---\n"));
    (0..AGENTS).for_each(|number| clone.write(&format!("agents/{number}.yaml"), &agent(number)));
    clone.commit("add the agents");
    clone.push();

    let people: Vec<_> = (0..PEOPLE)
        .map(|person| {
            let url = url.clone();
            thread::spawn(move || push_commits(&url, person))
        })
        .collect();
    let arguments = ["run", "--simulate", "--allow-push", "--no-status-branch", "--log-format=text"].map(str::to_owned);
    let own = [format!("--repo={url}"), format!("--mirror-dir={}", directory.join("mirrors").display())];
    let listen = [format!("--listen=127.0.0.1:{}", free_port())];
    let arguments: Vec<String> = arguments.into_iter().chain(own).chain(listen).collect();
    let daemon = Running::start(Path::new(env!("CARGO_BIN_EXE_serin")), &arguments, directory.join("log"));

    let written =
        tokio::task::spawn_blocking(|| people.into_iter().flat_map(|person| person.join().unwrap()).collect());
    let written: Vec<String> = written.await.unwrap();
    let subjects = || {
        clone.pull();
        clone.git(&["log", "--format=%s"]).lines().map(str::to_owned).collect::<Vec<_>>()
    };
    until("each agent is promoted", || async {
        assert!(!daemon.last_words().contains("panicked"), "{}", daemon.last_words());
        subjects().iter().filter(|subject| subject.starts_with("promote ")).count() == AGENTS
    })
    .await;
    let subjects = subjects();
    let lost: Vec<&String> = written.iter().filter(|subject| !subjects.contains(subject)).collect();
    assert_eq!(lost, Vec::<&String>::new());
    assert_eq!(subjects.len(), 1 + PEOPLE * COMMITS + AGENTS, "each commit is there once");
    assert_eq!(clone.git(&["log", "--merges", "--format=%s"]), "");
}
