//! Sources that are built, and directories that should be.

use super::lost_objects::{provider, reading};
use super::*;
use serin_base::object::short_hash;
use serin_cluster::simulated::PodBehaviour;
use serin_controller::simulation::pack_version;
use serin_git::host::{MergeMethod, RequestPolicy, RequestUse};
use serin_manifest::Recipe;

const ROLLOUT: &str = "[{setWeight: 50}, {pause: {duration: 30s}}]\n    rollback: {mode: automatic, cooldown: 1s}";
const OVERLAY: &str = "resources: [../base]\n";
const OWN: &str = "prod/kustomization.yaml";

/// The agent with this version in its spec.
fn edited(version: &str) -> String {
    let annotations = "metadata:\n  annotations: {serin.dev/on-edit: rollout, serin.dev/progress-deadline: 20s}\n";
    agent("", ROLLOUT).replace("1.0.0", version).replace("metadata:\n", annotations)
}

fn is_bad(version: &str) -> bool {
    version.ends_with(".9")
}

impl AgentTest {
    /// The sources with these directories build overlays of `base`. The pods of bad versions fail.
    fn of_overlays(overlays: &[(&str, &str)], manifest: &str) -> Self {
        let source = |(directory, _): &(&str, &str)| {
            let mut source =
                SourceOptions::unrestricted(if *directory == "prod" { "main" } else { directory }, directory);
            source.rules.build = Some(Recipe::Kustomize);
            SourceOptions { status: Some((BranchName::new(STATUS_BRANCH), SignedDuration::from_secs(1))), ..source }
        };
        let mut test =
            Self(Simulation::new("2026-01-01T00:00:00Z".parse().unwrap(), overlays.iter().map(source).collect()));
        test.cluster.set_pod_script(Box::new(|_, template| match pack_version(template).is_some_and(is_bad) {
            true => PodBehaviour::NeverReady,
            false => PodBehaviour::ReadyAfter(SignedDuration::from_secs(1)),
        }));
        overlays.iter().for_each(|(directory, text)| test.write(&format!("{directory}/kustomization.yaml"), text));
        test.push_base(manifest, &["1.0.0"]);
        test
    }

    /// Pushes a base with this agent and these packs, and lets a rollout end.
    fn push_base(&mut self, manifest: &str, versions: &[&str]) {
        self.commit_base(manifest, versions);
        self.run_for(200);
    }

    fn commit_base(&mut self, manifest: &str, versions: &[&str]) {
        let packs: Vec<String> = versions.iter().map(|version| pack("prod", version)).collect();
        let files = [
            ("kustomization", "resources: [agent.yaml, packs.yaml]\n"),
            ("agent", manifest),
            ("packs", &packs.join("---\n")),
        ];
        self.commit(files.map(|(name, text)| (TreePath::new(format!("base/{name}.yaml")), Some(text.into()))).into());
        self.0.fetch();
    }

    fn file(&self, path: &str) -> String {
        String::from_utf8(self.files()[&TreePath::new(path)].to_vec()).unwrap()
    }

    fn runs(&self) -> String {
        self.promoted().1
    }

    fn revert_last(&mut self, prefix: &str) {
        let commit = self.repository.log(&self.branch).into_iter().find(|it| it.message.starts_with(prefix)).unwrap();
        self.repository.person("A Person").revert(&self.branch, &commit.sha).unwrap();
        self.0.fetch();
        self.run_for(200);
    }
}

#[test]
#[ignore = "needs kustomize"]
fn a_rollback_hides_the_base_until_it_moves_on() {
    let mut test = AgentTest::of_overlays(&[("prod", OVERLAY)], &edited("1.0.0"));
    test.push_base(&edited("1.0.9"), &["1.0.0", "1.0.9"]);
    assert_eq!((test.commits("roll back"), test.file("base/agent.yaml")), (1, edited("1.0.9")));
    assert!(test.message().ends_with("; a patch of Serin hides spec.promptPackRef.version of the base"));
    // A revert of the rollback tries the version again.
    test.revert_last("roll back");
    assert_eq!((test.commits("roll back"), test.runs().as_str()), (2, "1.0.0"));
    // Another change of the base reveals nothing.
    test.push_base(&edited("1.0.9").replace("replicas: 2", "replicas: 3"), &["1.0.0", "1.0.9"]);
    assert_eq!((test.commits("let "), test.live_agent().unwrap().integer("/spec/runtime/replicas")), (0, Some(3)));

    test.push_base(&edited("2.0.0"), &["1.0.0", "2.0.0"]);
    assert_eq!((test.commits("let prod/agent follow its base with pack 2.0.0"), test.runs().as_str()), (1, "2.0.0"));
    assert_eq!((test.file(OWN).as_str(), test.health().0), (OVERLAY, AgentHealth::Healthy));
}

#[test]
#[ignore = "needs kustomize"]
fn candidates_of_the_base_are_promoted_in_the_overlay_one_after_the_other() {
    let mut test = AgentTest::of_overlays(&[("prod", OVERLAY)], &agent("", ROLLOUT));
    let packs = ["1.0.0", "2.0.0", "2.0.9", "3.0.0"];
    for (candidate, runs) in [("2.0.0", "2.0.0"), ("2.0.9", "2.0.0"), ("3.0.0", "3.0.0")] {
        test.push_base(&agent(candidate, ROLLOUT), &packs);
        test.run_for(900);
        assert_eq!((test.runs().as_str(), test.live_agent().unwrap().at("/spec/rollout/candidate")), (runs, None));
    }
    test.revert_last("promote");
    assert_eq!((test.runs().as_str(), test.commits("promote")), ("2.0.0", 2));
    test.push_base(&agent("", ROLLOUT).replace("1.0.0", "2.0.0"), &packs);
    assert!(!test.file(OWN).contains("spec"), "{}", test.file(OWN));
}

#[test]
#[ignore = "needs kustomize"]
fn a_trigger_sets_its_candidate_in_the_overlay() {
    let manifest = agent("", &format!("{ROLLOUT}\n    trigger: {{promptPackChannel: stable}}"));
    let mut test = AgentTest::of_overlays(&[("prod", OVERLAY)], &manifest);
    test.push_base(&manifest, &["1.0.0", "2.0.0"]);
    assert_eq!((test.promoted(), test.file("base/agent.yaml")), ((1, "2.0.0".to_owned()), manifest));
    assert!(!test.file(OWN).contains("candidate"), "{}", test.file(OWN));
}

#[test]
#[ignore = "needs kustomize"]
fn a_pack_that_the_base_has_lost_comes_back_in_the_overlay_and_a_new_cluster_starts() {
    let mut test = AgentTest::of_overlays(&[("prod", OVERLAY)], &edited("1.0.0"));
    test.push_base(&edited("1.0.9"), &["1.0.9"]);
    assert!(test.file(OWN).contains("pack-1-0-0-restored.yaml"), "{}", test.file(OWN));
    assert_eq!(test.main_source().status().not_applied, []);
    test.cluster.lose_everything();
    test.restart();
    test.run_for(200);
    assert_eq!((test.runs().as_str(), test.health().0), ("1.0.0", AgentHealth::Healthy), "{:?}", test.health());
    // The base may get it back.
    test.push_base(&edited("1.0.0"), &["1.0.0"]);
    assert_eq!((test.commits("let "), test.health().0), (1, AgentHealth::Healthy), "{:?}", test.health());
}

impl AgentTest {
    /// Pushes a base that generates the settings of the agent, and has one Provider.
    fn push_generator(&mut self, literals: &str, model: &str) {
        let kustomization = format!(
            "resources: [agent.yaml, packs.yaml, provider.yaml]\nconfigurations: [references.yaml]\n\
             configMapGenerator: [{{name: settings, namespace: prod, literals: [{literals}]}}]\n"
        );
        let files = [
            ("kustomization", kustomization),
            ("agent", reading("settings", model)),
            ("provider", provider(model)),
            ("references", include_str!("../../examples/kustomize/base/references.yaml").to_owned()),
        ];
        self.commit(files.map(|(name, text)| (TreePath::new(format!("base/{name}.yaml")), Some(text.into()))).into());
        self.0.fetch();
    }

    /// The data of the live ConfigMaps with settings.
    fn settings(&self) -> Vec<String> {
        let live = |name: String| self.live(Kind::CONFIG_MAP, &name).unwrap().at("/data").unwrap().to_string();
        let mut all: Vec<String> = self.names_of(&Kind::CONFIG_MAP, "settings").into_iter().map(live).collect();
        all.sort();
        all
    }
}

#[test]
#[ignore = "needs kustomize"]
fn a_rollback_gives_a_generator_its_last_good_content_until_the_base_moves_on() {
    let mut test = AgentTest::of_overlays(&[("prod", OVERLAY)], &agent("", ROLLOUT));
    test.push_generator("MODE=slow, OLD=1", "small");
    test.run_for(900);
    test.fail_candidates();
    test.push_generator("MODE=fast, NEW=1", "small");
    test.run_for(10);
    let (good, bad) = (r#"{"MODE":"slow","OLD":"1"}"#, r#"{"MODE":"fast","NEW":"1"}"#);
    assert_eq!(test.settings(), [bad, good]);
    test.run_for(200);
    assert_eq!((test.commits("roll back"), test.settings()), (1, vec![good.to_owned()]), "{}", test.message());
    assert!(test.message().contains("hides data.MODE in ConfigMap settings-"), "{}", test.message());
    assert!(!test.file(OWN).contains("AgentRuntime"), "{}", test.file(OWN));

    test.cluster.lose_everything();
    test.restart();
    test.run_for(60);
    assert_eq!((test.settings(), test.health().0), (vec![good.to_owned()], AgentHealth::Healthy));
    test.cluster.set_pod_script(Box::new(|_, _| PodBehaviour::ReadyAfter(SignedDuration::ZERO)));
    test.push_generator("MODE=fair", "small");
    test.run_for(900);
    assert_eq!((test.settings(), test.file(OWN).as_str()), (vec![r#"{"MODE":"fair"}"#.to_owned()], OVERLAY));
}

#[test]
#[ignore = "needs kustomize"]
fn an_edit_of_a_shared_generator_and_of_two_agents_is_hidden_and_revealed_as_a_whole() {
    let mut test = AgentTest::of_overlays(&[("prod", OVERLAY)], &agent("", ROLLOUT));
    let push = |test: &mut AgentTest, literals: &str, model: &str, names: &str| {
        test.push_generator(literals, model);
        let one = reading("settings", model).replace("extraEnvFrom: [", &format!("extraEnvFrom: [{names}"));
        test.write("base/agent.yaml", &format!("{one}---\n{}", one.replace("name: agent\n", "name: other\n")));
        test.fetch();
        test.run_for(900);
    };
    let models = |test: &AgentTest| {
        let agent = |name| test.live(Kind::AGENT_RUNTIME, name).unwrap();
        ["agent", "other"].map(|name| agent(name).text("/spec/providers/0/providerRef/name").unwrap().to_owned())
    };
    push(&mut test, "MODE=slow", "small", "");
    test.fail_candidates();
    let more = "{secretRef: {name: more}}, ";
    push(&mut test, "MODE=fast", "large", more);
    assert_eq!(
        (test.commits("roll back"), test.commits("let "), models(&test)),
        (2, 0, ["small"; 2].map(String::from))
    );
    assert_eq!(test.settings(), [r#"{"MODE":"slow"}"#]);

    test.cluster.set_pod_script(Box::new(|_, _| PodBehaviour::ReadyAfter(SignedDuration::ZERO)));
    push(&mut test, "MODE=fair", "large", more);
    assert_eq!(
        (models(&test), test.settings()),
        (["large"; 2].map(String::from), vec![r#"{"MODE":"fair"}"#.to_owned()])
    );
    assert!(!test.file(OWN).contains("patches"), "{}", test.file(OWN));
}

#[test]
#[ignore = "needs kustomize"]
fn a_provider_that_the_base_has_lost_comes_back_with_its_prefix() {
    let overlay = format!("{OVERLAY}namePrefix: x-\n");
    let mut test = AgentTest::of_overlays(&[("prod", &overlay)], &agent("", ROLLOUT));
    test.push_generator("A=1", "small");
    test.run_for(900);
    test.fail_candidates();
    test.push_generator("A=1", "large");
    test.run_for(200);
    test.cluster.lose_everything();
    test.restart();
    test.run_for(60);
    assert_eq!(test.names_of(&Kind::PROVIDER, ""), ["x-large", "x-small"], "{}", test.file(OWN));
    let agent = test.live(Kind::AGENT_RUNTIME, "x-agent").unwrap();
    assert_eq!(agent.text("/spec/providers/0/providerRef/name"), Some("x-small"));
}

#[test]
#[ignore = "needs kustomize"]
fn a_failed_build_changes_nothing_and_other_files_are_not_built() {
    let mut test = AgentTest::of_overlays(&[("prod", OVERLAY)], &edited("1.0.0"));
    let builds = |test: &AgentTest| test.main_source().loaded().unwrap().overlay.as_ref().unwrap().builder.kept();
    let (objects, before) = (test.cluster.all_objects().len(), builds(&test));
    test.write("prod/README.md", "not an input");
    test.fetch();
    test.run_for(20);
    assert_eq!(builds(&test), before);
    for broken in ["resources: []\nnamespace: prod", "resources: [../gone]"] {
        test.write(OWN, broken);
        test.fetch();
        test.run_for(60);
        assert!(test.main_source().status().not_applied[0].message.starts_with("prod/kustomization.yaml:1:"));
        assert_eq!(test.cluster.all_objects().len(), objects);
    }
}

#[test]
#[ignore = "needs kustomize"]
fn an_overlay_that_cannot_be_patched_is_reported_and_its_edit_is_reverted() {
    let pinned = |version: &str| {
        format!(
            "{OVERLAY}replacements:\n- sourceValue: {version}\n  \
             targets: [{{select: {{kind: AgentRuntime}}, fieldPaths: [spec.promptPackRef.version]}}]\n"
        )
    };
    let mut test = AgentTest::of_overlays(&[("prod", &pinned("1.0.0"))], &edited("1.0.0"));
    test.write(OWN, &pinned("1.0.9"));
    test.commit_base(&edited("1.0.0"), &["1.0.0", "1.0.9"]);
    test.run_for(5);
    assert!(
        test.message().contains("Serin may be unable to commit its decisions: prod/kustomization.yaml: no edit"),
        "{}",
        test.message()
    );
    test.run_for(200);
    assert_eq!((test.live(Kind::DEPLOYMENT, "agent-canary"), test.health().0), (None, AgentHealth::Healthy));
    assert_eq!(test.in_git(OWN), pinned("1.0.0"));
}

#[test]
#[ignore = "needs kustomize"]
fn the_edits_of_an_overlay_can_be_pull_requests() {
    let mut test = AgentTest::of_overlays(&[("prod", OVERLAY)], &edited("1.0.0"));
    let host = test.use_host(RequestPolicy { when: RequestUse::WhenRefused, merge: Some(MergeMethod::Squash) });
    test.repository.protect(Some(&test.branch));
    for (number, version) in [(1, "1.0.9"), (2, "2.0.0")] {
        test.push_base(&edited(version), &["1.0.0", "1.0.9", "2.0.0"]);
        assert_eq!((host.requests().len(), test.runs().as_str()), (number, "1.0.0"));
        host.approve(number as u64);
        test.run_for(900);
    }
    assert_eq!((test.runs().as_str(), test.file(OWN).as_str()), ("2.0.0", OVERLAY));
}

#[test]
#[ignore = "needs kustomize"]
fn whatever_happens_production_gets_no_bad_version_and_at_last_the_good_one() {
    let manifest = |version: &str| format!("{}    after: {{namespace: staging, soak: 20s}}\n", edited(version));
    let staging = format!("{OVERLAY}namespace: staging\n");
    for seed in 0..std::env::var("SEEDS").map_or(2, |seeds| seeds.parse().unwrap()) {
        let mut test = AgentTest::of_overlays(&[("prod", OVERLAY), ("staging", &staging)], &manifest("1.0.0"));
        let mut versions = vec!["1.0.0".to_owned()];
        for push in 1..=6 {
            let dice = u64::from_str_radix(&short_hash(&[seed, push]), 16).unwrap().to_le_bytes();
            let (is_good, seconds, mishap) =
                if push == 6 { (true, 900, 9) } else { (dice[0] < 128, u32::from(dice[1] / 2), dice[2] % 5) };
            let version = format!("1.{push}.{}", if is_good { 0 } else { 9 });
            versions.push(version.clone());
            test.commit_base(&manifest(&version), &versions.iter().map(String::as_str).collect::<Vec<_>>());
            for _ in 0..seconds {
                test.run_for(1);
                let deployments = ["agent", "agent-canary"].map(|name| test.live(Kind::DEPLOYMENT, name));
                let mut templates = deployments.iter().flatten().filter_map(|it| it.at("/spec/template"));
                assert!(!templates.any(|it| pack_version(it).is_some_and(is_bad)), "seed {seed}, push {push}");
            }
            match mishap {
                0 => test.restart(),
                1 => {
                    test.cluster.lose_everything();
                    test.restart();
                }
                2 => test.write("base/packs.yaml", "["),
                _ => {}
            }
            test.0.fetch();
            test.run_for(10);
        }
        let end = (test.runs(), test.file("staging/kustomization.yaml"));
        assert_eq!(end, ("1.6.0".to_owned(), staging.clone()), "seed {seed}: {}", test.message());
    }
}

#[test]
fn nothing_new_below_a_kustomization_or_a_chart_is_applied_unless_it_is_ignored() {
    for (marker, text, advice) in [
        ("kustomization.yaml", "resources: [agent.yaml]", "--build kustomize"),
        ("Chart.yaml", "name: agents", "--build helm"),
    ] {
        let mut test = AgentTest::alone(STEPS);
        test.run_for(20);
        test.write(&format!("prod/{marker}"), text);
        test.write("prod/templates/new.yaml", &agent_named("new", "", STEPS));
        test.push_candidate("2.0.0", STEPS);
        test.run_for(60);
        assert_eq!((test.promoted().0, test.live(Kind::AGENT_RUNTIME, "new")), (1, None));
        let problems = test.main_source().status().not_applied;
        assert!(problems.len() == 2 && problems.iter().all(|it| it.message.contains(advice)), "{problems:?}");

        test.write("prod/.serinignore", marker);
        test.fetch();
        test.run_for(90);
        assert!(test.live(Kind::AGENT_RUNTIME, "new").is_some());
        assert_eq!(test.main_source().status().not_applied, []);
    }
}

#[test]
#[ignore = "needs kustomize"]
fn the_removal_of_a_patch_that_changes_nothing_is_not_credited_with_the_next_rollout() {
    let mut test = AgentTest::of_overlays(&[("prod", OVERLAY)], &edited("1.0.0"));
    let packs = ["1.0.0", "1.0.9", "2.0.0"];
    test.push_base(&edited("1.0.9"), &packs);
    test.push_base(&edited("1.0.0"), &packs);
    assert_eq!(test.commits("let "), 1);
    test.push_base(&edited("2.0.0"), &packs);
    let history = test.controller.status.cache.history(&AgentKey::new("prod", "agent")).unwrap();
    assert_eq!(history.config_commit, test.repository.tip(&test.branch));
}
