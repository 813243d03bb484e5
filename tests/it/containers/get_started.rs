//! The commands of `docs/guides/tutorial.md`, as written.

use std::fs;

use super::support::cluster;
use super::support::installation::Installation;
use super::support::outside::GIT_PORT;
use serin_test_support::reader::Reader;

#[tokio::test]
#[ignore = "needs a node"]
async fn the_tutorial_promotes_holds_rejects_and_goes_back_with_the_output_that_it_shows() {
    let site = Installation::prepare("tutorial").await;
    // With a node port, the repository has the same URL for the reader and for Serin.
    let port = site.outside.home.kubectl(&[
        "expose",
        "service/outside",
        "--name=git",
        "--type=NodePort",
        &format!("--port={GIT_PORT}"),
        "--output=jsonpath={.spec.ports[0].nodePort}",
    ]);
    let pods = site.outside.home.list("pods").await;
    let repository = format!("git://{}:{port}/config", pods[0]["status"]["hostIP"].as_str().unwrap());
    site.until("the node port is open", || async { site.clone.try_git(&["ls-remote", &repository]).is_ok() }).await;

    let mut reader = Reader::new();
    let home = reader.home.path();
    fs::create_dir(home.join(".kube")).unwrap();
    fs::copy(cluster::kubeconfig(), home.join(".kube/config")).unwrap();
    for file in ["git-token", "model-key"] {
        fs::write(home.join(file), "secret").unwrap();
    }
    let mut page = fs::read_to_string(home.join("serin/docs/guides/tutorial.md")).unwrap();
    // The node has no registry. `tests/tools/build-images` has built these two images.
    let serin = concat!("serin:", env!("CARGO_PKG_VERSION"));
    for (image, context) in [(serin, "../serin"), ("own-agent:1.0.0", "../serin/examples/own-agent")] {
        let command = format!("docker build --push --tag registry.example.com/{image} {context}\n");
        assert!(page.contains(&command), "{command}");
        page = page.replace(&command, "");
    }
    // The tests of `serin demo` run that command.
    let page = page.replace("serin demo\n", "");
    let page = page.replace("https://git.example.com/team/config.git", &repository);
    reader.follow(&page.replace("https://llm.example.com/v1", &site.outside.model_url()));

    let values = site.server_file("assistant/values.yaml");
    assert!(values.contains("Refunds take 5 days. Be polite.\nmodel:"), "{values}");
    assert_eq!(site.decisions().len(), 1);
}
