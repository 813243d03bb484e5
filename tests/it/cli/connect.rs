//! How commands reach a cluster: through proxies, and with programs that supply credentials.

use serde_json::{Value, json};

use crate::cli::program::{Output, serin_with};
use serin_test_support::control_plane::{ControlPlane, User};
use serin_test_support::middleman::Middleman;
use serin_test_support::process;

/// Runs `serin status` with a changed kubeconfig of the administrator.
fn status(change: impl FnOnce(&mut Value), variables: &[(&str, &str)]) -> Output {
    let text = std::fs::read_to_string(ControlPlane::shared().kubeconfig(User::Admin)).unwrap();
    let mut config: Value = serde_saphyr::from_str(&text).unwrap();
    change(&mut config);
    let file = process::scratch("kubeconfig").join("config");
    std::fs::write(&file, config.to_string()).unwrap();
    serin_with(&["status", "-n", "nothing-here", "--kubeconfig", file.to_str().unwrap()], variables)
}

#[test]
#[ignore = "needs a control plane"]
fn the_proxy_of_the_kubeconfig_is_used_and_that_of_the_environment_not_for_this_machine() {
    let proxy = Middleman::forward_proxy(None);
    let url = format!("http://{}", proxy.authority());
    for no_proxy in ["127.0.0.1", "", "localhost,.svc,10.0.0.0/8,*.corp.example", "localhost,"] {
        let output = status(|_| {}, &[("HTTPS_PROXY", &url), ("NO_PROXY", no_proxy)]);
        assert_eq!((output.code, proxy.take_seen()), (0, vec![]), "{no_proxy}: {}", output.stderr);
    }
    let with_proxy = |config: &mut Value| config["clusters"][0]["cluster"]["proxy-url"] = url.clone().into();
    let output = status(with_proxy, &[("NO_PROXY", "127.0.0.1")]);
    assert_eq!(output.code, 0, "{}", output.stderr);
    assert!(proxy.take_seen().contains(&format!("CONNECT {}", ControlPlane::shared().address())));
}

#[test]
#[ignore = "needs a control plane"]
fn a_missing_program_for_credentials_is_named() {
    let exec = json!({"apiVersion": "client.authentication.k8s.io/v1", "command": "corp-login"});
    let output = status(|config| config["users"][0]["user"] = json!({"exec": exec}), &[]);
    assert!(output.stderr.contains("cannot get credentials from `corp-login`"), "{}", output.stderr);
}

#[test]
#[ignore = "needs a control plane"]
fn an_identity_outside_of_ascii_is_impersonated() {
    let with_groups = |groups: &[&str]| {
        let impersonate = |config: &mut Value| {
            let user = &mut config["users"][0]["user"];
            user["as"] = "josé".into();
            user["as-groups"] = groups.into();
            user["as-user-extra"] = json!({"example.com/office": ["Zürich"]});
        };
        status(impersonate, &[])
    };
    let allowed = with_groups(&["Geschäftsführung", "system:masters"]);
    assert_eq!(allowed.code, 0, "{}", allowed.stderr);
    let denied = with_groups(&["Geschäftsführung"]);
    assert!(denied.code != 0 && denied.stderr.contains("josé"), "{}", denied.stderr);
}

#[test]
#[ignore = "needs a control plane"]
fn a_token_with_invalid_characters_is_refused_and_not_shown() {
    for token in ["s3cret…", "s3cret\n"] {
        let output = status(|config| config["users"][0]["user"] = json!({"token": token}), &[]);
        assert!(output.code == 4 && output.stderr.contains("invalid bearer token"), "{}", output.stderr);
        assert!(!output.stderr.contains("s3cret"), "{}", output.stderr);
    }
}
