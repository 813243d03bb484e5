//! Several sources contain the same agent, or an agent moves from one source to another.

use super::*;
use serin_manifest::apply::tracked_by;

const PAUSED: &str = "[{setWeight: 100}, {pause: {}}]";

const COPY: &str = "copies/agent.yaml";

impl AgentTest {
    /// Moves the agent from the directory of `main` to the directory of `copies`, in one commit.
    fn move_agent(&mut self, manifest: &str) {
        let copy = (TreePath::new(COPY), Some(manifest.as_bytes().to_vec()));
        self.commit([(TreePath::new(AGENT), None), copy].into());
        self.fetch();
    }

    /// The source in the annotations of the agent.
    fn owner(&self) -> String {
        tracked_by(&self.live_agent().unwrap()).unwrap().to_owned()
    }

    /// The uids of the agent and of its Deployment.
    fn uids(&self) -> [Option<Uid>; 2] {
        [self.live_agent().unwrap().uid(), self.live(Kind::DEPLOYMENT, "agent").unwrap().uid()]
    }
}

#[test]
fn a_copy_in_another_source_does_not_change_the_owner() {
    let mut test = AgentTest::new(PAUSED);
    test.run_for(20);
    test.push_candidate("2.0.0", PAUSED);
    test.run_for(60);
    test.write(COPY, &agent("2.0.0", PAUSED));
    test.fetch_source("copies");
    test.fetch();
    test.run_for(60);
    test.push_candidate("", PAUSED);
    test.run_for(60);
    assert!(test.message().starts_with("rolled back: the version was removed from the manifest"), "{}", test.message());
}

#[test]
fn an_agent_that_moves_to_an_adopting_source_keeps_its_pods_and_its_rollout() {
    let mut test = AgentTest::with_sources(&["main", "copies"], PAUSED, &["main"]);
    test.fetch_source("copies");
    test.run_for(20);
    test.push_candidate("2.0.0", PAUSED);
    test.run_for(60);
    let before = (test.uids(), test.message());
    // Only `main` is fetched. `copies` follows the same branch, so it is fetched too.
    test.move_agent(&agent("2.0.0", PAUSED));
    test.run_for(30);
    assert_eq!(test.owner(), "copies");
    assert_eq!((test.uids(), test.message()), before);
    test.write(COPY, &agent("2.0.0", STEPS));
    test.fetch();
    test.run_for(120);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
}

#[test]
fn an_agent_that_moves_without_adopt_from_stays_with_its_owner() {
    let mut test = AgentTest::new(STEPS);
    test.fetch_source("copies");
    test.run_for(20);
    let before = test.uids();
    test.move_agent(&agent("2.0.0", STEPS));
    test.run_for(120);
    assert_eq!((test.owner().as_str(), test.uids()), ("main", before));
    let copies = test.controller.sources.get(&SourceName::new("copies")).unwrap();
    let refusal = copies.unapplied.refusal(&ObjectKey::new(Kind::AGENT_RUNTIME, "prod", "agent")).unwrap();
    assert!(refusal.contains("AgentRuntime prod/agent belongs to source main"), "{refusal}");
    // An agent without any manifest is deleted. The directory has to exist for that.
    test.write("copies/pack.yaml", &pack("prod", "9.0.0"));
    test.remove(&[COPY]);
    test.fetch();
    test.run_for(60);
    assert!(test.live_agent().is_none());
}

#[test]
fn a_new_object_in_two_sources_belongs_to_the_first_one_in_the_settings() {
    for order in [["main", "copies"], ["copies", "main"]] {
        let mut test = AgentTest::new(STEPS);
        test.write(COPY, &agent("", STEPS));
        test.queue = WorkQueue::default();
        for name in order {
            test.fetch_source(name);
            test.run_for(60);
        }
        assert_eq!(test.owner(), "main", "{order:?}");
    }
}

#[test]
fn an_agent_runs_only_as_a_service_account_that_its_own_source_allows() {
    let allowing = |name: &str, accounts: &[&str]| {
        let mut source = SourceOptions::unrestricted(name, name);
        source.rules.service_accounts = accounts.iter().map(ToString::to_string).collect();
        source
    };
    for (owner, in_git, expected) in [
        ("a", "cloud", Some("cloud")),
        // Git has no account, so the one that somebody has added is removed.
        ("a", "", Some("agent-facade")),
        ("b", "", Some("agent-facade")),
        ("", "", None),
    ] {
        let start = "2026-01-01T00:00:00Z".parse().unwrap();
        let mut test = AgentTest(Simulation::new(start, vec![allowing("a", &["cloud"]), allowing("b", &[])]));
        test.write("a/pack.yaml", &pack("prod", "1.0.0"));
        test.write("b/map.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x, namespace: prod}\n");
        let mut by_hand = Object::from_value(serde_saphyr::from_str(&agent("", STEPS)).unwrap()).unwrap();
        by_hand.set(&["spec", "podOverrides", "serviceAccountName"], "cloud");
        test.cluster.create("kubectl", &by_hand).unwrap();
        if !owner.is_empty() {
            let overrides = format!("spec:\n  podOverrides: {{serviceAccountName: {in_git:?}}}\n");
            let manifest = agent("", STEPS);
            let manifest = if in_git.is_empty() { manifest } else { manifest.replace("spec:\n", &overrides) };
            test.write(&format!("{owner}/agent.yaml"), &manifest);
        }
        test.fetch_source("a");
        test.fetch_source("b");
        test.run_for(60);
        let deployment = test.live(Kind::DEPLOYMENT, "agent");
        let account = deployment.as_ref().and_then(|found| found.text("/spec/template/spec/serviceAccountName"));
        assert_eq!(account, expected, "{owner:?}");
    }
}

#[test]
fn an_agent_without_source_annotations_is_not_resumed_by_an_annotation_in_the_cluster() {
    let steps = "[{setWeight: 50}, {pause: {}}, {setWeight: 100}]";
    let mut test = AgentTest::alone(steps);
    test.run_for(20);
    test.push_candidate("2.0.0", steps);
    test.run_for(30);
    let active = |test: &AgentTest| {
        let recorded = test.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
        (recorded.text("/status/active/id").unwrap().to_owned(), recorded.integer("/status/active/stepsDone"))
    };
    let before = active(&test);
    assert_eq!(before.1, Some(1));
    test.repository.set_reachable(false);
    test.restart();
    let resume = json!({"serin.dev/resume": format!("{}@2", before.0)});
    let edit = |live: &mut Object| {
        let metadata = live.fields_mut()["metadata"].as_object_mut().unwrap();
        metadata.remove("labels");
        metadata.insert("annotations".into(), resume);
    };
    test.cluster.edit("kubectl", &ObjectKey::new(Kind::AGENT_RUNTIME, "prod", "agent"), edit).unwrap();
    test.run_for(20);
    assert_eq!(active(&test), before, "the source is not loaded yet");
    test.repository.set_reachable(true);
    test.run_for(120);
    assert_eq!(active(&test), before);
    assert!(test.live_agent().unwrap().label("serin.dev/source").is_some());
}

#[test]
fn an_agent_outside_of_the_namespaces_of_its_source_keeps_its_pods_and_names_the_value_to_add() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(20);
    let pods = test.available("agent");
    test.sources[0].rules.namespaces = serin_manifest::Namespaces::Only(vec!["default".to_owned()]);
    test.restart();
    test.run_for(600);
    assert!(pods > 0 && test.available("agent") == pods);
    let (_, message) = test.health();
    assert!(message.contains("add it to the source's `namespaces`"), "{message}");
}
