//! Agents with `on-edit: rollout-all`.

use super::policies::{POLICY, policy};
use super::*;
use serin_api::names::EDIT_ANNOTATION;
use serin_cluster::simulated::PodBehaviour;
use serin_manifest::OnEdit;
use serin_manifest::rules::Rules;

const PAUSED: &str = "[{setWeight: 50}, {pause: {}}]";

/// The agent with these fields in its spec.
fn with(fields: &str) -> String {
    let annotations = "  name: agent\n  annotations: {serin.dev/on-edit: rollout-all}\n";
    agent("", PAUSED).replace("  name: agent\n", annotations)
        + "    trafficRouting: {}\n    rollback: {mode: automatic}\n"
        + fields
}

fn with_image(tag: &str) -> String {
    with(&format!("  framework: {{type: custom, image: 'bot:{tag}'}}\n"))
}

impl AgentTest {
    /// Pushes a manifest, and waits for its effect.
    pub(super) fn edit(&mut self, manifest: &str) {
        self.write(AGENT, manifest);
        self.fetch();
        self.run_for(60);
    }

    /// A field of the pods of stable and of the candidate.
    fn of_pods(&self, pointer: &str) -> [Option<String>; 2] {
        let field =
            |name| Some(self.live(Kind::DEPLOYMENT, name)?.text(&format!("/spec/template/spec{pointer}"))?.to_owned());
        ["agent", "agent-canary"].map(field)
    }

    fn images(&self) -> String {
        self.of_pods("/containers/1/image").into_iter().flatten().collect::<Vec<_>>().join(" and ")
    }

    fn fail_image(&self, image: &'static str) {
        self.cluster.set_pod_script(Box::new(move |_, template| match template.to_string().contains(image) {
            true => PodBehaviour::NeverReady,
            false => PodBehaviour::ReadyAfter(SignedDuration::ZERO),
        }));
    }
}

fn running(manifest: &str) -> AgentTest {
    let mut test = AgentTest::alone(PAUSED);
    test.edit(manifest);
    test
}

fn with_rules(change: impl FnOnce(&mut Rules)) -> AgentTest {
    let mut source = SourceOptions::unrestricted("main", "prod");
    change(&mut source.rules);
    AgentTest::following(vec![source], PAUSED)
}

#[test]
fn values_of_variables_stay_out_of_the_status_branch_events_and_commit_messages() {
    let with_key = |key: &str| with(&format!("  podOverrides: {{extraEnv: [{{name: KEY, value: {key}}}]}}\n"));
    let mut test = running(&with_key("hunter1"));
    test.fail_image("hunter2");
    test.edit(&with_key("hunter2"));
    test.run_for(900);
    assert_eq!(test.commits("roll back prod/agent from pack 1.0.0 with other variables"), 1);
    let mut texts = vec![format!("{:?}", test.cluster.events())];
    for commit in test.repository.log(&BranchName::new(STATUS_BRANCH)) {
        texts
            .extend(test.repository.files(&commit.sha).values().map(|text| String::from_utf8_lossy(text).into_owned()));
        texts.push(commit.message);
    }
    texts.extend(test.repository.log(&test.branch).into_iter().map(|commit| commit.message));
    assert_eq!(texts.iter().find(|text| text.contains("hunter")), None);
}

#[test]
fn a_policy_sees_a_new_image_before_its_first_pod() {
    let mut test = running(&with_image("1"));
    test.write(POLICY, &policy("object.spec.framework.image != 'bot:foreign'"));
    test.edit(&with_image("foreign"));
    assert_eq!(test.images(), "bot:1");
    assert_eq!(test.condition("Synced").unwrap()["reason"], "ManifestRefused");
    test.edit(&with_image("2"));
    assert_eq!(test.images(), "bot:1 and bot:2");
}

#[test]
fn only_git_says_which_image_is_on_trial() {
    let mut test = running(&with_image("1"));
    test.edit(&with_image("2"));
    let forge = |test: &mut AgentTest| {
        let key = test.live_agent().unwrap().key();
        let forged = test.live_agent().unwrap().annotation(EDIT_ANNOTATION).unwrap().replace("bot:2", "bot:forged");
        test.cluster
            .edit("serin-sync", &key, |live| live.set(&["metadata", "annotations", EDIT_ANNOTATION], forged))
            .unwrap();
        test.run_for(60);
    };
    forge(&mut test);
    assert_eq!(test.images(), "bot:1 and bot:2");
    test.edit(&with("  framework: invalid\n"));
    forge(&mut test);
    assert_eq!(test.images(), "bot:1 and bot:2");
}

#[test]
fn an_image_fails_while_the_manifest_is_invalid() {
    let mut test = running(&with_image("1"));
    test.fail_image("bot:2");
    test.edit(&with_image("2"));
    test.edit(&with("  framework: invalid\n"));
    test.restart();
    test.run_for(900);
    assert_eq!(test.images(), "bot:1");
    assert!(test.message().starts_with("auto-rollback: pod unhealthy"), "{}", test.message());
}

#[test]
fn a_promotion_keeps_the_pods_of_the_candidate() {
    let mut test = running(&with_image("1"));
    let providers = "  providers: [{name: default, providerRef: {name: small}}]\n";
    test.write("prod/provider.yaml", "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: Provider\nmetadata: {name: small, namespace: prod}\nspec: {type: mock}\n");
    test.edit(&(with_image("2") + providers));
    let template = |test: &AgentTest| Some(test.live(Kind::DEPLOYMENT, "agent-canary")?.at("/spec/template")?.clone());
    let on_trial = template(&test).unwrap();
    test.resume(&AgentKey::new("prod", "agent")).unwrap();
    let end = test.clock.now() + SignedDuration::from_mins(5);
    while test.advance_to_next_event(end) {
        test.settle();
        assert!(template(&test).is_none_or(|now| now == on_trial));
    }
    assert_eq!(test.images(), "bot:2");

    // Unlike with `rollout`, a removal is rolled out too.
    test.edit(&with_image("2"));
    assert!(test.live_agent().unwrap().at("/spec/providers").is_some());
    assert_eq!(
        test.live(Kind::CONFIG_MAP, "agent-canary-config").unwrap().text("/data/override.json"),
        Some(r#"{"providerRefs":[]}"#)
    );
}

#[test]
fn the_accounts_of_both_versions_have_the_role_of_the_agent() {
    let mut test = with_rules(|rules| rules.service_accounts = vec!["cloud".to_owned()]);
    let bound = |test: &AgentTest| {
        let subjects = test.live(Kind::ROLE_BINDING, "agent-facade").unwrap().at("/subjects").unwrap().clone();
        subjects.as_array().unwrap().iter().map(|it| it["name"].as_str().unwrap()).collect::<Vec<_>>().join(" ")
    };
    test.edit(&with(""));
    test.edit(&with("  podOverrides: {serviceAccountName: cloud}\n"));
    assert_eq!(test.of_pods("/serviceAccountName").map(Option::unwrap), ["agent-facade", "cloud"]);
    assert_eq!(bound(&test), "agent-facade cloud");
    test.resume(&AgentKey::new("prod", "agent")).unwrap();
    test.run_for(120);
    assert_eq!(bound(&test), "cloud");
}

#[test]
fn replicas_and_other_containers_apply_at_once() {
    let mut test = running(&with_image("1"));
    test.edit(&with_image("1").replace("replicas: 2", "replicas: 3"));
    assert_eq!(test.live(Kind::DEPLOYMENT, "agent").unwrap().integer("/spec/replicas"), Some(3));
    let standalone = with("  framework: {type: custom, image: 'own:1', standalone: {healthPath: /}}\n");
    test.edit(&standalone.replace("websocket", "custom"));
    assert_eq!(test.of_pods("/containers/0/image"), [Some("own:1".to_owned()), None]);
}

#[test]
fn with_the_setting_of_a_source_a_failed_edit_stays_rejected_after_another_commit() {
    let without_annotation =
        |manifest: String| manifest.replace("  annotations: {serin.dev/on-edit: rollout-all}\n", "");
    let mut test = with_rules(|rules| rules.on_edit = OnEdit::RolloutAll);
    test.edit(&without_annotation(with_image("1")));
    test.fail_image("bot:2");
    test.repository.refuse_changes_of(AGENT);
    test.edit(&without_annotation(with_image("2")));
    assert_eq!(test.images(), "bot:1 and bot:2");
    test.run_for(900);
    test.write(AGENT, &(without_annotation(with_image("2")) + "# one\n"));
    test.edit(&(without_annotation(with_image("2")) + "# two\n"));
    assert_eq!(test.images(), "bot:1");
    assert!(test.message().contains("git still has image bot:2 (was 1), which was rolled back"), "{}", test.message());
}

#[test]
fn the_status_names_the_commit_of_a_second_image() {
    let mut test = running(&with_image("1"));
    test.edit(&with_image("2"));
    test.edit(&with_image("3"));
    let status: AgentStatus = read_document(test.published("prod/agent/status.yaml").as_bytes()).unwrap();
    assert_eq!(status.config_commit, test.repository.tip(&test.branch));
}

#[test]
fn a_rollback_reverts_an_anchor_with_its_alias_and_adds_no_quotes() {
    let with_alias = |tag: &str| {
        with(&format!(
            "  framework:\n    type: custom\n    image: &image bot:{tag}\n  \
             podOverrides: {{extraEnv: [{{name: IMAGE, value: *image }}]}}\n"
        ))
    };
    let mut test = running(&with_alias("1"));
    test.fail_image("bot:2");
    test.edit(&with_alias("2"));
    test.run_for(900);
    assert_eq!(String::from_utf8_lossy(&test.files()[&TreePath::new(AGENT)]), with_alias("1"));
}

#[test]
fn a_new_cluster_keeps_the_last_good_image_although_its_pack_was_deleted() {
    let mut test = running(&with_image("1"));
    test.remove(&["prod/pack-1.0.0.yaml"]);
    test.edit(&with_image("2").replace("version: 1.0.0", "version: 2.0.0"));
    test.cluster.lose_everything();
    test.restart();
    test.run_for(60);
    assert_eq!(test.images(), "bot:1 and bot:2");
}

#[test]
fn the_history_tells_an_edit_from_a_candidate() {
    let of_references = with_image("1").replace("rollout-all", "rollout");
    let with_candidate =
        of_references.replace("    steps:", "    candidate: {promptPackRef: {name: pack, version: 2.0.0}}\n    steps:");
    for (before, after, is_edit) in [
        (with_image("1"), with_image("2"), true),
        (of_references.clone(), of_references.replace("1.0.0", "2.0.0"), true),
        (of_references.clone(), with_candidate, false),
    ] {
        let mut test = running(&before);
        test.edit(&after);
        let status: AgentStatus = read_document(test.published("prod/agent/status.yaml").as_bytes()).unwrap();
        let history = test.published(&format!("prod/agent/history/{}.yaml", status.rollout.unwrap().id));
        assert_eq!(history.contains("isEdit: true"), is_edit, "{history}");
    }
}
