//! The page of an adopted Deployment.

use serde_json::json;

use super::shop::Shop;
use super::until_page;

const APP: &str = "\
apiVersion: apps/v1
kind: Deployment
metadata: {name: chat, namespace: shop}
spec:
  replicas: 2
  selector: {matchLabels: {app: chat}}
  template:
    metadata: {labels: {app: chat}}
    spec:
      automountServiceAccountToken: false
      containers: [{name: chat, image: 'chat:1', envFrom: [{configMapRef: {name: settings}}]}]
---
{apiVersion: v1, kind: Service, metadata: {name: chat, namespace: shop}, spec: {selector: {app: chat}, ports: [{port: 80}]}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: shop}
data: {PROMPT: Give a brief answer, MODEL: brief-1, DSN: host=db user=brief port=1 password=hunter2}
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: {name: chat, namespace: shop}
spec:
  workloadRef: {kind: Deployment, name: chat}
  rollout: {preset: safe, steps: [{setWeight: 50}, {pause: {}}]}
";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_page_shows_the_edit_of_a_prompt_and_no_other_value_of_its_config_map() {
    let shop = Shop::open("").await;
    shop.clone.push_file("chat.yaml", APP, "add the chat");
    until_page(shop.port, "/api/agents/shop/chat", "\"proven\"").await;
    shop.clone.push_file("chat.yaml", &APP.replace("brief", "kind"), "be kind");
    let page = until_page(shop.port, "/agents/shop/chat", "<ins>kind").await;
    assert!(page.contains("PROMPT of settings") && page.contains("<ins>kind-1") && !page.contains("hunter2"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn without_a_status_branch_the_controller_shows_the_failed_cases() {
    let shop = Shop::open_with("", &json!({"statusBranch": {"enabled": false}})).await;
    let app = APP.replace("{setWeight: 50}, {pause: {}}", "{setWeight: 0}, {analysis: {templateName: chat}}");
    let smoke = "\
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: {name: chat, namespace: shop}
spec:
  metrics:
    - {name: smoke, interval: 1s, count: 1, successCondition: 'result[0] >= 1', provider: {conversation: {protocol: openai,
       tests: [{turns: [{message: Hi}, {message: And then, assert: [{type: contains, value: 5 days}]}]}]}}}
";
    let app = app + smoke;
    shop.clone.push_file("chat.yaml", &app, "add the chat");
    until_page(shop.port, "/api/agents/shop/chat", "\"proven\"").await;
    shop.clone.push_file("chat.yaml", &app.replace("brief", "kind"), "be kind");
    until_page(shop.port, "/agents/shop/chat/rollouts", "Rolled back").await;
    let page = until_page(shop.port, "/agents/shop/chat", "your money right away").await;
    assert!(page.contains("Turn 2") && page.contains("be kind"), "{page}");
}
