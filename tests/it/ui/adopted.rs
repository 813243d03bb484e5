//! The page of an adopted Deployment.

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
data: {PROMPT: Give a brief answer, DSN: host=db user=brief port=1 password=hunter2}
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
    assert!(page.contains("PROMPT of settings") && !page.contains("hunter2"), "{page}");
}
