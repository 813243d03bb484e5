//! When a release gets the roles `serin-follow` and `serin-neighbours`.

use std::path::{Path, PathBuf};

use serde_json::json;

use super::chart::copy_of_chart;
use serin_test_support::control_plane::{ControlPlane, User};
use serin_test_support::helm::{chart, example_values, helm, objects, render, run};
use serin_test_support::until;

const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";
const ONE_NAMESPACE: &str = "--set=settings.kubernetes.namespaces={serin}";
const REVERT_PATHS: &str = "--set=settings.sources[0].revertPaths={apps}";
const ADVICE: &str = "`rbac.follow: true`";

fn edited_chart(file: &str, from: &str, to: &str) -> PathBuf {
    let copy = copy_of_chart();
    let text = std::fs::read_to_string(copy.join(file)).unwrap();
    assert!(text.contains(from), "{from}");
    std::fs::write(copy.join(file), text.replace(from, to)).unwrap();
    copy
}

/// Installs or upgrades the release. Returns what Helm prints.
fn deploy(plane: &ControlPlane, user: User, chart: &Path, flags: &[&str]) -> Result<String, String> {
    let kubeconfig = format!("--kubeconfig={}", plane.kubeconfig(user).display());
    let values = format!("--values={}", example_values().display());
    let mut arguments = vec!["upgrade", "--install", "serin", chart.to_str().unwrap(), "--namespace=serin"];
    arguments.extend([&kubeconfig, &values, "--set=crds.install=false"]);
    arguments.extend(flags);
    let output = run("helm", &arguments);
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

fn has_role(plane: &ControlPlane) -> bool {
    helm(plane, &["get", "manifest", "serin"]).contains("name: serin-follow")
}

/// Lets `user` manage a release in one namespace, and grant all its roles but `serin-follow`.
async fn allow_installing(plane: &ControlPlane, user: User) {
    let mut rules = vec![json!({
        "apiGroups": ["", "networking.k8s.io"], "resources": ["secrets", "networkpolicies"], "verbs": ["*"],
    })];
    for object in objects(&render(&[ONE_NAMESPACE, "--set=rbac.follow=false"]).unwrap()) {
        rules.extend(object["rules"].as_array().cloned().unwrap_or_default());
    }
    let role = json!({"metadata": {"name": "installer"}, "rules": rules});
    let binding = json!({
        "metadata": {"name": "installer"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "installer"},
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": user.name()}],
    });
    plane.create(&format!("{RBAC}/namespaces/serin/roles"), &role).await;
    plane.create(&format!("{RBAC}/namespaces/serin/rolebindings"), &binding).await;
    let kubeconfig = format!("--kubeconfig={}", plane.kubeconfig(user).display());
    let may_list = || run("helm", &["list", "--namespace=serin", &kubeconfig]).status.success();
    until("the installer has its role", || async { may_list() }).await;
}

#[tokio::test]
#[ignore = "needs Helm and a control plane"]
async fn an_upgrade_adds_the_role_only_if_the_values_ask_for_it() {
    let plane = ControlPlane::start_private();
    let installer = User::Serin;
    plane.create("/api/v1/namespaces", &json!({"metadata": {"name": "serin"}})).await;
    allow_installing(&plane, installer).await;
    let like_0_3_0 = edited_chart("templates/rbac.yaml", r#"include "serin.hasFollowRole" ."#, "false");
    deploy(&plane, installer, &like_0_3_0, &[ONE_NAMESPACE]).unwrap();

    let of_overlay = [ONE_NAMESPACE, REVERT_PATHS, "--set=settings.defaults.build=kustomize"];
    for flags in [&["--reuse-values"][..], &[ONE_NAMESPACE], &of_overlay] {
        let printed = deploy(&plane, installer, &chart(), flags).unwrap();
        assert!(printed.contains(ADVICE), "{printed}");
        assert!(!has_role(&plane), "{flags:?}");
    }

    for flag in ["--set=rbac.follow=true", REVERT_PATHS] {
        let refusal = deploy(&plane, installer, &chart(), &[ONE_NAMESPACE, flag]).unwrap_err();
        assert!(refusal.contains("attempting to grant RBAC permissions"), "{refusal}");
    }
    // A failed attempt does not block the next upgrade.
    deploy(&plane, installer, &chart(), &[ONE_NAMESPACE]).unwrap();

    let printed = deploy(&plane, User::Admin, &chart(), &["--reuse-values", "--set=rbac.follow=true"]).unwrap();
    assert!(!printed.contains(ADVICE), "{printed}");
    assert!(has_role(&plane));
}

#[test]
#[ignore = "needs Helm and a control plane"]
fn an_upgrade_keeps_the_role_until_the_values_turn_it_off() {
    let plane = ControlPlane::start_private();
    let like_0_4_0 = edited_chart("values.yaml", "# follow: true", "follow: true");
    deploy(&plane, User::Admin, &like_0_4_0, &["--create-namespace"]).unwrap();
    let two_namespaces = "--set=settings.kubernetes.namespaces={default,serin}";
    for flag in ["--reuse-values", "--reset-values", ONE_NAMESPACE, two_namespaces] {
        deploy(&plane, User::Admin, &chart(), &[flag]).unwrap();
        assert!(has_role(&plane), "{flag}");
    }
    deploy(&plane, User::Admin, &chart(), &["--set=rbac.follow=false", REVERT_PATHS]).unwrap();
    assert!(!has_role(&plane));
}

#[test]
#[ignore = "needs Helm"]
fn the_role_is_rendered_without_a_cluster() {
    for flag in ["--is-upgrade=false", "--is-upgrade", "--set=rbac.follow=null"] {
        assert!(render(&[flag]).unwrap().contains("name: serin-follow"), "{flag}");
    }
}

#[test]
#[ignore = "needs Helm"]
fn the_role_for_warnings_is_rendered_only_if_the_values_ask_for_it() {
    // The example values ask for the role.
    let required =
        "--set=settings.clusterName=prod,settings.sources[0].name=agents,settings.sources[0].repo=https://a/b";
    let chart = chart();
    let has_role = |flags: &[&str]| {
        let output = run("helm", &[&["template", "serin", chart.to_str().unwrap(), required], flags].concat());
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().contains("name: serin-neighbours")
    };
    assert!(!has_role(&[REVERT_PATHS, "--set=rbac.follow=true"]));
    assert!(has_role(&["--set=rbac.neighbours=true"]));
}
