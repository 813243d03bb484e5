//! Which rights the settings need, and how the results are printed.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::json;

use super::report::{CheckResult, DoctorCheck, DoctorReport};
use super::repository::{check_clusters, check_credentials, writes_status};
use super::rights::{AddedKinds, added_kinds, judge, needed_rights, right};
use crate::cli::common::paint::Paint;
use crate::cli::exit::ExitStatus;
use serin_base::ids::{BranchName, ClusterName, TreePath};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::api_server::AccessRight;
use serin_cluster::simulated::SimulatedCluster;
use serin_controller::settings::resolve::load;
use serin_controller::settings::validated::Settings;
use serin_controller::settings::{Environment, GivenSettings, SettingsUse};
use serin_git::Revision;
use serin_git::simulated::SimulatedRepository;
use serin_io::clock::{Clock, SystemClock};
use serin_report::status_branch::render_cluster;
use serin_report::{ClusterRecord, DecidedDirectory};

fn settings(given: &[(&str, &str)]) -> Settings {
    let given = [("sources[].repo", "https://git.example/a.git"), ("clusterName", "prod")].iter().chain(given);
    let given = given.fold(GivenSettings::default(), |all, (key, text)| all.with(key, *text));
    load(None, given, &Environment::default(), SettingsUse::Daemon).unwrap().settings
}

#[test]
fn unused_keys_of_a_secret_are_named() {
    let mounted = tempfile::tempdir().unwrap();
    let path = |key: &str| mounted.path().join(key).display().to_string();
    let add = |keys: &[&str]| keys.iter().for_each(|key| std::fs::write(path(key), "x").unwrap());
    add(&["username", "token", "hook", "..data"]);
    let settings = settings(&[
        ("sources[].credentials.dir", &path("")),
        ("sources[].credentials.tokenFile", &path("token")),
        ("sources[].webhook.secretFile", &path("hook")),
    ]);
    assert_eq!(check_credentials(&settings.sources[0]), None);
    add(&["tls.crt", "caFile", "githubAppID"]);
    let message = check_credentials(&settings.sources[0]).unwrap().message;
    assert!(message.ends_with(": caFile, githubAppID, tls.crt"), "{message}");
}

fn own_rights(given: &[(&str, &str)]) -> BTreeSet<AccessRight> {
    needed_rights(&settings(given), "serin", &AddedKinds::new(), &[]).remove(&None).unwrap()
}

#[test]
fn rights_are_needed_in_the_watched_namespaces_and_in_that_of_the_lease() {
    let all = own_rights(&[("sources[].namespaces", "*")]);
    assert!(all.contains(&right(None, "apps", "deployments", "patch")));
    assert!(all.contains(&right(Some("serin"), "coordination.k8s.io", "leases", "create")));
    assert!(own_rights(&[]).iter().all(|right| matches!(right.namespace.as_deref(), Some("default" | "serin"))));
    let of_shop = own_rights(&[("kubernetes.namespaces", "shop")]);
    assert!(of_shop.iter().all(|right| right.namespace.as_deref() == Some("shop")), "{of_shop:?}");
    let names = |rights: &BTreeSet<AccessRight>| -> BTreeSet<AccessRight> {
        rights.iter().map(|right| AccessRight { namespace: None, ..right.clone() }).collect()
    };
    assert_eq!(names(&of_shop), names(&all));
    let without_lease = own_rights(&[("lease.enabled", "false")]);
    assert!(without_lease.iter().all(|right| right.resource != "leases"));
}

#[tokio::test]
async fn gateway_api_is_only_needed_if_an_agent_asks_for_it() {
    let cluster = SimulatedCluster::new(Arc::new(SystemClock));
    cluster.stop_serving(&Kind::HTTP_ROUTE);
    let mut agent = Object::bare(&ObjectKey::new(Kind::AGENT_RUNTIME, "shop", "bot"));
    let check = async |agent: &Object| {
        let mut checks = Vec::new();
        let unused = super::routers::check(&cluster, &[Arc::new(agent.clone())], &mut checks).await.unwrap();
        let needed = needed_rights(&settings(&[("mesh", "never")]), "serin", &AddedKinds::new(), &unused);
        let needs_routes = needed[&None].iter().any(|right| right.resource == "httproutes");
        (needs_routes, checks.into_iter().next().map(|check| check.message).unwrap_or_default())
    };
    assert_eq!(check(&agent).await, (false, String::new()));
    agent.set(&["spec", "rollout", "trafficRouting", "gateway", "httpRoute", "name"], "web");
    assert_eq!(
        check(&agent).await,
        (true, "HTTPRoute.gateway.networking.k8s.io v1 is not installed, and shop/bot needs it".to_owned())
    );
}

#[test]
fn kinds_that_a_source_adds_need_rights_in_its_namespaces() {
    assert!(added_kinds(&settings(&[("sources[].kinds", "PromptPack.omnia.altairalabs.ai")])).is_empty());
    let settings = settings(&[("sources[].kinds", "CronJob.batch"), ("sources[].namespaces", "shop")]);
    let added = added_kinds(&settings).into_iter().map(|rule| (rule, ("batch".to_owned(), "cronjobs".to_owned())));
    let needed = needed_rights(&settings, "serin", &added.collect(), &[]);
    assert!(needed[&None].contains(&right(Some("shop"), "batch", "cronjobs", "patch")));
    assert!(needed[&None].contains(&right(Some("shop"), "batch", "cronjobs", "list")));
}

#[test]
fn a_tenant_needs_the_rights_to_write_and_serin_only_those_to_read_and_to_act_as_it() {
    let given = [("sources[].serviceAccount", "deployer"), ("sources[].namespaces", "shop")];
    let needed = needed_rights(&settings(&given), "serin", &AddedKinds::new(), &[]);
    let tenant = &needed[&Some("system:serviceaccount:shop:deployer".to_owned())];
    let own = &needed[&None];
    let patch = |namespace| right(namespace, "apps", "deployments", "patch");
    assert!(
        tenant.contains(&patch(Some("shop"))) && !own.contains(&patch(None)) && !own.contains(&patch(Some("shop")))
    );
    assert!(own.contains(&right(Some("shop"), "apps", "deployments", "list")));
    assert!(own.contains(&right(Some("shop"), "omnia.altairalabs.ai", "agentruntimes/status", "patch")));
    let act = right(Some("shop"), "", "serviceaccounts", "impersonate");
    let act = AccessRight { name: Some("deployer".to_owned()), ..act };
    assert!(own.contains(&act));
    let [check] = &judge("robot", 90, &BTreeSet::from([act]))[..] else { panic!("one check") };
    assert_eq!(check.message, "robot may not impersonate serviceaccounts deployer in namespace shop");
    assert!(check.hint.as_ref().unwrap().contains("resourceNames: [deployer]"));
}

#[tokio::test]
async fn a_repository_without_exactly_one_deciding_cluster_is_reported() {
    let repository = SimulatedRepository::new("git", Revision::Branch(BranchName::new("main")));
    let check = async |settings: &Settings| check_clusters(settings, &settings.sources[0], &repository).await;
    let without_decisions = settings(&[("sources[].decisions", "false")]);
    let nobody = check(&without_decisions).await.unwrap();
    assert!(nobody.message.starts_with("default: no cluster promotes the candidates"), "{}", nobody.message);
    assert_eq!(check(&settings(&[])).await, None);

    let (branch, path) = (BranchName::new("main"), TreePath::new("prod"));
    let directory = DecidedDirectory { branch, path, requires_signatures: false };
    let record = ClusterRecord::new(&ClusterName::new("other"), vec![directory], SystemClock.now());
    let (path, text) = render_cluster(&record);
    let branch = BranchName::new("serin/status/other");
    repository.person("Serin").write(&branch, path.as_str(), &String::from_utf8(text).unwrap());
    assert_eq!(check(&without_decisions).await, None);
    let both = check(&settings(&[])).await.unwrap();
    let problem = "default: cluster other also promotes these manifests, so a promotion there skips the steps here";
    assert_eq!((both.result, both.message.as_str()), (CheckResult::Failed, problem));
    repository.set_reachable(false);
    assert!(check(&without_decisions).await.unwrap().message.contains("connection refused"));
}

#[test]
fn missing_rights_are_reported_with_the_rules_that_grant_them() {
    let missing = BTreeSet::from([
        right(None, "apps", "deployments", "patch"),
        right(None, "apps", "deployments", "create"),
        right(None, "", "secrets", "watch"),
        right(Some("shop"), "", "services", "get"),
        right(Some("shop"), "", "configmaps", "get"),
    ]);
    let failed = judge("robot", 90, &missing);
    let clock = DoctorCheck::ok("clock", "in sync with the API server");
    let push = DoctorCheck::unknown("git push", "a: nobody\nknows\u{1b}", "try it");
    let report = DoctorReport { checks: [vec![clock], failed, vec![push]].concat() };
    assert_eq!(report.status(), ExitStatus::Findings);
    insta::assert_snapshot!(report.text(Paint::Plain));

    let without_watch = BTreeSet::from([right(None, "", "secrets", "watch")]);
    let [check] = &judge("robot", 90, &without_watch)[..] else { panic!("one check") };
    assert_eq!(check.result, CheckResult::Ok);
    assert!(check.message.ends_with("pods restart up to ten minutes after one changes"), "{}", check.message);
}

#[test]
fn the_messages_of_all_checks_begin_in_the_same_column() {
    let checks = ["clock", "conversations"].map(|check| DoctorCheck::ok(check, "fine")).to_vec();
    let text = DoctorReport { checks }.text(Paint::Plain);
    assert!(text.starts_with("ok        clock           fine\nok        conversations   fine\n"), "{text}");
}

#[tokio::test]
async fn an_agent_without_a_ready_pod_gets_no_hint_at_the_network() {
    let cluster = SimulatedCluster::new(Arc::new(SystemClock));
    let mut template = Object::bare(&ObjectKey::new(Kind::ROLLOUT_ANALYSIS, "shop", "smoke"));
    let tests = json!([{"turns": [{"message": "Hi", "assert": [{"type": "contains", "value": "Hello"}]}]}]);
    let provider = json!({"conversation": {"tests": tests}});
    let metric = json!({"name": "smoke", "interval": "1m", "count": 1, "successCondition": "result[0] >= 1", "provider": provider});
    template.set(&["spec", "metrics"], json!([metric]));
    cluster.create("kubectl", &template).unwrap();
    let mut agent = Object::bare(&ObjectKey::new(Kind::AGENT_RUNTIME, "shop", "bot"));
    let rollout = json!({"steps": [{"analysis": {"templateName": "smoke"}}]});
    let pack = json!({"name": "pack", "version": "1.0.0"});
    agent.set(&["spec"], json!({"facades": [{"type": "websocket"}], "promptPackRef": pack, "rollout": rollout}));
    let hint = "`serin status shop/bot` shows why";
    let expected = DoctorCheck::unknown("conversations", "shop/bot: the tests are valid, but no pod is ready", hint);
    assert_eq!(super::conversations::check(&cluster, &[None], &[Arc::new(agent)], None).await, [expected]);
}

#[test]
fn the_url_of_a_retired_connector_of_teams_is_a_warning() {
    let result = |url: &str| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, url).unwrap();
        let recipient = serin_controller::notification::RecipientSettings {
            name: "team".to_owned(),
            kind: serin_controller::notification::RecipientKind::Teams,
            url: serin_git::SecretLocation::File(file.path().to_owned()),
            secret: None,
            ca_file: None,
            filter: serin_controller::notification::NotificationFilter::default(),
        };
        super::check_recipient(&recipient).result
    };
    assert_eq!(result("https://example.webhook.office.com/a"), super::report::CheckResult::Unknown);
    assert_eq!(result("https://workflows.example.com/a"), super::report::CheckResult::Ok);
}

#[test]
fn the_push_of_the_status_is_tried_with_the_first_source_that_tracks_a_branch() {
    let mut settings = settings(&[]);
    let mut pinned = settings.sources[0].clone();
    (pinned.options.name, pinned.revision) =
        (serin_base::ids::SourceName::new("packs"), Revision::Tag("v1".to_owned()));
    settings.sources.insert(0, pinned);
    assert_eq!(Vec::from_iter(settings.sources.iter().map(|source| writes_status(&settings, source))), [false, true]);
}
