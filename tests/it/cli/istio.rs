//! `serin init` and `serin check` for an app in an Istio mesh.

use std::fs;

use super::init::{DEPLOYMENT, repository};
use crate::cli::program::serin_in;

const FOLLOW: &[&str] = &["init", "-n", "shop", "--follow", "--rendered=app/bot.yaml"];
const AGENT_FILE: &str = "serin/shop/assistant.yaml";

const MESH: &str = "apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: edge, namespace: shop}
spec:
  hosts: [shop.example.com]
  gateways: [public]
  http:
    - {match: [{uri: {prefix: /cart}}], route: [{destination: {host: cart}}]}
    - route: [{destination: {host: assistant.shop.svc.cluster.local, port: {number: 80}}}]
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default, namespace: istio-system}
spec: {mtls: {mode: STRICT}}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: default, namespace: istio-system}
spec: {host: '*.local', trafficPolicy: {tls: {mode: ISTIO_MUTUAL}}}
";

#[track_caller]
fn assert_contains(text: &str, expected: &[&str]) {
    for words in expected {
        assert!(text.contains(words), "{words}: {text}");
    }
}

#[test]
fn init_splits_the_ingress_route_and_tests_through_port_forwarding() {
    for (arguments, agent_file) in [(FOLLOW, AGENT_FILE), (&FOLLOW[..3], "app/serin-agent.yaml")] {
        let directory = repository(&[("app/bot.yaml", DEPLOYMENT), ("app/mesh.yaml", MESH)]);
        let output = serin_in(directory.path(), arguments);
        assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
        let read = |file: &str| fs::read_to_string(directory.path().join(file)).unwrap();
        assert_contains(&read(".serin-values.yaml"), &["portForward: true", "DestinationRule"]);
        assert_contains(&read(agent_file), &["name: edge", "assistant-1", "kind: DestinationRule", "ISTIO_MUTUAL"]);
        assert_contains(&output.stderr, &["PeerAuthentication istio-system/default"]);
        assert_contains(&output.stdout, &["spec.http[1]", "name: assistant-1", "subset: canary"]);
        assert_eq!(output.stdout.matches("number: 80").count(), 3);
    }
}

#[test]
fn init_names_a_route_that_serin_cannot_split_and_forwards_no_port_without_a_policy() {
    let mesh = MESH.replace("namespace: shop", "namespace: web").replace("STRICT", "PERMISSIVE");
    let directory = repository(&[("app/bot.yaml", DEPLOYMENT), ("mesh.yaml", &mesh)]);
    let output = serin_in(directory.path(), FOLLOW);
    assert_contains(&output.stderr, &["the users of VirtualService web/edge will not get the weights"]);
    let values = fs::read_to_string(directory.path().join(".serin-values.yaml")).unwrap();
    assert!(!values.contains("portForward") && !values.contains("kinds"), "{values}");
}

#[test]
fn check_notes_a_preview_and_a_sticky_session_that_do_not_work_as_expected() {
    for (arguments, agent_file) in [(FOLLOW, AGENT_FILE), (&FOLLOW[..3], "app/serin-agent.yaml")] {
        let directory = repository(&[("app/bot.yaml", DEPLOYMENT), ("app/mesh.yaml", MESH)]);
        serin_in(directory.path(), arguments);
        let file = directory.path().join(agent_file);
        let check = |old: &str, new: &str| {
            fs::write(&file, fs::read_to_string(&file).unwrap().replace(old, new)).unwrap();
            let output = serin_in(directory.path(), &["check", "--config=.serin-values.yaml"]);
            assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
            output.stdout + &output.stderr
        };
        let headers =
            "stickySession: {hashOn: x-user}\n    trafficRouting:\n      previewHeader: {name: x-a, value: b}";
        let text = check("trafficRouting:", headers);
        assert!(text.contains("pinVersion") && !text.contains("previewHeader"), "{text}");
        assert_contains(
            &check("- setWeight: 25", "- pause: {}\n      - setWeight: 25"),
            &["`previewHeader` cannot show"],
        );
    }
}
