//! `examples/kustomize`, with one Serin for staging and one for production.

use crate::cli::overlay::{copy_example, publish};
use crate::cli::program::serin_in;
use serin_test_support::control_plane::User;
use serin_test_support::kubelet::Behaviour;
use serin_test_support::site::{CANDIDATE, Site};

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_change_of_the_base_reaches_production_only_through_staging() {
    let (staging, prod) = (Site::empty().await, Site::empty().await);
    let clone = &staging.clone;
    copy_example(
        clone,
        &[
            ("namespace: shop\n", &format!("namespace: {}\n", prod.namespace)),
            ("shop-staging", &staging.namespace),
            ("cluster: staging", &format!("cluster: {}", staging.namespace)),
            ("soak: 2h", "soak: 3s"),
            ("deadline: 2m", "deadline: 30s"),
        ],
    );
    let (repo, overlay) = (format!("--repo={}", staging.repo()), clone.read("staging/kustomization.yaml"));
    for (site, path) in [(&staging, "--path=staging"), (&prod, "--path=prod")] {
        site.start_with_flags(&[&repo, path, "--build=kustomize", "--poll-interval=1s"]).await;
    }
    let both_run = async |version: &str| {
        staging.until_stable(version, 2).await;
        prod.until_stable(version, 4).await;
    };
    let publish = |prompt: &str| {
        clone.pull();
        publish(clone, prompt);
    };
    both_run("1.0.0").await;
    let pods = prod.watch_pods().await;

    // 1. A good change reaches both, in order.
    publish("Be kind.");
    both_run("1.1.0").await;
    let state = async |site: &Site| site.get("agentrollouts", "assistant").await.unwrap()["status"].take();
    let promoted_at =
        async |site: &Site| state(site).await["lastResult"]["at"].as_str().unwrap().parse::<jiff::Timestamp>().unwrap();
    assert!(promoted_at(&prod).await.duration_since(promoted_at(&staging).await).as_secs() >= 3 + 2);

    // 2. A bad one is rolled back in staging.
    staging.pods_are(CANDIDATE, Behaviour::BrokenRelease).await;
    publish("Be rude.");
    let rollback = staging.until_decisions(1).await;
    assert_eq!(
        staging.server_git(&["show", "--name-only", "--format=", &rollback]).trim(),
        "staging/kustomization.yaml"
    );
    prod.until_rollout("it knows of the rollback", |it| it["message"].to_string().contains("was rolled back there"))
        .await;
    staging.until_rollout("it hides the base", |it| it["message"].to_string().contains("a patch of Serin hides")).await;
    clone.pull();
    let kubeconfig = prod.plane.kubeconfig(User::Admin).display().to_string();
    let only = format!("--allow-namespace={}", staging.namespace);
    let diff =
        serin_in(clone.directory(), &["diff", "staging", "--build=kustomize", &only, "--kubeconfig", &kubeconfig]);
    assert_eq!(diff.code, 0, "{}{}", diff.stdout, diff.stderr);

    // 3. The next good one reaches both.
    staging.pods_are(CANDIDATE, Behaviour::Ready).await;
    publish("Be brief.");
    let cluster = format!("--cluster-name={}", staging.namespace);
    let directory = clone.directory().to_owned();
    let wait = tokio::task::spawn_blocking(move || serin_in(&directory, &["wait", &cluster, "--timeout=5m"]));
    let wait = wait.await.unwrap();
    assert!(wait.code == 0 && wait.stdout.contains("promoted assistant 1.3.0"), "{}{}", wait.stdout, wait.stderr);
    both_run("1.3.0").await;
    assert_eq!(staging.server_file("staging/kustomization.yaml"), overlay);
    assert!(pods.samples().iter().all(|pods| !pods.versions.contains_key("1.2.0")));
    assert_eq!((state(&prod).await["startedRollouts"].take(), staging.decisions().len()), (2.into(), 2));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn generated_secrets_are_applied_restored_and_pruned() {
    let site = Site::empty().await;
    site.allow_secrets().await;
    let clone = &site.clone;
    let replacements =
        [("shop-staging", site.namespace.as_str()), ("cluster: staging", &format!("cluster: {}", site.namespace))];
    copy_example(clone, &replacements);
    let push = |token: &str| {
        let patch = "{kind: A, metadata: {name: a}, spec: {podOverrides: {extraEnvFrom: [{secretRef: {name: token}}]}, \
                     rollout: {steps: [{setWeight: 50}, {pause: {}}]}}}";
        clone.pull();
        let old = clone.read("staging/kustomization.yaml");
        let text = match old.split_once("TOKEN=") {
            Some((before, after)) => format!("{before}TOKEN={token}{}", &after[1..]),
            None => format!(
                "{old}secretGenerator: [{{name: token, literals: [TOKEN={token}]}}]\n\
                 patches:\n  - target: {{kind: AgentRuntime}}\n    patch: '{patch}'\n"
            ),
        };
        clone.push_file("staging/kustomization.yaml", &text, token);
    };
    let until_tokens = async |expected: &[&str]| {
        site.until("the Secrets are as expected", || async {
            let secrets = site.list("secrets").await;
            let mut tokens: Vec<&str> = secrets.iter().filter_map(|it| it["data"]["TOKEN"].as_str()).collect();
            tokens.sort_unstable();
            tokens == expected
        })
        .await;
    };
    push("a");
    let repo = format!("--repo={}", site.repo());
    let kinds = "--allow-kind=Secret,ConfigMap,*.omnia.altairalabs.ai";
    site.start_with_flags(&[&repo, "--path=staging", "--build=kustomize", "--poll-interval=1s", kinds]).await;
    site.until_stable("1.0.0", 2).await;
    push("b");
    site.until_resumable().await;
    until_tokens(&["YQ==", "Yg=="]).await;

    let kubeconfig = site.plane.kubeconfig(User::Admin).display().to_string();
    let aborted = serin_in(clone.directory(), &["abort", "assistant", "--yes", "--kubeconfig", &kubeconfig]);
    assert!(aborted.code == 0 && aborted.stderr.contains("also restores Secret"), "{}", aborted.stderr);
    until_tokens(&["YQ=="]).await;
    let next = clone.read("staging/kustomization.yaml");
    clone.write("staging/kustomization.yaml", &next.replace("TOKEN=b", "TOKEN=c"));
    let preview = serin_in(clone.directory(), &["preview"]);
    assert!(
        preview.code == 0 && preview.stderr.contains("will remove its patch"),
        "{}{}",
        preview.stdout,
        preview.stderr
    );
    clone.write("staging/kustomization.yaml", &next);
    push("c");
    until_tokens(&["YQ==", "Yw=="]).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn without_a_status_branch_a_command_learns_the_overlay_from_the_cluster() {
    let site = Site::empty().await;
    copy_example(&site.clone, &[("shop-staging", &site.namespace)]);
    let repo = format!("--repo={}", site.repo());
    site.start_with_flags(&[&repo, "--path=staging", "--build=kustomize", "--no-status-branch"]).await;
    site.until_stable("1.0.0", 2).await;
    let kubeconfig = site.plane.kubeconfig(User::Admin).display().to_string();
    let has_record =
        || async { site.list("configmaps").await.iter().any(|it| it["data"]["settings.json"].is_string()) };
    site.until("Serin has published its sources", has_record).await;
    site.clone.git(&["remote", "set-url", "origin", &site.repo()]);
    let diff =
        serin_in(site.clone.directory(), &["diff", "--kubeconfig", &kubeconfig, "--allow-namespace", &site.namespace]);
    let said = diff.stdout + &diff.stderr;
    assert!(said.contains("Serin follows path staging") && said.contains("no differences"), "{said}");
}
