//! `serin init --follow`, and the preview of a followed Deployment.

use std::fs::{self, File};
use std::process::Command;

use tempfile::TempDir;

use super::init::{DEPLOYMENT, preview_of, repository};
use crate::cli::program::{in_clone, run_with_input, serin_in};

const RELEASE: &str = include_str!("../../../examples/follow/flux/release.yaml");
const APPLICATION: &str = include_str!("../../../examples/follow/argo-cd/application.yaml");

/// Runs a command with `rendered` manifests on stdin. Returns its exit code, and all that it prints.
fn with_rendered(directory: &TempDir, arguments: &[&str], rendered: &str) -> (i32, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, rendered).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_serin"));
    let output = run_with_input(
        in_clone(&mut command, directory.path()).args(arguments).arg("--rendered=-"),
        File::open(&file).unwrap(),
    );
    (output.code, output.stdout + &output.stderr)
}

fn init(directory: &TempDir, rendered: &str) -> String {
    let (code, text) = with_rendered(directory, &["init", "--follow", "-n", "shop"], rendered);
    assert_eq!(code, 0, "{text}");
    text
}

#[test]
fn init_proposes_the_files_of_the_app_and_names_its_replica_count() {
    let values = "image: {repository: registry.example.com/assistant}\nreplicaCount: 4\nredis: {replicaCount: 1}\n";
    let local = "kind: Application\nmetadata: {name: assistant}\n\
                 spec: {source: {path: chart, helm: {valueFiles: [../prod/bot.yaml]}}}";
    let chart = [("chart/Chart.yaml", "name: bot"), ("chart/values.yaml", values)];
    for (files, paths, key) in [
        (&[("apps/release.yaml", RELEASE)][..], "apps/release.yaml", "`spec.values.replicaCount` in apps/release.yaml"),
        (
            &[("argo/bot.yaml", APPLICATION), ("apps/assistant/values.yaml", values)],
            "apps/assistant/values.yaml, argo/bot.yaml",
            "`replicaCount` in apps/assistant/values.yaml",
        ),
        (
            &[("a.yaml", local), ("prod/bot.yaml", values), chart[0], chart[1]],
            "a.yaml, chart, prod/bot.yaml",
            "`replicaCount` in prod/bot.yaml",
        ),
        (
            &[
                ("chart/Chart.yaml", "dependencies: [{name: a, repository: 'file://../common'}]"),
                chart[1],
                ("common/Chart.yaml", "name: a"),
            ],
            "chart, common",
            "`replicaCount` in chart/values.yaml",
        ),
        (&chart, "chart", "`replicaCount` in chart/values.yaml"),
        (
            &[("k8s/kustomization.yaml", "resources: [bot.yaml]"), ("k8s/bot.yaml", DEPLOYMENT)],
            "k8s",
            "`spec.replicas` in k8s/bot.yaml",
        ),
    ] {
        let text = init(&repository(files), DEPLOYMENT);
        assert!(
            text.contains(&format!("may restore {paths};")) && text.contains(&format!("Set {key} to 0.")),
            "{text}"
        );
    }
}

#[test]
fn a_second_agent_joins_the_source_of_the_first_with_its_autoscaler() {
    let other = DEPLOYMENT.replace("assistant", "triage").replace("Token: false", "Token: true")
        + "---\n{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: load}, spec: {maxReplicas: 7, scaleTargetRef: {kind: Deployment, name: triage}}}\n";
    let directory = repository(&[("a.yaml", DEPLOYMENT), ("b.yaml", &other)]);
    let read = |file: &str| fs::read_to_string(directory.path().join(file)).unwrap();
    init(&directory, DEPLOYMENT);
    fs::write(directory.path().join(".serin-values.yaml"), read(".serin-values.yaml") + "# ours\n").unwrap();
    let text = init(&directory, &other);
    assert!(text.contains("helm upgrade serin") && text.contains("remove HorizontalPodAutoscaler shop/load"), "{text}");
    assert!(text.find("helm upgrade") < text.find("Commit the new files"), "{text}");
    let values = read(".serin-values.yaml");
    assert!(
        ["a.yaml", "b.yaml", "# ours", "repo:", "serviceAccounts:"].iter().all(|it| values.matches(it).count() == 1),
        "{values}"
    );
    assert!(read("serin/shop/triage.yaml").contains("maxReplicas: 7"));
}

#[test]
fn init_writes_nothing_for_input_that_serin_cannot_follow() {
    for (rendered, words) in [
        (DEPLOYMENT.replace("replicas: 4", "strategy: {type: Recreate}"), "use `RollingUpdate`"),
        ("kind: Secret\nstringData: {key: hunter2\n".to_owned(), "stdin:"),
        (String::new(), "stdin has no Kubernetes objects"),
    ] {
        let directory = repository(&[]);
        let (code, text) = with_rendered(&directory, &["init", "--follow"], &rendered);
        assert!(code == 1 && text.contains(words) && !text.contains("hunter2"), "{text}");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }
}

#[test]
fn init_warns_of_the_objects_around_the_deployment_and_of_dapr() {
    let others = "---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny}, spec: {podSelector: {}}}\n\
                  ---\n{apiVersion: autoscaling.k8s.io/v1, kind: VerticalPodAutoscaler, metadata: {name: size}, \
                  spec: {targetRef: {kind: Deployment, name: assistant}}}\n";
    let with_dapr =
        DEPLOYMENT.replace("    metadata:\n", "    metadata:\n      annotations: {dapr.io/enabled: 'true'}\n");
    let text = init(&repository(&[]), &(with_dapr + others));
    for words in ["\"deny\" may block the test conversations", "let it target assistant-stable", "`dapr.io/enabled`"] {
        assert!(text.contains(words), "{words}: {text}");
    }
}

#[test]
fn init_says_when_a_tag_is_not_guarded() {
    let image = regex::Regex::new(r"(?m)^( +)image: .*$").unwrap();
    for (policy, words) in
        [("Always", "until the first restart or release"), ("IfNotPresent", "image bot:latest is not guarded")]
    {
        let deployment = image.replace(DEPLOYMENT, format!("${{1}}image: bot:latest\n${{1}}imagePullPolicy: {policy}"));
        let text = init(&repository(&[]), &deployment);
        assert!(text.contains(words), "{text}");
    }
}

#[test]
fn init_suggests_the_flag_beside_flux_or_argo_cd() {
    for text in [RELEASE, APPLICATION] {
        assert!(
            serin_in(repository(&[("apps/a.yaml", text)]).path(), &["init"])
                .stderr
                .contains("use `serin init --follow`")
        );
    }
}

#[test]
fn a_preview_simulates_the_rendered_change_and_says_what_it_lacks() {
    let stable = DEPLOYMENT.replace("replicas: 4", "replicas: 0");
    let directory = repository(&[("a.yaml", &stable)]);
    init(&directory, DEPLOYMENT);
    assert!(
        preview_of(&directory, "a.yaml", &stable)
            .stderr
            .contains("changes of Deployment shop/assistant are not previewed")
    );
    let compare = ["preview", "--config=.serin-values.yaml", "--rendered-before=a.yaml"];
    for (arguments, rendered, code, words) in [
        (&compare[..], stable.replace("1.0.0", "2.0.0"), 0, "image assistant:2.0.0 (was 1.0.0)"),
        (&compare, stable.clone(), 0, "no rollout starts"),
        (&compare, DEPLOYMENT.to_owned(), 0, "not guarded"),
        (&compare[..2], stable.clone(), 0, "image assistant:1.0.0 (was current)"),
        (&compare, stable.replace("Token: false", "Token: true"), 1, "ServiceAccount \"default\" is not allowed"),
    ] {
        let (found, text) = with_rendered(&directory, arguments, &rendered);
        assert!(found == code && text.contains(words), "{words}: {text}");
    }
}

#[test]
fn the_example_agent_is_valid_with_the_example_values() {
    let directory = repository(&[
        ("serin/assistant.yaml", include_str!("../../../examples/follow/serin/assistant.yaml")),
        (".serin-values.yaml", include_str!("../../../examples/follow/serin-values.yaml")),
    ]);
    let output = serin_in(directory.path(), &["check", "--config=.serin-values.yaml"]);
    assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
}
