//! The Helm chart, rendered or installed by `helm`.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;

use super::control_plane::{ControlPlane, User, assets};
use super::git_clone;

/// The chart.
pub fn chart() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/helm/serin")
}

/// The values that the chart requires, with examples.
pub fn example_values() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/kustomize/values.yaml")
}

/// Runs a program from the directory of the control plane.
pub fn run(program: &str, arguments: &[&str]) -> Output {
    Command::new(assets().join(program)).args(arguments).output().expect("an installed program")
}

/// Runs `helm` as an administrator of the cluster. Returns what it prints.
pub fn helm(plane: &ControlPlane, arguments: &[&str]) -> String {
    let kubeconfig = format!("--kubeconfig={}", plane.kubeconfig(User::Admin).display());
    let output = run("helm", &[&[&kubeconfig, "--namespace=serin"], arguments].concat());
    let printed = [output.stdout, output.stderr].concat();
    let printed = String::from_utf8(printed).expect("UTF-8");
    assert!(output.status.success(), "helm {arguments:?}: {printed}");
    printed
}

/// Renders the chart for the namespace `serin`, without a cluster.
///
/// # Errors
/// What `helm` prints if the values are invalid.
pub fn render(arguments: &[&str]) -> Result<String, String> {
    let (chart, values) = (chart(), example_values());
    let always = [
        "template",
        "serin",
        chart.to_str().expect("UTF-8"),
        "--namespace=serin",
        "--values",
        values.to_str().expect("UTF-8"),
    ];
    let output = run("helm", &[&always, arguments].concat());
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

/// The objects in a YAML stream.
pub fn objects(yaml: &str) -> Vec<Value> {
    serde_saphyr::from_multiple(yaml).expect("YAML")
}

/// Writes the chart of `helm create`, with a ConfigMap, and a worker that has the same image.
pub fn create_with_worker(chart: &Path) {
    assert!(run("helm", &["create", chart.to_str().expect("UTF-8")]).status.success());
    let agent = std::fs::read_to_string(chart.join("templates/deployment.yaml")).expect("a template");
    let labels =
        regex::Regex::new(r#"\{\{- include "\w+\.(selectorL|l)abels" \. \| nindent [68] \}\}"#).expect("a pattern");
    let worker = labels.replace_all(&agent, "app: worker").replace("fullname\" . }}", "fullname\" . }}-worker");
    let prompt = "{apiVersion: v1, kind: ConfigMap, metadata: {name: prompt}, data: {prompt.md: Be brief.}}\n";
    std::fs::write(chart.join("templates/more.yaml"), format!("{worker}---\n{prompt}")).expect("a file");
}

/// Renames the source in the values of `serin init`. `serin diff` and `serin leave` find the
/// objects of a source in all namespaces, also those of other tests.
pub fn rename_source(clone: &git_clone::Clone, name: &str) {
    let values = clone.read(".serin-values.yaml");
    assert_eq!(values.matches("name: agents").count(), 1, "{values}");
    clone.write(".serin-values.yaml", &values.replace("name: agents", &format!("name: {name}")));
}
