//! The commands for an agent that follows a Deployment.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use serde_json::json;

use crate::cli::program::{in_clone, serin_in};
use serin_test_support::control_plane::User;
use serin_test_support::manifests::app;
use serin_test_support::site::{AGENT, Site};
use serin_test_support::until;

const VALUES: &str = "app/values.yaml";

/// Deploys an app with 0 replicas, and pushes its values and then its agent.
pub(super) async fn add_app(site: &Site) {
    for (path, object) in app(&site.namespace, AGENT, "1.0.0") {
        site.plane.create(&path, &object).await;
    }
    let agent = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata: {{name: {AGENT}, namespace: {}}}\nspec:\n  \
         workloadRef: {{kind: Deployment, name: {AGENT}, follow: {{revertPaths: [app]}}}}\n  \
         rollout: {{preset: safe, steps: [{{setWeight: 50}}, {{pause: {{}}}}]}}\n",
        site.namespace
    );
    site.clone.push_file(VALUES, "tag: 1.0.0\nhost: shop\n", "add the app");
    site.clone.write(
        "serin/notes.yaml",
        &format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: notes, namespace: {}}}}}", site.namespace),
    );
    site.clone.push_file("serin/agent.yaml", &agent, "guard the app");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_pipeline_waits_for_its_commits_and_people_abort_retry_and_promote() {
    let site = Site::empty().await;
    let kubeconfig = format!("--kubeconfig={}", site.plane.kubeconfig(User::Admin).display());
    let serin = |arguments: &[&str], code: i32, words: &str| {
        let output = serin_in(site.clone.directory(), arguments);
        let text = output.stdout + &output.stderr;
        assert!(output.code == code && text.contains(words), "{arguments:?}: {}: {text}", output.code);
        text
    };
    let steer = |command: &str, code, words| {
        serin(&[command, AGENT, "-n", &site.namespace, "--yes", &kubeconfig], code, words);
        site.announce();
    };
    let wait = |commit: &str, code, words| serin(&["wait", "--timeout=3m", "--commit", commit], code, words);
    let release = async |tag: &str, host: &str| {
        site.clone.pull();
        let commit = site.push_file(VALUES, &format!("tag: {tag}\nhost: {host}\n"), "a release");
        let [(_, mut deployment), ..] = app(&site.namespace, AGENT, tag);
        deployment["metadata"]["annotations"] = json!({"serin.dev/revision": commit});
        site.edit("deployments", AGENT, &deployment).await;
        commit
    };
    add_app(&site).await;
    let diff = ["diff", "serin", "--revert-path=app", "--allow-namespace", &site.namespace, &kubeconfig];
    serin(&diff, 1, &format!("starts {AGENT}-stable from the template"));
    let flags = [&format!("--repo={}", site.repo()), "--path=serin", "--revert-path=app"];
    site.start_with_flags(&flags[..2]).await;
    wait("HEAD", 1, "is not allowed for this source");
    let in_cluster = ["wait", AGENT, "--in-cluster", "-n", &site.namespace, "--timeout=1s", &kubeconfig];
    until("the wait in the cluster has the refusal", || async {
        serin_in(site.clone.directory(), &in_cluster).stdout.contains("is not allowed for this source")
    })
    .await;
    site.terminate().await;
    site.start_with_flags(&flags).await;
    until("the refusal has ended", || async { serin_in(site.clone.directory(), &["wait", "--timeout=5s"]).code == 0 })
        .await;
    wait("HEAD", 0, "is live");
    let skipped = site.push_file(VALUES, "tag: 1.5.0\nhost: shop\n", "a release that the tool skips");
    wait(&release("1.0.0", "store").await, 0, "nothing was tested, because the commit started no rollout");
    wait(&skipped, 5, "replaced by a newer commit");
    steer("promote", 3, "only while Serin can reach git");
    steer("retry", 3, "run git revert");

    let aborted = release("2.0.0", "store").await;
    site.until_step(1).await;
    serin(&diff, 0, "the followed Deployment has image bot:2.0.0");
    let status = ["status", AGENT, "-n", &site.namespace, &kubeconfig];
    serin(&status, 0, &format!("image bot:2.0.0 (was 1.0.0) from {} \"a release\"", &aborted[..10]));
    until("the status branch rests during a wait", || async {
        serin(&["wait", "--timeout=1s"], 6, "no result yet").contains("if Serin is down or cannot push")
    })
    .await;
    steer("abort", 0, "all traffic returns");
    wait(&aborted, 1, "stopped with `serin abort`");
    assert_eq!(site.server_file(VALUES), "tag: 1.0.0\nhost: store\n");
    let retry = ["retry", AGENT, "-n", &site.namespace, "--dry-run", &kubeconfig];
    until("the status has the revert", || async {
        serin_in(site.clone.directory(), &retry).stdout.contains("+tag: 2.0.0")
    })
    .await;
    assert!(!serin(&status, 0, "to try the same version again: serin retry").contains("--accept"));

    wait(&release("2.0.0", "store").await, 1, "this version has come back");
    let rendered = tempfile::NamedTempFile::new().unwrap();
    let objects = app(&site.namespace, AGENT, "2.0.0").map(|(_, object)| object.to_string());
    std::fs::write(&rendered, objects.join("\n---\n")).unwrap();
    let file = rendered.path().to_str().unwrap();
    let preview = ["preview", "serin", "--revert-path=app", "--default-namespace", &site.namespace, "--rendered", file];
    site.clone.pull();
    serin(&preview, 0, "if the rendered pods are that version or the stable one, no rollout starts");
    steer("retry", 0, "a new rollout");
    site.until_step(1).await;
    steer("promote", 0, "gets all traffic");
    wait(&site.tip(), 0, "promoted image bot:2.0.0");

    // As `helm rollback`, and a second run of the pipeline. Both keep the annotation.
    let deploy = async |tag: &str| {
        let [(_, deployment), ..] = app(&site.namespace, AGENT, tag);
        site.edit("deployments", AGENT, &deployment).await;
    };
    let repeated = release("3.0.0", "store").await;
    site.until_step(1).await;
    deploy("2.0.0").await;
    wait(&repeated, 1, "rolled back");
    deploy("3.0.0").await;
    site.until_step(1).await;
    steer("promote", 0, "gets all traffic");
    wait(&site.tip(), 0, "promoted image bot:3.0.0");
    assert!(wait(&repeated, 0, "promoted image bot:3.0.0").contains("is live"));
    deploy("2.0.0").await;
    until("the commit is no longer live", || async { wait(&repeated, 0, "promoted").contains("was live") }).await;

    // A promotion right after the push of a hotfix must not name the rollout before it.
    release("4.0.0", "store").await;
    site.until_step(1).await;
    site.terminate().await;
    let hotfix = release("4.0.1", "store").await;
    let mut promote = Command::new(env!("CARGO_BIN_EXE_serin"));
    promote.args(["promote", AGENT, "-n", &site.namespace, "--yes", &kubeconfig]);
    in_clone(&mut promote, site.clone.directory());
    let mut promote = promote.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut notes = BufReader::new(promote.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(notes.any(|note| note.contains("waiting for Serin to start the rollout")));
    site.start_with_flags(&flags).await;
    let notes = tokio::task::spawn_blocking(|| Vec::from_iter(notes).join("\n")).await.unwrap();
    assert!(promote.wait().unwrap().success() && notes.contains("bot:4.0.1 gets all traffic"), "{notes}");
    site.announce();
    until("the hotfix is promoted", || async {
        serin_in(site.clone.directory(), &["wait", "--timeout=5s", "--commit", &hotfix]).code == 0
    })
    .await;

    site.clone.pull();
    site.push_file("serin/agent.yaml", "", "remove the agent too early");
    until("wait says what holds the deletion", || async {
        let output = serin_in(site.clone.directory(), &["wait", "--timeout=5s"]);
        (output.stdout + &output.stderr).contains("set its replicas above 0")
    })
    .await;
    let is_of_app = |resource: &str| ["deployments", "services", "configmaps"].contains(&resource);
    assert!(!site.requests().iter().any(|it| it.is_write() && it.name() == AGENT && is_of_app(&it.resource())));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_first_failure_is_reverted_without_a_revision_and_the_cluster_has_each_verdict() {
    let site = Site::empty().await;
    add_app(&site).await;
    let kubeconfig = format!("--kubeconfig={}", site.plane.kubeconfig(User::Admin).display());
    let no_clone = tempfile::tempdir().unwrap();
    let wait = |timeout: &str, code: i32, words: &str| {
        let output = serin_in(
            no_clone.path(),
            &["wait", AGENT, "--in-cluster", "-n", &site.namespace, "--timeout", timeout, &kubeconfig],
        );
        let text = output.stdout + &output.stderr;
        assert!(output.code == code && text.contains(words), "{}: {text}", output.code);
    };
    let deploy = async |tag: &str| {
        let [(_, deployment), ..] = app(&site.namespace, AGENT, tag);
        site.edit("deployments", AGENT, &deployment).await;
    };
    let fail = async |tag: &str| {
        deploy(tag).await;
        wait("1s", 6, "no result yet");
        site.until_step(1).await;
        assert_eq!(
            serin_in(site.clone.directory(), &["abort", AGENT, "-n", &site.namespace, "--yes", &kubeconfig]).code,
            0
        );
        site.announce();
    };
    wait("1s", 6, "waiting for Serin to create the agent");
    site.start_with_flags(&[&format!("--repo={}", site.repo()), "--path=serin", "--revert-path=app"]).await;
    wait("3m", 0, "stable runs image bot:1.0.0");

    // Serin fetches the commit before the tool deploys it.
    let bad = site.push_file(VALUES, "tag: 2.0.0\nhost: shop\n", "a release");
    let wait_for = |directory, revision: &str, code: i32, words: &str| {
        let timeout = if code == 7 { "--timeout=1s" } else { "--timeout=3m" };
        let arguments =
            ["wait", AGENT, "--in-cluster", "-n", &site.namespace, timeout, "--commit", revision, &kubeconfig];
        let output = serin_in(directory, &arguments);
        let text = output.stdout + &output.stderr;
        assert!(output.code == code && text.contains(words), "{revision}: {}: {text}", output.code);
    };
    wait_for(no_clone.path(), "HEAD", 3, "pass the commit's hash");
    until("Serin has the commit", || async { serin_in(site.clone.directory(), &["wait", "--timeout=2s"]).code == 7 })
        .await;
    wait_for(site.clone.directory(), "HEAD", 7, "kubectl annotate deployment");
    wait("3m", 0, "may not be deployed");
    fail("2.0.0").await;
    wait("3m", 1, "rolled back image bot:2.0.0");
    assert_eq!(site.server_file(VALUES), "tag: 1.0.0\nhost: shop\n");
    site.clone.pull();
    let refused = serin_in(site.clone.directory(), &["promote", AGENT, "-n", &site.namespace, "--yes", &kubeconfig]);
    assert!(refused.code != 0 && !refused.stderr.contains("has not started within"), "{}", refused.stderr);
    deploy("1.0.0").await;
    wait("3m", 0, "stable runs image bot:1.0.0");
    wait_for(no_clone.path(), &bad[..8], 1, "rolled back image bot:2.0.0");
    site.clone.pull();
    site.push_file("notes.md", "later", "an unrelated commit");
    wait_for(site.clone.directory(), "HEAD", 0, "changes nothing that your tool deploys");

    // The command for a merge with an edit in doubt works as it is printed.
    site.clone.git(&["switch", "--create", "topic"]);
    site.clone.write(VALUES, "tag: 3.0.0\nhost: store\n");
    site.clone.git(&["commit", "--all", "--message=two edits"]);
    site.clone.git(&["switch", "main"]);
    site.clone.git(&["merge", "--no-ff", "--no-edit", "topic"]);
    site.clone.git(&["push", "origin", "main"]);
    site.announce();
    let merge = &site.tip()[..10];
    let edit = &site.clone.git(&["rev-parse", "topic"])[..10];
    fail("3.0.0").await;
    wait("3m", 1, &format!("`host` in {VALUES}; to revert by hand, run `git revert {edit}`"));
    site.clone.git(&["revert", edit]);
    assert_eq!(site.clone.read(VALUES), "tag: 1.0.0\nhost: shop\n");

    std::os::unix::fs::symlink("values.yaml", site.clone.path("app/link")).unwrap();
    site.clone.git(&["add", "app/link"]);
    site.push_file(VALUES, "tag: 4.0.0\nhost: shop\n", "a release with a link");
    deploy("1.0.0").await;
    wait("3m", 0, "stable runs image bot:1.0.0");
    until("the advice to revert has ended", || async {
        let output = serin_in(site.clone.directory(), &["wait", "--timeout=5s", "--commit", merge]);
        output.code == 1 && !output.stdout.contains("git revert")
    })
    .await;
    fail("4.0.0").await;
    wait("3m", 1, "cannot restore the link or submodule app/link");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn init_asks_if_a_stateful_set_other_than_a_database_may_be_the_agent() {
    let site = Site::empty().await;
    let objects = app(&site.namespace, "cache", "1.0.0");
    for (path, object) in &objects {
        site.plane.create(path, object).await;
    }
    let (path, deployment) = &objects[0];
    for name in ["postgres", "bot"] {
        let mut spec = json!({"replicas": 0, "selector": deployment["spec"]["selector"], "template": deployment["spec"]["template"]});
        spec["template"]["spec"]["containers"][0]["image"] = name.into();
        let set = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": name}, "spec": spec});
        site.plane.create(&path.replace("deployments", "statefulsets"), &set).await;
    }
    let kubeconfig = format!("--kubeconfig={}", site.plane.kubeconfig(User::Admin).display());
    let output = serin_in(site.clone.directory(), &["init", "--follow", "-n", &site.namespace, &kubeconfig]);
    assert!(output.code == 2 && output.stderr.contains("workload: cache, StatefulSet bot\n"), "{}", output.stderr);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn without_any_push_releases_are_promoted_and_rolled_back_and_reverts_can_follow_later() {
    let site = Site::empty().await;
    // Without a status branch, commands find their source in the cluster by this address.
    site.clone.git(&["remote", "set-url", "origin", &site.repo()]);
    add_app(&site).await;
    let kubeconfig = format!("--kubeconfig={}", site.plane.kubeconfig(User::Admin).display());
    let serin = |arguments: &[&str], code: i32, words: &str| {
        let output =
            serin_in(site.clone.directory(), &[arguments, &[AGENT, "-n", &site.namespace, &kubeconfig]].concat());
        let is_expected = output.code == code && output.stdout.contains(words);
        assert!(is_expected, "{arguments:?} exits with {}: {}{}", output.code, output.stdout, output.stderr);
        site.announce();
    };
    let wait = |code, words| serin(&["wait", "--in-cluster", "--timeout=3m"], code, words);
    let release = async |tag: &str| {
        site.clone.pull();
        let commit = site.push_file(VALUES, &format!("tag: {tag}\nhost: shop\n"), "a release");
        let [(_, mut deployment), ..] = app(&site.namespace, AGENT, tag);
        deployment["metadata"]["annotations"] = json!({"serin.dev/revision": commit});
        site.edit("deployments", AGENT, &deployment).await;
        site.announce();
        site.until("Serin has fetched the release", || async {
            site.get("agentrollouts", AGENT).await.unwrap_or_default()["status"]["followed"]["changes"]["pushed"]
                == commit
        })
        .await;
    };
    let wait_for_head = |timeout: &str, code, words: &str| {
        let arguments = ["wait", AGENT, "-n", &site.namespace, "--in-cluster", "--commit=HEAD", timeout, &kubeconfig];
        let output = serin_in(site.clone.directory(), &arguments);
        assert!(output.code == code && output.stdout.contains(words), "{}{}", output.stdout, output.stderr);
    };
    let end_with = async |command: &str| {
        site.until_step(1).await;
        serin(&[command, "--yes"], 0, "");
    };
    let flags = [
        &format!("--repo={}", site.repo()),
        "--path=serin",
        "--revert-path=app",
        "--no-decisions",
        "--no-status-branch",
    ];
    site.start_with_flags(&flags).await;
    wait(0, "stable runs image bot:1.0.0");
    let doctor =
        serin_in(site.clone.directory(), &[&["doctor", "--cluster-name=test", &kubeconfig], &flags[..]].concat())
            .stdout;
    assert!(doctor.contains("not needed, because decisions"), "{doctor}");
    release("2.0.0").await;
    end_with("resume").await;
    wait(0, "stable runs image bot:2.0.0");
    release("3.0.0").await;
    end_with("abort").await;
    wait(1, "so revert commit");
    // `serin wait` can return during the rollback, and `serin retry` fails until it has ended.
    site.until("the rollback has ended", || async {
        site.active_rollout().await.is_null() && site.rollout().await["active"] != true
    })
    .await;
    // The old verdict is no result of a retry.
    site.terminate().await;
    let retry = ["retry", AGENT, "-n", &site.namespace, "--yes", &kubeconfig];
    let output = serin_in(site.clone.directory(), &retry);
    assert_eq!(output.code, 0, "{}", output.stderr);
    wait_for_head("--timeout=1s", 6, "waiting for Serin to fetch commit");
    site.start_with_flags(&flags).await;
    end_with("abort").await;
    wait_for_head("--timeout=3m", 1, "so revert commit");
    assert_eq!(site.server_file(VALUES), "tag: 3.0.0\nhost: shop\n");
    assert_eq!(site.clone.git(&["ls-remote", "--heads", "origin"]).lines().count(), 1);
    release("2.0.0").await;
    wait(0, "stable runs image bot:2.0.0");

    site.terminate().await;
    site.start_with_flags(&flags[..3]).await;
    release("4.0.0").await;
    end_with("abort").await;
    wait(1, "rolled back image bot:4.0.0");
    assert_eq!(site.server_file(VALUES), "tag: 2.0.0\nhost: shop\n");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_new_pod_finds_a_commit_that_was_deployed_before_its_first_fetch() {
    let site = Site::empty().await;
    let flags = [&format!("--repo={}", site.repo()), "--path=serin", "--revert-path=app"];
    let wait = || {
        let output = serin_in(site.clone.directory(), &["wait", "--timeout=2m"]);
        assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
    };
    add_app(&site).await;
    site.start_with_flags(&flags).await;
    wait();

    site.terminate().await;
    std::fs::remove_dir_all(site.directory.join("mirror")).unwrap();
    let commit = site.push_file(VALUES, "tag: 1.0.0\nhost: store\n", "a release with the same pods");
    site.edit("deployments", AGENT, &json!({"metadata": {"annotations": {"serin.dev/revision": commit}}})).await;
    site.start_with_flags(&flags).await;
    wait();
    assert_eq!(site.get("agentrollouts", AGENT).await.unwrap()["status"]["followed"]["changes"]["pushed"], commit);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_label_of_a_chart_ends_a_wait_and_only_the_field_manager_reveals_argo_cd() {
    let site = Site::empty().await;
    let upgrade = async |version: &str| {
        let template = json!({"metadata": {"labels": {"helm.sh/chart": format!("bot-{version}")}}});
        let labels = json!({"app.kubernetes.io/instance": "bot"});
        site.edit("deployments", AGENT, &json!({"metadata": {"labels": labels}, "spec": {"template": template}})).await;
    };
    site.clone.write("app/Chart.yaml", "name: bot\nversion: 1.0.0\n");
    add_app(&site).await;
    upgrade("1.0.0").await;
    site.start_with_flags(&[&format!("--repo={}", site.repo()), "--path=serin", "--revert-path=app"]).await;
    let wait = |timeout: &str| serin_in(site.clone.directory(), &["wait", "--timeout", timeout]);
    assert_eq!(wait("3m").code, 0);

    site.push_file("app/Chart.yaml", "name: bot\nversion: 1.0.1\n", "raise the version");
    until("Serin has the commit", || async { wait("1s").code == 7 }).await;
    upgrade("1.0.1").await;
    let live = wait("3m");
    assert!(live.code == 0 && live.stdout.contains("nothing was tested"), "{}", live.stdout);

    let instance = async || {
        let stable = site.get("deployments", &format!("{AGENT}-stable")).await.unwrap();
        stable["metadata"]["labels"]["app.kubernetes.io/instance"].clone()
    };
    assert_eq!(instance().await, "bot-serin");
    let metadata = json!({"name": AGENT, "labels": {"app.kubernetes.io/instance": "bot"}});
    let applied = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata});
    site.apply("deployments", &applied, "argocd-controller").await;
    until("stable is a part of the Application", || async { instance().await == "bot" }).await;
}
