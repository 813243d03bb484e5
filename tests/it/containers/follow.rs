//! Helm keeps deploying a chart that Serin follows, under steady requests.

use std::time::Duration;

use serde_json::{Value, json};

use super::support::installation::Installation;
use super::support::outside::{assert_none_failed, read_answer};
use super::support::{cluster, with_one_case};
use crate::cli::program::serin_in;
use serin_test_support::site::AGENT;

const VALUES: &str = "assistant/values.yaml";

/// What Serin could not deploy itself: a dependency, a hook and a Secret.
const EXTRAS: [(&str, &str); 4] = [
    ("assistant/charts/cache/Chart.yaml", "{apiVersion: v2, name: cache, version: 1.0.0}"),
    (
        "assistant/charts/cache/templates/settings.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: cache}\ndata: {size: small}\n",
    ),
    (
        "assistant/templates/key.yaml",
        "apiVersion: v1\nkind: Secret\nmetadata: {name: model-key}\nstringData:\n  api-key: {{ .Values.key }}\n",
    ),
    (
        "assistant/templates/migrate.yaml",
        "apiVersion: batch/v1\nkind: Job\nmetadata:\n  name: migrate\n  \
         annotations: {helm.sh/hook: pre-upgrade, helm.sh/hook-delete-policy: hook-succeeded}\nspec:\n  template:\n    spec:\n      \
         restartPolicy: Never\n      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}\n      \
         containers:\n        - name: migrate\n          image: {{ .Values.image.repository }}:{{ .Values.image.tag }}\n          \
         command: [python3, --version]\n          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}\n",
    ),
];

#[tokio::test]
#[ignore = "needs a node"]
async fn a_release_of_helm_joins_is_guarded_and_leaves_without_a_failed_request() {
    let site = Installation::prepare("follow").await;
    let (namespace, chart) = (site.namespace.as_str(), site.clone.path(AGENT).display().to_string());
    site.copy_example_chart();
    EXTRAS.iter().for_each(|(path, text)| site.clone.write(path, text));
    site.clone.write(
        "assistant/Chart.yaml",
        &(site.clone.read("assistant/Chart.yaml") + "dependencies: [{name: cache, version: 1.0.0}]\n"),
    );
    site.clone.write("assistant/templates/verdict.yaml", include_str!("../../../examples/follow/helm/verdict.yaml"));
    cluster::run(
        "kubectl",
        &["apply", "-n", namespace, "-f-"],
        include_str!("../../../examples/follow/verdict-role.yaml"),
    );
    let helm_test = |is_success: bool, words: &str| {
        let result = cluster::try_run("helm", &["test", AGENT, "-n", namespace, "--timeout=4m"], "");
        let log = site.kubectl(&["logs", "job/assistant-verdict"]);
        assert!(result.is_ok() == is_success && log.contains(words), "{result:?}: {log}");
        site.kubectl(&["delete", "job", "assistant-verdict", "--cascade=foreground"]);
    };
    let upgrade = || {
        cluster::run(
            "helm",
            &["upgrade", "--install", AGENT, &chart, "-n", namespace, "--set=key=secret", "--wait", "--timeout=4m"],
            "",
        )
    };
    let release = |old: &str, new: &str| {
        site.clone.push_file(VALUES, &site.clone.read(VALUES).replace(old, new), new);
        upgrade();
    };
    let serin = |arguments: &[&str], code: i32, words: &str| {
        let output = serin_in(site.clone.directory(), arguments);
        let text = output.stdout + &output.stderr;
        assert!(output.code == code && text.contains(words), "{arguments:?}: {}: {text}", output.code);
    };
    let until_guarded = async |tag: &str| {
        site.until(&format!("one stable pod of {tag} runs"), || async {
            let (pods, agent) = (site.list("pods").await, site.agent().await);
            let is_synced = agent["status"]["conditions"].as_array().unwrap().iter().all(|it| it["type"] != "Synced");
            pods.len() == 1 && is_synced && agent["status"]["activeVersion"] == format!("own-agent:{tag}")
        })
        .await;
    };
    site.clone.write(VALUES, &site.clone.read(VALUES).replace("replicas: 4", "replicas: 1"));
    release("https://api.openai.com/v1", &site.outside.model_url());
    let question = json!({"messages": [{"role": "user", "content": "hello"}]});
    let traffic = site.outside.keep_posting(&[question], Duration::from_millis(200)).await;

    // 1. Join.
    let agent = format!("serin/{namespace}/{AGENT}.yaml");
    serin(
        &["init", "--follow", "-n", namespace, "--kubeconfig", &cluster::kubeconfig()],
        0,
        "Set `replicas` in assistant/values.yaml to 0",
    );
    let manifests = with_one_case(&site.clone.read(&agent), "{ type: not-icontains, value: voucher }")
        .replace("duration: 1m", "duration: 3s");
    site.clone.push_file(&agent, &manifests, "guard the assistant");
    site.install_as_init_says();
    serin(&["wait", "--timeout=4m"], 0, "not guarded");
    release("replicas: 1", "replicas: 0");
    until_guarded("1.0.0").await;

    // 2. A new tag is promoted.
    release("\"1.0.0\"", "\"1.0.2\"");
    helm_test(true, "stable runs image own-agent:1.0.2");
    serin(&["wait", "--timeout=4m"], 0, "promoted image own-agent:1.0.2");
    let good = site.clone.read(VALUES);

    // 3. A worse prompt is reverted, and the next run of the pipeline deploys the revert.
    release("Refunds take 5 days.", "Offer a voucher.");
    helm_test(false, "rolled back");
    serin(&["wait", "--timeout=4m"], 1, "\"Offer a voucher.\" (analysis failed): case");
    assert_eq!(site.server_file(VALUES), good);
    site.clone.pull();
    upgrade();
    until_guarded("1.0.2").await;

    // 4. Serin owns no field of the chart's objects, so a forced apply changes nothing.
    let rendered = cluster::run("helm", &["get", "manifest", AGENT, "-n", namespace], "");
    let specs = || site.kubectl(&["get", "deploy,svc,cm", "-o", "jsonpath={.items[*].spec}{.items[*].data}"]);
    let before = specs();
    for _ in 0..3 {
        let apply = [
            "apply",
            "-n",
            namespace,
            "--server-side",
            "--force-conflicts",
            "--field-manager=helm",
            "--show-managed-fields",
            "-ojson",
            "-f-",
        ];
        let applied: Value = serde_json::from_str(&cluster::run("kubectl", &apply, &rendered)).unwrap();
        assert!(
            applied["items"]
                .as_array()
                .unwrap()
                .iter()
                .all(|it| !it["metadata"]["managedFields"].to_string().contains("serin-"))
        );
    }
    assert_eq!(specs(), before);

    // 5. Leave, in the wrong order.
    site.clone.git(&["rm", &agent]);
    site.clone.push_file(VALUES, &good, "remove the agent\n\nConfirm-Prune: 2");
    site.until("stable serves on", || async {
        site.agent().await["status"].to_string().contains("set its replicas above 0")
    })
    .await;
    assert_eq!(site.list("agentrollouts").await[0]["status"]["startedRollouts"], 2);
    release("replicas: 0", "replicas: 1");
    site.until("only the chart's pod is left", || async {
        site.list("agentruntimes").await.is_empty() && site.list("pods").await.len() == 1
    })
    .await;
    traffic.after(site.outside.now().await, 25).await;
    let exchanges = traffic.finish().await;
    assert_none_failed(&exchanges);
    let prompts = exchanges.iter().map(|it| read_answer(&it.response.as_ref().unwrap().1).unwrap().prompt);
    assert_eq!(prompts.filter(|prompt| prompt.contains("voucher")).count(), 0);
    println!("{} requests", exchanges.len());
}
