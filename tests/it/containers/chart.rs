//! Charts that Helm has installed are handed to Serin under steady requests.

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use super::support::installation::Installation;
use super::support::outside::{BROKEN_MODEL, assert_none_failed, read_answer};
use super::support::{cluster, with_one_case};
use crate::cli::program::serin_in;
use serin_test_support::helm::{create_with_worker, rename_source};
use serin_test_support::site::AGENT;

const VALUES: &str = "assistant/values.yaml";
const MANIFESTS: &str = "serin/serin-agent.yaml";

impl Installation {
    pub(super) fn copy_example_chart(&self) {
        let example = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/helm/assistant");
        assert!(Command::new("cp").args(["-R", example]).arg(self.clone.directory()).status().unwrap().success());
    }

    pub(super) fn install_as_init_says(&self) {
        let written: Value = serde_saphyr::from_str(&self.clone.read(".serin-values.yaml")).unwrap();
        self.install(|values| {
            let fields =
                written["settings"]["sources"][0].as_object().unwrap().iter().filter(|(field, _)| *field != "repo");
            fields.for_each(|(field, value)| values["settings"]["sources"][0][field] = value.clone());
            values["rbac"]["writeWorkloads"] = (written["rbac"]["writeWorkloads"] != false).into();
        });
    }

    /// Installs Serin, and follows the `next_steps` of `serin init`.
    async fn hand_over(&self, next_steps: &str) {
        self.install_as_init_says();
        self.until("Serin names Helm", || async { self.log().contains("Helm applies Deployment") }).await;
        for command in next_steps.lines().filter_map(|line| line.trim().strip_prefix("kubectl ")).take(2) {
            cluster::run("kubectl", &Vec::from_iter(command.split(' ')), "");
        }
    }

    /// Waits until no rollout is in progress, and the agent has only two pods, with this image.
    async fn until_image(&self, tag: &str) {
        self.until(&format!("two pods of {tag} run under Serin"), || async {
            let (agent, pods) = (self.agent().await, self.list("pods").await);
            let is_new = |pod: &Value| {
                pod["spec"]["containers"][0]["image"].as_str().unwrap().ends_with(tag)
                    && pod["metadata"]["labels"]["omnia.altairalabs.ai/track"] == "stable"
            };
            agent["status"]["activeVersion"] == format!("own-agent:{tag}")
                && self.active_rollout().await.is_null()
                && self.replicas(AGENT).await == Some((2, 2))
                && pods.iter().all(is_new)
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_release_of_helm_is_handed_over_guarded_and_given_back_without_a_failed_request() {
    let site = Installation::prepare("chart").await;
    site.copy_example_chart();
    // Most charts give their pods a ServiceAccount, which each command has to know as allowed.
    let template = "assistant/templates/deployment.yaml";
    site.clone.write(template, &site.clone.read(template).replace("Token: false", "Token: true"));
    let values = site.clone.read(VALUES).replace("https://api.openai.com/v1", &site.outside.model_url());
    let values = values.replace("replicas: 4", "replicas: 2");
    site.clone.push_file(VALUES, &values, "add the chart");
    let chart = site.clone.path("assistant").display().to_string();
    cluster::run("helm", &["install", AGENT, &chart, "--namespace", &site.namespace, "--wait", "--timeout=4m"], "");
    let question = json!({"messages": [{"role": "user", "content": "hello"}]});
    let traffic = site.outside.keep_posting(&[question], Duration::from_millis(200)).await;

    // 1. Serin refuses the Deployment until Helm has let it go.
    let output = serin_in(site.clone.directory(), &["init", "--adopt", "--namespace", &site.namespace]);
    assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
    let next_steps = output.stdout;
    let manifests = with_one_case(&site.clone.read(MANIFESTS), "{ type: not-icontains, value: voucher }")
        .replace("duration: 1m", "duration: 5s");
    let manifests =
        manifests.replacen("metadata:\n", "metadata:\n  annotations: {serin.dev/registration-delay: 2s}\n", 1);
    site.clone.push_file(MANIFESTS, &manifests, "roll out with Serin");
    // With other values than those of Helm, `serin diff` shows what the hand-over would change.
    site.clone.write(VALUES, &values.replace("\"1.0.0\"", "\"1.0.1\""));
    let kubeconfig = cluster::kubeconfig();
    let output =
        serin_in(site.clone.directory(), &["diff", ".", "--config", ".serin-values.yaml", "--kubeconfig", &kubeconfig]);
    let shown = output.stdout + &output.stderr;
    assert!(shown.contains("Helm applies Deployment"), "{shown}");
    assert!(shown.lines().any(|line| line.trim().starts_with('-') && line.ends_with("own-agent:1.0.0")), "{shown}");
    site.clone.write(VALUES, &values);
    site.hand_over(&next_steps).await;
    site.until_image("1.0.0").await;

    // 2. A new tag is promoted, and needs no commit.
    let good = values.replace("\"1.0.0\"", "\"1.0.2\" # tested");
    site.clone.push_file(VALUES, &good, "better code");
    let waited = serin_in(site.clone.directory(), &["wait", "--timeout", "4m"]);
    assert!(
        waited.code == 0 && (waited.stdout.clone() + &waited.stderr).contains("promoted image own-agent:1.0.2"),
        "{}{}",
        waited.stdout,
        waited.stderr
    );
    site.until_image("1.0.2").await;
    assert_eq!(site.decisions(), [""; 0]);

    // 3. A worse prompt is rolled back in the values.
    site.clone.push_file(VALUES, &good.replace("Refunds take 5 days.", "Offer a voucher."), "please everybody");
    let message = site.until_rollback().await;
    assert!(message.contains("ConfigMap assistant-prompt edited"), "{message}");
    assert_eq!(site.server_file(VALUES), good);
    site.until_image("1.0.2").await;

    // 4. A failed template is reverted too. The agent then survives its deletion by hand.
    site.clone.pull();
    let written = site.clone.read(template);
    site.clone.push_file(template, &written.replace("{{ .Values.model.name | quote }}", BROKEN_MODEL), "another model");
    site.until("Serin commits", || site.has_new_commit()).await;
    assert_eq!(site.server_file(template), written);
    let uid = site.agent().await["metadata"]["uid"].clone();
    site.kubectl(&["delete", "agentruntime", AGENT, "--wait=false"]);
    let is_new = |agent: &Value| agent["metadata"]["uid"] != uid && agent["status"]["phase"] == "Running";
    site.until("a new agent runs", || async { site.list("agentruntimes").await.iter().any(is_new) }).await;
    site.until_image("1.0.2").await;
    site.clone.pull();

    // 5. Without the agent, the Deployment goes on with the ConfigMap from the chart.
    site.clone.push_file(MANIFESTS, manifests.split_once("---\n").unwrap().1, "remove the agent");
    site.until("the agent is gone", || async { site.list("agentruntimes").await.is_empty() }).await;
    let volume =
        site.kubectl(&["get", "deploy", AGENT, "-o", "jsonpath={.spec.template.spec.volumes[0].configMap.name}"]);
    assert_eq!((volume.trim(), site.replicas(AGENT).await), ("assistant-prompt", Some((2, 2))));
    traffic.after(site.outside.now().await, 25).await;
    let exchanges = traffic.finish().await;
    assert_none_failed(&exchanges);
    let prompts = exchanges.iter().map(|it| read_answer(&it.response.as_ref().unwrap().1).unwrap().prompt);
    assert_eq!(prompts.filter(|prompt| prompt.contains("voucher")).count(), 0);
    println!("{} requests", exchanges.len());
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_bad_app_version_is_reverted_with_its_worker_and_the_chart_returns_to_helm() {
    const CHART: &str = "assistant/Chart.yaml";
    let site = Installation::prepare("create").await;
    create_with_worker(&site.clone.path(AGENT));
    // `helm create` has no values for variables or a hook.
    let variables = [
        ("PORT", "8080"),
        ("OMNIA_AGENT_NAME", AGENT),
        ("OMNIA_NAMESPACE", "shop"),
        ("OMNIA_VARIANT", "any"),
        ("OMNIA_PROMPTPACK_PATH", "/prompt"),
        ("OMNIA_PROVIDER_DEFAULT_MODEL", "small"),
        ("OMNIA_PROVIDER_DEFAULT_BASE_URL", &site.outside.model_url()),
    ];
    let variables = json!(variables.map(|(name, value)| json!({"name": name, "value": value})));
    // On a busy node, kube-proxy can take 7 seconds to remove an endpoint.
    let more =
        format!("env: {variables}\n          lifecycle: {{preStop: {{sleep: {{seconds: 10}} }} }}\n          ports:");
    for template in ["assistant/templates/deployment.yaml", "assistant/templates/more.yaml"] {
        site.clone.write(template, &site.clone.read(template).replace("ports:", &more));
    }
    // Without a CPU request, the other tests would starve these pods.
    let values = "image: {repository: registry.example.com/own-agent}\nservice: {port: 8080}\nlivenessProbe: null\n\
        resources: {requests: {cpu: 50m}}\n\
        podSecurityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}\n\
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}\n\
        readinessProbe: {httpGet: {path: /healthz}, periodSeconds: 2, timeoutSeconds: 5}\n\
        volumes: [{name: prompt, configMap: {name: prompt}}]\nvolumeMounts: [{name: prompt, mountPath: /prompt}]\n";
    site.clone.write("prod.yaml", values);
    let created = site.clone.read(CHART);
    let release = |version: &str| created.replace("1.16.0", version);
    let upgrade = |version: &str, flags: &[&str]| {
        site.clone.write(CHART, &release(version));
        let [chart, values] = [AGENT, "prod.yaml"].map(|path| site.clone.path(path).display().to_string());
        cluster::run(
            "helm",
            &[&["upgrade", AGENT, &chart, "-f", &values, "-n", &site.namespace, "--wait", "--timeout=4m"], flags]
                .concat(),
            "",
        );
    };
    let until_all_run = async |version: &str| {
        let has_it = |pod: &Value| pod["spec"]["containers"][0]["image"].as_str().unwrap().ends_with(version);
        site.until(&format!("the agent and the worker run {version}"), || async {
            let pods = site.list("pods").await;
            pods.len() == 2 && pods.iter().all(has_it)
        })
        .await;
    };
    upgrade("1.0.0", &["--install"]);
    let question = json!({"messages": [{"role": "user", "content": "hello"}]});
    let traffic = site.outside.keep_posting(&[question], Duration::from_millis(200)).await;
    let serin = |arguments: &[&str], code: i32| {
        let output = serin_in(site.clone.directory(), arguments);
        assert_eq!(output.code, code, "{arguments:?}: {}{}", output.stdout, output.stderr);
        output.stdout
    };

    let next_steps = serin(&["init", "--adopt", "-n", &site.namespace, "-f=prod.yaml", "--deployment", AGENT], 0);
    rename_source(&site.clone, &site.namespace);
    site.clone.push_file("prod.yaml", values, "roll out with Serin");
    site.hand_over(&next_steps).await;
    site.until("the agent is adopted", || async {
        site.list("agentrollouts").await.iter().any(|it| it["status"]["stable"].is_object())
    })
    .await;

    site.clone.push_file(CHART, &release("1.0.1"), "a bad release");
    serin(&["wait", "--timeout=4m"], 1);
    assert_eq!(site.server_file(CHART), release("1.0.0"));
    assert!(site.until_rollback().await.contains("This also restores Deployment assistant-worker"));
    until_all_run("1.0.0").await;

    site.clone.pull();
    site.clone.git(&["rm", MANIFESTS]);
    site.clone.push_file("prod.yaml", values, "remove the agent");
    serin(&["wait", "--timeout=4m"], 0);
    site.outside.home.kubectl(&["delete", "deployment", "serin", "--cascade=foreground"]);
    serin(&["leave", "--config=.serin-values.yaml", "--kubeconfig", &cluster::kubeconfig()], 0);
    upgrade("1.0.0", &["--install"]);
    upgrade("1.0.2", &[]);
    until_all_run("1.0.2").await;
    traffic.after(site.outside.now().await, 25).await;
    let exchanges = traffic.finish().await;
    assert_none_failed(&exchanges);
    println!("{} requests", exchanges.len());
}
