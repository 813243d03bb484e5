//! `examples/own-agent` runs in pods and gets requests, while pushes and reverts change its version.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};

use super::support::installation::Installation;
use super::support::outside::{BROKEN_MODEL, CHAT, Exchange, Question, Traffic, assert_none_failed, read_answer};
use super::support::prometheus;
use crate::cli::program::serin_in;
use serin_test_support::site::{AGENT, AGENT_FILE, CANDIDATE};

/// The steps that test conversations.
const CONVERSATIONS: &str = "      - setWeight: 0\n      - analysis:\n          templateName: assistant-smoke\n";
/// Replaces the five minutes that the query of the analysis covers.
const WINDOW: &str = "[10s]";

#[tokio::test]
#[ignore = "needs a node"]
async fn no_request_fails_during_rollouts_and_reverts_and_a_broken_model_is_rolled_back() {
    let shop = Shop::open("reverts").await;
    let site = &shop.site;
    let old = Question { prompt: prompt("1.0.0"), model: "gpt-4o-mini".into(), key: "small".into(), tools: vec![] };
    let new = Question { prompt: prompt("1.1.0"), ..old.clone() };
    let broken = Question { model: BROKEN_MODEL.into(), key: "large".into(), ..new.clone() };
    shop.until_all_answers_are("1.0.0", &old).await;
    // The slow answers take longer than preStop, so pods get SIGTERM with requests in flight.
    let slow = [chat("wait 8"), streamed("wait 8")];
    let bodies = [&[chat("hello"), streamed("hello")][..], &slow, &slow].concat();
    let traffic = shop.keep_posting(&bodies).await;
    shop.invalid_requests_are_refused().await;

    // 1. A new prompt is reverted at its first step.
    let edit = shop.edit("version: 1.0.0", "version: 1.1.0");
    assert_eq!(shop.answers_at(25).await, [(Some(old.clone()), 75), (Some(new.clone()), 25)]);
    let revert = site.push_revert(&edit);
    shop.until_all_answers_are("1.0.0", &old).await;

    // 2. It comes again, passes all steps, and is promoted.
    let edit = site.push_revert(&revert);
    for weight in [25, 50] {
        assert_eq!(shop.answers_at(weight).await, [(Some(old.clone()), 100 - weight), (Some(new.clone()), weight)]);
        shop.end_pause("success").await;
    }
    shop.until_all_answers_are("1.1.0", &new).await;
    assert_eq!(site.decisions(), [""; 0]);

    // 3. A model that fails gets a quarter of the requests, until the analysis rolls it back.
    let (good, failing_from) = (site.server_file(AGENT_FILE), site.outside.now().await);
    shop.add_broken_provider().await;
    shop.edit("name: small-model", "name: large-model");
    assert_eq!(shop.answers_at(25).await, [(Some(new.clone()), 75), (None, 25)]);
    let failing_pod = shop.candidates().await.remove(0);
    shop.end_pause("error").await;
    let message = site.until_rollback().await;
    assert!(message.contains("error-rate"), "{message}");
    assert!(site.server_file(AGENT_FILE).contains("name: small-model"));
    assert_eq!(without_resume(&site.server_file(AGENT_FILE)), without_resume(&good));
    shop.until_all_answers_are("1.1.0", &new).await;

    // 4. The new prompt is reverted after its promotion.
    site.push_revert(&edit);
    shop.until_all_answers_are("1.0.0", &old).await;

    let exchanges = traffic.finish().await;
    let is_from_broken_model = |exchange: &Exchange| {
        let is_reported = matches!(&exchange.response, Ok((502, body)) if body.contains("returned status 500"));
        is_reported && exchange.pod == failing_pod && exchange.sent > failing_from
    };
    let failed = Vec::from_iter(exchanges.iter().filter(|it| answer(it).is_none() && !is_from_broken_model(it)));
    assert!(failed.is_empty(), "{} of {} requests failed: {failed:#?}", failed.len(), exchanges.len());
    // No pod has mixed the prompt, the model or the key of two versions.
    assert_eq!(site.outside.questions().await, BTreeSet::from([old, new, broken]));
    let pods = BTreeSet::from_iter(exchanges.iter().map(|it| &it.pod));
    assert_eq!(BTreeSet::from_iter(exchanges.iter().map(|it| (&it.pod, answer(it)))).len(), pods.len());
    println!("{} requests to {} pods", exchanges.len(), pods.len());
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_bad_image_is_rolled_back_in_a_pause_and_a_good_one_is_promoted_without_a_failed_request() {
    let shop = Shop::open("images").await;
    let site = &shop.site;
    let old = Question { prompt: prompt("1.0.0"), model: "gpt-4o-mini".into(), key: "small".into(), tools: vec![] };
    shop.until_all_answers_are("1.0.0", &old).await;
    let manifest =
        site.clone.read(AGENT_FILE).replace("own-agent:1.0.0", "own-agent:1.0.0 # renovate: datasource=docker");
    let (head, _) = manifest.split_once("    steps:").unwrap();
    let rollout = "    backgroundAnalysis: [{ templateName: assistant-error-rate }]\n    \
                   steps: [{ setWeight: 25 }, { pause: {} }, { setWeight: 100 }]\n";
    let good = format!("{head}{rollout}");
    site.clone.push_file(AGENT_FILE, &good, "watch all rollouts");

    // 1. One commit has a bad image and a good prompt. Without requests, the analysis has no data.
    let bad = good.replace("own-agent:1.0.0", "own-agent:1.0.1").replace("version: 1.0.0", "version: 1.1.0");
    site.clone.push_file(AGENT_FILE, &bad, "new code and a new prompt");
    site.until("the analysis has no data", || async {
        let problem = site.get("agentrollouts", AGENT).await.unwrap()["status"]["background"]["problem"].to_string();
        problem.contains("the candidate may get no requests, or finish none")
    })
    .await;
    site.until("the candidate has a pod", || async { site.replicas(CANDIDATE).await == Some((1, 1)) }).await;
    let stable = site.get("deployments", AGENT).await.unwrap();
    assert_eq!(stable["spec"]["template"]["spec"]["containers"][0]["image"], "registry.example.com/own-agent:1.0.0");
    let traffic = shop.keep_posting(&[chat("hello"), streamed("hello")]).await;
    let message = site.until_rollback().await;
    assert!(message.contains("Rollout-Candidate: assistant 1.1.0 with image own-agent:1.0.1 (was 1.0.0)"), "{message}");
    assert!(message.contains("Step 2 of 3: pause until resumed: error-rate does not meet"), "{message}");
    assert_eq!(site.server_file(AGENT_FILE), good);
    shop.until_all_answers_are("1.0.0", &old).await;
    let exchanges = traffic.finish().await;
    assert!(exchanges.iter().all(|it| answer(it).is_none() == it.pod.starts_with(CANDIDATE)), "{exchanges:#?}");

    // 2. A good image follows, when the window of the query has none of these errors any more.
    let errors = format!("sum(rate(omnia_agent_requests_total{{status='error'}}{WINDOW})) > 0");
    site.until("Prometheus has no errors", || async { !shop.prometheus_has(&errors).await }).await;
    let traffic = shop.keep_posting(&[chat("hello"), streamed("wait 8")]).await;
    site.clone.pull();
    site.clone.push_file(AGENT_FILE, &good.replace("own-agent:1.0.0", "own-agent:1.0.2"), "better code");
    assert_eq!(shop.answers_at(25).await, [(Some(old.clone()), 75), (Some(old.clone()), 25)]);
    assert!(site.command("resume").contains("image own-agent:1.0.2 (was 1.0.0) gets 100%"));
    shop.until_all_answers_are("1.0.0", &old).await;
    let is_new = |pod: &Value| pod["spec"]["containers"][0]["image"] == "registry.example.com/own-agent:1.0.2";
    site.until("the old pods have drained", || async { site.list("pods").await.iter().all(is_new) }).await;
    let exchanges = traffic.finish().await;
    assert_eq!(Vec::from_iter(exchanges.iter().filter(|it| answer(it).is_none())).len(), 0, "{exchanges:#?}");
    assert_eq!(site.decisions().len(), 1);
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_prompt_that_forgets_the_refund_rule_is_rolled_back_before_a_user_gets_its_answer() {
    let shop = Shop::open_with("prompt", &[]).await;
    let site = &shop.site;
    let old = Question { prompt: prompt("1.0.0"), model: "gpt-4o-mini".into(), key: "small".into(), tools: vec![] };
    shop.until_all_answers_are("1.0.0", &old).await;
    let traffic = shop.keep_posting(&[chat("hello"), chat("hello"), streamed("hello")]).await;

    // 1. The model answers with its prompt, which lacks the rule.
    let forgetful = site.clone.read("agents/pack-1.1.0.yaml").replace(" Refunds take 5 days.", "");
    site.clone.write("agents/pack-1.2.0.yaml", &forgetful.replace("1.1.0", "1.2.0").replace("1-1-0", "1-2-0"));
    shop.edit("version: 1.0.0", "version: 1.2.0");
    let message = site.until_rollback().await.replace("\n  ", " ");
    assert!(message.contains("1 broken; case \"refund time\" is broken: icontains-any"), "{message}");
    shop.until_all_answers_are("1.0.0", &old).await;
    traffic.after(0.0, 31).await;
    let exchanges = traffic.finish().await;
    let others = Vec::from_iter(exchanges.iter().filter(|it| answer(it).as_ref() != Some(&old)));
    assert!(others.is_empty() && exchanges.len() > 30, "of {} requests: {others:#?}", exchanges.len());
    assert!(site.outside.questions().await.iter().any(|it| !it.prompt.contains("5 days")), "the candidate was asked");
    println!("{} requests", exchanges.len());

    // 2. A prompt with the rule gets traffic.
    site.clone.pull();
    shop.edit("version: 1.0.0", "version: 1.1.0");
    site.until_step(3).await;
    let new = Question { prompt: prompt("1.1.0"), ..old.clone() };
    assert_eq!(shop.sample().await, [(Some(old), 75), (Some(new), 25)]);

    let message = format!("{}/assistant: the tests are valid, and a pod responds", site.namespace);
    assert_eq!(site.doctor("conversations"), [("ok".to_owned(), message)]);
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_prompt_and_a_model_that_are_edited_in_place_fail_no_request() {
    let shop = Shop::open_with("in-place", &[]).await;
    let site = &shop.site;
    let old = Question { prompt: prompt("1.0.0"), model: "gpt-4o-mini".into(), key: "small".into(), tools: vec![] };
    let new = Question { prompt: old.prompt.replace("Be brief", "Be kind"), ..old.clone() };
    shop.until_all_answers_are("1.0.0", &old).await;
    let traffic = shop.keep_posting(&[chat("hello"), streamed("hello")]).await;
    let edit = |file: &str, from: &str, to: &str| {
        site.clone.push_file(file, &site.clone.read(file).replace(from, to), to);
    };

    // 1. A pod of stable that starts during the rollout gets the old prompt.
    edit("agents/pack-1.0.0.yaml", "Be brief", "Be kind");
    site.until_step(3).await;
    site.delete("pods", site.ready_pods().await.0[0]["metadata"]["name"].as_str().unwrap()).await;
    for (step, weight) in [(3, 25), (6, 50)] {
        site.until_step(step).await;
        assert_eq!(shop.sample().await, [(Some(old.clone()), 100 - weight), (Some(new.clone()), weight)]);
        shop.end_pause("success").await;
    }
    shop.until_all_answers_are("1.0.0", &new).await;

    // 2. The model does not exist.
    site.clone.pull();
    let good = site.clone.read("agents/provider.yaml");
    edit("agents/provider.yaml", "gpt-4o-mini", BROKEN_MODEL);
    let waited = serin_in(site.clone.directory(), &["wait", "--timeout", "3m"]);
    assert_eq!(waited.code, 1, "{}{}", waited.stdout, waited.stderr);
    let message = site.until_rollback().await;
    assert!(message.contains("model broken (was gpt-4o-mini)") && message.contains("smoke"), "{message}");
    assert_eq!((site.server_file("agents/provider.yaml"), site.decisions().len()), (good, 1));
    shop.until_all_answers_are("1.0.0", &new).await;

    let exchanges = traffic.finish().await;
    let failed = Vec::from_iter(exchanges.iter().filter(|it| answer(it).is_none()));
    assert!(failed.is_empty(), "{} of {} requests failed: {failed:#?}", failed.len(), exchanges.len());
    let broken = Question { model: BROKEN_MODEL.into(), ..new.clone() };
    assert_eq!(site.outside.questions().await, BTreeSet::from([old, new, broken]));
    println!("{} requests", exchanges.len());
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_candidate_that_is_healthy_and_finishes_no_chat_is_rolled_back() {
    // As in the example, the pause is longer than the window and than the deadline of a chat.
    let deadline = "    replicas: 4\n    extraEnv: [{ name: CHAT_DEADLINE_SECONDS, value: '5' }]\n";
    let shop = Shop::open_with("no-chat", &[("duration: 5m", "duration: 20s"), ("    replicas: 4\n", deadline)]).await;
    let site = &shop.site;
    site.until_stable("1.0.0", 4).await;
    let traffic = shop.keep_posting(&[chat("hello"), streamed("hello")]).await;

    // It passes the test conversations, and has a deadlock in the chats of these callers.
    shop.edit("own-agent:1.0.0", "own-agent:1.0.3");
    let message = site.until_rollback().await;
    assert!(message.contains("Step 5 of 9") && message.contains("error-rate does not meet"), "{message}");
    site.until("the candidate has no pod", || async { site.ready_pods().await.1.is_empty() }).await;
    assert!(!site.log().contains("cannot measure"), "{}", site.log());
    assert_none_failed(&traffic.after(site.outside.now().await + 3.0, 20).await);
    assert!(traffic.finish().await.iter().any(|it| it.response.as_ref().is_err_and(|why| why.contains("Timeout"))));
}

/// The example in a cluster.
struct Shop {
    site: Installation,
}

impl Shop {
    /// Does what the README of the example says, but without the steps that test conversations. They
    /// would stop a broken version before its requests can fail.
    async fn open(name: &str) -> Self {
        Self::open_with(name, &[(CONVERSATIONS, "")]).await
    }

    /// Does what the README says, with these replacements in the manifests.
    async fn open_with(name: &str, changes: &[(&str, &str)]) -> Self {
        let site = Installation::prepare(name).await;
        let always = [
            ("namespace: shop", &*format!("namespace: {}", site.namespace)),
            ("https://api.openai.com/v1", &site.outside.model_url()),
            ("http://prometheus.monitoring:9090", &prometheus::start(&site).await),
            ("interval: 1m", "interval: 1s"),
            ("[5m]", WINDOW),
            // A small node has room for the pods of all tests.
            ("cpu: 50m", "cpu: 10m"),
        ];
        for file in std::fs::read_dir(example("manifests")).unwrap().flatten() {
            let text = std::fs::read_to_string(file.path()).unwrap();
            let text = always.iter().chain(changes).fold(text, |text, (from, to)| text.replace(from, to));
            site.clone.write(&format!("agents/{}", file.file_name().display()), &text);
        }
        site.clone.commit("add the assistant");
        site.clone.push();
        let shop = Self { site };
        shop.create_secret("openai", "small").await;
        shop.site.install(|_| {});
        shop
    }

    /// Sends 5 requests a second through the Service.
    async fn keep_posting(&self, bodies: &[Value]) -> Traffic<'_> {
        self.site.outside.keep_posting(bodies, Duration::from_millis(200)).await
    }

    async fn prometheus_has(&self, query: &str) -> bool {
        prometheus::returns_data(&self.site.outside.home, query).await
    }

    async fn create_secret(&self, name: &str, key: &str) {
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": {"OPENAI_API_KEY": key}});
        self.site.apply("secrets", &secret, "kubectl").await;
    }

    /// Writes the Provider `large-model` into the clone, with a key of its own.
    async fn add_broken_provider(&self) {
        self.create_secret("other", "large").await;
        let provider = self.site.clone.read("agents/provider.yaml").replace("name: small-model", "name: large-model");
        let provider = provider.replace("gpt-4o-mini", BROKEN_MODEL).replace("name: openai", "name: other");
        self.site.clone.write("agents/large-model.yaml", &provider);
    }

    /// Pushes an edit of the agent, and returns the commit.
    fn edit(&self, from: &str, to: &str) -> String {
        self.site.clone.push_file(AGENT_FILE, &self.site.clone.read(AGENT_FILE).replace(from, to), to)
    }

    /// The addresses of the ready endpoints of the Service, by their pods.
    async fn endpoints(&self) -> BTreeMap<String, String> {
        let slices = self.site.list("endpointslices").await;
        let slices = slices.iter().filter(|slice| slice["metadata"]["labels"]["kubernetes.io/service-name"] == AGENT);
        let endpoints = slices.flat_map(|slice| slice["endpoints"].as_array().into_iter().flatten());
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let ready = endpoints.filter(|endpoint| endpoint["conditions"]["ready"] == true);
        ready.map(|it| (text(&it["targetRef"]["name"]), text(&it["addresses"][0]) + ":8080")).collect()
    }

    /// The pods of the candidate that get requests.
    async fn candidates(&self) -> Vec<String> {
        self.endpoints().await.into_keys().filter(|pod| pod.starts_with(CANDIDATE)).collect()
    }

    /// Waits for the pause after a `setWeight`. Returns the answers of stable and of the candidate,
    /// each with its percentage of the requests. `None` is a failure.
    async fn answers_at(&self, weight: usize) -> Vec<(Option<Question>, usize)> {
        self.site.until_step(if weight == 25 { 1 } else { 4 }).await;
        self.sample().await
    }

    async fn until_all_answers_are(&self, version: &str, expected: &Question) {
        self.site.until_stable(version, 4).await;
        assert_eq!(self.sample().await, [(Some(expected.clone()), 100)]);
    }

    /// Sends a request to each endpoint, once these are the pods that are ready. Unlike requests
    /// through the Service, that gives exact shares. Stable's answers are first.
    async fn sample(&self) -> Vec<(Option<Question>, usize)> {
        let has_ready_pods = || async {
            let ((stable, candidate), endpoints) = (self.site.ready_pods().await, self.endpoints().await);
            let ready = BTreeSet::from_iter(
                stable.iter().chain(&candidate).map(|pod| pod["metadata"]["name"].as_str().unwrap()),
            );
            (ready.len() == 4 && ready.into_iter().eq(endpoints.keys())).then_some(endpoints)
        };
        let mut shares = BTreeMap::new();
        for (pod, address) in self.site.eventually("the Service has the four ready pods", has_ready_pods).await {
            let exchange = self.site.outside.send_to(&address, CHAT, &chat("hello")).await;
            *shares.entry((pod.starts_with(CANDIDATE), answer(&exchange))).or_default() += 25;
        }
        shares.into_iter().map(|((_, answer), percent)| (answer, percent)).collect()
    }

    /// Ends the pause before an analysis as soon as it has done its job: the window has requests with
    /// `status` from this candidate, and none from an earlier one. A short pause would race with the
    /// test on a busy machine.
    async fn end_pause(&self, status: &str) {
        let pods = self.candidates().await.join("|");
        let any = |labels: String| format!("sum(rate(omnia_agent_requests_total{{{labels}}}{WINDOW})) > 0");
        let earlier = any(format!("pod!~'{pods}', variant='candidate'"));
        let query = format!("{} unless {earlier}", any(format!("pod=~'{pods}', status='{status}'")));
        self.site.until("Prometheus has the candidate's requests", || self.prometheus_has(&query)).await;
        self.site.command("resume");
    }

    async fn invalid_requests_are_refused(&self) {
        for (path, body, status) in [(CHAT, json!({"messages": "hello"}), 400), ("/v1/embeddings", chat("hello"), 404)]
        {
            let (got, body) = self.site.outside.send(path, &body).await.response.unwrap();
            let body: Value = serde_json::from_str(&body).unwrap();
            assert!(got == status && body["error"]["message"].is_string(), "{path}: {got} {body}");
        }
    }
}

fn example(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/own-agent").join(path)
}

/// The prompt of a version of the pack.
fn prompt(version: &str) -> String {
    let file = std::fs::read_to_string(example(&format!("manifests/pack-{version}.yaml"))).unwrap();
    let objects: Vec<Value> = serde_saphyr::from_multiple(&file).unwrap();
    objects[0]["data"]["prompt.md"].as_str().unwrap().trim().to_owned()
}

fn chat(message: &str) -> Value {
    json!({"messages": [{"role": "user", "content": message}]})
}

fn streamed(message: &str) -> Value {
    json!({"messages": chat(message)["messages"], "stream": true})
}

/// What the model was asked with. `None` if the request has failed.
fn answer(exchange: &Exchange) -> Option<Question> {
    exchange.response.as_ref().ok().filter(|(status, _)| *status == 200).and_then(|(_, body)| read_answer(body))
}

/// A manifest without the annotation of `serin resume`.
fn without_resume(manifest: &str) -> Vec<&str> {
    manifest.lines().filter(|line| !line.contains(serin_api::names::RESUME_ANNOTATION)).collect()
}
