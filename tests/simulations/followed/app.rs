//! An app with a worker, for the tests of the release check and of the mode in place.

use parking_lot::Mutex;

use super::tools::{APPLICATION, applied_by};
use super::*;
use serin_api::workload::followed_deployment;
use serin_git::host::simulated::SimulatedHost;
use serin_git::host::{MergeMethod, RequestPolicy, RequestUse};

pub(super) const APP: &str = "app/app.yaml";
/// A file outside of `revertPaths`, whose text the tool appends to the tag of the agent.
pub(super) const SHARED: &str = "shared/suffix.txt";
pub(super) const TESTS: &str = "prod/smoke.yaml";
pub(super) const CHECK: &str = "steps: [{analysis: {templateName: smoke}}]";

/// Each case passes unless an image, the prompt or the vendor has its word.
pub(super) fn tests_for(words: &[&str]) -> String {
    let case = |word| {
        format!("{{description: {word}, turns: [{{message: {word}, assert: [{{type: contains, value: hello}}]}}]}}")
    };
    let cases = Vec::from_iter(words.iter().map(case)).join(", ");
    template(&format!("protocol: openai, confirm: true, tests: [{cases}]")).replace("initialDelay: 20s, ", "")
}

pub(super) fn in_place(kind: &str, rollout: &str) -> String {
    let follow = format!("kind: {kind}, name: agent, follow: {{inPlace: true, revertPaths: [app]}}");
    referring(rollout).replace("kind: Deployment, name: agent", &follow).replace("20s", "5m")
}

pub(super) fn with_canaries() -> String {
    following("replicas: 1", STEPS).replace("20s", "5m")
}

pub(super) struct AppTest {
    pub(super) test: AgentTest,
    pub(super) host: Arc<SimulatedHost>,
    /// With `down`, no message gets an answer.
    pub(super) vendor: Arc<Mutex<&'static str>>,
    messages: Arc<AtomicUsize>,
}

impl AppTest {
    pub(super) fn in_place(kind: &str) -> Self {
        Self::new(kind, 1, &in_place(kind, CHECK))
    }

    pub(super) fn followed() -> Self {
        Self::new("Deployment", 0, &with_canaries())
    }

    fn new(kind: &str, replicas: u32, agent: &str) -> Self {
        let mut test = empty(|source| source.rules.revert_paths = vec![TreePath::new("app")]);
        let host = test.use_host(RequestPolicy { when: RequestUse::WhenRefused, merge: Some(MergeMethod::Squash) });
        let api =
            deployment("bot:1.0").replace("Deployment", kind).replace("replicas: 4", &format!("replicas: {replicas}"));
        let worker = deployment("bot:1.0").replace("name: agent", "name: worker").replace("app: bot", "app: worker");
        test.write(APP, &format!("{api}---\n{}---\n{SERVICE}{}", worker.replace("by hand", "worker"), prompt("brief")));
        test.write(TESTS, &tests_for(&["rude", "vague", "slow"]));
        let mut app = Self { test, host, vendor: Arc::default(), messages: Arc::default() };
        app.script_answers();
        app.deploy(0);
        app.test.push_files(&[(AGENT, agent.to_owned())]);
        app.test.run_for(30);
        app.test.assert_status(AgentHealth::Healthy, "");
        assert_eq!(app.take_messages(), 3);
        app
    }

    fn script_answers(&self) {
        let cluster = Arc::clone(&self.test.cluster);
        let vendor = Arc::clone(&self.vendor);
        let messages = Arc::clone(&self.messages);
        self.test.metrics.set_answers(Arc::new(move |side, message| {
            messages.fetch_add(1, Ordering::Relaxed);
            let of_serin =
                key(Kind::DEPLOYMENT, if side == AgentSide::Stable { "agent-stable" } else { "agent-canary" });
            let own = cluster.workload_in_place(&AgentKey::new("prod", "agent")).unwrap_or(of_serin);
            let mut words = vendor.lock().to_string();
            for workload in [own, key(Kind::DEPLOYMENT, "worker")].iter().filter_map(|key| cluster.live(key)) {
                words += workload.text("/spec/template/spec/containers/0/image").unwrap();
            }
            words += cluster.live(&key(Kind::CONFIG_MAP, "prompt")).unwrap().text("/data/PROMPT").unwrap();
            if words.contains("down") || words.contains(&format!("no-{message}")) {
                return String::new();
            }
            if words.contains(message) { "go away" } else { "hello" }.to_owned()
        }));
    }

    pub(super) fn take_messages(&self) -> usize {
        self.messages.swap(0, Ordering::Relaxed)
    }

    /// Applies what git has, as plain Helm does: without naming a commit.
    pub(super) fn deploy(&mut self, seconds: i64) {
        self.apply();
        self.test.run_for(seconds);
    }

    pub(super) fn apply(&self) {
        self.apply_manifests(&self.rendered(&self.tip()));
    }

    pub(super) fn apply_manifests(&self, manifests: &str) {
        for document in manifests.split("---\n") {
            let mut object = Object::from_value(serde_saphyr::from_str(document).unwrap()).unwrap();
            object.merge(
                &json!({"metadata": {"namespace": "prod", "annotations": {"meta.helm.sh/release-name": "bot"}}}),
            );
            self.test.cluster.apply_as("helm", &object).unwrap();
        }
    }

    pub(super) fn rendered(&self, commit: &CommitSha) -> String {
        let files = self.test.repository.files(commit);
        let read = |file| files.get(&TreePath::new(file)).map_or("", |text| str::from_utf8(text).unwrap());
        read(APP).replace(" # by hand", &format!("{} # by hand", read(SHARED)))
    }

    /// From now on, an Application with automated sync applies the app.
    pub(super) fn use_argo_cd(&mut self) {
        let spec = json!({"source": {"targetRevision": "main"}, "syncPolicy": {"automated": {}}});
        self.test.tool_reports(APPLICATION, &json!({"spec": spec}));
        self.patch(&json!({"metadata": applied_by(APPLICATION)}), 0);
        self.commit("README.md", "Argo CD");
        self.sync(60);
    }

    /// Argo CD deploys the last commit.
    pub(super) fn sync(&mut self, seconds: i64) {
        self.report_sync();
        self.deploy(seconds);
    }

    pub(super) fn report_sync(&self) {
        let tip = self.tip();
        let sync = json!({"status": "Synced", "revision": tip, "comparedTo": {"source": {"targetRevision": "main"}}});
        let operation = json!({"phase": "Succeeded", "syncResult": {"revision": tip}});
        self.test.tool_reports(
            APPLICATION,
            &json!({"status": {"sync": sync, "operationState": operation, "conditions": null}}),
        );
    }

    pub(super) fn commit(&mut self, file: &str, text: &str) -> CommitSha {
        self.test.write(file, text);
        self.test.fetch();
        self.tip()
    }

    pub(super) fn release(&mut self, old: &str, new: &str, seconds: i64) -> CommitSha {
        assert!(self.test.in_git(APP).contains(old), "{}", self.test.in_git(APP));
        self.test.write(APP, &self.test.in_git(APP).replace(old, new));
        let commit = self.tip();
        self.test.fetch();
        self.deploy(seconds);
        commit
    }

    /// Ends a hold for review, as `serin resume` does, and lets the rollout finish.
    pub(super) fn approve(&mut self) {
        self.test.resume(&AgentKey::new("prod", "agent")).unwrap();
        self.test.fetch();
        self.test.run_for(400);
    }

    /// Deploys and names a commit that changes no pod.
    pub(super) fn deploy_other_file(&mut self) -> CommitSha {
        self.test.write("app/secret.yaml", "key: new\n");
        self.test.fetch();
        let commit = self.tip();
        self.report(&commit, 20);
        commit
    }

    /// Names the deployed commit, as a pipeline does.
    pub(super) fn report(&mut self, commit: &CommitSha, seconds: i64) {
        self.patch(&json!({"metadata": {"annotations": {REVISION_ANNOTATION: commit}}}), seconds);
    }

    /// As a rollback outside git does.
    pub(super) fn restore_prompt(&self) {
        let restore = |live: &mut Object| live.set(&["data", "PROMPT"], "brief");
        self.test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), restore).unwrap();
    }

    pub(super) fn tip(&self) -> CommitSha {
        self.test.repository.tip(&self.test.branch).unwrap()
    }

    pub(super) fn patch(&mut self, patch: &Value, seconds: i64) {
        let workload = followed_deployment(&self.test.live_agent().unwrap()).unwrap();
        self.test.cluster.edit("kubectl", &workload, |live| live.merge(patch)).unwrap();
        self.test.run_for(seconds);
    }

    pub(super) fn restart(&mut self, seconds: i64) {
        let annotations = json!({RESTARTED_AT_ANNOTATION: self.test.clock.now().to_string()});
        self.patch(&json!({"spec": {"template": {"metadata": {"annotations": annotations}}}}), seconds);
    }

    #[track_caller]
    pub(super) fn assert(&self, health: AgentHealth, released: &str, words: &str) {
        self.test.assert_status(health, words);
        let condition = self.test.condition("Released").unwrap();
        assert_eq!(condition["status"], released, "{condition}");
    }
}
