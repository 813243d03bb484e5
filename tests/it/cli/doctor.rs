//! `serin doctor` on a real API server and with a real git server.

use serde_json::{Value, json};

use crate::cli::program::{Output, serin_with};
use serin_test_support::control_plane::User;
use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::site::{AGENT_FILE, Site};

/// Runs `serin doctor` with the settings of the site's daemon, logged in as `user`.
pub(crate) fn doctor(site: &Site, user: User, more: &[&str]) -> Output {
    let arguments = [
        "doctor".to_owned(),
        format!("--repo={}", site.repo()),
        format!("--cluster-name={}", site.namespace),
        format!("--watch-namespace={}", site.namespace),
        format!("--default-namespace={}", site.namespace),
        format!("--kubeconfig={}", site.plane.kubeconfig(user).display()),
        format!("--mirror-dir={}", site.directory.join("doctor").display()),
        "--facade-image=facade:1".to_owned(),
        "--framework-image=promptkit=runtime:1".to_owned(),
    ];
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).chain(more.iter().copied()).collect();
    serin_with(&arguments, &[("SERIN_TEST_HOOK", "a secret")])
}

/// The results of the checks with this name, with their messages.
pub(crate) fn results(output: &Output, check: &str) -> Vec<(String, String)> {
    let report: Value = serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{}", output.stderr));
    let checks = report["checks"].as_array().unwrap().iter().filter(|found| found["check"] == check);
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    checks.map(|found| (text(&found["result"]), text(&found["message"]))).collect()
}

#[track_caller]
fn assert_passes(output: &Output) {
    assert_eq!((output.code, output.stderr.as_str()), (0, ""), "{}", output.stdout);
    let words: Vec<&str> = output.stdout.lines().filter_map(|line| line.split_whitespace().next()).collect();
    // The CRDs of Omnia are not installed.
    let (ok, unknown) = (["ok"; 6], ["unknown", "hint:"]);
    assert_eq!(words, [&ok[..], &unknown, &ok[..3], &unknown, &["ok", "12"]].concat(), "{}", output.stdout);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn a_working_installation_passes_before_and_after_the_start_of_the_daemon() {
    let site = Site::empty().await;
    site.clone.push_file("pack.yaml", &pack(&site.namespace, "9.0.0"), "a pack");
    let flags = ["--webhook-secret-env=SERIN_TEST_HOOK"];
    assert_passes(&doctor(&site, User::Serin, &flags));
    let status = format!("serin/status/{}", site.namespace);
    assert_eq!(site.server_git(&["ls-tree", "-r", &status]), "");

    site.start_with(&Manifest::new(&["100"])).await;
    site.until("the daemon has written its status", || async {
        site.server_git(&["ls-tree", "-r", &status]).contains("status.yaml")
    })
    .await;
    assert_passes(&doctor(&site, User::Serin, &flags));
    let log = site.server_git(&["log", "--grep=^Check that Serin can push", "--name-only", "--format=%an", &status]);
    assert_eq!(log.split_whitespace().collect::<Vec<_>>(), ["Serin"; 2], "the commits change no file");
    site.until_synced().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn what_the_daemon_cannot_push_or_apply_is_reported() {
    let manifest = Manifest::new(&["100"]);
    let site = Site::running(&manifest).await;
    site.clone.write("new.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: new, lables: {}}\n");
    site.clone.push_file(AGENT_FILE, &manifest.candidate("2.0.0").render(&site.namespace), "try 2.0.0");
    site.install_hook("update", "case $1 in refs/heads/main) echo 'only on Mondays' >&2; exit 1;; esac");
    site.announce();
    let found = |check: &str, word: &str| {
        let output = doctor(&site, User::Serin, &["-o", "json"]);
        results(&output, check).iter().any(|(result, message)| result == "failed" && message.contains(word))
    };
    site.until("the rejected promotion fails a check", || async { found("git push", "only on Mondays") }).await;
    assert!(found("manifests", "new.yaml:3:"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn each_missing_part_is_reported_with_what_to_do() {
    let site = Site::empty().await;
    site.clone.push_file("pack.yaml", &pack(&site.namespace, "1.0.0"), "a pack");
    site.take_write_rights(&["apps/deployments"]).await;
    site.install_hook("pre-receive", "echo the shop team owns this; exit 1");
    let flags = ["--webhook-secret-file=/no/such/file", "--allow-kind=Widget.example.com,ConfigMap", "--path=prod"];
    let output = doctor(&site, User::Serin, &[&flags[..], &["-o", "json"]].concat());
    assert_eq!(output.code, 1, "{}", output.stdout);
    let only = |check: &str| results(&output, check).pop().unwrap_or_else(|| panic!("{check}: {}", output.stdout));
    let (result, message) = only("permissions");
    assert_eq!(result, "failed");
    let missing = format!("serin may not create, delete, patch deployments in namespace {}", site.namespace);
    assert_eq!(message, missing);
    assert_eq!(only("crds"), ("failed".to_owned(), "Widget.example.com is not installed".to_owned()));
    assert_eq!(only("webhook").0, "failed");
    assert!(only("git read").1.contains("directory \"prod\""), "{:?}", only("git read"));

    let output = doctor(&site, User::Admin, &["-o", "json", "--as=serin"]);
    assert_eq!(results(&output, "permissions"), [("failed".to_owned(), missing)]);
    let [(result, message), (unknown, _)] = &results(&output, "git push")[..] else { panic!("{}", output.stdout) };
    assert_eq!((result.as_str(), unknown.as_str()), ("failed", "unknown"));
    assert!(message.contains("the shop team owns this"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn a_missing_namespace_is_found_before_the_first_start() {
    let site = Site::empty().await;
    site.clone.write("here.yaml", &pack(&site.namespace, "9.0.0"));
    site.clone.push_file("there.yaml", &pack("not-created-yet", "9.0.0"), "two packs");
    let repo = format!("--repo={}", site.repo());
    let kubeconfig = format!("--kubeconfig={}", site.plane.kubeconfig(User::Admin).display());
    let mirror = format!("--mirror-dir={}", site.directory.join("doctor").display());
    let output = serin_with(
        &["doctor", &repo, &kubeconfig, &mirror, "--cluster-name=new", "--allow-namespace=*", "--output=json"],
        &[],
    );
    let message = "named by manifests, but not in the cluster: not-created-yet".to_owned();
    assert_eq!((output.code, results(&output, "namespaces")), (1, vec![("failed".to_owned(), message)]));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn the_images_of_omnia_are_not_reported_if_all_agents_are_own_containers() {
    let site = Site::empty().await;
    let reports_images = || {
        let arguments = [
            format!("--repo={}", site.repo()),
            format!("--watch-namespace={}", site.namespace),
            format!("--kubeconfig={}", site.plane.kubeconfig(User::Admin).display()),
            format!("--mirror-dir={}", site.directory.join("doctor").display()),
        ];
        let arguments =
            [&["doctor", "--cluster-name=new", "--output=json"], &arguments.each_ref().map(String::as_str)[..]];
        !results(&serin_with(&arguments.concat(), &[]), "images").is_empty()
    };
    let with_omnia = Manifest::new(&["100"]).object(&site.namespace);
    let mut own = with_omnia.clone();
    own["metadata"]["name"] = "own".into();
    own["spec"]["facades"] = json!([{"type": "custom", "port": 8080}]);
    own["spec"]["framework"] = json!({"type": "custom", "image": "bot:1", "standalone": {"healthPath": "/healthz"}});
    site.apply("agentruntimes", &own, "kubectl").await;
    assert!(!reports_images());
    site.apply("agentruntimes", &with_omnia, "kubectl").await;
    assert!(reports_images());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a control plane"]
async fn the_role_for_following_is_required_only_with_a_followed_deployment() {
    let site = Site::empty().await;
    site.take_all_rights(&[
        "/pods/status",
        "/persistentvolumeclaims",
        "elbv2.k8s.aws/targetgroupbindings",
        "kustomize.toolkit.fluxcd.io/kustomizations",
        "helm.toolkit.fluxcd.io/helmreleases",
        "argoproj.io/applications",
    ])
    .await;
    let permissions = || results(&doctor(&site, User::Serin, &["-o", "json"]), "permissions").remove(0);
    let (result, message) = permissions();
    assert_eq!(result, "ok", "{message}");

    let agent = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1",
        "kind": "AgentRuntime",
        "metadata": {"name": "bot"},
        "spec": {"workloadRef": {"kind": "Deployment", "name": "bot", "follow": {}}},
    });
    let agents = format!("/apis/omnia.altairalabs.ai/v1alpha1/namespaces/{}/agentruntimes", site.namespace);
    site.plane.create(&agents, &agent).await;
    let (result, message) = permissions();
    assert_eq!(result, "failed");
    assert!(message.contains("patch pods/status"), "{message}");
}
