//! `serin init --in-place` after a trial, in a cluster without Serin.

use std::fs;

use crate::cli::init::repository;
use crate::cli::program::serin_in;
use serin_test_support::control_plane::{ControlPlane, User};
use serin_test_support::manifests::app;

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_tests_of_a_trial_stay_and_the_steps_install_serin() {
    let plane = ControlPlane::start_private();
    let namespace = plane.namespace().await;
    for (path, object) in app(&namespace, "bot", "1.0.0") {
        plane.create(&path, &object).await;
    }
    let clone = repository(&[]);
    let kubeconfig = format!("--kubeconfig={}", plane.kubeconfig(User::Admin).display());
    let init = |flags: &[&str]| {
        let output = serin_in(clone.path(), &[&["init", "--follow", "-n", &namespace, &kubeconfig], flags].concat());
        (output.code, output.stdout + &output.stderr)
    };
    let file = clone.path().join(format!("serin/{namespace}/bot.yaml"));
    assert_eq!(init(&[]).0, 0);
    let with_own_test = fs::read_to_string(&file).unwrap().replace("Hello!", "When do I get my refund?");
    fs::write(&file, &with_own_test).unwrap();

    let (code, text) = init(&["--in-place"]);
    assert!(code == 0 && text.contains("helm install") && !text.contains("helm upgrade serin"), "{text}");
    let agent = fs::read_to_string(&file).unwrap();
    assert!(agent.contains("inPlace: true") && agent.contains("my refund?") && !agent.contains("setWeight"), "{agent}");
    assert!(!agent.contains("null") && !agent.contains("receives traffic"), "{agent}");

    // An installed Serin may run the pods of the agent.
    fs::write(&file, &with_own_test).unwrap();
    plane.install_serin_crds().await;
    let (code, text) = init(&["--in-place"]);
    assert!(code != 0 && text.contains("to keep its tests"), "{text}");
    assert_eq!(fs::read_to_string(&file).unwrap(), with_own_test);
    plane.stop();
}
