//! With the preset, the content of packs, Providers, ToolRegistries and ConfigMaps is part of a
//! version.

use super::*;
use serin_api::names::{COPY_LABEL, PROVIDERS_ANNOTATION};
use serin_cluster::simulated::PodBehaviour;
use serin_git::host::{MergeMethod, RequestPolicy, RequestUse};
use serin_manifest::Recipe;

pub(super) const PROMPT: &str = "prod/prompt.yaml";
pub(super) const MODEL: &str = "prod/model.yaml";
pub(super) const SETTINGS: &str = "prod/settings.yaml";
pub(super) const TOOLS: &str = "prod/tools.yaml";

pub(super) const OLD: &str = "Be brief. small-1 level=1 http://tools/1";

pub(super) fn prompt(text: &str) -> String {
    format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: content-1-0-0, namespace: prod}}\ndata:\n  \
         # Reviewed by legal.\n  prompt.md: |\n    {text}\n  tone.md: Friendly.\n"
    )
}

pub(super) fn model(name: &str) -> String {
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: Provider\nmetadata: {{name: small, namespace: prod}}\n\
         spec:\n  type: mock\n  model: {name} # the cheap one\n"
    )
}

pub(super) fn settings(level: &str) -> String {
    format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: settings\n  namespace: prod\ndata: {{LEVEL: '{level}'}}\n"
    )
}

pub(super) fn tools(version: u32) -> String {
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: ToolRegistry\nmetadata: {{name: tools, namespace: prod}}\n\
         spec:\n  handlers:\n  - name: find\n    type: http\n    httpConfig: {{endpoint: 'http://tools/{version}'}}\n    \
         tool: {{name: find, description: Finds., inputSchema: {{type: object}}}}\n"
    )
}

/// An agent that reads all four objects.
pub(super) fn reader(name: &str, preset: &str) -> String {
    agent_named(name, "", "[{setWeight: 50}, {pause: {duration: 5m}}, {setWeight: 100}]")
        + &format!("    preset: {preset}\n")
        + "  framework: {type: custom, image: 'bot:1'}\n  providers: [{name: default, providerRef: {name: small}}]\n  \
           toolRegistryRef: {name: tools}\n  podOverrides: {extraEnvFrom: [{configMapRef: {name: settings}}]}\n"
}

impl AgentTest {
    /// Agents with these names and presets run the [`OLD`] content.
    pub(super) fn reading(agents: &[(&str, &str)]) -> Self {
        let mut test = Self::alone(STEPS);
        let agents = agents.iter().map(|(name, preset)| (format!("prod/{name}.yaml"), reader(name, preset)));
        let objects =
            [(PROMPT, prompt("Be brief.")), (MODEL, model("small-1")), (SETTINGS, settings("1")), (TOOLS, tools(1))];
        let files: Vec<_> = agents.chain(objects.map(|(path, text)| (path.to_owned(), text))).collect();
        test.push_files(&files.iter().map(|(path, text)| (path.as_str(), text.clone())).collect::<Vec<_>>());
        test
    }

    /// Pushes one commit, and lets a rollout reach its pause.
    pub(super) fn push_files(&mut self, files: &[(&str, String)]) {
        self.commit(files.iter().map(|(path, text)| (TreePath::new(*path), Some(text.clone().into_bytes()))).collect());
        self.fetch();
        self.run_for(60);
    }

    /// What a pod of this Deployment reads if it starts now.
    pub(super) fn read_by(&self, deployment: &str) -> String {
        let template = self.live(Kind::DEPLOYMENT, deployment).expect(deployment).spec()["template"].clone();
        let config_map = |name: &Value| self.live(Kind::CONFIG_MAP, name.as_str().unwrap()).unwrap();
        let volumes = template["spec"]["volumes"].as_array().unwrap();
        let mounted =
            |name: &str| volumes.iter().find(|it| it["name"] == name).map(|it| config_map(&it["configMap"]["name"]));
        let references = match mounted("canary-override") {
            Some(config) => config.text("/data/override.json").unwrap().to_owned(),
            None => template["metadata"]["annotations"][PROVIDERS_ANNOTATION].as_str().unwrap().to_owned(),
        };
        let reference = serde_json::from_str::<Value>(&references).unwrap()["providerRefs"][0]["providerRef"].clone();
        let namespace = reference["namespace"].as_str().unwrap_or("prod");
        let provider =
            self.cluster.live(&ObjectKey::new(Kind::PROVIDER, namespace, reference["name"].as_str().unwrap()));
        let variables = config_map(&template["spec"]["containers"][1]["envFrom"][0]["configMapRef"]["name"]);
        let tools = mounted("tools-config").unwrap().text("/data/tools.yaml").unwrap().to_owned();
        format!(
            "{} {} level={} {}",
            mounted("promptpack-config").unwrap().text("/data/prompt.md").unwrap().trim(),
            provider.unwrap().text("/spec/model").unwrap(),
            variables.text("/data/LEVEL").unwrap(),
            &tools[tools.find("http://tools/").unwrap()..][..14],
        )
    }

    pub(super) fn copies(&self) -> Vec<ObjectKey> {
        self.cluster.all_objects().iter().filter(|it| it.label(COPY_LABEL).is_some()).map(|it| it.key()).collect()
    }

    pub(super) fn in_git(&self, path: &str) -> String {
        String::from_utf8(self.files()[&TreePath::new(path)].to_vec()).unwrap()
    }

    fn last_result(&self) -> String {
        let recorded = self.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
        recorded.text("/status/summary/lastResult").unwrap_or_default().to_owned()
    }

    /// The titles of the candidates in the commits of rollbacks.
    fn rolled_back(&self) -> Vec<String> {
        let commits = self.repository.log(&self.branch).into_iter().filter(|it| it.message.starts_with("roll back"));
        let title = |line: &str| line.strip_prefix("Rollout-Candidate: ").map(str::to_owned);
        commits.filter_map(|commit| commit.message.lines().find_map(title)).collect()
    }

    fn rollouts(&self) -> i64 {
        self.live(Kind::AGENT_ROLLOUT, "agent").unwrap().integer("/status/startedRollouts").unwrap()
    }

    fn template_revisions(&self) -> u64 {
        self.cluster
            .pods()
            .iter()
            .filter(|pod| pod.deployment.name == "agent")
            .map(|pod| pod.template_revision)
            .max()
            .unwrap()
    }

    pub(super) fn start_all_pods(&self) {
        self.cluster.set_pod_script(Box::new(|_, _| PodBehaviour::ReadyAfter(SignedDuration::ZERO)));
    }

    fn revert_tip(&mut self) {
        self.repository.person("A Person").revert(&self.branch, &self.repository.tip(&self.branch).unwrap()).unwrap();
        self.fetch();
    }
}

fn one_agent() -> AgentTest {
    AgentTest::reading(&[("agent", "safe")])
}

/// Each kind of edit, with its title and with what the candidate reads.
fn edits() -> [(&'static str, String, &'static str, String); 4] {
    [
        (PROMPT, prompt("Be kind."), "prompt.md edited", OLD.replace("brief", "kind")),
        (MODEL, model("small-2"), "model small-2 (was small-1)", OLD.replace("small-1", "small-2")),
        (SETTINGS, settings("hunter2"), "ConfigMap settings edited", OLD.replace("level=1", "level=hunter2")),
        (TOOLS, tools(2), "ToolRegistry tools edited", OLD.replace("tools/1", "tools/2")),
    ]
}

#[test]
fn an_edit_of_any_content_reaches_stable_only_with_its_promotion() {
    for (path, text, title, new) in edits() {
        let mut test = one_agent();
        let revision = test.template_revisions();
        test.push_files(&[(path, text)]);
        test.restart();
        test.run_for(120);
        assert_eq!([test.read_by("agent"), test.read_by("agent-canary")], [OLD, &new]);
        assert_eq!((test.template_revisions(), test.copies().len()), (revision, 5));
        let status: AgentStatus = read_document(test.published("prod/agent/status.yaml").as_bytes()).unwrap();
        assert_eq!(status.config_commit, test.repository.tip(&test.branch));

        test.run_for(300);
        assert_eq!((test.read_by("agent"), test.last_result()), (new, format!("{title} promoted")));
        assert_eq!((test.copies().len(), test.health().0), (5, AgentHealth::Healthy), "one is of the previous version");
        let status_branch = test.repository.log(&BranchName::new(STATUS_BRANCH));
        let files = status_branch.iter().flat_map(|commit| test.repository.files(&commit.sha).into_values());
        assert!(files.map(|text| String::from_utf8_lossy(&text).into_owned()).all(|text| !text.contains("hunter2")));

        test.revert_tip();
        test.run_for(30);
        assert_eq!((test.read_by("agent").as_str(), test.rollouts()), (OLD, 1));
    }
}

#[test]
fn one_commit_is_one_rollout_and_one_commit_reverts_it() {
    let mut test = one_agent();
    let before = test.files();
    test.fail_candidates();
    let image = (AGENT, reader("agent", "safe").replace("bot:1", "bot:2"));
    test.push_files(&[image, (PROMPT, prompt("Be kind.")), (MODEL, model("small-2"))]);
    test.run_for(700);
    let title = "image bot:2 (was 1) with prompt.md edited and model small-2 (was small-1)";
    assert_eq!(test.rolled_back(), [title], "{}", test.message());
    assert_eq!((test.files(), test.rollouts()), (before, 1));
    assert_eq!((test.read_by("agent").as_str(), test.copies().len()), (OLD, 4));

    test.start_all_pods();
    test.revert_tip();
    test.run_for(400);
    assert_eq!(test.last_result(), format!("{title} promoted"));
}

#[test]
fn each_kind_of_content_is_reverted_also_by_a_pull_request() {
    for (is_protected, (path, text, title, _)) in
        [false, true].into_iter().flat_map(|it| edits().map(|edit| (it, edit)))
    {
        let mut test = one_agent();
        let before = test.files();
        let host = test.use_host(RequestPolicy { when: RequestUse::WhenRefused, merge: Some(MergeMethod::Squash) });
        test.repository.protect(is_protected.then_some(&test.branch));
        test.fail_candidates();
        test.push_files(&[(path, text)]);
        test.run_for(700);
        host.requests().iter().for_each(|it| host.approve(it.request.number));
        test.run_for(200);
        assert_eq!(test.files(), before, "{title}: {}", test.message());
        assert_eq!((host.requests().len(), test.health().0), (is_protected.into(), AgentHealth::Healthy));
    }
}

#[test]
fn a_failed_edit_that_returns_between_two_fetches_is_tried_again() {
    let mut test = one_agent();
    test.fail_candidates();
    test.repository.protect(Some(&test.branch));
    test.push_files(&[(MODEL, model("small-2"))]);
    test.run_for(700);
    test.start_all_pods();
    test.write(MODEL, &model("small-1"));
    test.push_files(&[(MODEL, model("small-2"))]);
    test.run_for(400);
    assert_eq!(test.last_result(), "model small-2 (was small-1) promoted");
}

#[test]
fn stable_keeps_its_content_if_the_cluster_or_a_copy_is_lost() {
    let mut test = one_agent();
    test.remove(&[MODEL]);
    let moved = edits().map(|(path, text, ..)| (if path == MODEL { "prod/moved.yaml" } else { path }, text));
    test.push_files(&moved);
    let new = test.read_by("agent-canary");
    test.cluster.lose_everything();
    test.restart();
    test.run_for(120);
    assert_eq!([test.read_by("agent"), test.read_by("agent-canary")], [OLD, &new]);

    for copy in test.copies() {
        match copy.kind == Kind::PROVIDER {
            true => drop(test.cluster.edit("kubectl", &copy, |it| it.set(&["spec", "model"], "other")).unwrap()),
            false => test.cluster.delete_by_hand("kubectl", &copy),
        }
    }
    test.run_for(10);
    assert_eq!([test.read_by("agent"), test.read_by("agent-canary")], [OLD, &new]);
}

#[test]
fn a_typo_in_a_file_with_content_neither_ends_a_rollout_nor_reaches_stable() {
    for typo in
        ["spec: [".to_owned(), model("small-3").replace("kind: Provider", "kind: Provider\nstatus: 1\nmetadata: 1")]
    {
        let mut test = one_agent();
        test.push_files(&[(MODEL, model("small-2"))]);
        test.push_files(&[(MODEL, typo)]);
        assert_eq!(
            [test.read_by("agent"), test.read_by("agent-canary")],
            [OLD.into(), OLD.replace("small-1", "small-2")]
        );
        assert_eq!(
            (test.rollouts(), test.condition("Synced").unwrap()["reason"].as_str()),
            (1, Some("ManifestRefused"))
        );
    }
}

#[test]
fn an_object_with_on_edit_apply_reaches_both_versions_at_once() {
    let mut test = one_agent();
    let switch =
        |level| settings(level).replace("metadata:\n", "metadata:\n  annotations: {serin.dev/on-edit: apply}\n");
    test.push_files(&[(SETTINGS, switch("2"))]);
    assert_eq!((test.read_by("agent"), test.rollouts()), (OLD.replace("level=1", "level=2"), 0));
    test.push_files(&[(PROMPT, prompt("Be kind."))]);
    test.push_files(&[(SETTINGS, switch("3"))]);
    assert!(test.read_by("agent").contains("level=3") && test.read_by("agent-canary").contains("level=3"));
    assert_eq!(test.rollouts(), 1);
}

#[test]
fn the_preset_costs_one_rolling_update_and_leaves_nothing_behind() {
    let mut test = AgentTest::reading(&[("agent", "none")]);
    let revision = test.template_revisions();
    assert_eq!(test.copies(), []);
    test.push_files(&[(AGENT, reader("agent", "safe"))]);
    assert_eq!((test.template_revisions(), test.rollouts(), test.copies().len()), (revision + 1, 0, 4));
    test.push_files(&[(AGENT, reader("agent", "none"))]);
    assert_eq!((test.read_by("agent").as_str(), test.rollouts(), test.copies().len()), (OLD, 0, 0));

    test.push_files(&[(AGENT, reader("agent", "safe"))]);
    test.remove(&[AGENT]);
    test.restart();
    test.run_for(200);
    assert_eq!(test.copies(), []);
}

#[test]
fn the_status_says_that_an_edit_on_trial_reaches_all_pods_without_the_preset() {
    let mut test = one_agent();
    test.push_files(&[(PROMPT, prompt("Be kind."))]);
    test.push_files(&[(AGENT, reader("agent", "none"))]);
    assert_eq!(test.read_by("agent"), OLD.replace("brief", "kind"));
    let message = test.health().1;
    assert!(message.contains("all pods get what git has now, without steps"), "{message}");
}

#[test]
fn a_refused_edit_of_a_prompt_is_rolled_out_when_the_agent_gets_the_preset() {
    let mut test = AgentTest::reading(&[("agent", "none")]);
    test.push_files(&[(PROMPT, prompt("Be kind."))]);
    assert_eq!(test.condition("Synced").unwrap()["reason"], "PromptPackEdited");
    test.fail_candidates();
    test.push_files(&[(AGENT, reader("agent", "safe"))]);
    assert_eq!([test.read_by("agent"), test.read_by("agent-canary")], [OLD.into(), OLD.replace("brief", "kind")]);
    test.run_for(700);
    assert_eq!(test.in_git(PROMPT), prompt("Be brief."));
}

#[test]
fn content_that_the_cluster_refuses_reaches_no_pod() {
    let mut test = one_agent();
    let original = ObjectKey::new(Kind::PROVIDER, "prod", "small");
    test.cluster.set_admission(Box::new(move |object| match object.text("/spec/model") {
        Some("huge") if object.is_named_by(&original) => Err("too expensive".to_owned()),
        _ => Ok(()),
    }));
    test.push_files(&[(MODEL, model("huge"))]);
    assert_eq!((test.read_by("agent").as_str(), test.rollouts(), test.copies().len()), (OLD, 0, 4));
    assert!(test.condition("Synced").unwrap()["message"].as_str().unwrap().contains("too expensive"));
}

#[test]
fn an_edit_that_makes_a_pack_invalid_gets_no_pod() {
    let mut test = one_agent();
    let pack = |field: &str| {
        let json = json!({
            "id": "pack", "name": "Pack", "version": "1.0.0", "template_engine": {"version": "v1", "syntax": "{{variable}}"},
            "prompts": {"default": {"id": "default", "name": "Default", "version": "1.0.0", field: "Be brief."}},
        });
        (PROMPT, format!("{}  pack.json: '{json}'\n", prompt("Be brief.")))
    };
    test.push_files(&[
        pack("system_template"),
        (AGENT, reader("agent", "safe").replace("type: custom", "type: promptkit")),
    ]);
    test.run_for(400);
    test.push_files(&[pack("sistem_template")]);
    assert!(test.live(Kind::DEPLOYMENT, "agent-canary").is_none());
    assert!(test.message().contains("invalid pack in ConfigMap prod/content-1-0-0:"), "{}", test.message());
}

#[test]
fn a_candidate_is_promoted_with_the_content_that_was_tried() {
    let mut test = one_agent();
    let with_candidate = reader("agent", "safe")
        .replace("  rollout:\n", "  rollout:\n    candidate: {promptPackRef: {name: pack, version: 2.0.0}}\n");
    let second = |text| prompt(text).replace("1-0-0", "2-0-0");
    test.push_files(&[(AGENT, with_candidate), ("prod/second.yaml", second("Be kind."))]);
    test.push_files(&[("prod/second.yaml", second("Be fair."))]);
    assert_eq!([test.read_by("agent"), test.read_by("agent-canary")], [OLD.into(), OLD.replace("brief", "fair")]);
    test.run_for(400);
    assert_eq!((test.promoted(), test.rollouts()), ((1, "2.0.0".to_owned()), 2));
    assert_eq!((test.read_by("agent"), test.copies().len()), (OLD.replace("brief", "fair"), 5));
}

#[test]
fn a_provider_in_another_namespace_is_copied_beside_its_secret() {
    let mut test = one_agent();
    let elsewhere = |name| ("prod/elsewhere.yaml", model(name).replace("namespace: prod", "namespace: models"));
    let manifest = reader("agent", "safe").replace("{name: small}", "{name: small, namespace: models}");
    test.push_files(&[(AGENT, manifest), elsewhere("small-1")]);
    test.run_for(400);
    test.push_files(&[elsewhere("small-2")]);
    assert_eq!([test.read_by("agent"), test.read_by("agent-canary")], [OLD.into(), OLD.replace("small-1", "small-2")]);
    assert_eq!(test.copies().iter().filter(|copy| copy.namespace == "models").count(), 2);
}

#[test]
fn an_agent_that_is_not_in_git_gets_the_fields_of_the_preset() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(30);
    let spec = json!({
        "facades": [{"type": "websocket"}], "promptPackRef": {"name": "pack", "version": "1.0.0"},
        "rollout": {"preset": "safe", "candidate": {"promptPackRef": {"name": "pack", "version": "2.0.0"}}},
    });
    let mut agent = Object::bare(&ObjectKey::new(Kind::AGENT_RUNTIME, "prod", "by-hand"));
    agent.set(&["spec"], spec);
    test.cluster.create("kubectl", &agent).unwrap();
    test.run_for(400);
    let live = test.live(Kind::AGENT_RUNTIME, "by-hand").unwrap();
    assert_eq!(
        (live.text("/spec/promptPackRef/version"), &live.spec()["rollout"]),
        (Some("2.0.0"), &json!({"preset": "safe"}))
    );
}

/// An overlay whose prompt and settings come from generators in `directory`.
fn generated(directory: &str, options: &str) -> AgentTest {
    let mut source = SourceOptions::unrestricted("main", "prod");
    source.rules.build = Some(Recipe::Kustomize);
    source.status = Some((BranchName::new(STATUS_BRANCH), SignedDuration::from_secs(1)));
    let mut test = AgentTest(Simulation::new("2026-01-01T00:00:00Z".parse().unwrap(), vec![source]));
    let kustomization = format!(
        "resources: [all.yaml]\nconfigurations: [references.yaml]\nnamespace: prod\n{options}configMapGenerator:\n\
         - {{name: content-1-0-0, namespace: prod, files: [prompt.md]}}\n\
         - name: settings\n  namespace: prod\n  literals:\n  - LEVEL=1 # the default\n"
    );
    let files = [
        ("kustomization.yaml", kustomization),
        ("references.yaml", include_str!("../../examples/kustomize/base/references.yaml").to_owned()),
        ("all.yaml", [reader("agent", "safe"), pack("prod", "1.0.0"), model("small-1"), tools(1)].join("---\n")),
        ("prompt.md", "Be brief.\n".to_owned()),
    ];
    test.write("prod/kustomization.yaml", "resources: [../base]\n");
    let paths = files.each_ref().map(|(name, _)| format!("{directory}/{name}"));
    test.push_files(&paths.iter().map(String::as_str).zip(files.map(|(_, text)| text)).collect::<Vec<_>>());
    assert_eq!(test.read_by("agent"), OLD);
    test
}

impl AgentTest {
    fn edit_generated(&mut self, directory: &str, word: &str) {
        let [kustomization, all, prompt] =
            ["kustomization.yaml", "all.yaml", "prompt.md"].map(|it| format!("{directory}/{it}"));
        let level = self.in_git(&kustomization).replace("LEVEL=1", "LEVEL=2");
        let model = self.in_git(&all).replace("small-1", "small-2");
        self.push_files(&[(&kustomization, level), (&all, model), (&prompt, format!("Be {word}.\n"))]);
    }
}

#[test]
#[ignore = "needs kustomize"]
fn the_files_and_literals_of_a_generator_are_reverted_in_place() {
    for options in ["", "generatorOptions: {disableNameSuffixHash: true}\n"] {
        let mut test = generated("prod", options);
        let before = test.files();
        test.fail_candidates();
        test.edit_generated("prod", "kind");
        test.cluster.lose_everything();
        test.restart();
        test.run_for(120);
        assert_eq!(
            [test.read_by("agent"), test.read_by("agent-canary")],
            [OLD, "Be kind. small-2 level=2 http://tools/1"]
        );
        test.run_for(700);
        let title = "prompt.md edited with model small-2 (was small-1) and ConfigMap settings edited";
        assert_eq!(test.rolled_back(), [title], "{}", test.message());
        assert_eq!((test.files(), test.health().0), (before, AgentHealth::Healthy));

        test.start_all_pods();
        test.revert_tip();
        test.run_for(400);
        assert_eq!((test.last_result(), test.health().0), (format!("{title} promoted"), AgentHealth::Healthy));
        assert_eq!(test.names_of(&Kind::CONFIG_MAP, "content-").len(), 3, "the original and two copies");
    }
}

#[test]
#[ignore = "needs kustomize"]
fn content_of_a_base_is_hidden_until_the_base_moves_on() {
    let mut test = generated("base", "");
    test.fail_candidates();
    test.edit_generated("base", "kind");
    test.run_for(700);
    assert_eq!((test.commits("roll back"), test.in_git("base/prompt.md").as_str()), (1, "Be kind.\n"));
    assert_eq!((test.read_by("agent").as_str(), test.condition("Synced")), (OLD, None));

    test.start_all_pods();
    test.push_files(&[("base/prompt.md", "Be fair.\n".to_owned())]);
    test.run_for(400);
    assert!(test.read_by("agent").starts_with("Be fair."), "{}", test.message());
}
