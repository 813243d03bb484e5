//! A policy that accepts the app also accepts what Serin derives from it.

use super::*;

const RELOAD: &str = "reloader.stakater.com/auto";

#[test]
fn each_object_gets_the_labels_and_annotations_that_a_policy_requires() {
    let has_keys = |object: &Object| object.label("app.kubernetes.io/instance").is_some();
    let has_values = |object: &Object| {
        object.label("app.kubernetes.io/instance") == Some("bot") && object.annotation("owner").is_some()
    };
    for (is_valid, owner) in [(has_keys as fn(&Object) -> bool, None), (has_values, Some("shop"))] {
        let test = installed();
        for key in [key(Kind::DEPLOYMENT, "agent"), key(Kind::CONFIG_MAP, "prompt")] {
            let patch = json!({"metadata": {"annotations": {"owner": "shop", RELOAD: "true"}}});
            test.cluster.edit("helm", &key, |live| live.merge(&patch)).unwrap();
        }
        let kinds = [Kind::DEPLOYMENT, Kind::CONFIG_MAP, Kind::HORIZONTAL_POD_AUTOSCALER, Kind::AGENT_ROLLOUT];
        test.cluster.set_admission(Box::new(move |object| {
            let is_denied = object.namespace() == "prod" && kinds.contains(&object.kind()) && !is_valid(object);
            if is_denied { Err("ValidatingAdmissionPolicy 'p' denied request".to_owned()) } else { Ok(()) }
        }));
        let mut test = joined(test, "autoscaling: {enabled: true, minReplicas: 2}", STEPS);
        test.release("brief", "kind", 500);
        assert_eq!(test.versions(), ["2 bot:1.0.0 kind", "none"], "{}", test.message());
        let stable = test.live(Kind::DEPLOYMENT, "agent-stable").unwrap();
        assert_eq!((stable.annotation("owner"), stable.annotation(RELOAD)), (owner, None));
        let name = stable.texts("/spec/template/spec/containers/*/envFrom/*/configMapRef/name").next().unwrap();
        let copy = test.live(Kind::CONFIG_MAP, name).unwrap();
        assert_eq!(
            copy.annotation("argocd.argoproj.io/sync-options").unwrap().contains("Delete=false"),
            owner.is_some()
        );

        let writes = test.cluster.write_log().len();
        test.restart();
        test.run_for(600);
        assert_eq!(test.cluster.write_log().len(), writes);
    }
}
