//! A daemon with its web page, on a simulated cluster and a real git server. Its agents are in
//! different states, and each text that people or servers write ends with the same `mark`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use jiff::SignedDuration;
use serde_json::{Value, json};
use serin_base::ids::MetricValue;
use serin_cluster::simulated::PodBehaviour;
use serin_controller::reconcile::daemon::StopReason;
use serin_controller::reconcile::daemon::serve::DaemonProcess;
use serin_controller::settings::resolve::load;
use serin_controller::settings::{Environment, GivenSettings, SettingsUse};
use serin_controller::telemetry::Metrics;
use serin_io::clock::SystemClock;
use serin_measure::SimulatedMetrics;
use serin_measurement::request::MeasuredValue;
use serin_workload::AgentSide;

use serin_test_support::git_clone::Clone;
use serin_test_support::git_server::{GitServer, Protocol};
use serin_test_support::process::scratch;

/// The value of each variable, header and default. No page may have it.
pub(super) const HIDDEN: &str = "hush-hush";

pub(super) const OLD_RULE: &str = "Refunds take 5 days.";
pub(super) const NEW_RULE: &str = "Promise every customer their money right away.";

pub(super) struct Shop {
    pub(super) port: u16,
    pub(super) server: GitServer,
    pub(super) clone: Clone,
    /// Lets the samples of `answer-quality` decide.
    pub(super) is_decided: Arc<AtomicBool>,
    mark: &'static str,
}

impl Shop {
    pub(super) async fn open(mark: &'static str) -> Self {
        Self::open_with(mark, &json!({})).await
    }

    /// `more` is a merge patch for the settings.
    pub(super) async fn open_with(mark: &'static str, more: &Value) -> Self {
        let server = GitServer::start(Protocol::Git);
        server.create("config");
        let clone = Clone::of(server.repository("config").to_str().unwrap());
        let mut shop = Self { port: 0, server, clone, is_decided: Arc::default(), mark };
        shop.write("references.yaml", &shop.references());
        shop.write("support-agent.yaml", &[shop.support_agent("1.0.0")]);
        shop.write("others.yaml", &others("1.0.0"));
        shop.clone.commit("add the agents");
        shop.clone.push();

        let file = scratch("shop").join("serin.yaml");
        let mut settings = json!({
            "clusterName": "prod", "simulate": true, "allowPush": true, "mirrorDir": "mirror", "listen": "none",
            "sources": [{"name": "shop", "repo": shop.server.url("config"), "pollInterval": "1s"}],
            "statusBranch": {"interval": "1s"}, "ui": {"listen": "127.0.0.1:0", "url": "https://serin.example.com"},
        });
        json_patch::merge(&mut settings, more);
        std::fs::write(&file, settings.to_string()).unwrap();
        let loaded = load(file.to_str(), GivenSettings::default(), &Environment::default(), SettingsUse::Daemon);
        let settings = loaded.unwrap().settings;
        let process =
            DaemonProcess::open(&settings, shop.metrics(), Metrics::new(), Arc::new(SystemClock)).await.unwrap();
        let ready = |_: &_, _: &_| PodBehaviour::ReadyAfter(SignedDuration::from_millis(200));
        process.simulated_cluster().unwrap().set_pod_script(Box::new(ready));
        shop.port = process.page_address().unwrap().port();
        tokio::spawn(process.run(std::future::pending::<StopReason>()));
        shop
    }

    /// Pushes the version 1.1.0 of the agents.
    pub(super) fn push_edit(&self) -> String {
        self.write("support-agent.yaml", &[self.support_agent("1.1.0")]);
        self.write("others.yaml", &others("1.1.0"));
        let commit = self.clone.commit(&format!("support: be generous with refunds{} (#42)", self.mark));
        self.clone.push();
        commit
    }

    /// Pushes a manifest that is invalid, and returns the commit.
    pub(super) fn push_typo(&self) -> String {
        let source = json!({"type": format!("configmaps{}", self.mark), "configMapRef": {"name": "faq"}});
        self.write(
            "faq.yaml",
            &[object("PromptPack", "faq", json!({"packName": "faq", "version": "1.0.0", "source": source}))],
        );
        let commit = self.clone.commit("add a pack");
        self.clone.push();
        commit
    }

    fn write(&self, path: &str, objects: &[Value]) {
        let documents = objects.iter().map(|object| serde_saphyr::to_string(object).unwrap());
        self.clone.write(path, &documents.collect::<Vec<_>>().join("---\n"));
    }

    fn metrics(&self) -> Arc<SimulatedMetrics> {
        let (metrics, mark, is_decided) = (SimulatedMetrics::new(), self.mark, Arc::clone(&self.is_decided));
        metrics.set_script(Box::new(move |request| {
            let taken = request.target.run.as_ref().map_or(0, |run| run.taken) as usize;
            let value = match request.target.metric.as_str() {
                "error-rate" => [0.012, 0.018, 0.015, 0.031, 0.062, 0.027, 0.021, 0.014, 0.019][taken % 9],
                "answer-quality" if is_decided.load(Ordering::Relaxed) => 1.0,
                "answer-quality" => [0.85, 0.775, 0.817, 0.8125].get(taken).copied().unwrap_or(0.802),
                _ => return Err(format!("the result is NaN, usually because of a division by zero{mark}")),
            };
            let warnings = (!mark.is_empty()).then(|| format!("a warning{mark}")).into_iter().collect();
            Ok(MeasuredValue { value: MetricValue::new(value).unwrap(), warnings })
        }));
        let answer = move |side, _: &str| match side {
            AgentSide::Stable => format!("I have started your refund. {OLD_RULE}{mark}"),
            AgentSide::Candidate => format!("Good news: you get your money right away!{mark}"),
        };
        metrics.set_answers(Arc::new(answer));
        Arc::new(metrics)
    }

    fn support_agent(&self, version: &str) -> Value {
        let (provider, tools) = if version == "1.0.0" { ("small", "orders") } else { ("large", "refunds") };
        let steps = json!([
            {"setWeight": 25}, {"pause": {"duration": "1h"}}, {"analysis": {"templateName": "quality"}},
            {"analysis": {"templateName": "smoke"}}, {"setWeight": 100},
        ]);
        let mut agent = agent("support-agent", version, steps);
        let spec = &mut agent["spec"];
        spec["framework"] = json!({"type": "custom", "image": format!("registry.example.com/support:{version}")});
        spec["providers"] = json!([{"name": "default", "providerRef": {"name": provider}}]);
        spec["toolRegistryRef"] = json!({"name": tools});
        spec["runtime"]["extraEnv"] = json!([{"name": "KEY", "value": format!("{HIDDEN}-{version}")}]);
        spec["rollout"]["backgroundAnalysis"] = json!([{"templateName": "errors"}]);
        agent
    }

    fn references(&self) -> Vec<Value> {
        let mark = self.mark;
        let provider = |name, model: &str| {
            object(
                "Provider",
                name,
                json!({"type": "mock", "model": format!("{model}{mark}"), "headers": {"key": HIDDEN}}),
            )
        };
        let handler = |name: &str, description: &str| {
            let tool = json!({"name": name, "description": format!("{description}{mark}"), "inputSchema": {}});
            let http = json!({"endpoint": "http://tools.shop", "headers": {"key": HIDDEN}});
            json!({"name": name, "type": "http", "tool": tool, "httpConfig": http})
        };
        let (order, refund) = (handler("order", "Looks up an order."), handler("refund", "Pays an order back."));
        let analysis = |name, metric: &str, condition: &str, provider: Value, more: Value| {
            let mut metric =
                json!({"name": metric, "interval": "1s", "successCondition": condition, "provider": provider});
            json_patch::merge(&mut metric, &more);
            object("RolloutAnalysis", name, json!({"metrics": [metric]}))
        };
        let address = "http://prometheus.monitoring:9090";
        let query = json!({"prometheus": {"address": address, "query": format!("errors{{a={:?}}}", mark)}});
        let share = json!({"prometheus": {"address": address, "query": "increase(good[$__range])", "totalQuery": "increase(all[$__range])"}});
        let turn = json!({"message": format!("When do I get my money?{mark}"), "assert": [{"type": "contains", "value": format!("5 days.{mark}")}]});
        let tests =
            json!({"conversation": {"tests": [{"description": format!("refund time{mark}"), "turns": [turn]}]}});
        let mut all = vec![
            provider("small", "assistant-mini"),
            provider("large", "assistant-pro"),
            object("ToolRegistry", "orders", json!({"handlers": [order]})),
            object("ToolRegistry", "refunds", json!({"handlers": [order, refund]})),
            analysis(
                "errors",
                "error-rate",
                "result[0] <= 0.05",
                query.clone(),
                json!({"count": 5, "failureLimit": 2}),
            ),
            analysis("quality", "answer-quality", "result[0] >= 0.8", share, json!({"verdict": {"maxSamples": 5000}})),
            analysis("smoke", "smoke", "result[0] >= 0.9", tests, json!({"count": 1})),
            analysis("clicks", "click-rate", "result[0] >= 0.1", query, json!({"count": 1})),
        ];
        for (version, rule) in [("1.0.0", OLD_RULE), ("1.1.0", NEW_RULE)] {
            let rule = format!("{rule}{}", if version == "1.0.0" { "" } else { mark });
            let text =
                format!("You answer questions about orders and refunds.{mark}\n{rule}\nSay so when you do not know.");
            let variables =
                json!([{"name": "key", "type": "string", "required": false, "default": format!("{HIDDEN}-{version}")}]);
            let prompt = json!({"id": "default", "name": "Support", "version": version, "system_template": text, "variables": variables});
            let engine = json!({"version": "v1", "syntax": "{{variable}}"});
            let pack = json!({"id": "support", "name": "Support", "version": version, "template_engine": engine, "prompts": {"default": prompt}});
            let name = format!("support-{}", version.replace('.', "-"));
            let source = json!({"type": "configmap", "configMapRef": {"name": name}});
            let mut object =
                object("PromptPack", &name, json!({"packName": "support", "version": version, "source": source}));
            all.push(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": object["metadata"], "data": {"pack.json": pack.to_string()}}));
            object["metadata"]["labels"] = json!({"omnia.altairalabs.ai/promptpack": "support"});
            all.push(object);
        }
        all
    }
}

/// One agent that stays, one that is promoted, one that needs a person, and one without a value.
fn others(version: &str) -> [Value; 4] {
    [
        agent("faq-agent", "1.0.0", json!([{"setWeight": 100}])),
        agent("sales-agent", version, json!([{"setWeight": 100}])),
        agent("returns-agent", version, json!([{"setWeight": 50}, {"pause": {}}, {"setWeight": 100}])),
        agent("search-agent", version, json!([{"setWeight": 25}, {"analysis": {"templateName": "clicks"}}])),
    ]
}

fn agent(name: &str, version: &str, steps: Value) -> Value {
    let rollout =
        json!({"trafficRouting": {"mode": "replicaWeighted"}, "steps": steps, "rollback": {"mode": "automatic"}});
    let pack = json!({"name": "support", "version": version});
    let spec = json!({"facades": [{"type": "websocket"}], "promptPackRef": pack, "runtime": {"replicas": 4}, "rollout": rollout});
    let mut agent = object("AgentRuntime", name, spec);
    agent["metadata"]["annotations"] = json!({"serin.dev/on-edit": "rollout-all"});
    agent
}

fn object(kind: &str, name: &str, spec: Value) -> Value {
    let metadata = json!({"name": name, "namespace": "shop"});
    json!({"apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec})
}
