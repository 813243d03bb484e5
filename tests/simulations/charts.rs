//! Sources with `build: helm`.

use super::*;
use serin_cluster::simulated::PodBehaviour;
use serin_manifest::{ChartSettings, Recipe};

const VALUES: &str = "prod/chart/values.yaml";
const OVERRIDES: &str = "prod/live.yaml";
const TEMPLATE: &str = "prod/chart/templates/agent.yaml";
const PROMPT: &str = "prod/chart/files/prompt.md";

const DEFAULTS: &str =
    "image:\n  repository: bot\n  tag: \"1.10\" # the last good one\nreplicas: 2\nlevel: good\nteam: a\n";

const SETTINGS: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\ndata:\n  \
    LEVEL: {{ .Values.level | quote }}\n  PROMPT: {{ .Files.Get \"files/prompt.md\" | quote }}\n\
    ---\napiVersion: v1\nkind: Secret\nmetadata: {name: key}\nstringData: {team: {{ .Values.team }}, key: {{ randAlpha 9 }} }\n";

fn manifest(image: &str, replicas: &str) -> String {
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata:\n  name: agent\n  \
         annotations: {{serin.dev/progress-deadline: 20s}}\nspec:\n  facades: [{{type: websocket}}]\n  \
         promptPackRef: {{name: pack, version: 1.0.0}}\n  framework:\n    type: custom\n    image: {image}\n  \
         runtime:\n    replicas: {replicas}\n  podOverrides: {{extraEnvFrom: [{{configMapRef: {{name: settings}}}}]}}\n  \
         rollout:\n    preset: safe\n    steps: [{{setWeight: 50}}, {{pause: {{duration: 30s}}}}]\n"
    )
}

fn rendered_agent() -> String {
    manifest("{{ .Values.image.repository }}:{{ .Values.image.tag }}", "{{ .Values.replicas }}")
}

impl AgentTest {
    /// A chart with a ConfigMap and a Secret, whose agent is in this file. Pods of the image `bad`
    /// fail.
    fn of_chart(file: &str, agent: &str) -> Self {
        let mut options = SourceOptions::unrestricted("main", "prod");
        (options.rules.default_namespace, options.annotates_outcomes) = ("prod".to_owned(), true);
        let (values_files, skip_kinds) = (vec!["live.yaml".to_owned()], vec!["Secret".to_owned()]);
        let chart =
            ChartSettings { values_files, skip_kinds, kube_version: "1.33.0".to_owned(), ..ChartSettings::default() };
        options.rules.build = Some(Recipe::Helm(chart));
        let mut test = Self(Simulation::new("2026-01-01T00:00:00Z".parse().unwrap(), vec![options]));
        test.cluster.set_pod_script(Box::new(|_, template| match template.to_string().contains("bad:") {
            true => PodBehaviour::NeverReady,
            false => PodBehaviour::ReadyAfter(SignedDuration::from_secs(1)),
        }));
        test.push_to_chart(&[
            ("prod/chart/Chart.yaml", "{apiVersion: v2, name: bot, version: 1.0.0}\n"),
            ("prod/chart/templates/settings.yaml", SETTINGS),
            (VALUES, DEFAULTS),
            (OVERRIDES, "# For production.\nreplicas: 4\n"),
            (PROMPT, "Be brief.\n"),
            ("prod/packs.yaml", &pack("prod", "1.0.0")),
            (file, agent),
        ]);
        test
    }

    fn commit_to_chart(&mut self, files: &[(&str, &str)]) {
        self.commit(files.iter().map(|(path, text)| (TreePath::new(*path), Some(text.as_bytes().to_vec()))).collect());
        self.0.fetch();
    }

    /// Pushes, and lets a rollout end.
    fn push_to_chart(&mut self, files: &[(&str, &str)]) {
        self.commit_to_chart(files);
        self.run_for(200);
    }

    fn stable_image(&self) -> String {
        self.live(Kind::AGENT_RUNTIME, "agent").unwrap().text("/spec/framework/image").unwrap().to_owned()
    }
}

#[test]
#[ignore = "needs helm"]
fn a_rollback_restores_only_the_values_that_made_the_failed_version() {
    let mut test = AgentTest::of_chart(TEMPLATE, &rendered_agent());
    assert_eq!((test.stable_image().as_str(), test.live(Kind::SECRET, "key")), ("bot:1.10", None));
    let good = DEFAULTS.replace("1.10", "1.20");
    test.push_to_chart(&[(VALUES, &good)]);
    assert_eq!((test.stable_image().as_str(), test.commits("roll back")), ("bot:1.20", 0));

    // The same commit scales the agent and edits the Secret, and a later one scales it again.
    let (bad, scaled) = (good.replace("1.20", "2.0").replace("team: a", "team: b"), "# For production.\nreplicas: 5\n");
    test.commit_to_chart(&[(VALUES, &bad), (OVERRIDES, &format!("{scaled}image: {{repository: bad}}\n"))]);
    test.run_for(5);
    test.push_to_chart(&[(OVERRIDES, &format!("{}image: {{repository: bad}}\n", scaled.replace('5', "6")))]);
    assert_eq!((test.stable_image().as_str(), test.commits("roll back")), ("bot:1.20", 1), "{}", test.message());
    assert_eq!(
        [test.in_git(VALUES), test.in_git(OVERRIDES)],
        [good.replace("team: a", "team: b"), scaled.replace('5', "6")]
    );
}

#[test]
#[ignore = "needs helm"]
fn one_commit_restores_a_plain_agent_and_the_prompt_that_the_chart_renders() {
    let good = manifest("bot:1 # by hand", "2");
    let mut test = AgentTest::of_chart("prod/agent.yaml", &good);
    let worse = DEFAULTS.replace("level: good", "level: worse");
    test.push_to_chart(&[
        ("prod/agent.yaml", &good.replace("bot:1", "bad:1")),
        (PROMPT, "Be rude.\n"),
        (VALUES, &worse),
    ]);
    assert_eq!(test.commits("roll back"), 1, "{}", test.message());
    assert_eq!([test.in_git(PROMPT), test.in_git(VALUES)], ["Be brief.\n", DEFAULTS]);
    assert!(test.in_git("prod/agent.yaml").contains("image: bot:1 # by hand"));
}

#[test]
#[ignore = "needs helm"]
fn a_rendered_agent_gets_its_template_and_its_labels_back() {
    let shared = rendered_agent()
        .replace("  name: agent\n", "  name: agent\n  labels: {app: {{ .Values.image.repository }} }\n");
    for (agent, file, edit) in [
        (rendered_agent(), TEMPLATE, manifest("bad:1", "{{ .Values.replicas }}")),
        (shared, VALUES, DEFAULTS.replace("bot", "bad")),
    ] {
        let mut test = AgentTest::of_chart(TEMPLATE, &agent);
        let before = test.in_git(file);
        test.push_to_chart(&[(file, &edit)]);
        assert_eq!(
            (test.stable_image().as_str(), test.commits("roll back"), test.in_git(file)),
            ("bot:1.10", 1, before)
        );
    }
}

#[test]
#[ignore = "needs helm"]
fn a_chart_that_cannot_be_rendered_prunes_nothing() {
    let mut test = AgentTest::of_chart(TEMPLATE, &rendered_agent());
    test.push_to_chart(&[(TEMPLATE, "{{ .Values.missing.key }}")]);
    assert_eq!(test.stable_image(), "bot:1.10");
    assert!(test.live(Kind::CONFIG_MAP, "settings").is_some());
}

#[test]
#[ignore = "needs Helm"]
fn hints_for_a_chart_name_neither_pack_publish_nor_serinignore() {
    let mut test = AgentTest::of_chart(AGENT, &agent("", STEPS));
    for text in ["first", "edited"] {
        let content =
            format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: content-1-0-0}}, data: {{a: {text}}}}}\n");
        test.push_to_chart(&[("prod/content.yaml", &content)]);
    }
    assert!(test.message().contains("as a new version, add a PromptPack"), "{}", test.message());
    test.push_to_chart(&[(
        "prod/chart/templates/namespace.yaml",
        "{apiVersion: v1, kind: Namespace, metadata: {name: a}}\n",
    )]);
    let found = format!("{:?}", test.main_source().loaded().unwrap().desired.diagnostics);
    assert!(found.contains("skip") && !found.contains(".serinignore"), "{found}");
}
