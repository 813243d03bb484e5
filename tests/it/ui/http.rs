//! `serin ui --from-git` over HTTP, with a status branch of 250 agents.

use serde_json::{Value, json};

use super::{Ui, get, get_json, request, until_page};
use crate::cli::program::{serin, serin_in};
use serin_test_support::git_clone::{Clone, hermetic_git};
use serin_test_support::manifests::pack;
use serin_test_support::process::scratch;

const AT: &str = "2026-01-08T10:00:00Z";
const ROLLOUT: &str = "20260108t100000-0123abcd-1";

/// `agent-249` waits for a person, and `gone` was deleted. Returns the remote too.
fn clone() -> (Clone, std::path::PathBuf) {
    let remote = scratch("remote");
    assert!(hermetic_git().args(["init", "--quiet", "--bare"]).arg(&remote).status().unwrap().success());
    let clone = Clone::of(remote.to_str().unwrap());
    for number in 0..250 {
        let (namespace, name) = (["shop", "lab"][number % 2], format!("agent-{number:03}"));
        let mut status = json!({
            "version": 1, "agent": {"namespace": namespace, "name": name}, "phase": "idle", "stableVersion": "1.0.0",
            "labels": {"team": format!("t{}", number % 50)}, "conditions": [{"type": "Ready", "status": "True", "reason": "Ready"}],
        });
        if number == 249 {
            status["phase"] = "stepping".into();
            status["waitsFor"] = json!({"reason": "Resume", "what": "a person to resume it", "needsPerson": true});
            status["rollout"] = json!({
                "id": ROLLOUT, "step": 1, "steps": 1, "desiredWeight": 0, "deliveredWeight": 0, "candidateVersion": "2.0.0",
                "startedAt": AT, "isPaused": true, "allSteps": ["pause until resumed"],
            });
        }
        clone.write(&format!("{namespace}/{name}/status.yaml"), &status.to_string());
    }
    let history = json!({
        "version": 1, "agent": {"namespace": "shop", "name": "gone"}, "rollout": ROLLOUT, "candidate": "pack 2.0.0",
        "startedAt": AT, "endedAt": AT, "outcome": "agent-deleted",
    });
    clone.write(&format!("shop/gone/history/{ROLLOUT}.yaml"), &history.to_string());
    clone.write("shop/broken/status.yaml", "{");
    clone.commit("status");
    clone.git(&["push", "--quiet", "origin", "HEAD:refs/heads/serin/status/prod"]);
    (clone, remote)
}

async fn serve(clone: &Clone) -> Ui {
    Ui::start(&["--from-git", "--repo", clone.directory().to_str().unwrap()]).await
}

#[tokio::test]
async fn agents_are_paged_searched_and_filtered_and_those_that_need_a_person_come_first() {
    let (clone, _) = clone();
    let ui = serve(&clone).await;
    let names = |query: &str| -> Vec<Value> {
        let all = get_json(ui.page, &format!("/api/agents{query}"));
        all.as_array().unwrap().iter().map(|agent| agent["agent"]["name"].clone()).collect()
    };
    assert_eq!(names("")[..2], ["agent-249", "agent-001"]);
    assert_eq!(["", "?page=2", "?page=3", "?page=18446744073709551615"].map(|it| names(it).len()), [100, 100, 50, 0]);
    assert_eq!(names("?status=person"), ["agent-249"]);
    assert_eq!(names("?q=TEAM%3Dt49+agent-1&namespace=lab&status=healthy"), ["agent-149", "agent-199"]);
    assert!(get(ui.page, "/api/agents?namespace=lab").head.contains("link: <?namespace=lab&page=2>; rel=\"next\""));
    let page = get(ui.page, "/?page=2").body;
    assert!(page.contains("101–200 of 250") && page.contains("href=\"?page=3\""), "{page}");
    assert!(page.find("cannot read shop/broken/status.yaml").unwrap() < page.find("<h1>").unwrap());
    let searched = get(ui.page, "/?q=%22%3E%3Cx-y%3E&namespace=%3Cx-y%3E").body;
    assert!(searched.contains("No agents found") && !searched.contains("<x-y>"), "{searched}");
}

#[tokio::test]
async fn json_is_that_of_serin_status() {
    let (clone, _) = clone();
    let ui = serve(&clone).await;
    let status = |more: &[&str]| -> Value {
        let arguments = [&["status", "--from-git", "-o", "json"], more].concat();
        serde_json::from_str(&serin_in(clone.directory(), &arguments).stdout).unwrap()
    };
    assert_eq!(get_json(ui.page, "/api/agents/lab/agent-249"), status(&["agent-249"]));
    assert_eq!(get_json(ui.page, "/api/agents?q=team%3Dt48"), status(&["-l", "team=t48"]));
}

#[tokio::test]
async fn a_rollout_keeps_its_address_before_it_has_a_history_and_after_its_agent_is_deleted() {
    let (clone, _) = clone();
    let ui = serve(&clone).await;
    for (agent, text) in [("lab/agent-249", "In progress"), ("shop/gone", "Agent deleted")] {
        let list = get(ui.page, &format!("/agents/{agent}/rollouts")).body;
        assert!(
            list.contains(text) && list.contains(&format!("\"../../../agents/{agent}/rollouts/{ROLLOUT}\"")),
            "{list}"
        );
        assert_eq!(get(ui.page, &format!("/agents/{agent}/rollouts/{ROLLOUT}")).status, 200);
        assert_eq!(get_json(ui.page, &format!("/api/agents/{agent}/rollouts/{ROLLOUT}"))["startedAt"], AT);
    }
}

#[tokio::test]
async fn only_get_and_head_for_loopback_are_answered_and_each_answer_has_the_policy() {
    let (clone, _) = clone();
    let ui = serve(&clone).await;
    for (method, host, path, status, text) in [
        ("GET", "127.0.0.1:1", "/", 200, "agent-249"),
        ("GET", "localhost", "/assets/page.css", 200, "prefers-color-scheme"),
        ("HEAD", "localhost", "/", 200, ""),
        ("GET", "serin.example.com", "/api/agents", 403, "unknown Host header"),
        ("POST", "localhost", "/", 405, "read-only"),
        ("DELETE", "localhost", "/api/agents/lab/agent-249", 405, "read-only"),
        ("GET", "localhost", "/?page=0", 400, "must be an integer from 1"),
        ("GET", "localhost", "/api/agents?status=odd", 400, "must be one of person, rejected, invalid"),
        ("GET", "localhost", "/agents/shop/%3Cb%3E%ff", 404, "shop/&#60;b&#62;"),
        ("GET", "localhost", "/agents/shop/gone/rollouts/..%2Fstatus", 404, "not found"),
        ("GET", "localhost", "/assets/../Cargo.toml", 404, "no page"),
    ] {
        let answer = request(ui.page, method, host, path);
        assert_eq!((answer.status, answer.body.is_empty()), (status, text.is_empty()), "{method} {path}");
        assert!(answer.body.contains(text), "{path}: {}", answer.body);
        assert!(answer.head.contains("content-security-policy: default-src 'none'; "), "{}", answer.head);
    }
    assert!(std::net::TcpStream::connect(("127.0.0.2", ui.page.port)).is_err(), "it listens on 127.0.0.1 alone");
    let of_another_user = get(ui.page.port, "/api/agents");
    assert_eq!((of_another_user.status, of_another_user.body.contains("agent-")), (403, false));
}

#[tokio::test]
#[ignore = "waits for several fetches"]
async fn the_page_follows_the_remote_and_says_when_it_cannot_fetch() {
    let (clone, remote) = clone();
    let reader = Clone::of(remote.to_str().unwrap());
    let ui = serve(&reader).await;
    assert!(!get(ui.page, "/").body.contains("may be old"));
    assert!(!get(ui.page, "/api/agents").head.contains("serin-outdated"));
    clone.git(&["rm", "--quiet", "lab/agent-249/status.yaml"]);
    clone.commit("status");
    clone.git(&["push", "--quiet", "origin", "HEAD:refs/heads/serin/status/prod"]);
    until_page(ui.page, "/", "of 249").await;
    std::fs::remove_dir_all(remote).unwrap();
    assert!(until_page(ui.page, "/", "This data may be old:</b> git fetch failed").await.contains("of 249"));
    assert!(get(ui.page, "/api/agents").head.contains("serin-outdated: true"));
}

#[tokio::test]
#[ignore = "needs kustomize"]
async fn the_change_of_a_rollout_is_found_in_a_built_overlay() {
    let (clone, _) = clone();
    clone.write(
        "base/packs.yaml",
        &[pack("base", "1.0.0"), pack("base", "2.0.0").replace("brief", "kind")].join("---\n"),
    );
    clone.write("base/kustomization.yaml", "resources: [packs.yaml]\n");
    clone.write("prod/kustomization.yaml", "namespace: shop\nresources: [../base]\n");
    let version = |version| json!({"promptPackRef": {"name": "pack", "version": version}});
    let path = format!("shop/gone/history/{ROLLOUT}.yaml");
    let mut history: Value = serde_json::from_str(&clone.read(&path)).unwrap();
    history["configCommit"] = clone.commit("an overlay").into();
    history["start"] = json!({"stable": version("1.0.0"), "candidate": version("2.0.0")});
    clone.write(&path, &history.to_string());
    clone.write("_sources/shop.yaml", "{version: 1, path: prod, build: kustomize, defaultNamespace: default}");
    clone.commit("status");
    clone.git(&["push", "--quiet", "origin", "HEAD:refs/heads/serin/status/prod"]);
    let ui = serve(&clone).await;
    let diff = r#""diff":[{"same":"Be "},{"removed":"brief."},{"added":"kind."}]"#;
    until_page(ui.page, &format!("/api/agents/shop/gone/rollouts/{ROLLOUT}"), diff).await;
}

#[test]
fn a_used_port_and_flags_without_an_effect_are_errors() {
    let used = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = format!("--port={}", used.local_addr().unwrap().port());
    for (flags, message) in [
        (&["ui", "--from-git", &port][..], "hint: choose another port with --port"),
        (&["ui", "--from-git", "--context=prod"], "--context cannot be used with --from-git"),
        (&["ui", "--branch=main"], "--branch requires --repo or --from-git"),
        (&["run", "--simulate", "--repo=.", "--ui-url=serin.example.com"], "must be an http or https URL"),
    ] {
        let output = serin(flags);
        assert!(output.code == 2 && output.stderr.contains(message), "{flags:?}: {}", output.stderr);
    }
}
