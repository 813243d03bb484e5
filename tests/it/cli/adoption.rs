//! What `init`, `check` and `preview` say about the manifests that a team already has.

use std::fs;
use std::os::unix::fs::symlink;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::init::{DEPLOYMENT, init, preview_of, repository};
use super::program::serin_in;

const CONFIG: &str = "--config=.serin-values.yaml";

fn object(api: &str, kind: &str, name: &str, rest: &str) -> String {
    format!("---\napiVersion: {api}\nkind: {kind}\nmetadata: {{name: {name}}}\n{rest}\n")
}

fn hook(name: &str, annotation: &str) -> String {
    object("batch/v1", "Job", &format!("{name}, annotations: {{{annotation}}}"), "")
}

fn run(directory: &TempDir, arguments: &[&str]) -> (i32, String) {
    let output = serin_in(directory.path(), arguments);
    (output.code, output.stdout + &output.stderr)
}

fn source(values: &str) -> Value {
    serde_saphyr::from_str::<Value>(values).unwrap()["settings"]["sources"][0].take()
}

fn chart(templates: &str, values: &str) -> TempDir {
    repository(&[
        ("bot/Chart.yaml", "{apiVersion: v2, name: bot, version: 1.0.0}"),
        ("bot/values.yaml", values),
        ("bot/templates/all.yaml", templates),
    ])
}

#[test]
fn init_writes_nothing_where_it_would_have_to_guess() {
    let (stateful, service) = (object("apps/v1", "StatefulSet", "bot", ""), DEPLOYMENT.split_once("---").unwrap());
    let named = |name: &str| format!("---{}", service.1.replace("name: assistant", &format!("name: {name}")));
    for (app, other, expected) in [
        (object("helm.toolkit.fluxcd.io/v2", "HelmRelease", "bot", ""), "", "HelmRelease bot is no Deployment"),
        (
            object("argoproj.io/v1alpha1", "Application", "bot", "spec: {ignoreDifferences: [{kind: Deployment}]}"),
            "",
            "Application bot is no",
        ),
        (object("serving.knative.dev/v1", "Service", "bot", ""), "", "Service bot is no Deployment"),
        (object("apps/v1", "ReplicaSet", "bot", ""), "", "ReplicaSet bot is no Deployment"),
        (stateful.clone(), "", "StatefulSet bot is no Deployment"),
        (format!("{DEPLOYMENT}{stateful}"), "", "more than one workload: assistant, StatefulSet bot"),
        (stateful, DEPLOYMENT, "more than one directory: app, other"),
        (service.0.to_owned(), "", "is not supported"),
        (format!("{}{}{}", service.0, named("admin"), named("web")), "", "more than one Service: admin, web"),
        (
            DEPLOYMENT.replace("{ name: http, port:", "{name: ui, port: 1}, { name: api, port:"),
            "",
            "more than one port: ui, api",
        ),
        (DEPLOYMENT.replace("registry.example.com/assistant:1.0.0", "'<path:team/bot#image>'"), "", "has placeholders"),
        (
            format!(
                "{DEPLOYMENT}{}{}",
                hook("a", "argocd.argoproj.io/hook: PreSync"),
                hook("b", "helm.sh/hook: pre-install")
            ),
            "",
            "--skip Job.batch/a,Job.batch/b",
        ),
    ] {
        let directory = repository(&[("app/bot.yaml", &app), ("other/bot.yaml", other)]);
        let (code, shown) = run(&directory, &["init", "--adopt"]);
        assert!(code != 0 && shown.contains(expected) && !shown.contains("created"), "{expected}: {shown}");
    }
}

#[test]
fn init_adopts_no_secret_job_or_placeholder() {
    let others = [
        object("v1", "Secret", "key", "stringData: {KEY: '<path:team/bot#key>'}\nsops: {mac: a}"),
        object("v1", "ConfigMap", "vault-7hh88cgckg", "data: {KEY: '<path:team/bot#key>'}"),
        object("v1", "ConfigMap", "flux", "data: {URL: 'https://${DOMAIN}'}"),
        object("batch/v1", "Job", "seed", ""),
        object("velero.io/v1", "Restore", "old", ""),
        hook("wipe", "argocd.argoproj.io/hook: PostDelete"),
    ];
    let application = object("argoproj.io/v1alpha1", "Application", "bot", "spec: {source: {path: app}}");
    let directory = repository(&[
        ("app/bot.yaml", DEPLOYMENT),
        ("app/others.yaml", &others.concat()),
        ("argo/bot.yaml", &application),
    ]);
    let source = source(&init(&directory, &["--adopt"]));
    assert_eq!(
        [&source["skip"], &source["kinds"]],
        [&json!(["ConfigMap/vault", "Job.batch", "Restore.velero.io", "Secret"]), &Value::Null]
    );
    assert_eq!(source["adoptKinds"], json!(["ConfigMap", "Service", "Deployment.apps"]));
    let (_, shown) = run(&directory, &["check", CONFIG]);
    assert!(shown.contains("Job \"wipe\"") && shown.contains("has ${DOMAIN}"), "{shown}");
    let shown = preview_of(&directory, "app/others.yaml", &others.concat().replace("mac: a", "mac: b")).stderr;
    assert!(shown.contains("Secret default/key has changed, but it is skipped") && !shown.contains("wipe"), "{shown}");
}

#[test]
fn a_second_repository_extends_the_values_of_the_first() {
    let ports = DEPLOYMENT.replace("{ name: http, port:", "{name: ui, port: 1}, { name: api, port:");
    let (first, second) = (repository(&[]), repository(&[("app/bot.yaml", &ports)]));
    init(&first, &[]);
    let values = init(&second, &["--port=api", "--extend", first.path().join(".serin-values.yaml").to_str().unwrap()]);
    assert!(values.contains("name: agents") && values.contains("name: assistant"), "{values}");
    assert!(
        fs::read_to_string(second.path().join("app/serin-agent.yaml"))
            .unwrap()
            .contains("service: assistant, port: 8080 }")
    );
}

#[test]
#[ignore = "slow"]
fn advice_is_shown_by_init_and_preview_and_fails_only_what_cannot_work() {
    let field = |text: &str| DEPLOYMENT.replace("replicas: 4", text);
    let beside = |api, kind, spec: &str| DEPLOYMENT.to_owned() + &object(api, kind, "other", &format!("spec: {spec}"));
    let claim = |mode: &str| {
        beside("v1", "PersistentVolumeClaim", &format!("{{accessModes: [{mode}]}}")).replace(
            "      containers:",
            "      volumes: [{name: d, persistentVolumeClaim: {claimName: other}}]\n      containers:",
        )
    };
    let job =
        "{jobTemplate: {spec: {template: {spec: {containers: [{image: 'registry.example.com/assistant:1.0.0'}]}}}}}";
    for (manifests, code, expected) in [
        (field("paused: true"), 0, "`paused` of the Deployment is ignored"),
        (field("replicas: 0"), 0, "rollouts wait"),
        (field("progressDeadlineSeconds: 60"), 0, "`progressDeadlineSeconds` below 600"),
        (field("strategy: {rollingUpdate: {maxSurge: 0}}"), 0, "`maxSurge: 0` is not honoured"),
        (beside("v1", "Service", "{clusterIP: None, selector: {app: assistant}}"), 0, "Service \"other\" also selects"),
        (beside("batch/v1", "CronJob", job), 0, "CronJob \"other\" shares the image, and receives an untested version"),
        (
            beside(
                "autoscaling.k8s.io/v1",
                "VerticalPodAutoscaler",
                "{targetRef: {kind: Deployment, name: assistant}}",
            ),
            0,
            "tunes only the stable",
        ),
        (
            beside(
                "policy/v1",
                "PodDisruptionBudget",
                "{selector: {matchExpressions: [{key: app, operator: Exists}]}}",
            ),
            0,
            "counts the candidate",
        ),
        (
            beside(
                "keda.sh/v1alpha1",
                "ScaledObject",
                "{scaleTargetRef: {name: assistant}, triggers: [{metadata: {hostFromEnv: A}}]}",
            ),
            1,
            "KEDA cannot find",
        ),
        (claim("ReadWriteOnce"), 0, "both versions mount"),
        (claim("ReadWriteOncePod"), 1, "only one pod can mount"),
    ] {
        let directory = repository(&[("app/bot.yaml", &manifests)]);
        let (found, shown) = run(&directory, &["init"]);
        assert!(found == code && shown.contains(expected), "{expected}: {shown}");
        let shown = preview_of(&directory, "app/bot.yaml", &manifests.replace("1.0.0", "2.0.0")).stderr;
        assert!(shown.contains(expected), "{expected}: {shown}");
    }
}

#[test]
fn the_rule_that_check_prints_for_a_network_policy_admits_serin() {
    let policy = |rules: &str| {
        object(
            "networking.k8s.io/v1",
            "NetworkPolicy",
            "deny",
            &format!("spec: {{podSelector: {{}}, ingress: [{rules}]}}"),
        )
    };
    let directory = repository(&[("app/bot.yaml", DEPLOYMENT), ("app/policy.yaml", &policy(""))]);
    let (_, shown) = run(&directory, &["init"]);
    let rule = shown.lines().find_map(|line| line.split_once("`ingress` rule: ")).expect(&shown).1;
    for (rule, admits) in [
        (rule, true),
        ("{ports: [{port: http}]}", true),
        ("{ports: [{port: 1}]}", false),
        ("{from: [{podSelector: {}}]}", false),
    ] {
        fs::write(directory.path().join("app/policy.yaml"), policy(rule)).unwrap();
        let (code, shown) = run(&directory, &["check", CONFIG]);
        assert_eq!((code, shown.contains("may block")), (0, !admits), "{rule}");
    }
}

#[test]
#[ignore = "needs helm"]
fn one_flag_skips_all_hooks_of_a_chart() {
    let setup = object("v1", "ConfigMap", "setup, annotations: {helm.sh/hook: pre-upgrade}", "");
    let hooks = [setup, hook("migrate", "argocd.argoproj.io/hook: PreSync"), hook("wipe", "helm.sh/hook: pre-delete")];
    let directory =
        chart(&format!("{{{{ if false }}}}# {{{{ now }}}}{{{{ end }}}}\n{DEPLOYMENT}{}", hooks.concat()), "");
    let (_, shown) = run(&directory, &["init"]);
    let flag = shown.split('`').find(|part| part.starts_with("--skip ")).expect(&shown);
    assert_eq!(
        source(&init(&directory, &Vec::from_iter(flag.split(' '))))["skip"],
        json!(["ConfigMap/setup", "Job.batch/migrate"])
    );
}

#[test]
#[ignore = "needs helm"]
fn the_secret_of_a_chart_needs_no_value_in_git_and_its_edits_are_reported() {
    let data = "stringData: {key: {{ required `set it` .Values.key }}, salt: {{ randAlpha 9 }}, prompt: {{ .Values.prompt }} }";
    let pods = DEPLOYMENT
        .replace("replicas: 4", "replicas: {{ .Values.pods }}")
        .replace("      labels:", "      annotations: {sum: '{{ sha256sum (toString .Values.key) }}'}\n      labels:");
    let directory = chart(&(pods + &object("v1", "Secret", "key", data)), "{pods: 4, prompt: a}");
    assert!(run(&directory, &["init"]).1.contains("--set flags"));
    assert!(run(&directory, &["init", "--set=key=hunter2,pods=2"]).1.contains("so it must be in git"));
    assert_eq!(source(&init(&directory, &["--set=key=hunter2"]))["helm"]["set"], json!(["key=placeholder"]));
    for (values, is_reported) in [("{pods: 8, prompt: a}", false), ("{pods: 8, prompt: b}", true)] {
        for shown in [preview_of(&directory, "bot/values.yaml", values).stderr, run(&directory, &["check", CONFIG]).1] {
            assert_eq!(shown.contains("Secret default/key has changed"), is_reported, "{shown}");
        }
    }
    fs::remove_dir_all(directory.path().join("serin")).unwrap();
    for command in ["check", "preview"] {
        let (_, shown) = run(&directory, &[command, CONFIG]);
        assert!(shown.contains("Secret default/key has changed"), "{shown}");
    }
}

#[test]
#[ignore = "needs helm"]
fn a_schema_is_enforced_only_with_the_setting_and_downloads_nothing() {
    let directory = chart(DEPLOYMENT, "pods: 1");
    let write = |path: &str, text: &str| fs::write(directory.path().join(path), text).unwrap();
    write(
        "bot/values.schema.json",
        r#"{"$schema": "http://json-schema.org/draft-07/schema#", "properties": {"pods": {"minimum": 1}}}"#,
    );
    init(&directory, &[]);
    write("bot/values.yaml", "pods: 0");
    for (flags, expected) in [(&[][..], 1), (&["--helm-enforce-schema=false"], 0)] {
        let (code, shown) = run(&directory, &[&["check", CONFIG], flags].concat());
        assert!(code == expected && shown.contains("minimum"), "{shown}");
    }
    write("bot/values.schema.json", r#"{"$ref": "http://127.0.0.1:1/a.json"}"#);
    let (code, shown) = run(&directory, &["check", CONFIG]);
    assert!(code == 0 && shown.contains("the values are not validated"), "{shown}");
}

#[test]
#[ignore = "needs helm"]
fn templates_see_linked_files_and_built_in_kinds() {
    let facts = "list (.Files.Get `a.md`) (.Files.Get `all/next.md`) (.Capabilities.APIVersions.Has `policy/v1/PodDisruptionBudget`)";
    let directory = chart(
        &format!(
            "{{{{ if ne ({facts} | join `/`) `kind/kind/true` }}}}{{{{ fail `lost` }}}}{{{{ end }}}}\n{DEPLOYMENT}"
        ),
        "",
    );
    let path = |path: &str| directory.path().join(path);
    fs::create_dir(path("prompts")).unwrap();
    fs::write(path("prompts/a.yaml"), "kind").unwrap();
    for (target, link) in [("a.yaml", "prompts/next.md"), ("../prompts/next.md", "bot/a.md"), ("../prompts", "bot/all")]
    {
        symlink(target, path(link)).unwrap();
    }
    init(&directory, &[]);
    // The commit renders what the working tree does.
    let output = preview_of(&directory, "README.md", "");
    assert!(output.stdout.contains("no manifest changes"), "{}{}", output.stdout, output.stderr);
    symlink("../../outside", path("bot/b.md")).unwrap();
    let (code, shown) = run(&directory, &["check", CONFIG]);
    assert!(code == 1 && shown.contains("bot/b.md:1:1"), "{shown}");
}

#[test]
#[ignore = "needs helm"]
fn init_handles_templates_that_depend_on_the_release() {
    let job = hook("migrate-{{ randNumeric 9 }}-{{ .Release.Revision }}", "helm.sh/hook: pre-upgrade");
    let directory = chart(&format!("{DEPLOYMENT}{job}"), "");
    assert!(run(&directory, &["init"]).1.contains("--skip Job.batch,"));
    let (code, shown) = run(&directory, &["init", "--skip=Job.batch"]);
    assert!(code == 0 && shown.contains("check bot/templates/all.yaml"), "{shown}");
}

#[test]
#[ignore = "needs kustomize"]
fn a_base_is_reverted_unless_another_overlay_uses_it() {
    for (other, expected) in [("resources: []", json!(["base", "prod"])), ("resources: [../base/]", json!(["prod"]))] {
        let directory = repository(&[
            ("base/bot.yaml", DEPLOYMENT),
            ("base/kustomization.yaml", "resources: [bot.yaml]"),
            ("prod/kustomization.yaml", "resources: [../base]"),
            ("staging/kustomization.yaml", other),
        ]);
        assert_eq!(source(&init(&directory, &["prod"]))["revertPaths"], expected);
    }
}
