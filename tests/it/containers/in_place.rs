//! Serin tests the releases of a chart whose pods Helm runs.

use std::time::Duration;

use serde_json::json;

use super::support::installation::Installation;
use super::support::outside::assert_none_failed;
use super::support::{cluster, with_one_case};
use crate::cli::program::serin_in;
use serin_test_support::site::AGENT;

const VALUES: &str = "assistant/values.yaml";
const WORKLOAD: &str = "assistant/templates/deployment.yaml";

/// The example chart with one replica.
struct HelmApp(Installation);

impl HelmApp {
    async fn install(name: &str, kind: &str) -> Self {
        let app = Self(Installation::prepare(name).await);
        app.0.copy_example_chart();
        app.edit(WORKLOAD, "kind: Deployment", &format!("kind: {kind}"));
        app.edit(VALUES, "replicas: 4", "replicas: 1");
        app.release("https://api.openai.com/v1", &app.0.outside.model_url());
        app.0.kubectl(&["rollout", "status", kind, AGENT]);
        app
    }

    fn agent_file(&self) -> String {
        format!("serin/{}/{AGENT}.yaml", self.0.namespace)
    }

    fn edit(&self, path: &str, old: &str, new: &str) {
        let text = self.0.clone.read(path);
        assert!(text.contains(old), "{text}");
        self.0.clone.push_file(path, &text.replace(old, new), new);
    }

    fn release(&self, old: &str, new: &str) {
        self.edit(VALUES, old, new);
        self.upgrade();
    }

    fn upgrade(&self) {
        let chart = self.0.clone.path(AGENT).display().to_string();
        cluster::run("helm", &["upgrade", "-i", AGENT, &chart, "-n", &self.0.namespace], "");
    }

    #[track_caller]
    fn serin(&self, command: &str, code: i32, words: &str) {
        let command =
            command.replace("CLUSTER", &format!("-n {} --kubeconfig {}", self.0.namespace, cluster::kubeconfig()));
        let output = serin_in(self.0.clone.directory(), &Vec::from_iter(command.split(' ')));
        let text = output.stdout + &output.stderr;
        assert!(output.code == code && text.contains(words), "{command}: {}: {text}", output.code);
    }

    #[track_caller]
    fn verdict(&self, code: i32, words: &str) {
        self.serin("wait assistant --in-cluster --timeout=5m CLUSTER", code, words);
    }
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_stateful_set_gets_verdicts_without_a_push_or_a_permission_to_write_it() {
    let app = HelmApp::install("in-place", "StatefulSet").await;
    let site = &app.0;
    app.serin("init --follow CLUSTER", 3, "--in-place");
    app.serin("init --follow --in-place --yes CLUSTER", 0, "users get each release first");
    assert!(site.clone.read(".serin-values.yaml").contains("writeWorkloads: false"));
    let manifests = with_one_case(&site.clone.read(&app.agent_file()), "{ type: not-icontains, value: voucher }");
    site.clone.push_file(&app.agent_file(), &manifests, "forbid vouchers");
    site.install_as_init_says();
    app.verdict(0, "users get image own-agent:1.0.0");

    // 1. A worse prompt is rejected, and stays in git.
    app.release("Refunds take 5 days.", "Offer a voucher.");
    app.verdict(1, "is broken");
    app.serin("wait --timeout=4m", 1, "git revert");
    app.serin("status assistant CLUSTER", 0, "keeps the rejected release until you deploy a revert");
    assert!(!site.has_new_commit().await);

    // 2. A pod that has never started blocks the revert.
    app.release("1.0.0", "9.9.9");
    site.until("the pod has the missing image", || async { site.agent().await.to_string().contains("cannot pull") })
        .await;
    app.edit(VALUES, "9.9.9", "1.0.0");
    app.release("Offer a voucher.", "Refunds take 5 days.");
    let revision = format!("serin.dev/revision={}", site.clone.git(&["rev-parse", "HEAD"]).trim());
    site.kubectl(&["annotate", "statefulset", AGENT, &revision]);
    // That pod could still recover, so the command names it, and waits until the deadline.
    let advice = "does not replace its unready pod assistant-0";
    site.until("the pod blocks", || async { site.agent().await.to_string().contains(advice) }).await;
    app.serin("wait assistant --in-cluster --timeout=2s CLUSTER", 6, advice);
    site.kubectl(&["delete", "pod", "assistant-0"]);
    app.serin("wait assistant --in-cluster --commit=HEAD --timeout=5m CLUSTER", 0, "users get");

    // 3. A commit that changes no pod gets no verdict before Serin has fetched and tested it.
    site.clone.write(VALUES, &(site.clone.read(VALUES) + "# A comment.\n"));
    site.clone.git(&["commit", "--all", "--message=Add a comment"]);
    let revision = format!("serin.dev/revision={}", site.clone.git(&["rev-parse", "HEAD"]).trim());
    site.kubectl(&["annotate", "--overwrite", "statefulset", AGENT, &revision]);
    app.serin("wait assistant --in-cluster --commit=HEAD --timeout=3s CLUSTER", 6, "waiting for Serin to find");
    site.clone.push_file("notes.txt", "later", "Add notes");
    app.serin("wait assistant --in-cluster --commit=HEAD~ --timeout=4m CLUSTER", 0, "users get");
}

#[tokio::test]
#[ignore = "needs a node"]
async fn an_app_moves_to_tests_in_place_and_back_without_a_failed_request() {
    let app = HelmApp::install("switch", "Deployment").await;
    let site = &app.0;
    let file = app.agent_file();
    let question = json!({"messages": [{"role": "user", "content": "hello"}]});
    let traffic = site.outside.keep_posting(&[question], Duration::from_millis(200)).await;
    app.serin("init --follow --in-place CLUSTER", 0, "");
    let in_place = site.clone.read(&file);
    site.clone.git(&["clean", "-fd"]);
    app.serin("init --follow CLUSTER", 0, "");
    let with_canaries = site.clone.read(&file);
    site.clone.push_file(&file, &in_place, "test in place");
    site.install_as_init_says();
    app.verdict(0, "users get");

    site.clone.push_file(&file, &with_canaries, "use canaries");
    app.serin("wait --timeout=4m", 0, "not guarded");
    app.release("replicas: 1", "replicas: 0");
    site.until("only stable runs", || async { site.list("pods").await.len() == 1 }).await;

    site.clone.push_file(&file, &in_place, "test in place again");
    site.until("stable serves on", || async { site.agent().await.to_string().contains("keep serving") }).await;
    app.release("replicas: 0", "replicas: 1");
    app.verdict(0, "users get");
    site.until("only the chart's pod is left", || async { site.list("pods").await.len() == 1 }).await;
    assert_none_failed(&traffic.finish().await);
}
