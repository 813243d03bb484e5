//! A rollback brings back the objects of stable, if a commit has deleted them.

use super::*;
use serin_cluster::simulated::PodBehaviour;

const ALL: &str = "prod/all.yaml";

/// The output of a generator: one version of the pack, and the agents that use it.
fn rendered(version: &str, agents: &[&str]) -> String {
    let name = format!("content-{}", version.replace('.', "-"));
    let content = format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}, namespace: prod}}\ndata:\n  prompt.md: v{version} # generated\n"
    );
    let agent = |name: &&str| {
        let agent = agent_named(name, "", STEPS).replace("1.0.0", version)
            + "    rollback: {mode: automatic}\n  framework: {type: custom, image: 'bot:1'}\n";
        agent.replace("  namespace: prod\n", "  namespace: prod\n  annotations: {serin.dev/on-edit: rollout}\n")
    };
    [content, pack("prod", version)].into_iter().chain(agents.iter().map(agent)).collect::<Vec<_>>().join("---\n")
}

#[test]
fn a_pack_that_was_replaced_in_a_rendered_file_is_restored_once() {
    let mut test = AgentTest::alone(STEPS);
    test.remove(&[AGENT, "prod/pack-1.0.0.yaml", "prod/pack-2.0.0.yaml"]);
    test.write(ALL, &rendered("1.0.0", &["agent", "other"]));
    test.fetch();
    test.run_for(60);
    test.fail_candidates();
    test.write(ALL, &rendered("2.0.0", &["agent", "other"]));
    test.fetch();
    test.run_for(900);

    let log = test.repository.log(&test.branch);
    assert_eq!(test.commits("roll back"), 2);
    assert_eq!(log.iter().filter(|commit| commit.message.contains("- Restored pack 1.0.0")).count(), 1);
    let text = String::from_utf8(test.files()[&TreePath::new(ALL)].to_vec()).unwrap();
    assert!(text.ends_with(&format!("---\n{}", rendered("1.0.0", &[]))), "{text}");
    assert_eq!(text.matches("kind: PromptPack").count(), 2);

    test.cluster.lose_everything();
    test.restart();
    test.run_for(60);
    assert_eq!(test.health().0, AgentHealth::Healthy);
    assert_eq!(test.live(Kind::CONFIG_MAP, "content-1-0-0").unwrap().text("/data/prompt.md"), Some("v1.0.0"));
}

/// An agent whose pods read this ConfigMap and this Provider. It rolls out each edit.
pub(super) fn reading(settings: &str, provider: &str) -> String {
    let annotations = "metadata:\n  annotations: {serin.dev/on-edit: rollout-all, serin.dev/progress-deadline: 40s}\n";
    agent("", STEPS).replace("metadata:\n", annotations)
        + &format!(
            "    rollback: {{mode: automatic, cooldown: 1s}}\n  providers: [{{name: default, providerRef: {{name: {provider}}}}}]\n  \
             podOverrides: {{extraEnvFrom: [{{configMapRef: {{name: {settings}, optional: true}}}}]}}\n"
        )
}

pub(super) fn provider(name: &str) -> String {
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: Provider\nmetadata: {{name: {name}, namespace: prod}}\n\
         spec: {{type: mock, model: {name}}}\n"
    )
}

impl AgentTest {
    /// No pod of a candidate gets ready.
    pub(super) fn fail_candidates(&self) {
        self.cluster.set_pod_script(Box::new(|deployment, _| match deployment.name.ends_with("-canary") {
            true => PodBehaviour::NeverReady,
            false => PodBehaviour::ReadyAfter(SignedDuration::ZERO),
        }));
    }

    /// The names of the live objects of a kind that begin like this.
    pub(super) fn names_of(&self, kind: &Kind, start: &str) -> Vec<String> {
        let objects =
            self.cluster.all_objects().into_iter().filter(|it| it.is_of(kind) && it.name().starts_with(start));
        objects.map(|object| object.name().to_owned()).collect()
    }

    /// Replaces the ConfigMap and the Provider of the agent with those of this version.
    fn push_renamed(&mut self, version: u32) {
        let (settings, model) = (format!("settings-{version}"), format!("model-{version}"));
        let config_map = format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {settings}, namespace: prod}}\n");
        self.write("prod/others.yaml", &format!("{config_map}---\n{}", provider(&model)));
        self.write(AGENT, &reading(&settings, &model));
        self.fetch();
    }

    fn read_objects(&self) -> Vec<String> {
        [self.names_of(&Kind::CONFIG_MAP, "settings"), self.names_of(&Kind::PROVIDER, "")].concat()
    }
}

#[test]
fn what_stable_reads_stays_until_the_promotion_and_comes_back_with_a_rollback() {
    let mut test = AgentTest::alone(STEPS);
    test.push_renamed(1);
    test.run_for(900);
    test.push_renamed(2);
    test.run_for(5);
    assert_eq!(test.read_objects(), ["settings-1", "settings-2", "model-1", "model-2"]);
    test.run_for(900);
    assert_eq!(test.read_objects(), ["settings-2", "model-2"]);

    test.fail_candidates();
    test.push_renamed(3);
    test.run_for(200);
    let message = &test.repository.log(&test.branch)[0].message;
    assert!(
        message.contains("Restored ConfigMap prod/settings-2") && message.contains("Restored Provider"),
        "{message}"
    );
    test.cluster.lose_everything();
    test.restart();
    test.run_for(60);
    assert_eq!(test.read_objects(), ["settings-2", "settings-3", "model-2", "model-3"]);
    assert_eq!(test.health().0, AgentHealth::Healthy);
}

#[test]
fn only_an_optional_object_is_deleted_while_the_agent_names_it() {
    let mut test = AgentTest::alone(STEPS);
    test.push_renamed(1);
    test.run_for(900);
    test.remove(&["prod/others.yaml"]);
    test.fetch();
    test.run_for(60);
    assert_eq!(test.read_objects(), ["model-1"]);
}
