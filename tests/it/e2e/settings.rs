//! The settings file and Secrets change while the daemon runs.

use serde_json::Value;

use serin_test_support::git_server::Protocol;
use serin_test_support::manifests::config_map;
use serin_test_support::process;
use serin_test_support::site::Site;
use serin_test_support::ssh_server;

/// Settings with one source, whose manifests are in `path`.
fn settings(site: &Site, path: &str, more: &str) -> String {
    let (namespace, repo) = (&site.namespace, site.repo());
    format!(
        "kubernetes: {{ namespaces: [{namespace}] }}\nsources:\n- name: config\n  repo: {repo}\n  path: {path}\n\
         {more}  defaultNamespace: {namespace}\n"
    )
}

async fn until_applied(site: &Site, name: &str) {
    site.until(&format!("{name} is applied"), || async { site.get("configmaps", name).await.is_some() }).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn changed_settings_apply_at_once_and_the_daemon_keeps_its_lease() {
    let site = Site::empty().await;
    site.clone.write("one/map.yaml", &config_map(&site.namespace, "first", "value"));
    site.clone.push_file("two/map.yaml", &config_map(&site.namespace, "second", "value"), "two directories");
    site.start_with_settings(&settings(&site, "one", "")).await;
    until_applied(&site, "first").await;
    let process = site.process();
    let term = async || -> Vec<Value> {
        let lease = site.get("leases", "serin").await.expect("a Lease");
        ["holderIdentity", "acquireTime", "leaseTransitions"].map(|field| lease["spec"][field].clone()).to_vec()
    };
    let before = term().await;

    site.write_settings(&settings(&site, "two", "  kind: [ConfigMap]\n"));
    let is_invalid = || site.http("/metrics").is_some_and(|metrics| metrics.contains("\nserin_settings_valid 0\n"));
    site.until("the invalid settings are reported", || async { is_invalid() }).await;
    let log = site.log();
    let problem = log.lines().find(|line| line.contains("earlier ones stay")).expect("an error in the log");
    for part in ["serin.yaml:6:3: unknown field `kind`", "did you mean `kinds`?"] {
        assert!(problem.contains(part), "{problem}");
    }
    site.push_file("one/more.yaml", &config_map(&site.namespace, "third", "value"), "the earlier settings stay");
    until_applied(&site, "third").await;

    // With these valid settings the daemon could not start, because the git server uses the port.
    let used = format!("webhookListen: 127.0.0.1:{}\n", site.server.port());
    site.write_settings(&(used + &settings(&site, "two", "")));
    site.until("the port is refused", || async { site.log().contains("cannot listen on") }).await;

    site.write_settings(&settings(&site, "two", ""));
    until_applied(&site, "second").await;
    site.until("the daemon leads again", || async { site.leads() }).await;
    assert!(!is_invalid());
    assert_eq!(site.process(), process);
    assert_eq!(term().await, before, "no other process could have led in between");
    assert_eq!(site.log().matches("starting again").count(), 1);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_replaced_ssh_key_is_used_without_a_restart() {
    let site = Site::served_by(Protocol::Ssh).await;
    site.clone.push_file("map.yaml", &config_map(&site.namespace, "first", "value"), "a map");
    let secret = process::scratch("mounted-secret");
    let known_hosts = ssh_server::access(site.server.port()).known_hosts.expect("the server has host keys");
    std::fs::copy(known_hosts, secret.join("known_hosts")).unwrap();
    let replace_key = |name: &str| {
        std::fs::copy(ssh_server::client_key(name), secret.join("new")).unwrap();
        std::fs::rename(secret.join("new"), secret.join("identity")).unwrap();
    };
    replace_key("ed25519");
    let credentials = format!("  credentials: {{ dir: {} }}\n", secret.display());
    site.start_with_settings(&settings(&site, "''", &credentials)).await;
    until_applied(&site, "first").await;

    replace_key("stranger");
    site.push_file("more.yaml", &config_map(&site.namespace, "second", "value"), "another map");
    site.until("the new key is refused", || async { site.log().contains("Permission denied") }).await;
    replace_key("ecdsa");
    until_applied(&site, "second").await;
    assert!(!site.log().contains("starting again"));
}
