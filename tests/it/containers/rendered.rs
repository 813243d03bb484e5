//! `serin init --follow` and `serin eval --rendered`, with only the documented permissions.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::support::cluster::{self, pod_spec};
use super::support::installation::Installation;
use super::support::outside::assert_none_failed;
use super::support::with_one_case;
use crate::cli::program::serin_in;
use serin_test_support::process::{self, Running};

fn app(prompt: &str) -> String {
    let mut spec = pod_spec(json!({
        "command": ["python3", "/app/login_agent.py"],
        "envFrom": [{"configMapRef": {"name": "assistant", "optional": true}}],
    }));
    spec["automountServiceAccountToken"] = false.into();
    let labels = json!({"app": "assistant"});
    let template = json!({"metadata": {"labels": labels}, "spec": spec});
    let objects = [
        ("v1", "ConfigMap", "data", json!({"PROMPT": prompt})),
        ("v1", "Service", "spec", json!({"selector": labels, "ports": [{"port": 8080}]})),
        ("apps/v1", "Deployment", "spec", json!({"selector": {"matchLabels": labels}, "template": template})),
    ];
    let objects = objects.map(|(version, kind, field, value)| {
        json!({"apiVersion": version, "kind": kind, "metadata": {"name": "assistant"}, field: value}).to_string()
    });
    objects.join("\n---\n")
}

fn allow(site: &Installation, verbs: &str, resources: &str) {
    let name = &resources.replace(['/', ','], "-");
    site.kubectl(&["create", "role", name, "--verb", verbs, "--resource", resources]);
    site.kubectl(&["create", "rolebinding", name, "--role", name, "--user=developer"]);
}

#[tokio::test]
#[ignore = "needs a node"]
async fn two_commands_catch_a_bad_prompt_behind_a_login_and_leave_nothing() {
    let site = Installation::prepare("rendered").await;
    let namespace = &site.namespace;
    cluster::run("kubectl", &["apply", "-n", namespace, "-f-"], &format!("---\n{}", app("5 days")));
    let keys =
        ["--from-literal=agent=assistant", "--from-literal=username=me", "--from-literal=password=hush-password"];
    site.kubectl(&[&["create", "secret", "generic", "assistant-tests"], &keys[..]].concat());
    allow(&site, "get,list,create,patch,delete", "pods");
    allow(&site, "get,create,delete", "configmaps");
    allow(&site, "get,list", "services,deployments");
    allow(&site, "get", "secrets,pods/log");
    let home = process::scratch("rendered");
    let config = cluster::run("kubectl", &["config", "view", "--minify", "--flatten", "-ojson"], "");
    let mut config: Value = serde_json::from_str(&config).unwrap();
    config["users"][0]["user"]["as"] = "developer".into();
    fs::write(home.join("config"), config.to_string()).unwrap();
    let flags = format!("-n {namespace} --kubeconfig={}/config", home.display());
    let serin = |command: &str, code: i32, words: &str| {
        let output = serin_in(site.clone.directory(), &Vec::from_iter(command.split(' ').chain(flags.split(' '))));
        let text = output.stdout + &output.stderr;
        assert!(
            output.code == code && text.contains(words) && !text.contains("hush"),
            "{command}: {}: {text}",
            output.code
        );
    };
    let eval = |prompt: &str| {
        fs::write(home.join("app.yaml"), app(prompt)).unwrap();
        format!("eval assistant-smoke --rendered={}/app.yaml", home.display())
    };
    let traffic = site.steady_requests().await;
    let objects = || site.kubectl(&["get", "pods,configmaps", "-oname"]);
    let before = objects();

    // 1. The login and the protocol are detected.
    serin("init --follow --yes", 4, "pods/portforward");
    allow(&site, "get,create", "pods/portforward");
    let can_forward = ["auth", "can-i", "get", "pods", "--subresource=portforward", "--as=developer", "-n", namespace];
    site.until("the role applies", || async { cluster::try_run("kubectl", &can_forward, "").is_ok() }).await;
    serin("init --follow --yes", 0, "the agent answers \"5 days\"");
    let file = format!("serin/{namespace}/assistant.yaml");
    let generated = site.clone.read(&file);
    assert!(!generated.contains("hush"));
    site.clone.write(&file, &with_one_case(&generated, "{ type: regex, value: 5 days }"));

    // 2. Each version gets its verdict.
    serin(&eval("at once"), 2, "add --yes");
    serin(&(eval("at once") + " --yes -ojunit"), 1, "<failure message=\"regex");
    serin(&(eval("within 5 days") + " --yes"), 0, "within 5 days");
    serin(&(eval("crash") + " --yes"), 4, "the prompt is invalid");

    // 3. No user reaches a pod under test. A killed command leaves it to the next run.
    for signal in ["KILL", "INT"] {
        let command = format!(
            "--chdir={} {} {} --yes {flags}",
            site.clone.directory().display(),
            env!("CARGO_BIN_EXE_serin"),
            eval("hang")
        );
        let mut running =
            Running::start(Path::new("env"), &Vec::from_iter(command.split(' ').map(str::to_owned)), home.join(signal));
        site.until("the tests run", || async { running.last_words().contains("testing pod") }).await;
        traffic.after(site.outside.now().await, 20).await;
        running.signal(signal);
        let running = std::cell::RefCell::new(&mut running);
        site.until("the command has ended", || async { running.borrow_mut().has_ended() }).await;
        if signal == "KILL" {
            let pod = site.kubectl(&["get", "pods", "-lserin.dev/eval", "-oname"]);
            site.kubectl(&["patch", pod.trim(), "-p", r#"{"spec": {"activeDeadlineSeconds": 1}}"#]);
            site.kubectl(&["wait", pod.trim(), "--for=jsonpath={.status.phase}=Failed", "--timeout=4m"]);
        }
    }
    site.until("nothing remains", || async { objects() == before }).await;
    let exchanges = traffic.finish().await;
    assert_none_failed(&exchanges);
    assert!(exchanges.iter().all(|exchange| before.contains(&format!("pod/{}\n", exchange.pod))));
}
