//! An app that is rendered from its own values, from shared values, and from a chart in another
//! repository.

use super::tools::{APPLICATION, applied_by, of_argo};
use super::*;

pub(super) const SHARED: &str = "shared/values.yaml";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deployer {
    ArgoCd,
    /// It names its commit in the annotation.
    Pipeline,
    Helm,
}

#[derive(Clone)]
pub(super) struct Renderer {
    pub(super) deployer: Deployer,
    /// The revision of the chart's repository.
    pub(super) chart_revision: String,
    /// What that chart appends to the prompt.
    pub(super) chart_words: String,
}

impl Renderer {
    pub(super) fn new(deployer: Deployer) -> Self {
        Self { deployer, chart_revision: "a".repeat(40), chart_words: String::new() }
    }

    /// A guarded app whose first version has passed.
    pub(super) fn install(&self, steps: &str) -> AgentTest {
        let mut test = installed();
        test.write(SHARED, "greeting: Hi\nterse: false\nmotd: none\n");
        test.write("other/Chart.yaml", "name: other\n");
        test.write("other/values.yaml", "size: 1\n");
        if self.deployer == Deployer::ArgoCd {
            let files = ["$git/shared/values.yaml", "$git/app/values.yaml"];
            let sources = json!([{"path": "bot", "helm": {"valueFiles": files}}, {"ref": "git"}]);
            test.tool_reports(
                APPLICATION,
                &json!({"spec": {"sources": sources}, "status": {"sync": {"comparedTo": {"sources": sources}}}}),
            );
            test.patch(Kind::DEPLOYMENT, &json!({"metadata": applied_by(APPLICATION)}));
        }
        self.deploy(&test);
        let mut test = joined(test, "replicas: 2", steps);
        test.run_for(60);
        test
    }

    /// The pods get a checksum of the value `seed`, and never get `motd` or `host`.
    pub(super) fn deploy(&self, test: &AgentTest) {
        test.deploy();
        let shared: Value = serde_saphyr::from_str(&test.in_git(SHARED)).unwrap();
        let own: Value = serde_saphyr::from_str(&test.in_git(VALUES)).unwrap();
        let extend = |live: &mut Object| {
            let greeting = shared["greeting"].as_str().unwrap();
            let tone = if shared["terse"] == true { " rude" } else { "" };
            let text = format!("{greeting} {}{tone}{}", live.text("/data/PROMPT").unwrap(), self.chart_words);
            live.set(&["data", "PROMPT"], text);
        };
        test.cluster.edit("helm", &key(Kind::CONFIG_MAP, "prompt"), extend).unwrap();
        let tip = test.repository.tip(&test.branch).unwrap();
        let mark = |live: &mut Object| {
            let checksum = serin_base::object::short_hash(own["seed"].to_string().as_bytes());
            live.set(&["spec", "template", "metadata", "annotations", "checksum/secret"], checksum);
            if self.deployer == Deployer::Pipeline {
                live.set(&["metadata", "annotations", REVISION_ANNOTATION], tip.as_str());
            }
        };
        test.cluster.edit("helm", &key(Kind::DEPLOYMENT, "agent"), mark).unwrap();
        if self.deployer == Deployer::ArgoCd {
            test.tool_reports(APPLICATION, &json!({"status": of_argo(&[&self.chart_revision, tip.as_str()])}));
        }
    }

    pub(super) fn release(&self, test: &mut AgentTest, seconds: i64) {
        self.deploy(test);
        test.run_for(seconds);
    }
}

impl AgentTest {
    /// Commits an edit of any file.
    pub(super) fn edit_file(&mut self, file: &str, old: &str, new: &str) -> CommitSha {
        assert!(self.in_git(file).contains(old), "{}", self.in_git(file));
        self.add_file(file, &self.in_git(file).replace(old, new))
    }

    pub(super) fn add_file(&mut self, file: &str, text: &str) -> CommitSha {
        self.write(file, text);
        self.fetch();
        self.repository.tip(&self.branch).unwrap()
    }
}
