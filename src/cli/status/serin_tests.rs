use serde_json::json;

use super::*;
use crate::cli::common::daemons::SerinStates;
use serin_base::ids::AgentKey;
use serin_base::object::Object;

const SOURCES: &str = "\
version: 1
namespaces: [shop]
sources:
- name: agents
  branch: main
  rivals: [staging, dr]
  fetchFailure: {since: 2026-01-02T16:21:00Z, message: authentication failed}
  notApplied:
  - {agent: {namespace: shop, name: new}, message: 'new.yaml:3:1: unknown field \"spce\"'}
  - {message: 'packs.yaml:9:1: name is required'}
  moreNotApplied: 7
";

/// The state in the ConfigMap beside a Lease that was renewed last at 16:20.
fn state(sources: &str, holder: &str, now: &str) -> SerinStates {
    SerinStates::of(&[installation(sources, holder)], now.parse().unwrap())
}

fn installation(sources: &str, holder: &str) -> [Object; 2] {
    let object = |value| Object::from_value(value).unwrap();
    let config = object(json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": "serin", "name": "serin-sources"},
        "data": {"sources.yaml": sources},
    }));
    let lease = object(json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"namespace": "serin", "name": "serin"},
        "spec": {"holderIdentity": holder, "renewTime": "2026-01-02T16:20:00.000000Z"},
    }));
    [config, lease]
}

#[test]
fn sources_that_do_not_work_are_reported_in_words() {
    let states = state(SOURCES, "pod", "2026-01-02T16:20:30Z");
    let all = Selection::parse(None, None).unwrap();
    assert_eq!(
        states.warnings(&all),
        [
            "source agents: fetches have failed since 2026-01-02 16:21:00 UTC: authentication failed; run `serin doctor` in the controller's pod",
            "source agents: clusters staging and dr also promote these manifests, so a promotion there skips the \
             steps here; set `decisions: false` for the source in all clusters but one",
            "source agents: not applied: packs.yaml:9:1: name is required",
            "source agents: 7 more not applied; `serin diff` shows all",
        ]
    );
    let elsewhere = states.warnings(&Selection::parse(None, Some("bank")).unwrap());
    assert_eq!(
        elsewhere,
        [
            "no running Serin found for these namespaces; changes in git may not be applied; check your kubeconfig context, and the `namespaces` of the sources"
        ]
    );
}

#[test]
fn a_serin_that_does_not_run_is_reported() {
    let all = Selection::parse(None, None).unwrap();
    let calm = "version: 1\nsources: [{name: agents}]\n";
    let stopped = "Serin in namespace serin has not been running since 2026-01-02 16:20:00 UTC, so changes in git are not applied and no candidate is rolled back; run `kubectl get pods -n serin`";
    assert_eq!(state(calm, "pod", "2026-01-02T16:20:59Z").warnings(&all), Vec::<String>::new());
    assert_eq!(state(calm, "pod", "2026-01-02T16:21:01Z").warnings(&all), [stopped]);
    // The leader has released the Lease, as it does in an upgrade.
    assert_eq!(state(calm, "", "2026-01-02T16:20:01Z").warnings(&all), Vec::<String>::new());
    assert_eq!(state(calm, "", "2026-01-02T16:21:01Z").warnings(&all), [stopped]);
}

#[tokio::test]
async fn an_agent_whose_first_manifest_is_invalid_is_listed_and_found_by_its_name() {
    let cluster = serin_cluster::simulated::SimulatedCluster::new(std::sync::Arc::new(SystemClock));
    let states = state(SOURCES, "pod", "2026-01-02T16:20:30Z");
    let show = async |agent: Option<&str>| {
        let live = LiveAgents::list(&cluster, &Selection::parse(agent, None).unwrap(), &states).await;
        render(&live.unwrap_or_else(|failure| panic!("{}", failure.text())).shown, &StatusArgs::default()).unwrap()
    };
    insta::assert_snapshot!(show(None).await, @r#"
    NAMESPACE   NAME   READY   STATUS    STEP   WEIGHT   STABLE   CANDIDATE   AGE   MESSAGE
    shop        new    -       Invalid   -      -        -        -           -     new.yaml:3:1: unknown field "spce"
    "#);
    assert!(
        show(Some("new")).await.starts_with("agent     shop/new\nstatus    Invalid\nmessage   new.yaml:3:1: unknown")
    );
}

#[test]
fn a_second_installation_of_the_same_source_degrades_no_agent_and_is_forgotten_once_it_has_stopped() {
    let first = "version: 1\nnamespaces: [shop]\nsources: [{name: agents, branch: main}]";
    let (all, agent) = (Selection::parse(None, None).unwrap(), AgentKey::new("shop", "new"));
    let beside_first = |sources: &str, holder: &str| {
        let both = [installation(first, "pod"), installation(sources, holder)];
        let states = SerinStates::of(&both, "2026-01-02T16:20:30Z".parse().unwrap());
        (states.problem_of(&agent).is_some(), states.warnings(&all).is_empty())
    };
    assert_eq!(beside_first(SOURCES, "other"), (false, false));
    assert_eq!(beside_first(SOURCES, ""), (false, true));
    assert_eq!(beside_first(&SOURCES.replace("name: agents", "name: tools"), ""), (true, false));
}
