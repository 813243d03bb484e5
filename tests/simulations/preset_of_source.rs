//! Sources with the setting `preset: safe`.

use super::*;
use serin_api::preset::Preset;
use serin_cluster::simulated::PodBehaviour;

const CANDIDATE: &str = "  rollout:\n    candidate:\n      promptPackRef: {name: pack, version: 2.0.0}\n";

/// The agent with these lines instead of its `rollout`.
fn agent_with(rollout: &str) -> String {
    agent("", STEPS).replace(&format!("  rollout:\n    steps: {STEPS}\n"), rollout)
}

/// A source with the preset, whose agent has no `rollout`.
fn running() -> AgentTest {
    let status = Some((BranchName::new(STATUS_BRANCH), SignedDuration::from_secs(1)));
    let mut options = SourceOptions { status, ..SourceOptions::unrestricted("main", "prod") };
    options.rules.preset = Preset::Safe;
    let mut test = AgentTest(Simulation::new("2026-01-01T00:00:00Z".parse().unwrap(), vec![options]));
    for version in ["1.0.0", "2.0.0"] {
        test.write(&format!("prod/pack-{version}.yaml"), &pack("prod", version));
    }
    test.edit(&agent_with(""));
    test
}

#[test]
fn an_agent_gets_the_preset_of_its_source_unless_it_names_one() {
    let mut test = running();
    let live = test.live_agent().unwrap();
    assert_eq!(live.integer("/spec/rollout/steps/0/setWeight"), Some(25));
    assert_eq!(live.annotation("serin.dev/on-edit"), Some("rollout-all"));
    assert!(test.published("_sources/main.yaml").contains("\npreset: safe\n"));

    test.edit(&agent_with("  rollout: {preset: none}\n"));
    let live = test.live_agent().unwrap();
    assert_eq!((live.at("/spec/rollout"), live.annotation("serin.dev/on-edit")), (None, None));
}

#[test]
fn a_candidate_is_promoted_although_its_file_has_no_steps() {
    let mut test = running();
    test.edit(&agent_with(CANDIDATE));
    assert_eq!(test.promoted(), (0, "1.0.0".to_owned()));
    test.run_for(900);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
    assert_eq!(test.health().0, AgentHealth::Healthy);
    let text = String::from_utf8(test.files()[&TreePath::new(AGENT)].to_vec()).unwrap();
    assert!(!["candidate", "steps", "preset"].iter().any(|field| text.contains(field)), "{text}");
}

#[test]
fn a_candidate_that_fails_is_rolled_back_although_its_file_has_no_steps() {
    let mut test = running();
    test.cluster.set_pod_script(Box::new(|_, template| match serin_controller::simulation::pack_version(template) {
        Some("2.0.0") => PodBehaviour::NeverReady,
        _ => PodBehaviour::ReadyAfter(SignedDuration::ZERO),
    }));
    test.edit(&agent_with(CANDIDATE));
    test.run_for(900);
    assert_eq!((test.commits("roll back "), test.promoted()), (1, (0, "1.0.0".to_owned())));
    assert_eq!(test.live_agent().unwrap().at("/spec/rollout/candidate"), None);
}

#[test]
fn a_source_from_the_public_constructors_has_no_preset() {
    let mut test = AgentTest::alone(STEPS);
    test.edit(&agent_with(""));
    assert_eq!(test.live_agent().unwrap().at("/spec/rollout"), None);
    assert!(!test.published("_sources/main.yaml").contains("preset"));
}
