//! Reverts of failed versions in the files of a team's chart or kustomization.

use super::workload_ref::{PAUSES, SERVICE, deployment, empty, prompt, referring};
use super::*;
use serin_cluster::simulated::PodBehaviour;
use serin_manifest::{ChartSettings, KindRule, Recipe};

const CHART: &str = "chart/Chart.yaml";
const VALUES: &str = "chart/values.yaml";
const TEMPLATE: &str = "chart/templates/agent.yaml";
const KUSTOMIZATION: &str = "app/kustomization.yaml";
const DEFAULTS: &str = "# Overrides appVersion.\ntag:\nprompt: brief\nreplicas: &pods 4\nworkers: *pods\nrepository: &name bot\nimage: {name: *name}\n\
    probe: {httpGet: {port: 1}}\n";

fn as_worker(manifests: &str) -> String {
    manifests.replace("name: agent", "name: worker").replace("app: bot", "app: worker")
}

/// As with `helm create`, the tag is `appVersion`, and all objects have the chart's version.
fn chart() -> AgentTest {
    let settings = ChartSettings {
        chart: Some("../chart".into()),
        values_files: vec!["live.yaml".into()],
        kube_version: "1.33.0".into(),
        ..ChartSettings::default()
    };
    let mut test = empty(|it| {
        (it.rules.build, it.rules.kinds, it.rules.adopt_kinds) =
            (Some(Recipe::Helm(settings)), vec![KindRule::Any], vec![KindRule::Any]);
    });
    let pods = deployment("{{ .Values.image.name }}:{{ .Values.tag | default .Chart.AppVersion }}")
        .replace("replicas: 4", "replicas: {{ .Values.replicas }}")
        .replace("{labels: {app: bot", "{labels: {chart: 'v{{ .Chart.Version }}', app: bot")
        + "          livenessProbe: {{ toJson .Values.probe }}\n";
    let service = SERVICE.replace("name: agent", "name: agent, labels: {chart: 'v{{ .Chart.Version }}'}");
    test.push_files(&[
        (CHART, "apiVersion: v2\nname: bot\nversion: 1.0.0\nappVersion: good\ndescription: old\n".to_owned()),
        (VALUES, DEFAULTS.to_owned()),
        ("prod/live.yaml", "probe: {httpGet: null, exec: {command: [ok]}}\n".to_owned()),
        ("chart/templates/worker.yaml", as_worker(&format!("{pods}---\n{service}"))),
        ("chart/templates/others.yaml", service + &prompt("'{{ .Values.prompt }}'")),
        (TEMPLATE, pods),
        (AGENT, referring(PAUSES)),
    ]);
    assert_eq!(test.pods_of("agent"), "4 bot:good brief", "{:?}", test.health());
    test
}

/// A file, a text in it, and its replacement. A missing file is created.
type Replacement<'a> = (&'a str, &'a str, &'a str);

impl AgentTest {
    fn texts_with(&self, edits: &[Replacement<'_>]) -> BTreeMap<TreePath, String> {
        let mut texts = BTreeMap::from_iter(self.files().keys().map(|path| (path.clone(), self.in_git(path.as_str()))));
        for (path, from, to) in edits {
            let text = texts.entry(TreePath::new(*path)).or_default();
            assert!(text.contains(from), "{path}: {from}");
            *text = text.replacen(from, to, 1);
        }
        texts
    }

    /// Returns the short id of the commit.
    fn replace(&mut self, edits: &[Replacement<'_>]) -> String {
        self.commit(self.texts_with(edits).into_iter().map(|(path, text)| (path, Some(text.into_bytes()))).collect());
        self.fetch();
        self.repository.tip(&self.branch).unwrap().short().to_owned()
    }

    /// Pushes two commits. Asserts that one commit of Serin undoes the first, and keeps the second.
    fn assert_reverted(&mut self, failing: &[Replacement<'_>], later: &[Replacement<'_>]) {
        let (expected, rollbacks) = (self.texts_with(later), self.commits("roll back"));
        self.replace(failing);
        self.run_for(5);
        self.replace(later);
        self.run_for(60);
        assert_eq!(
            (self.texts_with(&[]), self.commits("roll back")),
            (expected, rollbacks + 1),
            "{failing:?}: {}",
            self.message()
        );
        for name in ["agent", "worker"] {
            assert!(self.pods_of(name).ends_with(" bot:good brief"), "{failing:?}: {}", self.pods_of(name));
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn a_new_app_version_is_reverted_with_its_worker_and_its_labels() {
    let mut test = chart();
    test.assert_reverted(&[(CHART, "good", "bad"), (CHART, "1.0.0", "1.1.0")], &[(CHART, "old", "new")]);
    let message = test.repository.log(&test.branch).remove(0).message;
    assert!(message.contains("This also restores Deployment worker, Service agent"), "{message}");
}

#[test]
#[ignore = "needs helm"]
fn anchors_nulls_and_comments_survive_a_revert() {
    let mut test = chart();
    test.assert_reverted(&[(VALUES, "tag:", "tag: bad"), (VALUES, "brief", "rude")], &[]);
    test.assert_reverted(&[(VALUES, "&name bot", "&name bad")], &[(VALUES, "&pods 4", "&pods 6")]);
    test.assert_reverted(&[("prod/live.yaml", "null, exec: {command: [ok]}", "{path: /bad}")], &[]);
    test.replace(&[(VALUES, "prompt: brief", "# Why.\nprompt: 'brief'")]);
    test.assert_reverted(&[(VALUES, "tag:\n# Why.\nprompt: 'brief'", "tag: bad3\nprompt: rude")], &[]);
}

#[test]
#[ignore = "needs helm"]
fn edits_of_templates_are_reverted_by_a_merge() {
    let mut test = chart();
    let variable = (TEMPLATE, "          ports:", "          args: [bad]\n          ports:");
    test.assert_reverted(&[variable], &[(TEMPLATE, "spec:\n", "spec:\n  minReadySeconds: 1\n")]);
    let expected = test.texts_with(&[(TEMPLATE, "Seconds: 1", "Seconds: 2")]);
    test.replace(&[variable]);
    test.replace(&[(TEMPLATE, "[bad]", "[bad] # conflicts"), (TEMPLATE, "Seconds: 1", "Seconds: 2")]);
    test.run_for(60);
    assert_eq!(test.texts_with(&[]), expected);
    test.replace(&[(TEMPLATE, "          ports:", "          {{- range $name, $_ := .Files.Glob `args/*` }}\n          args: [{{ $name }}]{{ end }}\n          ports:")]);
    test.assert_reverted(&[("chart/args/bad", "", "a new file")], &[]);
}

#[test]
#[ignore = "needs helm"]
fn a_revert_undoes_no_promotion_of_another_agent_and_the_status_names_all_commits() {
    for (steps_of_other, is_reverted) in [("steps: [{setWeight: 100}]", false), (PAUSES, true)] {
        let mut test = chart();
        test.push_files(&[("prod/worker.yaml", as_worker(&referring(steps_of_other)))]);
        test.cluster.set_pod_script(Box::new(|key, _| match key.name == "agent-canary" {
            true => PodBehaviour::NeverReady,
            false => PodBehaviour::ReadyAfter(SignedDuration::from_secs(1)),
        }));
        let first = test.replace(&[(CHART, "good", "other")]);
        test.replace(&[(VALUES, "&pods 4", "&pods 2")]);
        test.replace(&[("README.md", "", "text")]);
        let second = test.replace(&[(CHART, "1.0.0", "2.0.0")]);
        test.run_for(90);
        assert_eq!(test.in_git(CHART).contains("good"), is_reverted, "{}", test.message());
        let why = format!("would also change the version of prod/worker; revert the commits {second} {first}");
        assert_eq!(test.message().contains(&why), !is_reverted, "{}", test.message());
        assert!(!test.message().contains("serin abort") && test.pods_of("agent") == "2 bot:good brief");
    }
}

#[test]
#[ignore = "needs kustomize"]
fn with_revert_paths_the_kustomization_of_the_team_gets_no_patch() {
    let mut test = empty(|it| {
        (it.rules.build, it.rules.kinds, it.rules.revert_paths) =
            (Some(Recipe::Kustomize), vec![KindRule::Any], vec![TreePath::new("app")]);
    });
    let kustomization = "resources: [all.yaml]\nimages: [{name: bot, newTag: good}]\nreplicas: [{name: agent, count: 4}]\n\
        configMapGenerator: [{name: prompt, files: [PROMPT]}]\n";
    test.push_files(&[
        ("app/all.yaml", [deployment("bot"), as_worker(&deployment("bot")), SERVICE.to_owned()].join("---\n")),
        ("app/PROMPT", "brief".to_owned()),
        (KUSTOMIZATION, kustomization.to_owned()),
        ("prod/kustomization.yaml", "resources: [../app, agent.yaml]\n".to_owned()),
        (AGENT, referring(PAUSES)),
    ]);
    test.assert_reverted(
        &[(KUSTOMIZATION, "good", "bad"), ("app/PROMPT", "brief", "rude")],
        &[(KUSTOMIZATION, "count: 4", "count: 6")],
    );
    test.assert_reverted(&[("app/all.yaml", "          ports:", "          args: [bad]\n          ports:")], &[]);
    test.replace(&[("app/other", "", "rude")]);
    test.assert_reverted(&[(KUSTOMIZATION, "good", "bad2"), (KUSTOMIZATION, "[PROMPT]", "[PROMPT=other]")], &[]);
}

#[test]
fn the_status_says_that_git_has_a_rejected_edit_until_it_is_reverted() {
    let mut test = super::workload_ref::running(PAUSES);
    test.write(super::workload_ref::DEPLOYMENT, &deployment("bad:2"));
    test.fetch();
    test.run_until_publish();
    for _ in 0..8 {
        test.clock.advance(SignedDuration::from_secs(1));
        test.cluster.advance();
        test.run(&Task::Agent(serin_base::ids::AgentKey::new("prod", "agent"))).unwrap();
    }
    assert!(
        test.message().ends_with("git still has image bad:2 (was bot:1); Serin is reverting it"),
        "{}",
        test.message()
    );
    assert!(test.condition("Reconciling").is_some());
    test.run_for(30);
    assert!(
        test.health().0 == AgentHealth::Healthy && !test.message().contains("git still has"),
        "{:?}",
        test.health()
    );
}

#[test]
#[ignore = "needs kustomize"]
fn a_second_failure_in_a_shared_base_gets_a_new_patch() {
    let mut test = empty(|it| {
        (it.rules.build, it.rules.revert_paths) = (Some(Recipe::Kustomize), vec![TreePath::new("other")]);
    });
    test.push_files(&[
        ("app/all.yaml", [deployment("bot:good"), SERVICE.to_owned(), prompt("brief")].join("---\n")),
        (KUSTOMIZATION, "resources: [all.yaml]\n".to_owned()),
        ("prod/kustomization.yaml", "resources: [../app, agent.yaml]\n".to_owned()),
        (AGENT, referring(PAUSES)),
    ]);
    for (from, to) in [("good", "bad"), ("bad", "bad2")] {
        test.replace(&[("app/all.yaml", from, to)]);
        test.run_for(90);
    }
    assert_eq!((test.commits("roll back"), test.pods_of("agent").as_str()), (2, "4 bot:good brief"));
}

#[test]
#[ignore = "needs helm"]
fn a_new_object_that_shares_the_failed_value_stays() {
    let mut test = chart();
    let object = "{apiVersion: v1, kind: ConfigMap, metadata: {name: NAME}, data: {tag: '{{ .Chart.AppVersion }}'}}";
    test.assert_reverted(
        &[(CHART, "good", "bad")],
        &[("chart/templates/a.yaml", "", &object.replace("NAME", "later"))],
    );
    test.replace(&[(CHART, "good", "bad2"), ("chart/templates/b.yaml", "", &object.replace("NAME", "same"))]);
    test.run_for(60);
    assert_eq!(test.live(serin_base::object::Kind::CONFIG_MAP, "same").unwrap().text("/data/tag"), Some("good"));
}

#[test]
fn the_commit_names_a_worker_whose_own_image_is_not_reverted() {
    let mut test = empty(|it| it.rules.kinds = vec![KindRule::Any]);
    let all =
        |image| [deployment(image), as_worker(&deployment(image)), SERVICE.to_owned(), prompt("brief")].join("---\n");
    test.push_files(&[("prod/all.yaml", all("bot:1")), (AGENT, referring(PAUSES))]);
    test.push_files(&[("prod/all.yaml", all("bad:2"))]);
    test.run_for(60);
    let message = test.repository.log(&test.branch).remove(0).message;
    assert!(message.contains("Not reverted: the image bad:2 in Deployment prod/worker."), "{message}");
}

#[test]
#[ignore = "needs helm"]
fn a_list_is_restored_whole_although_the_pods_get_only_one_item() {
    let mut test = chart();
    test.replace(&[
        (VALUES, "tag:\n", "tags:\n- good\n- bad\n- other\n"),
        (TEMPLATE, ".Values.tag |", ".Values.tags | first |"),
    ]);
    let shift = (VALUES, "- good\n- bad\n- other\n", "- bad\n- other\n- last\n");
    test.assert_reverted(&[shift], &[]);
    test.assert_reverted(&[shift, (TEMPLATE, "          ports:", "          args: [bad]\n          ports:")], &[]);
}
