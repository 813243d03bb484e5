//! Tests and connection counts reach an agent that refuses the pod network, with the chart's role.

use serde_json::Value;

use super::support::cluster::TOOLS_IMAGE;
use super::support::installation::Installation;
use serin_test_support::manifests::pack;
use serin_test_support::site::AGENT_FILE;

const MANIFESTS: &str = r#"apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: { name: assistant }
spec:
  facades: [{ type: custom, port: 8080 }]
  framework:
    type: custom
    image: IMAGE
    standalone: { command: [python3, /app/local_agent.py], healthPath: /healthz, metricsPath: /metrics }
  promptPackRef: { name: pack, version: 1.0.0 }
  runtime:
    resources: { requests: { cpu: 50m } }
    extraEnv: [{ name: ANSWER, value: TEXT }]
  rollout:
    preset: safe
    steps: [{ setWeight: 0 }, { analysis: { templateName: gate } }, { setWeight: 100 }]
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: { name: gate }
spec:
  metrics:
    - name: gate
      interval: 3s
      count: 1
      successCondition: "result[0] == 1"
      provider:
        conversation: { protocol: openai, tests: [{ turns: [{ message: Hi, assert: [{ type: contains, value: hello }] }] }] }
"#;

#[tokio::test]
#[ignore = "needs a node"]
async fn a_blocked_test_suggests_port_forwarding_and_then_judges_the_candidates() {
    let site = Installation::prepare("port-forward").await;
    let push = |answer: &str| {
        site.clone.push_file(AGENT_FILE, &MANIFESTS.replace("IMAGE", TOOLS_IMAGE).replace("TEXT", answer), answer);
    };
    let install = |forwards: bool| {
        site.install(|values| {
            // Only a promotion with routes counts connections.
            values["settings"]["mesh"] = "always".into();
            values["settings"]["portForward"] = forwards.into();
        });
    };
    let until_message = async |words: &str| {
        site.until_rollout(words, |rollout: &Value| rollout["message"].to_string().contains(words)).await;
    };
    site.clone.write("pack.yaml", &pack(&site.namespace, "1.0.0"));
    push("hello");
    install(false);
    site.until_stable("1.0.0", 1).await;

    // 1. A candidate that closes its connections fails, once Serin reaches stable.
    push("nothing");
    until_message("settings.portForward").await;
    install(true);
    // The kubelet can take a minute to update the settings of a running pod.
    site.outside.home.kubectl(&["rollout", "restart", "deploy/serin"]);
    let message = site.until_rollback().await;
    assert!(message.contains("no answer"), "{message}");

    // 2. A good candidate passes, and its promotion waits for the connection of stable.
    site.clone.pull();
    push("hello again");
    until_message("open connections").await;
    assert_eq!(site.doctor("conversations")[0].0, "ok");
    let (stable, candidate) = site.ready_pods().await;
    for pod in candidate.iter().chain(&stable) {
        site.kubectl(&["exec", pod["metadata"]["name"].as_str().unwrap(), "--", "touch", "/dev/shm/idle"]);
    }
    site.until("the promotion ends", || async { site.active_rollout().await.is_null() }).await;
    assert!(site.list("events").await.iter().all(|event| event["reason"] != "ConnectionsNotCounted"));
}
