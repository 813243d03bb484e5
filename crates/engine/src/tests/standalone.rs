//! Agents that are one container of the user.

use std::sync::Arc;

use serde_json::{Value, json};

use super::Bench;
use crate::{AgentOrigin, ManifestStatus};
use serin_api::names::OMITTED_FIELDS_ANNOTATION;
use serin_base::object::Kind;

pub(super) fn standalone() -> Bench {
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 100}]}));
    bench.push(|spec| {
        spec["facades"] = json!([{"type": "custom"}]);
        spec["framework"] = json!({"type": "custom", "image": "bot:1", "standalone": {"healthPath": "/up"}});
    });
    bench.run();
    bench
}

#[test]
fn the_status_names_fields_that_only_a_facade_of_omnia_implements() {
    let mut bench = standalone();
    assert_eq!(bench.status("/managementEndpoints"), Value::Null);
    bench.push(|spec| spec["externalAuth"] = json!({"clientKeys": {}}));
    bench.run();
    assert_eq!(bench.condition("Supported"), ("False".into(), "FieldsNotSupported".into()));
    assert!(bench.world.live.iter().all(|live| !live.is_of(&Kind::ROLE)));
}

#[test]
fn pods_stay_as_they_are_while_a_field_that_only_git_has_is_unknown() {
    let invalid = ManifestStatus::Invalid("agent.yaml:3".into());
    for (status, expected) in [(ManifestStatus::Unread, "True"), (invalid, "False")] {
        let mut bench = standalone();
        let before = bench.world.live.clone();
        bench.edit_spec(|spec| {
            spec["facades"][0]["image"] = "bot:1".into();
            spec["framework"]["standalone"] = Value::Null;
        });
        let path = ["metadata", "annotations", OMITTED_FIELDS_ANNOTATION];
        Arc::make_mut(&mut bench.world.agent).set(&path, "spec.framework.standalone=0");
        let AgentOrigin::Git(git) = &mut bench.world.origin else { panic!("not from git") };
        (git.synced, git.manifest_status) = (None, status);
        bench.run();
        assert_eq!(bench.world.live, before);
        assert_eq!(bench.condition("DeploymentReady").0, expected);
    }
}
