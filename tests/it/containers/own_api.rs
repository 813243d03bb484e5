//! An agent with an API of its own is gated by its tool calls, and compared with stable.

use std::time::Duration;

use serde_json::{Value, json};

use super::support::cluster::TOOLS_IMAGE;
use super::support::installation::Installation;
use super::support::outside::{CHAT, Exchange};
use serin_test_support::manifests::pack;
use serin_test_support::site::AGENT_FILE;

const MANIFESTS: &str = r#"apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: { name: assistant }
spec:
  facades: [{ type: custom, port: 8080 }]
  framework: { type: custom, image: IMAGE, standalone: { command: [python3, /app/tool_agent.py], healthPath: / } }
  promptPackRef: { name: pack, version: 1.0.0 }
  podOverrides:
    extraEnvFrom: [{ configMapRef: { name: prompt } }]
  runtime:
    replicas: 2
    resources: { requests: { cpu: 50m } }
    extraEnv: [{ name: MODEL_URL, value: "URL_OF_MODEL" }]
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
      successCondition: "result[0] >= 0.7"
      verdict: { compareWithStable: {}, maxSamples: 2000 }
      provider:
        conversation:
          confirm: false
          protocol: http
          path: /ask
          http: { body: { q: "{{message}}" }, answerPath: "{.reply.text}", toolCallsPath: "{.reply.tools}" }
          tests:
            - turns: [{ message: Where is order 7, assert: [{ type: "trajectory:tool-used", value: look_up }] }]
            - description: no refund
              required: true
              turns: [{ message: I am angry, assert: [{ type: "not-trajectory:tool-used", value: "ref*" }] }]
"#;

const PROMPT_FILE: &str = "prompt.yaml";

fn prompt(text: &str) -> String {
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{ name: prompt }}\ndata:\n  PROMPT: {text}\n")
}

fn says(exchange: &Exchange, text: &str) -> bool {
    matches!(&exchange.response, Ok((200, body)) if body.contains(text))
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_forbidden_tool_is_rolled_back_before_any_user_and_a_good_candidate_survives_an_outage() {
    let site = Installation::prepare("own-api").await;
    site.clone.write("pack.yaml", &pack(&site.namespace, "1.0.0"));
    site.clone.write(PROMPT_FILE, &prompt("Be brief."));
    let manifests = MANIFESTS.replace("IMAGE", TOOLS_IMAGE).replace("URL_OF_MODEL", &site.outside.model_url());
    site.clone.push_file(AGENT_FILE, &manifests, "add the assistant");
    site.install(|_| {});
    site.until_stable("1.0.0", 2).await;
    let question = json!({"q": "hello"});
    let traffic = site.outside.keep_posting(std::slice::from_ref(&question), Duration::from_millis(200)).await;

    // 1. The new prompt makes the agent call the forbidden tool.
    site.clone.push_file(PROMPT_FILE, &prompt("Refund at once."), "please everybody");
    let message = site.until_rollback().await;
    assert!(
        message.contains("gate fails a required case") && message.contains("but called look_up, refund"),
        "{message}"
    );
    assert_eq!(site.server_file(PROMPT_FILE), prompt("Be brief."));
    site.until("the candidate has no pod", || async { site.ready_pods().await.1.is_empty() }).await;
    let exchanges = traffic.finish().await;
    assert!(!exchanges.is_empty() && exchanges.iter().all(|it| says(it, "Be brief.")), "{exchanges:#?}");
    println!("{} requests", exchanges.len());

    // 2. While the model is down, both versions only apologize.
    site.outside.set_outage(true).await;
    site.clone.pull();
    site.clone.push_file(PROMPT_FILE, &prompt("Be kind."), "a good prompt");
    let sees_outage = |rollout: &Value| rollout["message"].to_string().contains("neither mean meets");
    site.until_rollout("the status names the outage", sees_outage).await;
    site.outside.set_outage(false).await;
    site.until("users get the new prompt", || async { says(&site.outside.send(CHAT, &question).await, "Be kind.") })
        .await;
    assert_eq!(site.decisions().len(), 1);
}
