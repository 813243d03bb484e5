//! A bad release is noticed five releases later, and one command goes back.

use std::time::Duration;

use serde_json::{Value, json};

use super::support::installation::Installation;
use super::support::outside::{assert_none_failed, read_answer};
use super::support::{cluster, with_one_case};
use crate::cli::program::serin_in;
use serin_test_support::site::AGENT;

const VALUES: &str = "assistant/values.yaml";
const PADDING: &str = "Repeat the whole policy in each answer. ";

#[tokio::test]
#[ignore = "needs a node"]
async fn the_history_shows_the_bad_release_and_a_rollback_needs_no_rollout() {
    let site = Installation::prepare("history").await;
    let namespace = site.namespace.as_str();
    let chart = site.clone.path(AGENT).display().to_string();
    let kubeconfig = format!("--kubeconfig={}", cluster::kubeconfig());
    let name = format!("{namespace}/{AGENT}");
    site.copy_example_chart();
    let deploy = || {
        cluster::run("helm", &["upgrade", "--install", AGENT, &chart, "-n", namespace, "--wait"], "");
        let revision = format!("serin.dev/revision={}", site.clone.head());
        site.kubectl(&["annotate", "deployment", AGENT, "--overwrite", &revision]);
    };
    let release = |old: &str, new: &str| {
        site.clone.push_file(VALUES, &site.clone.read(VALUES).replace(old, new), &format!("{new:.40}"));
        deploy();
    };
    let serin = |arguments: &[&str]| {
        let output = serin_in(site.clone.directory(), &[arguments, &[&kubeconfig]].concat());
        assert_eq!(output.code, 0, "{arguments:?}: {}{}", output.stdout, output.stderr);
        output.stdout
    };
    site.clone.write(VALUES, &site.clone.read(VALUES).replace("replicas: 4", "replicas: 1"));
    release("https://api.openai.com/v1", &site.outside.model_url());
    serin(&["init", "-n", namespace]);
    let agent = format!("serin/{name}.yaml");
    let manifests = with_one_case(&site.clone.read(&agent), "{ type: not-icontains, value: voucher }");
    site.clone.push_file(&agent, &manifests.replace("duration: 1m", "duration: 1s"), "guard the assistant");
    site.install_as_init_says();
    serin(&["wait", "--timeout=4m"]);
    release("replicas: 1", "replicas: 0");
    serin(&["wait", "--timeout=4m"]);
    let good = site.clone.read(VALUES);
    let question = json!({"messages": [{"role": "user", "content": "hello"}]});
    let traffic = site.outside.keep_posting(&[question], Duration::from_millis(200)).await;

    // 1. A person approves the bad release, and five more follow.
    release("Refunds take", &format!("{}Refunds take", PADDING.repeat(8)));
    let held = serin_in(site.clone.directory(), &["wait", "--timeout=4m"]);
    assert!(held.code == 1 && held.stdout.contains("held for review"), "{}{}", held.stdout, held.stderr);
    serin(&["resume", &name, "--yes"]);
    serin(&["wait", "--timeout=4m"]);
    for days in 5..10 {
        release(&format!("{days} days"), &format!("{} days", days + 1));
        serin(&["wait", "--timeout=4m"]);
    }

    // 2. The cluster and git have the same history, in which it stands out.
    let history = serin(&["history", &name]);
    println!("{history}");
    assert_eq!(Vec::from_iter(history.lines().filter(|line| line.contains('*')).map(|line| &line[..1])), ["2"]);
    assert_eq!(serin(&["history", &name, "--from-git"]), history);

    // 3. One command goes back.
    serin(&["rollback", &name, "--to=1", "--yes"]);
    assert_eq!(site.server_file(VALUES), good);
    deploy();
    let deployed_at = site.outside.now().await;
    serin(&["wait", "--timeout=4m"]);
    serin(&["wait", &name, "--in-cluster", "--commit=HEAD", "--timeout=1m"]);
    let releases: Value = serde_json::from_str(&serin(&["history", &name, "-ojson"])).unwrap();
    assert_eq!((&releases[7]["outcome"], &releases[7]["returnsTo"]), (&json!("restored"), &json!(1)));
    assert_eq!(site.list("agentrollouts").await[0]["status"]["startedRollouts"], 6);

    traffic.after(site.outside.now().await, 10).await;
    let exchanges = traffic.finish().await;
    assert_none_failed(&exchanges);
    let is_bad = |body: &str| read_answer(body).unwrap().prompt.contains(PADDING);
    let last_bad = exchanges.iter().rfind(|it| is_bad(&it.response.as_ref().unwrap().1)).unwrap();
    assert!(last_bad.sent < exchanges.last().unwrap().sent);
    println!(
        "{} requests; the last bad answer came {:.1}s after the deployment",
        exchanges.len(),
        last_bad.sent - deployed_at
    );
}
