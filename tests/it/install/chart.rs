//! The Helm chart and the manifests for kustomize.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::cli::program::serin;
use serin_test_support::control_plane::{ControlPlane, User};
use serin_test_support::helm::{chart, example_values, helm, objects, render, run};
use serin_test_support::process::scratch;
use serin_test_support::rights::AGGREGATE_TO_VIEW;
use serin_test_support::until;

const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

#[test]
#[ignore = "needs Helm and a control plane"]
fn a_wrong_value_is_refused() {
    for (value, message) in [
        ("replcas=3", "additional properties 'replcas' not allowed"),
        ("crds.providers=true", "value must be one of 'auto', 'always', 'never'"),
        ("image.tga=1", "additional properties 'tga' not allowed"),
        ("settings.gitTimeuot=1m", "additional properties 'gitTimeuot' not allowed"),
        ("settings.sources[0].pth=prod", "additional properties 'pth' not allowed"),
        ("settings.clusterName=null", "'/settings/clusterName': got null"),
        ("settings.clusterName=Prod_1", "'Prod_1' does not match pattern"),
        ("settings.defaults.pollInterval=5", "'/settings/defaults/pollInterval': got number, want string"),
        ("settings.defaults.pollInterval=5x", "'5x' does not match pattern"),
        ("settings.defaults.credentials.dir=/etc/serin/secrets/other", "the value secrets does not have other"),
    ] {
        let refusal = render(&["--set", value]).expect_err(value);
        assert!(refusal.contains(message), "{value}: {refusal}");
    }
}

#[test]
#[ignore = "needs Helm"]
fn the_chart_supports_kubernetes_1_29_with_a_warning() {
    for (version, warns) in [("1.29.0", true), ("1.29.8-eks-a737599", true), ("1.30.0-gke.1", false)] {
        assert_eq!(with_notes(["--kube-version", version]).contains("`preStop.sleep`"), warns, "{version}");
    }
}

#[test]
#[ignore = "needs Helm"]
fn the_notes_warn_of_an_image_tag_of_another_version() {
    for (tag, warns) in [("", false), (env!("CARGO_PKG_VERSION"), false), ("0.3.0", true)] {
        assert_eq!(with_notes(["--set", &format!("image.tag={tag}")]).contains("`image.tag`"), warns, "{tag}");
    }
}

#[test]
#[ignore = "needs Helm and a control plane"]
fn the_notes_of_an_upgrade_say_how_to_validate_the_settings() {
    for is_upgrade in [true, false] {
        let notes = with_notes([&format!("--is-upgrade={is_upgrade}"), "--namespace=ops"]);
        assert_eq!(notes.contains("helm get values -n ops release-name"), is_upgrade);
    }
}

/// Renders the chart with additional arguments for Helm.
fn with_notes(arguments: [&str; 2]) -> String {
    // `helm template` prints no notes, so a ConfigMap includes them.
    let (copy, values) = (copy_of_chart(), example_values());
    let notes = r#"{kind: ConfigMap, data: {notes: {{ include "serin/templates/NOTES.txt" . | quote }} }}"#;
    std::fs::write(copy.join("templates/notes.yaml"), notes).unwrap();
    let [copy, values] = [&copy, &values].map(|path| path.to_str().unwrap());
    let output = run("helm", &[&["template", copy, "--values", values][..], &arguments].concat());
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "needs Helm and a control plane"]
fn the_values_in_the_documentation_are_valid() {
    let file = scratch("values").join("values.yaml");
    for page in
        ["guides/installation", "guides/own-container", "guides/watching", "reference/installation", "reference/git"]
    {
        let text = std::fs::read_to_string(format!("{}/docs/{page}.md", env!("CARGO_MANIFEST_DIR"))).unwrap();
        let blocks = text.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
        let values: Vec<_> = blocks.filter(|block| !block.contains("kind:") && !block.contains("resources:")).collect();
        assert!(!values.is_empty(), "{page}");
        for values in values {
            std::fs::write(&file, values).unwrap();
            render(&["--values", file.to_str().unwrap()]).unwrap_or_else(|error| panic!("{page}: {values}\n{error}"));
        }
    }
}

#[test]
#[ignore = "needs Helm and a control plane"]
fn the_chart_has_the_version_of_the_program() {
    let chart: Value = serde_saphyr::from_str(&std::fs::read_to_string(chart().join("Chart.yaml")).unwrap()).unwrap();
    let version = env!("CARGO_PKG_VERSION");
    assert_eq!(chart["version"], version);
    assert_eq!(chart["appVersion"], version);
}

#[test]
#[ignore = "needs Helm and a control plane"]
fn the_manifests_for_kustomize_are_those_of_the_chart() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/kustomize");
    let without_crds = render(&["--set=crds.install=false"]).unwrap();
    let file = directory.join("serin.yaml");
    if std::env::var_os("UPDATE_MANIFESTS").is_some() {
        std::fs::write(&file, &without_crds).unwrap();
    }
    let is_current = std::fs::read_to_string(&file).unwrap() == without_crds;
    assert!(is_current, "write {} with UPDATE_MANIFESTS=1 cargo test --test it kustomize -- --ignored", file.display());

    let built = run("kustomize", &["build", directory.to_str().unwrap()]);
    let built = objects(&String::from_utf8(built.stdout).unwrap());
    for (directory, providers, count) in [("files/crds", "auto", 4), ("files/crds", "never", 4), ("files", "always", 6)]
    {
        let crds = run("kustomize", &["build", chart().join(directory).to_str().unwrap()]);
        let crds = objects(&String::from_utf8(crds.stdout).unwrap());
        let is_crd = |object: &Value| object["kind"] == "CustomResourceDefinition";
        assert!(crds.iter().all(is_crd) && !built.iter().any(is_crd), "`kubectl delete -k` must not delete the CRDs");
        // Without a cluster, the chart must not replace the Provider and ToolRegistry of Omnia.
        let rendered = objects(&render(&[&format!("--set=crds.providers={providers}")]).unwrap());
        assert_eq!((crds.len(), rendered.len()), (count, built.len() + count), "{providers}");
        for object in rendered {
            let name = &object["metadata"]["name"];
            assert!(built.contains(&object) || crds.contains(&object), "{} {name}", object["kind"]);
        }
    }
}

#[test]
#[ignore = "needs Helm and a control plane"]
fn an_installation_for_some_namespaces_has_no_right_in_the_others() {
    let rules = |objects: &[Value], kind: &str, namespace: Option<&str>| -> Vec<Value> {
        let is_for_people = |role: &Value| !role["metadata"]["labels"][AGGREGATE_TO_VIEW].is_null();
        let roles = objects.iter().filter(|object| object["kind"] == kind && !is_for_people(object));
        let roles = roles.filter(|role| role["metadata"]["namespace"].as_str() == namespace);
        roles.map(|role| role["rules"].clone()).collect()
    };
    let everywhere = rules(&objects(&render(&[]).unwrap()), "ClusterRole", None);
    let some = objects(&render(&["--set=crds.install=false,settings.kubernetes.namespaces={shop,tools}"]).unwrap());
    assert!(some.iter().all(|object| object["metadata"]["namespace"].is_string()));
    assert_eq!(rules(&some, "Role", Some("shop")), everywhere);
    assert_eq!(rules(&some, "Role", Some("tools")), everywhere);

    for place in ["defaults", "sources[0]"] {
        let values =
            format!("--set=settings.kubernetes.namespaces={{shop}},settings.{place}.toolNamespaces={{gitops}}");
        let [of_tools] = &rules(&objects(&render(&[&values]).unwrap()), "Role", Some("gitops"))[..] else { panic!() };
        assert!(of_tools.as_array().unwrap().iter().all(|rule| rule["verbs"] == serde_json::json!(["get"])));
        assert!(of_tools.to_string().contains("applications"));
    }
}

#[test]
#[ignore = "needs Helm"]
fn two_installations_with_the_same_name_share_no_object_in_the_namespace_of_their_tool() {
    let names = |namespace: &str| {
        let values =
            format!("--set=settings.kubernetes.namespaces={{{namespace}}},settings.defaults.toolNamespaces={{gitops}}");
        let mut objects = objects(&render(&[&values, &format!("--namespace={namespace}")]).unwrap());
        objects.retain(|object| object["metadata"]["namespace"] == "gitops");
        assert_eq!(objects[1]["roleRef"]["name"], objects[0]["metadata"]["name"]);
        Vec::from_iter(objects.iter().map(|object| object["metadata"]["name"].as_str().unwrap().to_owned()))
    };
    assert_eq!(names("serin"), ["serin-tools"; 2]);
    assert_eq!(names("shop"), ["serin-tools-shop"; 2]);
}

fn copy_of_chart() -> PathBuf {
    let copy = scratch("chart").join("serin");
    let copied = std::process::Command::new("cp").arg("-r").args([chart(), copy.clone()]).status().unwrap();
    assert!(copied.success());
    copy
}

/// Copies the chart, as it could have been in an earlier release: a CRD has one column less, and
/// Provider and ToolRegistry have no CRDs.
fn earlier_chart() -> PathBuf {
    let copy = copy_of_chart();
    let file = copy.join("files/crds/agentrollouts.yaml");
    let text = std::fs::read_to_string(&file).unwrap();
    let column = "        - { name: Phase, type: string, jsonPath: .status.summary.phase }\n";
    assert!(text.contains(column));
    std::fs::write(&file, text.replace(column, "")).unwrap();
    for (file, _) in serin_api::crds::optional() {
        std::fs::remove_file(copy.join("files/crds").join(file)).unwrap();
    }
    let values = std::fs::read_to_string(copy.join("values.yaml")).unwrap();
    std::fs::write(copy.join("values.yaml"), values.replace("  providers: auto\n", "")).unwrap();
    copy
}

#[tokio::test]
#[ignore = "needs Helm and a control plane"]
async fn the_chart_is_installed_upgraded_and_uninstalled_under_restricted_pod_security() {
    let plane = ControlPlane::start_private();
    plane.kubelet();
    let client = plane.client(User::Admin).await;
    let get = async |collection: &str, name: &str| -> Option<Value> {
        let request = kube::core::Request::new(collection).get(name, &kube::api::GetParams::default()).unwrap();
        client.request(request).await.ok()
    };
    let columns = async || {
        let crd = get(CRDS, "agentrollouts.serin.dev").await.expect("the CRD");
        crd["spec"]["versions"][0]["additionalPrinterColumns"].as_array().map(Vec::len)
    };
    let restricted = |mode: &str| (format!("pod-security.kubernetes.io/{mode}"), "restricted");
    let labels: BTreeMap<_, _> = ["enforce", "warn"].map(restricted).into();
    plane.create("/api/v1/namespaces", &json!({"metadata": {"name": "serin", "labels": labels}})).await;
    // The chart of Omnia has this CRD too.
    let (_, packs) = serin_api::crds::all().into_iter().find(|(file, _)| *file == "promptpacks.yaml").unwrap();
    let mut packs: Value = serde_saphyr::from_str(packs).unwrap();
    packs["metadata"]["annotations"] = json!({"omnia": "owns it"});
    plane.install_crd(&packs).await;

    let (earlier, current, values) = (earlier_chart(), chart(), example_values());
    let with = |verb, chart: &Path| {
        let (chart, values) = (chart.to_str().unwrap().to_owned(), values.to_str().unwrap().to_owned());
        helm(&plane, &[verb, "serin", &chart, "--values", &values, "--wait", "--timeout=60s"])
    };
    let printed = with("install", &earlier);
    assert!(!printed.to_lowercase().contains("warn"), "{printed}");
    assert!(printed.contains("were not changed:\n\n  promptpacks.omnia.altairalabs.ai"), "{printed}");
    let deployment = get("/apis/apps/v1/namespaces/serin/deployments", "serin").await.unwrap();
    assert_eq!(deployment["status"]["availableReplicas"], 2);
    assert_eq!(columns().await, Some(5));

    let state = json!({"apiVersion": "serin.dev/v1alpha1", "kind": "AgentRollout", "metadata": {"name": "a"}});
    let states = "/apis/serin.dev/v1alpha1/namespaces/default/agentrollouts";
    plane.create(states, &state).await;
    with("upgrade", &current);
    assert_eq!(columns().await, Some(6));

    // The roles of the chart are a part of `view`.
    let binding = json!({
        "metadata": {"name": "viewer"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"},
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": User::Nobody.name()}],
    });
    plane.create("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &binding).await;
    let kubeconfig = plane.kubeconfig(User::Nobody);
    let status = || serin(&["status", "--kubeconfig", kubeconfig.to_str().unwrap()]);
    until("a viewer may run serin status", || async { status().code == 0 }).await;

    helm(&plane, &["uninstall", "serin", "--wait"]);
    assert!(get("/apis/apps/v1/namespaces/serin/deployments", "serin").await.is_none());
    assert!(get(states, "a").await.is_some());
    with("install", &current);
    let packs = get(CRDS, "promptpacks.omnia.altairalabs.ai").await.unwrap();
    assert_eq!(packs["metadata"]["annotations"], json!({"omnia": "owns it"}));
}

#[tokio::test]
#[ignore = "needs Helm and a control plane"]
async fn the_chart_installs_provider_and_tool_registry_only_where_none_exist() {
    const PROVIDERS: &str = "providers.omnia.altairalabs.ai";
    const REGISTRIES: &str = "toolregistries.omnia.altairalabs.ai";
    let plane = ControlPlane::start_private();
    let client = plane.client(User::Admin).await;
    let get = async |name: &str| -> Option<Value> {
        let request = kube::core::Request::new(CRDS).get(name, &kube::api::GetParams::default()).unwrap();
        client.request(request).await.ok()
    };
    let is_of_the_release = async |name: &str| {
        get(name).await.is_some_and(|crd| crd["metadata"]["annotations"]["meta.helm.sh/release-name"] == "serin")
    };
    let remove = async |name: &str| {
        plane.delete(CRDS, name).await;
        until("the CRD is deleted", || async { get(name).await.is_none() }).await;
    };
    let (earlier, current, values) = (earlier_chart(), chart(), example_values());
    let with = |verb, chart: &Path, flag| {
        helm(&plane, &[verb, "serin", chart.to_str().unwrap(), "--values", values.to_str().unwrap(), flag])
    };

    with("install", &current, "--create-namespace");
    assert!(is_of_the_release(PROVIDERS).await && is_of_the_release(REGISTRIES).await);
    // Their objects must survive the return to a chart without them.
    with("upgrade", &earlier, "--reset-values");
    assert!(is_of_the_release(PROVIDERS).await && is_of_the_release(REGISTRIES).await);

    remove(PROVIDERS).await;
    remove(REGISTRIES).await;
    let mut foreign: Value = serde_saphyr::from_str(serin_api::crds::optional()[0].1).unwrap();
    foreign["metadata"]["annotations"] = json!({"omnia": "owns it"});
    foreign["spec"]["names"]["shortNames"] = json!(["theirs"]);
    plane.install_crd(&foreign).await;
    let before = get(PROVIDERS).await.unwrap();
    for flag in ["--reuse-values", "--set=crds.providers=always"] {
        let printed = with("upgrade", &current, flag);
        assert!(printed.contains(&format!("were not changed:\n\n  {PROVIDERS}")), "{printed}");
        let after = get(PROVIDERS).await.unwrap();
        assert_eq!(
            (&after["metadata"]["annotations"], &after["spec"]),
            (&json!({"omnia": "owns it"}), &before["spec"])
        );
        assert!(is_of_the_release(REGISTRIES).await);
    }

    remove(PROVIDERS).await;
    with("upgrade", &current, "--set=crds.providers=never");
    assert!(get(PROVIDERS).await.is_none() && get(REGISTRIES).await.is_some());
}

#[test]
#[ignore = "needs Helm"]
fn by_default_serin_has_rights_only_in_the_namespaces_of_its_sources() {
    let chart = chart();
    let bound_in = |of_source: &str| {
        let values = format!(
            r#"--set-json=settings={{"clusterName": "c", "sources": [{{"name": "a", "repo": "https://a/b"{of_source}}}]}}"#
        );
        let output = run("helm", &["template", "serin", chart.to_str().unwrap(), "--namespace=serin", &values]);
        assert!(output.status.success(), "{output:?}");
        let mut bindings = objects(&String::from_utf8(output.stdout).unwrap());
        bindings.retain(|object| object["roleRef"]["name"] == "serin-agents");
        Vec::from_iter(bindings.iter().map(|it| it["metadata"]["namespace"].as_str().unwrap_or("all").to_owned()))
    };
    assert_eq!(bound_in(""), ["default"]);
    assert_eq!(bound_in(r#", "namespaces": ["shop"], "defaultNamespace": "lab""#), ["shop", "lab"]);
    assert_eq!(bound_in(r#", "namespaces": ["*"]"#), ["all"]);
}
