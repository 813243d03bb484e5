//! Adopting the manifests of another tool loses nothing and runs nothing.

use super::workload_ref::{AUTOSCALER, DEPLOYMENT, OTHERS, PAUSES, SERVICE, deployment, empty, files, prompt, running};
use super::*;
use serin_api::workload::MANAGER_OF_PODS;
use serin_manifest::{KindRule, SkipRule};

const MORE: &str = "prod/more.yaml";

fn config_map(metadata: &str) -> String {
    format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: data, {metadata}}}}}\n")
}

#[test]
fn an_object_that_another_tool_would_keep_is_released() {
    let mut test = running(PAUSES);
    for (metadata, stays) in [
        ("annotations: {helm.sh/resource-policy: ' Keep'}", true),
        ("annotations: {argocd.argoproj.io/sync-options: 'Validate=false, Prune=false'}", true),
        ("annotations: {argocd.argoproj.io/sync-options: Delete=confirm}", true),
        ("annotations: {kustomize.toolkit.fluxcd.io/prune: disabled}", true),
        ("labels: {kustomize.toolkit.fluxcd.io/prune: Disabled}", true),
        ("annotations: {argocd.argoproj.io/sync-options: PruneLast=true}", false),
        ("annotations: {helm.sh/resource-policy: keep, serin.dev/on-delete: delete}", false),
    ] {
        test.push_files(&[(MORE, config_map(metadata))]);
        test.push_files(&[(MORE, String::new())]);
        let live = test.live(Kind::CONFIG_MAP, "data");
        assert_eq!(live.as_ref().map(|it| it.label("serin.dev/source")), stays.then_some(None), "{metadata}");
        live.iter().for_each(|live| test.cluster.delete_by_hand("kubectl", &live.key()));
    }
    test.push_files(&[(
        MORE,
        AUTOSCALER.replace("name: load", "name: load, annotations: {helm.sh/resource-policy: keep}"),
    )]);
    test.push_files(&[(MORE, String::new())]);
    assert_eq!(test.live(Kind::HORIZONTAL_POD_AUTOSCALER, "load").unwrap().label("serin.dev/agent"), None);
}

#[test]
fn no_hook_is_applied_and_an_object_that_becomes_one_stays() {
    for (annotation, is_error) in [
        ("argocd.argoproj.io/hook: PostDelete", false),
        ("argocd.argoproj.io/hook: Skip", false),
        ("argocd.argoproj.io/hook: 'SyncFail, PreSync'", true),
        ("helm.sh/hook: pre-delete", false),
        ("helm.sh/hook: post-install", true),
    ] {
        let (mut test, hook) = (empty(|_| {}), config_map(&format!("annotations: {{{annotation}}}")));
        test.push_files(&[(MORE, hook.clone())]);
        let errors = test.main_source().loaded().unwrap().desired.diagnostics.len();
        assert_eq!((test.live(Kind::CONFIG_MAP, "data"), errors), (None, is_error.into()), "{annotation}");
        test.push_files(&[(MORE, config_map(""))]);
        test.push_files(&[(MORE, hook)]);
        assert!(test.live(Kind::CONFIG_MAP, "data").is_some(), "{annotation}");
    }
}

#[test]
fn a_skipped_object_is_neither_overwritten_nor_pruned() {
    let mut test = empty(|it| {
        (it.rules.skip, it.rules.adopt_kinds) = (vec![SkipRule("ConfigMap/prompt".into())], vec![KindRule::Any]);
    });
    let marks = json!({"labels": {"serin.dev/source": "main"}, "annotations": {"serin.dev/tracking": "main:/ConfigMap:prod/prompt"}});
    test.install(&prompt("real")[4..], &marks);
    test.push_files(&[(MORE, config_map("") + &prompt("placeholder"))]);
    let live = test.live(Kind::CONFIG_MAP, "prompt").unwrap();
    assert_eq!((live.text("/data/PROMPT"), live.label("serin.dev/source")), (Some("real"), None));
    assert!(test.live(Kind::CONFIG_MAP, "data").is_some());
}

#[test]
fn the_managed_by_label_of_the_team_stays_and_may_be_in_selectors() {
    let own = |text: &str| text.replace("app: bot", "app: bot, app.kubernetes.io/managed-by: us");
    let mut test = empty(|_| {});
    test.push_files(&files(PAUSES).map(|(path, text)| (path, own(&text))));
    test.push_files(&[(DEPLOYMENT, own(&deployment("bot:2")))]);
    for name in ["agent", "agent-canary"] {
        assert_eq!(test.live(Kind::DEPLOYMENT, name).unwrap().text(MANAGER_OF_PODS), Some("us"));
    }
}

#[test]
fn pods_whose_label_was_overwritten_are_replaced_only_by_their_next_version() {
    let labelled = |image| {
        deployment(image).replace("{labels: {app: bot", "{labels: {app: bot, app.kubernetes.io/managed-by: Helm")
    };
    let (mut test, [_, others, agent]) = (empty(|_| {}), files(PAUSES));
    test.push_files(&[(DEPLOYMENT, labelled("bot:1")), others, agent]);
    let key = ObjectKey::new(Kind::DEPLOYMENT, "prod", "agent");
    let overwrite = |it: &mut Object| {
        it.set(&["spec", "template", "metadata", "labels", "app.kubernetes.io/managed-by"], "omnia-operator");
    };
    test.cluster.edit("earlier", &key, overwrite).unwrap();
    test.push_files(&[(DEPLOYMENT, labelled("bot:1") + "  minReadySeconds: 1\n")]);
    assert_eq!(test.cluster.live(&key).unwrap().text(MANAGER_OF_PODS), Some("omnia-operator"));

    test.push_files(&[(OTHERS, SERVICE.replace("app: bot", "app.kubernetes.io/managed-by: Helm") + &prompt("brief"))]);
    assert!(test.health().1.contains("would not select the stable pods"), "{:?}", test.health());
    test.push_files(&[(OTHERS, SERVICE.to_owned() + &prompt("brief")), (DEPLOYMENT, labelled("bot:2"))]);
    test.run_for(200);
    assert_eq!(test.cluster.live(&key).unwrap().text(MANAGER_OF_PODS), Some("Helm"));
}

#[test]
fn each_control_of_the_baseline_is_enforced() {
    let mut test = running(PAUSES);
    for (line, is_allowed) in [
        ("securityContext: {seccompProfile: {type: Unconfined}}", false),
        ("securityContext: {seLinuxOptions: {type: spc_t}}", false),
        ("securityContext: {seLinuxOptions: {user: root}}", false),
        ("securityContext: {sysctls: [{name: kernel.msgmax, value: '1'}]}", false),
        ("    securityContext: {appArmorProfile: {type: Unconfined}}", false),
        ("    livenessProbe: {tcpSocket: {host: other, port: 1}}", false),
        ("initContainers: [{name: a, image: a, lifecycle: {preStop: {httpGet: {host: other, port: 1}}}}]", false),
        (
            "securityContext: {seccompProfile: {type: Localhost}, sysctls: [{name: net.ipv4.tcp_wmem, value: '1'}]}",
            true,
        ),
    ] {
        test.push_files(&[(DEPLOYMENT, format!("{}      {line}\n", deployment("bot:1")))]);
        assert_eq!(!test.health().1.contains("baseline Pod Security"), is_allowed, "{line}: {:?}", test.health());
    }
    let unconfined = "{annotations: {container.apparmor.security.beta.kubernetes.io/bot: unconfined}, labels:";
    test.push_files(&[(DEPLOYMENT, deployment("bot:1").replace("{labels:", unconfined))]);
    assert!(test.health().1.contains("baseline Pod Security"));
}
