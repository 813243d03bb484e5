//! The revisions that Flux and Argo CD report.

use super::*;

pub(super) const KUSTOMIZATION: &str = "kustomize.toolkit.fluxcd.io/v1 Kustomization";
pub(super) const RELEASE: &str = "helm.toolkit.fluxcd.io/v2 HelmRelease";
pub(super) const APPLICATION: &str = "argoproj.io/v1alpha1 Application";

pub(super) fn applied_by(kind: &str) -> Value {
    let group = kind.split('/').next().unwrap();
    match kind {
        APPLICATION => {
            json!({"annotations": {"argocd.argoproj.io/tracking-id": "prod_bot:apps/Deployment:prod/agent"}})
        }
        _ => json!({"labels": {format!("{group}/name"): "bot", format!("{group}/namespace"): "prod"}}),
    }
}

pub(super) fn of_flux(revision: &str) -> Value {
    let ready = json!([{"type": "Ready", "status": "True"}]);
    json!({"observedGeneration": 1, "conditions": ready, "lastAttemptedRevision": revision, "lastAppliedRevision": revision})
}

pub(super) fn of_argo(revisions: &[&str]) -> Value {
    json!({"sync": {"status": "Synced", "revisions": revisions}, "operationState": {"syncResult": {"revisions": revisions}}})
}

fn artifact(commit: &str) -> String {
    format!("latest@sha256:{commit}{}", "0".repeat(24))
}

pub(super) fn deployed_by(kind: &str) -> AgentTest {
    let mut test = installed();
    test.patch(Kind::DEPLOYMENT, &json!({"metadata": applied_by(kind)}));
    joined(test, "replicas: 2", STEPS)
}

impl AgentTest {
    /// Merges `fields` into the tool's object of this kind.
    pub(super) fn tool_reports(&self, kind: &str, fields: &Value) {
        let (version, kind) = kind.split_once(' ').unwrap();
        let key = key(Kind::from_api_version(version, kind), "bot");
        if self.cluster.live(&key).is_none() {
            self.cluster.deploy(&Object::bare(&key)).unwrap();
        }
        let live = self.cluster.edit("controller", &key, |live| live.merge(fields)).unwrap();
        self.cluster.set_identity(&key, &live.uid().unwrap(), 1);
    }

    /// The Kustomization applies the tip. Returns whether Serin then takes it for deployed.
    fn is_deployed_by_parent(&mut self) -> bool {
        let tip = self.repository.tip(&self.branch).unwrap();
        self.tool_reports(KUSTOMIZATION, &json!({"status": of_flux(&format!("main@sha1:{tip}"))}));
        self.fetch();
        self.is_tip_deployed()
    }

    fn is_tip_deployed(&mut self) -> bool {
        self.run_for(30);
        let tip = self.repository.tip(&self.branch).unwrap();
        self.live(Kind::AGENT_ROLLOUT, "agent").unwrap().text("/status/followed/changes/applied") == Some(tip.as_str())
    }
}

#[test]
#[ignore = "slow"]
fn each_kind_of_revision_leads_to_its_commit() {
    type StatusAt = fn(&str) -> Value;
    let sources: [(&str, StatusAt); 6] = [
        (KUSTOMIZATION, |commit| of_flux(&format!("refs/tags/1234567@sha1:{commit}"))),
        (KUSTOMIZATION, |commit| of_flux(&format!("main-{}@sha256:{}", &commit[..7], "0".repeat(64)))),
        (KUSTOMIZATION, |commit| {
            let mut status = of_flux(&artifact(commit));
            status["lastAppliedOriginRevision"] = format!("main@sha1:{commit}").into();
            status
        }),
        (RELEASE, |commit| of_flux(&format!("1.2.3+{}.2", &commit[..12]))),
        (APPLICATION, |commit| of_argo(&["7.0.0", &"f".repeat(40), commit])),
        (APPLICATION, |commit| {
            let rendered = String::from_iter(commit.chars().rev());
            let mut status = of_argo(&[&rendered]);
            status["sourceHydrator"]["lastSuccessfulOperation"] = json!({"drySHA": commit, "hydratedSHA": rendered});
            status
        }),
    ];
    for (kind, status) in sources {
        let mut test = deployed_by(kind);
        for (old, new) in [("shop", "store"), ("chart: 7", "chart: 8")] {
            test.write(VALUES, &test.in_git(VALUES).replace(old, new));
            let commit = test.repository.tip(&test.branch).unwrap();
            test.tool_reports(kind, &json!({"status": status(commit.as_str())}));
            test.fetch();
            test.deploy();
            test.run_for(60);
        }
        test.assert_proposes_revert_of(&test.repository.tip(&test.branch).unwrap());
    }
}

#[test]
fn the_origin_of_an_artifact_can_arrive_after_its_health_check_has_failed() {
    let mut test = deployed_by(KUSTOMIZATION);
    test.tool_reports(KUSTOMIZATION, &json!({"status": {"lastAttemptedRevision": artifact(&"a".repeat(40))}}));
    let commit = test.release("chart: 7", "chart: 8", 60);
    test.assert_status(AgentHealth::Degraded, "came with revision latest@sha256:aaaa");
    let metadata = json!({"revision": artifact(&"a".repeat(40)), "originRevision": commit});
    test.tool_reports(KUSTOMIZATION, &json!({"status": {"history": [{"metadata": metadata}]}}));
    test.run_for(30);
    test.assert_proposes_revert_of(&commit);
}

/// Git has had the failed prompt since before the agent, but another repository overrode it.
pub(super) fn with_change_from_elsewhere() -> AgentTest {
    let mut test = installed();
    test.patch(Kind::DEPLOYMENT, &json!({"metadata": applied_by(APPLICATION)}));
    test.tool_reports(APPLICATION, &json!({"status": of_argo(&[&"a".repeat(40)])}));
    test.set("brief", "rude");
    let mut test = joined(test, "replicas: 2", STEPS);
    test.tool_reports(APPLICATION, &json!({"status": of_argo(&[&"b".repeat(40)])}));
    test.deploy();
    test.run_for(60);
    test
}

#[test]
fn a_commit_older_than_stable_is_not_blamed_and_the_status_names_the_other_revision() {
    let test = with_change_from_elsewhere();
    assert_eq!(test.commits("roll back"), 0);
    test.assert_status(AgentHealth::Degraded, "bbbb, which is from another repository");
    assert!(test.guard_message().contains("Application prod/bot reports revision bbbb"), "{}", test.guard_message());
}

#[test]
fn a_commit_that_is_deployed_together_with_another_repository_is_only_a_suspect() {
    for other in ["b".repeat(40), "7.1.0".to_owned()] {
        let mut test = deployed_by(APPLICATION);
        test.tool_reports(APPLICATION, &json!({"spec": {"sources": [{"chart": "bot", "targetRevision": "7.x"}]}}));
        let commit = test.set("shop", "store");
        test.tool_reports(APPLICATION, &json!({"status": of_argo(&[&other, commit.as_str()])}));
        test.cluster
            .edit("argo", &key(Kind::CONFIG_MAP, "prompt"), |live| live.set(&["data", "PROMPT"], "rude"))
            .unwrap();
        test.run_for(60);
        assert_eq!(test.commits("roll back"), 0);
        test.assert_status(AgentHealth::Degraded, &format!("in its source, or in {}", commit.short()));
    }
}

#[test]
fn the_commit_of_a_parent_counts_only_for_what_the_release_has() {
    let release = |tag| format!("kind: HelmRelease\nmetadata: {{name: bot}}\nspec: {{values: {{tag: {tag}}}}}\n");
    let mut test = deployed_by(RELEASE);
    test.tool_reports(RELEASE, &json!({"metadata": applied_by(KUSTOMIZATION), "status": of_flux("7.0.0")}));
    test.write("app/ingress.yaml", "kind: Ingress");
    assert!(test.is_deployed_by_parent());

    test.write("app/chart/Chart.yaml", "version: 8.0.0");
    assert!(!test.is_deployed_by_parent());
    assert!(test.guard_message().contains("reports revision 7.0.0"), "{}", test.guard_message());
    test.tool_reports(RELEASE, &json!({"status": of_flux("8.0.0")}));
    assert!(test.is_tip_deployed());

    test.tool_reports(RELEASE, &json!({"spec": {"valuesFrom": [{"kind": "ConfigMap", "name": "values"}]}}));
    test.set("1.0.0", "2.0.0");
    assert!(!test.is_deployed_by_parent());
    assert!(test.guard_message().contains("since its `valuesFrom` changed"), "{}", test.guard_message());
    test.write("app/release.yaml", &release(1));
    assert!(test.is_deployed_by_parent());

    // A release that fetches the branch itself still gets its manifest from the parent.
    test.write("app/release.yaml", &release(2));
    let commit = test.repository.tip(&test.branch).unwrap();
    test.tool_reports(
        RELEASE,
        &json!({"spec": {"valuesFrom": null}, "status": of_flux(&format!("8.0.0+{}", commit.short()))}),
    );
    test.fetch();
    assert!(!test.is_tip_deployed());
    assert!(test.is_deployed_by_parent());
}

/// Flux raises `observedGeneration` for an edit of a suspended object, and keeps it `Ready`.
#[test]
fn a_suspended_release_does_not_have_the_commit_of_its_parent() {
    let mut test = deployed_by(RELEASE);
    test.tool_reports(RELEASE, &json!({"metadata": applied_by(KUSTOMIZATION), "status": of_flux("7.0.0")}));
    test.write("app/ingress.yaml", "kind: Ingress");
    assert!(test.is_deployed_by_parent());
    test.tool_reports(RELEASE, &json!({"spec": {"suspend": true}}));
    test.write("app/release.yaml", "kind: HelmRelease\nmetadata: {name: bot}\nspec: {values: {tag: 2}}\n");
    let commit = test.repository.tip(&test.branch).unwrap();
    assert!(!test.is_deployed_by_parent());
    test.assert_result(&commit, &format!("Pending(\"HelmRelease prod/bot has not deployed commit {}", commit.short()));
    assert!(!test.guard_message().contains("cannot resolve"), "{}", test.guard_message());

    // Nor is the commit to blame for an edit by hand.
    for prompt in ["rude", "brief"] {
        let edit = |live: &mut Object| live.set(&["data", "PROMPT"], prompt);
        test.cluster.edit("kubectl", &key(Kind::CONFIG_MAP, "prompt"), edit).unwrap();
        test.run_for(60);
    }
    assert_eq!((test.started_rollouts(), test.commits("roll back")), (1, 0));

    test.tool_reports(RELEASE, &json!({"spec": {"suspend": false}}));
    assert!(test.is_tip_deployed());
    test.assert_result(&commit, "Live");
}

#[test]
fn a_revert_that_would_release_the_edit_of_a_waiting_dependent_is_left_to_a_person() {
    let mut test = deployed_by(KUSTOMIZATION);
    test.is_deployed_by_parent();
    test.write("jobs/app.yaml", "api: v2");
    test.push_files(&[(VALUES, FIRST.replace("brief", "rude")), ("web/app.yaml", "api: v2".to_owned())]);
    let commit = test.repository.tip(&test.branch).unwrap();
    test.tool_reports(KUSTOMIZATION, &json!({"status": {"lastAttemptedRevision": commit}}));
    test.deploy();
    test.write("later/app.yaml", "api: v2");
    test.run_for(60);
    assert_eq!(test.commits("roll back"), 0);
    test.assert_status(AgentHealth::Degraded, "it may deploy the edit of jobs/app.yaml, later/app.yaml, web/app.yaml");
}

/// The parent applies an Ingress after an edit of the chart, which has no new version.
pub(super) fn with_overtaken_commit() -> AgentTest {
    let mut test = deployed_by(RELEASE);
    test.tool_reports(RELEASE, &json!({"metadata": applied_by(KUSTOMIZATION), "status": of_flux("7.0.0")}));
    test.write("app/chart/Chart.yaml", "version: 7.0.0");
    test.write("app/chart/values.yaml", "terse: true");
    test.write("app/ingress.yaml", "kind: Ingress");
    assert!(test.is_deployed_by_parent());
    test
}

#[test]
fn a_later_commit_confirms_an_edit_of_the_chart_only_with_a_new_chart_version() {
    let overtaken = |test: &AgentTest| {
        test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status/followed/changes/overtaken").cloned()
    };
    let mut test = with_overtaken_commit();
    let edit = test.repository.log(&test.branch).remove(1).sha;
    test.set("shop", "store");
    assert!(test.is_deployed_by_parent());
    assert_eq!(overtaken(&test), Some(json!([edit])));

    test.write("app/chart/Chart.yaml", "version: 8.0.0");
    test.tool_reports(RELEASE, &json!({"status": of_flux("8.0.0")}));
    assert!(test.is_deployed_by_parent());
    assert_eq!(overtaken(&test), None);
}
