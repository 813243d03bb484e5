//! A rollback brings back the pack of stable, if a commit has deleted it.

use super::*;
use crate::cluster::simulated::PodBehaviour;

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
    test.cluster.set_pod_script(Box::new(|deployment, _| match deployment.name.ends_with("-canary") {
        true => PodBehaviour::NeverReady,
        false => PodBehaviour::ReadyAfter(SignedDuration::ZERO),
    }));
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
