//! Upgrades with followed Deployments, a pairwise result, a suspension and an abort.

use super::*;
use crate::conversations::template;
use serin_api::names::{ABORT_ANNOTATION, RESTARTED_AT_ANNOTATION, REVISION_ANNOTATION, SUSPEND_ANNOTATION};
use serin_api::switches::SWITCHES;
use serin_engine::state::recorded::RolloutState;
use serin_measurement::pairwise::PairwiseResult;
use serin_workload::AgentSide;

const DIRECTORY: &str = "followed";

/// What the deployment tool and `kubectl annotate` have written to the cluster.
const OF_OTHERS: &str = "followed/others.yaml";

const GOOD: Release = ["bot:2", "kind"];
const BAD: Release = ["unready:2", "rude"];

/// Each agent is named after its state at the upgrade, and has the release that it runs at the end.
const AGENTS: [(&str, Release); 9] = [
    ("stepping", GOOD),
    ("restarted", FIRST),
    ("restarting", FIRST),
    ("rejected", FIRST),
    ("reverted", FIRST),
    ("returned", FIRST),
    ("compared", GOOD),
    ("suspended", GOOD),
    ("aborted", FIRST),
];

const JUDGE: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: Provider
metadata: {name: judge}
spec: {type: ollama, model: small, baseURL: 'http://judge'}
";

fn app_file(name: &str) -> String {
    format!("apps/{name}.yaml")
}

/// The Deployment, the ConfigMap and the Service of an app.
fn app(name: &str, release: Release) -> String {
    let all = manifests(name, 0, release);
    let (_agent, app) = all.split_once("---\n").unwrap();
    app.replace("replicas: 2", "replicas: 0")
}

fn agent_manifest(name: &str) -> String {
    let analysis = if name == "compared" { ", backgroundAnalysis: [{templateName: smoke}]" } else { "" };
    let steps = "[{setWeight: 50}, {pause: {duration: 5m}}]";
    let file = app_file(name);
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\n\
         metadata: {{name: {name}, annotations: {{serin.dev/progress-deadline: 1m}}}}\nspec:\n  \
         workloadRef: {{kind: Deployment, name: {name}, follow: {{revertPaths: [{file}]}}}}\n  \
         runtime: {{replicas: 2}}\n  rollout: {{preset: safe, steps: {steps}{analysis}}}\n"
    )
}

fn simulation(start: Timestamp) -> AgentTest {
    let mut options = SourceOptions::unrestricted("main", "prod");
    options.rules.default_namespace = "prod".to_owned();
    options.rules.revert_paths = vec![TreePath::new("apps")];
    let test = with_failing_images(start, options);
    // Empty and identical answers need no judge. The candidate wins one case, and loses two.
    test.metrics.set_answers(Arc::new(|side, question| match (side, question) {
        (AgentSide::Stable, "q0") | (AgentSide::Candidate, "q1" | "q2") | (_, "q15") => String::new(),
        _ => format!("Hello, {question}"),
    }));
    test
}

fn refuse_two_reverts(test: &AgentTest) {
    test.repository.refuse_changes_of(&app_file("rejected"));
    test.repository.refuse_changes_of(&app_file("aborted"));
}

fn kubectl_apply(test: &AgentTest, object: &Object) {
    let patch = object.clone().into_value();
    if test.cluster.edit("kubectl", &object.key(), |live| live.merge(&patch)).is_err() {
        test.cluster.create("kubectl", object).unwrap();
    }
}

fn objects_in(text: &str) -> Vec<Object> {
    let values: Vec<Value> = serde_saphyr::from_multiple(text).unwrap();
    values.into_iter().map(|value| Object::from_value(value).unwrap()).collect()
}

/// A pipeline applies an app as git has it, and names the commit.
fn deploy(test: &mut AgentTest, name: &str) {
    let tip = test.repository.tip(&test.branch).unwrap();
    for mut object in objects_in(&test.in_git(&app_file(name))) {
        object.set(&["metadata", "namespace"], "prod");
        object.set(&["metadata", "annotations", REVISION_ANNOTATION], tip.as_str());
        kubectl_apply(test, &object);
    }
    test.fetch();
}

fn push_and_deploy(test: &mut AgentTest, name: &str, release: Release) {
    test.write(&app_file(name), &app(name, release));
    deploy(test, name);
}

fn restart_pods(test: &AgentTest, name: &str) {
    let mut patch = Object::bare(&ObjectKey::new(Kind::DEPLOYMENT, "prod", name));
    patch.set(&["spec", "template", "metadata", "annotations", RESTARTED_AT_ANNOTATION], test.clock.now().to_string());
    kubectl_apply(test, &patch);
}

fn set_switch(test: &AgentTest, name: &str, switch: &str, value: &str) {
    let mut patch = Object::bare(&ObjectKey::new(Kind::AGENT_RUNTIME, "prod", name));
    patch.set(&["metadata", "annotations", switch], value);
    kubectl_apply(test, &patch);
}

fn state(test: &AgentTest, name: &str) -> RolloutState {
    let agent = test.live(Kind::AGENT_RUNTIME, name).unwrap();
    RolloutState::read(&agent, test.live(Kind::AGENT_ROLLOUT, name).as_deref()).unwrap()
}

fn stop_in_each_state() -> AgentTest {
    let mut test = simulation("2026-01-01T00:00:00Z".parse().unwrap());
    let rows = String::from_iter((0..16).map(|number| format!("q{number},rules\n")));
    let data = json!({"cases.csv": format!("question,kind\n{rows}")});
    test.write(
        "prod/cases.yaml",
        &format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: cases}}\ndata: {data}\n"),
    );
    let fields = "protocol: openai, confirm: false, testsFrom: {configMap: cases, key: cases.csv}, \
        judge: {providerRef: {name: judge}}, pairwise: {purpose: Shoes}";
    test.write(
        "prod/smoke.yaml",
        &template(fields).replace("0.9", "0").replace("count: 1", "verdict: {onUndecided: pass}"),
    );
    test.write("prod/judge.yaml", JUDGE);
    for (name, _) in AGENTS {
        test.write(&format!("prod/{name}.yaml"), &agent_manifest(name));
        push_and_deploy(&mut test, name, FIRST);
    }
    test.run_for(60);

    refuse_two_reverts(&test);
    restart_pods(&test, "restarted");
    for name in ["rejected", "reverted", "returned"] {
        push_and_deploy(&mut test, name, BAD);
    }
    test.run_for(500);

    deploy(&mut test, "returned");
    restart_pods(&test, "restarting");
    for name in ["stepping", "compared", "suspended", "aborted"] {
        push_and_deploy(&mut test, name, GOOD);
    }
    test.run_for(120);

    let rollout = state(&test, "aborted").active.unwrap().id;
    set_switch(&test, "aborted", ABORT_ANNOTATION, &format!("{rollout} wrong prices"));
    set_switch(&test, "suspended", SUSPEND_ANNOTATION, "true");
    test.run_for(60);
    test
}

/// Argo CD must keep the stable Deployment of an agent, and the copy that its pods read.
fn assert_not_prunable(test: &AgentTest, name: &str) {
    let stable = test.live(Kind::DEPLOYMENT, &format!("{name}-stable")).unwrap();
    let copy = stable.text("/spec/template/spec/containers/0/envFrom/0/configMapRef/name").unwrap();
    for object in [test.live(Kind::CONFIG_MAP, copy).unwrap(), stable] {
        assert_eq!(object.annotation("argocd.argoproj.io/sync-options"), Some("Prune=false"), "{}", object.key());
        assert_eq!(object.annotation("argocd.argoproj.io/compare-options"), Some("IgnoreExtraneous"));
    }
}

/// The fields of a live object that Serin has not written.
fn written_by_others(live: &Object) -> Option<Object> {
    let bare = Object::bare(&live.key());
    let mut object = bare.clone();
    if snapshot::is_of_serin(live) {
        for switch in SWITCHES {
            if let Some(value) = live.annotation(switch) {
                object.set(&["metadata", "annotations", switch], value);
            }
        }
    } else {
        let metadata = json!({"labels": live.at("/metadata/labels"), "annotations": live.at("/metadata/annotations")});
        object.merge(&json!({"metadata": metadata, "spec": live.at("/spec"), "data": live.at("/data")}));
    }
    (object != bare).then_some(object)
}

#[test]
#[ignore = "slow"]
fn the_files_of_this_version_are_what_it_writes() {
    let test = stop_in_each_state();
    let kinds = [&KINDS[..], &[Kind::ROLLOUT_ANALYSIS]].concat();
    for (name, text) in Snapshot::of(&test, &kinds).to_files() {
        fixtures::check_or_update(&format!("{DIRECTORY}/{name}"), &text);
    }
    let mut documents = Vec::new();
    for live in test.cluster.all_objects().iter().filter(|live| kinds.contains(&live.kind())) {
        documents.extend(written_by_others(live).map(|object| serde_saphyr::to_string(object.fields()).unwrap()));
    }
    fixtures::check_or_update(OF_OTHERS, &documents.join("---\n"));
}

fn restored(release: &Path) -> AgentTest {
    let snapshot = Snapshot::read(&release.join(DIRECTORY));
    let test = simulation(snapshot.stopped_at());
    snapshot.restore(&test);
    for object in objects_in(&std::fs::read_to_string(release.join(OF_OTHERS)).unwrap()) {
        kubectl_apply(&test, &object);
    }
    // The tool has not recreated its Deployments.
    for (name, _) in AGENTS {
        if let Some(original) = state(&test, name).pods.running.original {
            test.cluster.set_identity(
                &ObjectKey::new(Kind::DEPLOYMENT, "prod", name),
                &serin_base::ids::Uid::new(original.uid),
                1,
            );
        }
    }
    refuse_two_reverts(&test);
    test
}

#[test]
#[ignore = "slow"]
fn an_upgrade_keeps_the_pods_and_the_records_of_followed_agents_and_finishes_their_rollouts() {
    let releases = Vec::from_iter(fixtures::releases_with(DIRECTORY));
    assert!(releases.iter().any(|release| release.ends_with("0.4.0")));
    for release in releases {
        let mut test = restored(&release);
        let started = AGENTS.map(|(name, _)| state(&test, name).started_rollouts);
        test.upgrade_from(&release);
        for name in ["stepping", "returned", "rejected"] {
            assert_not_prunable(&test, name);
        }

        let background = state(&test, "compared").background.unwrap();
        let tally = background.records().find_map(PairwiseResult::of).unwrap().tally;
        assert_eq!((tally.wins, tally.losses, tally.ties), (1, 2, 12));

        // Too short for a pause that starts again.
        test.repository.allow_all_changes();
        test.run_for(240);
        assert_eq!(test.pods_of("stepping-stable"), "2 bot:2 kind");
        assert_eq!(test.pods_of("suspended-stable"), "1 bot:1 brief");
        assert_eq!(test.commits("roll back"), 4);

        set_switch(&test, "suspended", SUSPEND_ANNOTATION, "false");
        for (name, end) in AGENTS {
            assert_eq!(test.in_git(&app_file(name)), app(name, end));
            deploy(&mut test, name);
        }
        test.run_for(400);
        for ((name, end), started) in AGENTS.into_iter().zip(started) {
            assert_eq!(test.pods_of(&format!("{name}-stable")), format!("2 {}", end.join(" ")), "{name}");
            let state = state(&test, name);
            assert_eq!((state.active, state.started_rollouts), (None, started), "{name}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_restart_after_an_upgrade_keeps_each_version_and_rejection() {
    for release in fixtures::releases_with(DIRECTORY) {
        let mut test = restored(&release);
        test.upgrade_from(&release);
        for name in ["stepping", "restarted", "restarting", "rejected", "aborted"] {
            let template = |test: &AgentTest| {
                test.live(Kind::DEPLOYMENT, &format!("{name}-stable")).unwrap().spec()["template"].clone()
            };
            let before = state(&test, name);
            let old_template = template(&test);
            restart_pods(&test, name);
            test.run_for(10);
            let after = state(&test, name);
            assert_ne!(template(&test), old_template, "{name}");
            assert_eq!((after.rollout(), &after.followed), (before.rollout(), &before.followed), "{name}");
        }

        // In 0.4.0, the stable version of this agent includes a marker.
        push_and_deploy(&mut test, "restarted", BAD);
        test.run_for(200);
        deploy(&mut test, "restarted");
        test.run_for(10);
        let state = state(&test, "restarted");
        assert_eq!(state.followed.unwrap().digest(), Some(&state.stable.unwrap().digest));
    }
}
