//! The work for one followed agent does not grow with the number of the others.

use super::app::with_canaries;
use super::*;
use crate::costs::SIZES;

/// Turns the manifests of the first app into those of another one.
fn renamed(text: &str, name: &str) -> String {
    text.replace("name: agent", &format!("name: {name}"))
        .replace("app: bot", &format!("app: {name}"))
        .replace("name: prompt", "name: other-prompt")
        .replace("replicas: 4", "replicas: 0")
        .replace("[app]", &format!("[app/{name}.yaml]"))
}

/// Deploys this many further apps. They share an image and a ConfigMap.
fn deploy_others(test: &AgentTest, others: usize) {
    for name in (0..others).map(|index| format!("agent-{index}")) {
        test.write(&format!("app/{name}.yaml"), FIRST);
        for text in [deployment("bot:1"), SERVICE.to_owned(), prompt("brief")] {
            let mut object = Object::from_value(serde_saphyr::from_str(&renamed(&text, &name)).unwrap()).unwrap();
            object.set(&["metadata", "namespace"], "prod");
            test.cluster.deploy(&object).unwrap();
        }
    }
}

/// A guarded agent, and this many others with their own apps and `revertPaths`.
fn among(others: usize) -> AgentTest {
    let mut test = guarded("replicas: 2", STEPS);
    test.write(AGENT, &following("replicas: 2", STEPS).replace("[app]", &format!("[{VALUES}]")));
    deploy_others(&test, others);
    test.push_agents(0..others, |name| renamed(&following("replicas: 1", STEPS), name));
    test.run_for(60);
    assert!(test.live(Kind::DEPLOYMENT, &format!("agent-{}-stable", others - 1)).is_some());
    test
}

#[test]
fn agents_that_join_together_never_record_each_other_as_siblings() {
    let mut test = guarded("replicas: 2", STEPS);
    deploy_others(&test, 4);
    test.push_agents(0..3, |name| renamed(&with_canaries(), name));
    let mut recorded = BTreeSet::new();
    test.run_looking(30, |test| {
        for object in test.cluster.all_objects() {
            let siblings = object.at("/status/pods/releaseCheck/siblings").and_then(Value::as_object);
            recorded.extend(siblings.into_iter().flat_map(|siblings| siblings.keys().cloned()));
        }
    });
    assert_eq!(Vec::from_iter(recorded), ["Deployment/agent-3"]);
}

#[test]
#[ignore = "slow"]
fn a_commit_is_searched_only_for_the_agents_whose_paths_it_changes() {
    let [few, many] = SIZES.map(|size| among(size).cost_of(|test| drop(test.set("host: shop", "host: store"))));
    assert_eq!(few, many);
}

#[test]
#[ignore = "slow"]
fn after_the_change_of_a_service_the_other_services_are_not_read_again() {
    let label = json!({"metadata": {"labels": {"team": "store"}}});
    let [few, many] = SIZES.map(|size| among(size).objects_listed_after(|test| test.patch(Kind::SERVICE, &label)));
    assert_eq!(few, many);
}

#[test]
#[ignore = "slow"]
fn a_restart_lists_the_same_number_of_objects_for_each_agent() {
    let [few, many] = SIZES.map(|size| among(size).objects_listed_after(|test| test.restart()) / size);
    assert!(many <= few, "{many} > {few}");
}
