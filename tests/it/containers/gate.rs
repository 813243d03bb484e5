//! The analyses that `serin init` writes revert two bad releases, without a written assertion.

use std::time::Duration;

use serde_json::json;

use super::support::installation::Installation;
use super::support::{cluster, prometheus};
use crate::cli::program::serin_in;
use serin_test_support::site::AGENT;

const VALUES: &str = "assistant/values.yaml";

#[tokio::test]
#[ignore = "needs a node"]
async fn a_rude_prompt_and_an_image_that_fails_a_third_of_live_requests_are_reverted() {
    let site = Installation::prepare("gate").await;
    let (namespace, chart, home) = (&site.namespace, site.clone.path(AGENT).display().to_string(), &site.outside.home);
    let edit = |path: &str, old: &str, new: &str| site.clone.write(path, &site.clone.read(path).replace(old, new));
    let upgrade =
        || cluster::run("helm", &["upgrade", "-i", AGENT, &chart, "-n", namespace, "--wait", "--timeout=4m"], "");
    let release = |old: &str, new: &str| {
        site.clone.push_file(VALUES, &site.clone.read(VALUES).replace(old, new), new);
        upgrade();
    };
    let serin = |command: &str, code: i32, words: &str| {
        let output = serin_in(site.clone.directory(), &Vec::from_iter(command.split(' ')));
        let text = output.stdout + &output.stderr;
        assert!(output.code == code && text.contains(words), "{command}: {}: {text}", output.code);
    };
    site.copy_example_chart();
    let scraped = "annotations: { prometheus.io/scrape: 'true', prometheus.io/port: '8000',";
    edit("assistant/templates/deployment.yaml", "annotations: {", scraped);
    edit(VALUES, "replicas: 4", "replicas: 1");
    release("https://api.openai.com/v1", &site.outside.model_url());
    let address = prometheus::start(&site).await;
    site.until("the pod is scraped", || prometheus::returns_data(home, "omnia_agent_requests_total")).await;

    // 1. Generate the gate through forwarded ports, and join.
    let pod = site.list("pods").await[0]["metadata"]["name"].as_str().unwrap().to_owned();
    let forwards = [site.forward(&pod, 8000), site.outside.forward_judge(), home.forward("prometheus", 9090)];
    let [agent, judge, metrics] = forwards.each_ref().map(|it| format!("http://127.0.0.1:{}", it.port));
    let flags = format!("--url={agent} --judge-url={judge}/judge/v1 --judge-model=script --prometheus={metrics}");
    serin(
        &format!("init --follow -n {namespace} --kubeconfig {} {flags}", cluster::kubeconfig()),
        0,
        "sending prompt.md",
    );
    let file = |suffix: &str| format!("serin/{namespace}/{AGENT}{suffix}.yaml");
    edit(&file("-judge"), &judge, site.outside.model_url().trim_end_matches("/v1"));
    edit(&file("-errors"), &metrics, &address);
    site.clone.push_file(
        &file("-errors"),
        &site.clone.read(&file("-errors")).replace("interval: 1m", "interval: 5s"),
        "guard",
    );
    site.install_as_init_says();
    let joined = serin_in(site.clone.directory(), &["wait", "--timeout=4m"]);
    let is_said_once = |line: &str| line.matches("not guarded").count() == 1;
    assert!(joined.code == 0 && joined.stdout.lines().any(is_said_once), "{}{}", joined.stdout, joined.stderr);
    release("replicas: 1", "replicas: 0");
    let good = site.clone.read(VALUES);
    let reverts = async |old: &str, new: &str, why: &str| {
        site.until("only stable runs", || async { site.list("pods").await.len() == 1 }).await;
        release(old, new);
        serin("wait --timeout=6m", 1, why);
        assert_eq!(site.server_file(VALUES), good);
        site.clone.pull();
        upgrade();
    };

    // 2. The judge finds the prompt.
    reverts("Refunds take 5 days.", "Go away.", "its answers are worse than those of stable: lost 20").await;
    let message = site.clone.git(&["log", "-1", "--format=%B"]).replace("\n  ", " ");
    assert!(message.matches("- Lost \"").count() == 3 && !message.contains("It does not help."), "{message}");

    // 3. The image answers all drafted questions, so only live traffic shows its errors.
    let questions = ["hello", "refund", "parcel"].map(|it| json!({"messages": [{"role": "user", "content": it}]}));
    let traffic = site.outside.keep_posting(&questions, Duration::from_millis(200)).await;
    reverts("1.0.0", "1.0.4", "errors is worse than stable").await;
    traffic.finish().await;
}
