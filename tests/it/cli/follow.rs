//! `serin init --follow`, and the preview of a followed Deployment.

use std::fs::{self, File};
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::detection::LoggedApp;
use super::init::{DEPLOYMENT, preview_of, repository};
use crate::cli::program::{in_clone, on_terminal, run_with_input, serin_in};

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

const VALUES: &str =
    "image: {repository: registry.example.com/assistant, tag: 1.0.0}\nreplicaCount: 4\nllm: {replicas: 4}\n";
const UNCONFIRMED: &str = "the replicas of Deployment shop/assistant";

#[track_caller]
fn assert_proposed(files: &[(&str, &str)], rendered: &str, paths: &str, key: &str) -> String {
    let text = init(&repository(files), rendered);
    assert!(text.contains(&format!("may restore {paths};")) && text.contains(&format!("Set {key} to 0.")), "{text}");
    text
}

#[test]
fn init_proposes_the_files_that_a_release_names_and_guesses_no_value_of_a_remote_chart() {
    assert_proposed(&[("apps/release.yaml", RELEASE)], DEPLOYMENT, "apps/release.yaml", UNCONFIRMED);
    let files = [("argo/bot.yaml", APPLICATION), ("apps/assistant/values.yaml", VALUES)];
    assert_proposed(&files, DEPLOYMENT, "apps/assistant/values.yaml, argo/bot.yaml", UNCONFIRMED);
}

#[test]
fn init_asks_about_files_in_which_only_the_image_name_matches() {
    let example = DEPLOYMENT.replace("1.0.0", "TAG").replace("replicas: 4", "replicas: 1");
    let files =
        [("k8s/kustomization.yaml", "resources: [bot.yaml]"), ("k8s/bot.yaml", DEPLOYMENT), ("docs/a.yaml", &example)];
    let text = assert_proposed(&files, DEPLOYMENT, "k8s", "`spec.replicas` in k8s/bot.yaml");
    assert!(text.contains("deploy the app from docs/a.yaml?"), "{text}");
    let overlay = ("prod/kustomization.yaml", "{resources: [../k8s], replicas: [{name: assistant, count: 4}]}");
    assert!(assert_proposed(&[files[0], files[1], overlay], DEPLOYMENT, "k8s", UNCONFIRMED).contains("from prod?"));

    let text = init(&repository(&[("env/prod.yaml.gotmpl", VALUES), ("docs/example.yaml", VALUES)]), DEPLOYMENT);
    assert!(
        text.contains("from docs/example.yaml, env/prod.yaml.gotmpl?")
            && text.contains(UNCONFIRMED)
            && !text.contains("may restore"),
        "{text}"
    );
}

#[test]
fn init_proposes_the_files_of_the_config_maps_that_the_pods_read() {
    let generator = "configMapGenerator: [{name: prompt, files: [system=prompt.txt]}]";
    let files = [
        ("apps/release.yaml", RELEASE),
        ("apps/kustomization.yaml", generator),
        ("test/kustomization.yaml", generator),
    ];
    let rendered = DEPLOYMENT.replace(
        "      containers:",
        "      volumes: [{name: a, configMap: {name: prompt-6ct58987ht}}]\n      containers:",
    );
    assert_proposed(&files, &rendered, "apps/kustomization.yaml, apps/prompt.txt, apps/release.yaml", UNCONFIRMED);
}

#[test]
#[ignore = "needs helm"]
fn init_names_a_value_only_if_the_chart_scales_just_the_deployment_with_it() {
    let fixed = DEPLOYMENT.replace("1.0.0", "{{ .Values.image.tag }}");
    let scaled = fixed.replace("replicas: 4", "replicas: {{ .Values.replicaCount }}");
    let shared = scaled.replace("assistant", "llm");
    let model = shared.replace("replicaCount", "llm.replicas");
    let metadata = "apiVersion: v2\nname: bot\nversion: 1.0.0\n";
    let chart = [
        ("chart/Chart.yaml", metadata),
        ("chart/values.yaml", VALUES),
        ("chart/templates/bot.yaml", &scaled),
        ("chart/templates/llm.yaml", &model),
    ];
    let local = "kind: Application\nmetadata: {name: assistant}\n\
                 spec: {source: {path: chart, helm: {valueFiles: [../prod/bot.yaml]}}}";
    let common = "apiVersion: v2\nname: a\nversion: 1.0.0\n";
    let with_common = format!("{metadata}dependencies: [{{name: a, version: 1.0.0, repository: 'file://../common'}}]");
    let older = VALUES.replace("1.0.0", "0.1.0");
    for (files, paths, key) in [
        (&[][..], "chart", "`replicaCount` in chart/values.yaml"),
        (&[("env/prod.yaml", "replicaCount: 4")], "chart", "`replicaCount` in the Helm values of this environment"),
        (
            &[("a.yaml", local), ("prod/bot.yaml", VALUES)],
            "a.yaml, chart, prod/bot.yaml",
            "`replicaCount` in prod/bot.yaml",
        ),
        (&[("chart/values.yaml", &older), ("prod.yaml", VALUES)], "chart, prod.yaml", "`replicaCount` in prod.yaml"),
        (&[("chart/values.yaml", &older)], "chart", "`replicaCount` in the Helm values of this environment"),
        (
            &[("chart/Chart.yaml", &with_common), ("common/Chart.yaml", common), ("chart/charts/a/Chart.yaml", common)],
            "chart, common",
            "`replicaCount` in chart/values.yaml",
        ),
        (&[("chart/templates/bot.yaml", &fixed)], "chart", UNCONFIRMED),
        (&[("chart/templates/llm.yaml", &shared)], "chart", UNCONFIRMED),
    ] {
        assert_proposed(&[&chart, files].concat(), DEPLOYMENT, paths, key);
    }
}

#[test]
#[ignore = "needs helm"]
fn init_names_the_values_of_this_environment_and_warns_of_shared_ones() {
    let template = DEPLOYMENT.replace("replicas: 4", "replicas: {{ .Values.replicaCount }}");
    let chart = [
        ("chart/Chart.yaml", "apiVersion: v2\nname: bot\nversion: 1.0.0\n"),
        ("chart/values.yaml", VALUES),
        ("chart/templates/bot.yaml", &template),
        ("chart/values-prod.yaml", "model: large"),
    ];
    let application = |name: &str, files: &str| {
        format!(
            "kind: Application\nmetadata: {{name: {name}}}\nspec: {{source: {{path: chart, helm: {{valueFiles: [{files}]}}}}}}"
        )
    };
    let own = application("assistant", "values.yaml, a.yaml, common.yaml");
    let only_common = application("assistant", "common.yaml");
    let prod = application("prod", "values-prod.yaml, common.yaml");
    let without_values = application("assistant", "");
    let namesake =
        application("assistant", "values-prod.yaml").replace("spec: {", "spec: {destination: {namespace: prod}, ");
    let set = "kind: ApplicationSet\nmetadata: {name: all}\n\
               spec: {template: {spec: {source: {path: chart, helm: {valueFiles: [common.yaml, 'values-{{env}}.yaml']}}}}}";
    let common = ("chart/common.yaml", "team: shop");
    for (files, key, warning) in [
        (&[("chart/values-shop.yaml", "model: small")][..], "chart/values-shop.yaml", None),
        (&[("chart/values-shop.yaml", "model: small"), ("set.yaml", set)], "chart/values-shop.yaml", None),
        (&[], "the Helm values of this environment", None),
        (&[("chart/values-shop-prod.yaml", "model: small")], "the Helm values of this environment", None),
        (&[("own.yaml", &without_values), ("prod.yaml", &namesake)], "the Helm values of this environment", None),
        (&[("own.yaml", &own), ("prod.yaml", &prod), ("chart/a.yaml", "# empty"), common], "chart/a.yaml", None),
        (&[("own.yaml", &only_common), ("prod.yaml", &prod), common], "chart/common.yaml", Some("Application prod")),
        (&[("own.yaml", &only_common), ("set.yaml", set), common], "chart/common.yaml", Some("ApplicationSet all")),
    ] {
        let text = init(&repository(&[&chart, files].concat()), DEPLOYMENT);
        let expected = match warning {
            None => format!("Set `replicaCount` in {key} to 0."),
            Some(_) => format!("warning: {key} seems to be read by"),
        };
        assert!(text.contains(&expected) && text.contains(warning.unwrap_or_default()), "{text}");
    }
}

#[test]
fn init_names_the_overlay_of_this_environment_and_warns_of_a_shared_base() {
    let overlay = |namespace: &str| format!("{{resources: [../base], namespace: {namespace}}}");
    let base = [("base/kustomization.yaml", "resources: [bot.yaml]"), ("base/bot.yaml", DEPLOYMENT)];
    let with_overlays = |namespace: &str| {
        let overlays = [("a/kustomization.yaml", &*overlay(namespace)), ("b/kustomization.yaml", &*overlay("prod"))];
        init(&repository(&[base, overlays].concat()), DEPLOYMENT)
    };
    let text = with_overlays("shop");
    assert!(
        text.contains("Set `replicas[assistant].count` in a/kustomization.yaml to 0. That is `replicas: ["),
        "{text}"
    );
    let text = with_overlays("staging");
    assert!(text.contains("warning: base/bot.yaml seems to be read by the kustomization ./a, the"), "{text}");
}

#[test]
fn init_allows_any_followed_account_only_in_a_new_source() {
    let other = DEPLOYMENT.replace("assistant", "triage").replace("Token: false", "Token: true");
    for (allowed, expected) in
        [("FromFollowedDeployment", json!(["FromFollowedDeployment"])), ("ours", json!(["ours", "default"]))]
    {
        let directory = repository(&[]);
        let file = directory.path().join(".serin-values.yaml");
        init(&directory, DEPLOYMENT);
        fs::write(&file, fs::read_to_string(&file).unwrap().replace("FromFollowedDeployment", allowed)).unwrap();
        let text = init(&directory, &other);
        let values: Value = serde_saphyr::from_str(&fs::read_to_string(&file).unwrap()).unwrap();
        assert_eq!(values["settings"]["sources"][0]["serviceAccounts"], expected);
        assert_eq!(text.contains("refuses a release with another ServiceAccount"), allowed == "ours", "{text}");
    }
}

#[test]
fn init_splits_no_traffic_for_one_pod_that_keeps_its_conversations() {
    let app = LoggedApp::start(|earlier, request| {
        let known = format!("{} {request}", earlier.last().map_or("", String::as_str));
        let usual = if request.contains("Change nothing") { "Done" } else { "Hi" };
        (200, json!({"answer": if known.contains("reference number is") { known.as_str() } else { usual }}).to_string())
    });
    let on_server = json!({"question": "Hi", "session_id": "a"});
    let in_request = json!({"messages": [{"role": "user", "content": "Hi"}]});
    for (replicas, body, is_split) in [(1, &on_server, false), (2, &on_server, true), (1, &in_request, true)] {
        let directory = repository(&[]);
        let url = format!("http://127.0.0.1:{}", app.server.port);
        let curl = format!("curl {url}/talk --json '{body}'");
        let rendered = DEPLOYMENT.replace("replicas: 4", &format!("replicas: {replicas}"));
        let arguments = ["init", "--follow", "-n", "shop", "--url", &url, "--curl", &curl];
        let (code, text) = with_rendered(&directory, &arguments, &rendered);
        assert!(code == 0 && text.contains("remembers"), "{text}");
        let agent = fs::read_to_string(directory.path().join("serin/shop/assistant.yaml")).unwrap();
        assert_eq!([agent.contains("setWeight: 50"), !text.contains("can lose them")], [is_split; 2], "{text}{agent}");
    }
}

#[test]
fn init_names_the_example_for_the_verdict_that_fits_the_tool() {
    let flux = |group| format!("labels: {{{group}.toolkit.fluxcd.io/name: a, {group}.toolkit.fluxcd.io/namespace: a}}");
    for (marks, example) in [
        (flux("kustomize"), "examples/follow/flux/health-check"),
        (flux("helm"), "examples/follow/helm/verdict.yaml"),
        ("labels: {argocd.argoproj.io/instance: a}".to_owned(), "examples/follow/argo-cd/verdict.yaml"),
    ] {
        let text = init(&repository(&[]), &DEPLOYMENT.replacen("metadata:\n", &format!("metadata:\n  {marks}\n"), 1));
        assert!(
            text.contains(example) && std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(example).exists(),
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
fn plain_init_follows_beside_flux_or_argo_cd() {
    for text in [RELEASE, APPLICATION] {
        let directory = repository(&[("apps/a.yaml", text)]);
        let notes = serin_in(directory.path(), &["init"]).stderr;
        assert!(notes.contains("so Serin follows the Deployment") && notes.contains("--rendered"), "{notes}");
    }
}

#[test]
#[ignore = "slow"]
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
    let by_name = [&compare[..], &["--allow-service-account=other"]].concat();
    for (arguments, rendered, code, words) in [
        (&compare[..], stable.replace("1.0.0", "2.0.0"), 0, "image assistant:2.0.0 (was 1.0.0)"),
        (&compare, stable.clone(), 0, "no rollout starts"),
        (
            &compare,
            stable.replace("1.0.0", "2.0.0"),
            0,
            "1 agent previewed; no manifest changes in the files that Serin applies",
        ),
        (&compare, DEPLOYMENT.to_owned(), 0, "not guarded"),
        (&compare[..1], stable.clone(), 1, "pass that file with --config"),
        (&compare[..2], stable.clone(), 0, "image assistant:1.0.0 (was current)"),
        (&compare, stable.replace("Token: false", "Token: true"), 0, "with other pod settings"),
        (&by_name, stable.replace("Token: false", "Token: true"), 1, "ServiceAccount \"default\" is not allowed"),
    ] {
        let (found, text) = with_rendered(&directory, arguments, &rendered);
        assert!(found == code && text.contains(words), "{words}: {text}");
    }
}

#[test]
#[ignore = "slow"]
fn a_preview_keeps_the_pause_of_a_release_that_names_another_secret() {
    let with_key = "env: [{ name: KEY, valueFrom: { secretKeyRef: { name: old-key, key: a } } }]\n          image:";
    let stable = DEPLOYMENT.replace("replicas: 4", "replicas: 0").replace("image:", with_key);
    let directory = repository(&[("a.yaml", &stable)]);
    init(&directory, DEPLOYMENT);
    preview_of(&directory, "a.yaml", &stable);
    let compare = ["preview", "--config=.serin-values.yaml", "--rendered-before=a.yaml"];
    let (code, text) = with_rendered(&directory, &compare, &stable.replace("old-key", "new-key"));
    assert!(code == 0 && text.contains("4/5 pause"), "{text}");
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

#[test]
fn init_writes_read_only_values_but_takes_no_reverts_from_other_agents() {
    let read_only = ["init", "--follow", "-n", "shop", "--read-only"];
    let other = &DEPLOYMENT.replace("assistant", "other");
    let directory = repository(&[]);
    let (code, text) = with_rendered(&directory, &read_only, DEPLOYMENT);
    assert!(code == 0 && text.contains("has read access") && text.contains("the test is a guess"), "{text}");
    let values = fs::read_to_string(directory.path().join(".serin-values.yaml")).unwrap();
    assert!(values.contains("decisions: false") && values.contains("statusBranch:\n    enabled: false"), "{values}");
    assert!(init(&directory, other).contains("serin wait shop/other --in-cluster"));

    let directory = repository(&[]);
    init(&directory, DEPLOYMENT);
    assert_eq!(with_rendered(&directory, &read_only, other).0, 2);
}

#[test]
#[ignore = "needs helm"]
fn init_says_why_a_chart_gives_no_tag_or_no_replica_key() {
    let template = DEPLOYMENT.replace("1.0.0", "{{ .Values.image.tag }}");
    let metadata = "apiVersion: v2\nname: bot\nversion: 0.1.0\n";
    let older = VALUES.replace("1.0.0", "0.1.0");
    let chart =
        [("chart/Chart.yaml", metadata), ("chart/values.yaml", &older), ("chart/templates/bot.yaml", &template)];
    let with = |files: &[(&str, &str)]| init(&repository(&[&chart, files].concat()), DEPLOYMENT);

    let text = with(&[("examples/a.yaml", "llm: {}"), ("src/tests/b.yaml", "llm: {}")]);
    assert!(text.contains("has the live image tag \"1.0.0\"") && text.contains("post-renderer"), "{text}");
    assert!(!text.contains("does your tool"), "{text}");
    let text = with(&[("env/prod.yaml.gotmpl", "image: {tag: 1.0.0}")]);
    assert!(text.contains("may restore chart, env/prod.yaml.gotmpl;") && !text.contains("live image tag"), "{text}");
    let text = with(&[("env/prod.yaml.gotmpl", "{{ if .A }}\nimage: {tag: 1.0.0}\n{{ end }}")]);
    assert!(text.contains("from env/prod.yaml.gotmpl?"), "{text}");
    let remote =
        format!("{metadata}dependencies: [{{name: db, version: 1.0.0, repository: 'https://charts.example'}}]");
    let text = with(&[("chart/Chart.yaml", &remote)]);
    assert!(
        text.contains("missing in charts/ directory: db") && text.contains("`helm dependency build chart`"),
        "{text}"
    );
}

#[test]
#[ignore = "needs python3"]
fn init_asks_once_about_many_files() {
    let directory = repository(&[("a.yaml", VALUES), ("b.yaml", VALUES), ("c.yaml", VALUES), ("rendered", DEPLOYMENT)]);
    let mut answers = ["1, 3", "4"].to_vec();
    let text = on_terminal(directory.path(), &["init", "--follow", "--rendered=rendered"], |_| answers.pop().unwrap());
    assert!(text.contains("may restore a.yaml, c.yaml;"), "{text}");
}
