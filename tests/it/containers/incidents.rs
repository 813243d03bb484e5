//! The commands of the runbook, under steady requests.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use super::rollback::{agent, assert_traffic_first, pause_bad_candidate, traffic_to_both};
use super::support::cluster;
use super::support::installation::Installation;
use super::support::outside::{Traffic, assert_none_failed, read_answer};
use crate::cli::program::{in_clone, serin_in};
use serin_test_support::site::AGENT;

const VALUES: &str = "assistant/values.yaml";
const TEMPLATE: &str = "assistant/templates/deployment.yaml";

impl Installation {
    /// Runs one block of commands of a section, and returns its output.
    fn follow_runbook(&self, heading: &str, block: usize) -> String {
        let section = include_str!("../../../docs/guides/runbook.md").split_once(&format!("## {heading}")).unwrap().1;
        let script = section.split("```sh\n").nth(block + 1).unwrap().split("```").next().unwrap();
        let script = script
            .replace("-n serin", &format!("-n {}", self.outside.home.namespace))
            .replace("--all-namespaces", "-n $NS");
        let programs = Path::new(env!("CARGO_BIN_EXE_serin")).parent().unwrap().display();
        let mut command = Command::new("timeout");
        in_clone(command.args(["300", "bash", "-ec", &format!("exec 2>&1\n{script}")]), self.clone.directory());
        command
            .env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap()))
            .env("KUBECONFIG", cluster::kubeconfig());
        let output = command
            .env("NS", &self.namespace)
            .env("AGENT", AGENT)
            // These agents do not follow a Deployment, so "Other setups" applies.
            .env("STABLE", AGENT)
            .env("KUBECACHEDIR", self.clone.path(".git/kube"))
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success(), "{script}{text}");
        text
    }

    /// The example chart with one replica, which needs the Secret `key`. `steps` follow the tests.
    async fn with_one_replica(name: &str, steps: &str) -> Self {
        let site = Self::prepare(name).await;
        site.copy_example_chart();
        site.kubectl(&["create", "secret", "generic", "key"]);
        let values = site.clone.read(VALUES).replace("https://api.openai.com/v1", &site.outside.model_url());
        site.clone.write(VALUES, &values.replace("replicas: 4", "replicas: 1"));
        site.clone.write(
            TEMPLATE,
            &site.clone.read(TEMPLATE).replacen("  env:", "  envFrom: [{secretRef: {name: key} }]\n          env:", 1),
        );
        assert_eq!(serin_in(site.clone.directory(), &["init", "--adopt", "-n", &site.namespace]).code, 0);
        let path = "serin/serin-agent.yaml";
        let agent = site.clone.read(path).replace("- setWeight: 100", &format!("{steps}\n      - setWeight: 100"));
        site.clone.push_file(
            path,
            &agent.replacen("metadata:\n", "metadata:\n  annotations: {serin.dev/registration-delay: 2s}\n", 1),
            "an agent",
        );
        site.install_as_init_says();
        site.until_result();
        site
    }

    fn until_result(&self) {
        let output = serin_in(self.clone.directory(), &["wait", "--timeout=4m"]);
        assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
    }

    async fn steady_chats(&self) -> Traffic<'_> {
        let question = json!({"messages": [{"role": "user", "content": "hello"}]});
        self.outside.keep_posting(&[question], Duration::from_millis(200)).await
    }
}

#[tokio::test]
#[ignore = "needs a node"]
async fn an_emergency_abort_takes_the_traffic_while_git_hangs() {
    let site = Installation::prepare("emergency").await;
    pause_bad_candidate(&site, &agent(), 4).await;
    let traffic = traffic_to_both(&site).await;
    site.outside.signal_git("STOP");
    let mut plain = Command::new("timeout");
    in_clone(plain.args(["14", env!("CARGO_BIN_EXE_serin"), "abort", AGENT, "--yes"]), site.clone.directory());
    assert!(String::from_utf8_lossy(&plain.output().unwrap().stderr).contains("serin abort assistant --in-cluster"));

    site.follow_runbook("A candidate is harming users", 1);
    assert_traffic_first(&site, traffic, site.outside.now().await).await;
    site.outside.home.kubectl(&["delete", "pods", "-l=app.kubernetes.io/name=serin"]);
    site.outside.signal_git("CONT");
    assert!(site.until_rollback().await.contains("aborted in the cluster"));

    // The old annotation does not stop the next rollout, which has to end before an uninstall.
    site.command("retry");
    site.until_step(1).await;
    let refusal =
        cluster::try_run("helm", &["uninstall", "serin", "-n", &site.outside.home.namespace], "").unwrap_err();
    assert!(refusal.contains("end-all-rollouts-first"), "{refusal}");
    assert!(
        site.outside
            .home
            .kubectl(&["logs", "job/serin-end-all-rollouts-first"])
            .contains("A candidate would keep serving")
    );
    assert!(site.follow_runbook("You want to uninstall", 0).contains("Stepping"));
    assert!(site.follow_runbook("A candidate is harming users", 0).contains("aborted rollout"));
    assert!(site.follow_runbook("You want to uninstall", 1).contains("No resources found"));
    site.outside.home.kubectl(&["wait", "pods", "-l=app.kubernetes.io/name=serin", "--for=delete", "--timeout=2m"]);
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_candidate_that_is_removed_while_serin_is_down_is_reverted_and_does_not_return() {
    let site = Installation::prepare("down").await;
    pause_bad_candidate(&site, &agent(), 4).await;
    let home = &site.outside.home;
    home.kubectl(&["scale", "deployment/serin", "--replicas=0"]);
    home.kubectl(&["wait", "pods", "-l=app.kubernetes.io/name=serin", "--for=delete", "--timeout=2m"]);
    assert!(site.follow_runbook("Serin is not running", 0).contains("assistant-canary"));
    site.follow_runbook("Serin is not running", 1);
    assert!(site.follow_runbook("Serin is not running", 2).contains("0/0"));

    let kubeconfig = format!("--kubeconfig={}", Path::new(&cluster::kubeconfig()).display());
    let run = |command: &[&str]| {
        serin_in(site.clone.directory(), &[command, &[AGENT, "-n", &site.namespace, &kubeconfig]].concat())
    };
    for (command, until_then) in [
        (&["abort", "--in-cluster"][..], "the abort moves no traffic"),
        (&["suspend"], "the suspension is not confirmed"),
    ] {
        let (output, warning) = (run(command), format!("warning: no reaction yet; until Serin reacts, {until_then}"));
        assert!(output.code == 4 && output.stderr.contains(&warning), "{}", output.stderr);
    }
    assert_eq!(run(&["unsuspend", "--yes"]).code, 0);

    site.until("the candidate's pods are gone", || async { site.list("pods").await.len() == 4 }).await;
    let traffic = site.steady_requests().await;
    home.kubectl(&["scale", "deployment/serin", "--replicas=1"]);
    assert!(site.until_rollback().await.contains("aborted in the cluster"));
    site.until_stable("1.0.0", 4).await;
    assert_none_failed(&traffic.finish().await);
}

#[tokio::test]
#[ignore = "needs a node"]
async fn rollout_undo_of_a_prompt_sticks_while_the_agent_is_suspended() {
    let site = Installation::with_one_replica("suspend", "").await;
    let bad = site.clone.push_file(
        VALUES,
        &site.clone.read(VALUES).replace("Refunds take 5 days.", "Offer a voucher."),
        "a bad prompt",
    );
    site.until_result();
    let traffic = site.steady_chats().await;
    site.kubectl(&["scale", "deploy", AGENT, "--replicas=2"]);
    site.until("the status names the change", || async {
        site.agent().await["status"].to_string().contains("spec.replicas changed from 1 to 2 by kubectl")
    })
    .await;

    site.outside.signal_git("STOP");
    site.follow_runbook("A promoted version is bad", 1);
    site.until("the bad pod is gone", || async { site.list("pods").await.len() == 1 }).await;
    let (undone_at, pod) = (site.outside.now().await, site.list("pods").await[0]["metadata"]["uid"].take());
    let shown = site.follow_runbook("An agent is suspended", 0);
    assert!(shown.contains("configMap.name changed by kubectl"), "{shown}");
    assert!(shown.contains("deploys the bad version again"), "{shown}");

    site.outside.signal_git("CONT");
    site.push_revert(&bad);
    site.until("git has the same version", || async {
        site.follow_runbook("An agent is suspended", 0).contains("no manual change")
    })
    .await;
    site.until("serin wait names the suspension", || async {
        let output = serin_in(site.clone.directory(), &["wait", "--timeout=5s"]);
        output.code == 6 && (output.stdout + &output.stderr).contains("suspended (bad release)")
    })
    .await;
    site.follow_runbook("An agent is suspended", 1);
    site.until_result();
    assert_eq!(Value::from_iter(site.list("pods").await.iter().map(|it| it["metadata"]["uid"].clone())), json!([pod]));
    let exchanges = traffic.finish().await;
    assert_none_failed(&exchanges);
    let mut later = exchanges.iter().filter(|it| it.sent > undone_at);
    assert!(later.all(|it| !read_answer(&it.response.as_ref().unwrap().1).unwrap().prompt.contains("voucher")));
}

#[tokio::test]
#[ignore = "needs a node"]
async fn the_only_pod_of_a_hotfix_serves_until_it_is_promoted() {
    let site = Installation::with_one_replica("hotfix", "- setWeight: 25\n      - pause: {duration: 1h}").await;
    let traffic = site.steady_chats().await;
    site.kubectl(&["delete", "secret/key"]);
    site.kubectl(&["delete", "pods", "--all"]);
    let broken_at = site.outside.now().await;
    site.clone.push_file(
        TEMPLATE,
        &site.clone.read(TEMPLATE).replace("{name: key}", "{name: key, optional: true}"),
        "the fix",
    );
    // A request from the outage can succeed late, so only the time of an answer shows its end.
    site.until("the fix answers", || async { traffic.after(broken_at, 1).await.iter().any(|it| it.is_ok()) }).await;
    let fixed_at = site.outside.now().await;
    site.until_step(3).await;
    site.follow_runbook("Stable is broken", 0);
    assert!(site.follow_runbook("Stable is broken", 1).contains("promoted"));
    let exchanges = traffic.finish().await;
    assert_none_failed(exchanges.iter().filter(|it| it.sent > fixed_at));
}
