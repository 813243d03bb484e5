//! The page on a real API server: of the leader, of another replica, and of `serin ui`.

use super::{Ui, get, get_json, until_page};
use serin_test_support::api_proxy::{ApiProxy, ProxyAction};
use serin_test_support::control_plane::{AuditEvent, User};
use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::site::{AGENT, Site};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn each_replica_and_serin_ui_show_a_rollout_and_their_pages_send_no_request() {
    let (site, manifest) = (Site::empty().await, Manifest::new(&["25", "forever", "100"]));
    let namespace = &site.namespace;
    site.clone.write("packs/1.0.0.yaml", &pack(namespace, "1.0.0"));
    site.clone.write("packs/2.0.0.yaml", &pack(namespace, "2.0.0").replace("brief", "kind"));
    site.push(&manifest, "an agent");
    let leader = site.start_with_page().await;
    site.until_stable("1.0.0", 4).await;
    let (second, standby) = site.start_second_with_page();
    site.until("the second daemon is ready", || async { second.is_ready() }).await;
    site.clone.write("typo.yaml", &pack(namespace, "3.0.0").replace("packName", "packname"));
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_resumable().await;
    // With the rights of Serin, so that the audit log has its requests too.
    let kubeconfig = format!("--kubeconfig={}", site.plane.kubeconfig(User::Serin).display());
    let ui = Ui::start(&[&kubeconfig, "-n", namespace]).await;

    let (path, mark) = (format!("/agents/{namespace}/{AGENT}"), site.plane.audit_mark());
    for port in [leader.into(), standby.into(), ui.page] {
        until_page(port, &path, "Be <del>brief.</del><ins>kind.</ins>").await;
        until_page(port, &path, "a person to resume it").await;
        until_page(port, &path, "1 of 1 pods ready").await;
        until_page(port, "/", "not applied: typo.yaml").await;
        assert_eq!(get(port, "/agents/kube-system/none").status, 404);
        assert_eq!(get_json(port, &format!("/api{path}"))["rollout"]["deliveredWeight"], 25);
    }
    until_page(standby, &path, "started the rollout of pack 2.0.0").await;
    until_page(ui.page, &format!("{path}/rollouts"), "<code>--repo</code>").await;
    // The Lease and the state of Serin are read at a pace of their own.
    let is_read = |it: &AuditEvent| {
        ["get", "list"].contains(&it.verb())
            && !["leases", "labelSelector=serin.dev"].iter().any(|own| it.uri().contains(own))
    };
    let reads: Vec<_> = site.requests_since(mark).into_iter().filter(is_read).collect();
    assert!(reads.is_empty(), "{reads:#?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn serin_ui_keeps_the_agents_and_says_that_they_are_old_while_the_api_server_is_down() {
    let site = Site::running(&Manifest::new(&["100"])).await;
    let proxy = ApiProxy::before(site.plane);
    site.go_through(&proxy.url());
    let kubeconfig = format!("--kubeconfig={}", site.directory.join("proxied.kubeconfig").display());
    let ui = Ui::start(&[&kubeconfig, "-n", &site.namespace]).await;
    assert!(!until_page(ui.page, "/", "4 of 4 pods ready").await.contains("may be old"));
    proxy.set_rule(|_| ProxyAction::SlowDown { after: 1 });
    proxy.cut();
    let page = until_page(ui.page, "/", "This data may be old:</b> the API server sends no changes").await;
    assert!(page.contains("4 of 4 pods ready"), "{page}");
    proxy.set_rule(|_| ProxyAction::HoldBefore);
    proxy.cut();
    assert!(
        !until_page(ui.page, "/", "This data may be old:</b> the API server does not answer").await.contains("Updated")
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn a_history_is_unavailable_and_not_missing_until_git_has_answered() {
    let site = Site::running(&Manifest::new(&["100"])).await;
    site.server.stop();
    let (_second, port) = site.start_second_with_page();
    site.until("the page listens", || async { std::net::TcpStream::connect(("127.0.0.1", port)).is_ok() }).await;
    let paths = [format!("{AGENT}/rollouts/old"), "gone/rollouts".to_owned()];
    let paths = paths.map(|path| format!("/agents/{}/{path}", site.namespace));
    for path in &paths {
        until_page(port, path, "Cannot read the history").await;
        assert_eq!(get(port, path).status, 503);
    }
    site.server.resume();
    for path in &paths {
        until_page(port, path, "not found").await;
        assert_eq!(get(port, path).status, 404);
    }
}
