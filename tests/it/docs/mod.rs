//! The manual agrees with the product: its links, its references and its commands.

mod agent_servers;
mod commands;
mod events;
mod fields;
mod links;
mod metrics;
mod schemas;
mod simulated_cluster;

use std::fs;
use std::path::{Path, PathBuf};

use regex::Regex;
use serde_json::Value;
use serin_api::crds;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// The text of a page in `docs`.
fn page(name: &str) -> String {
    fs::read_to_string(Path::new(ROOT).join("docs").join(name)).unwrap()
}

/// Compares a file in `docs` with the text that a test has generated for it, or writes it.
fn check_or_update(name: &str, generated: &str) {
    let file = Path::new(ROOT).join("docs").join(name);
    if std::env::var_os("UPDATE_SCHEMA").is_some() {
        fs::write(&file, generated).unwrap();
    }
    let is_same = fs::read_to_string(file).is_ok_and(|found| found == generated);
    assert!(is_same, "docs/{name} is out of date; write it with UPDATE_SCHEMA=1 cargo test --test it docs");
}

/// One of Serin's CustomResourceDefinitions.
struct Resource {
    kind: String,
    api_version: String,
    /// The OpenAPI schema of a whole object.
    schema: Value,
}

fn resources() -> Vec<Resource> {
    resources_after(str::to_owned)
}

/// The resources after a change of the text of their CRDs.
fn resources_after(change: impl Fn(&str) -> String) -> Vec<Resource> {
    let resource = |(file, text): (&str, &str)| {
        let crd: Value = serde_saphyr::from_str(&change(text)).unwrap();
        let [version] = crd["spec"]["versions"].as_array().unwrap().as_slice() else { panic!("versions of {file}") };
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        Resource {
            kind: text(&crd["spec"]["names"]["kind"]),
            api_version: format!("{}/{}", text(&crd["spec"]["group"]), text(&version["name"])),
            schema: version["schema"]["openAPIV3Schema"].clone(),
        }
    };
    crds::all().into_iter().chain(crds::optional()).map(resource).collect()
}

/// The title and the text of each `##` section.
fn sections(page: &str) -> Vec<(&str, &str)> {
    page.split("\n## ").skip(1).filter_map(|section| section.split_once('\n')).collect()
}

/// The text of one `##` section of a page in `docs`.
fn section(name: &str, title: &str) -> String {
    sections(&page(name)).into_iter().find(|(found, _)| *found == title).expect(title).1.to_owned()
}

/// The cells of each table row that begins with code.
fn rows(text: &str) -> Vec<Vec<&str>> {
    let rows = text.lines().filter(|line| line.starts_with("| `"));
    rows.map(|row| row.trim_matches('|').split('|').map(str::trim).collect()).collect()
}

/// The texts between backticks.
fn code_spans(text: &str) -> Vec<&str> {
    text.split('`').skip(1).step_by(2).collect()
}

/// The first group of each match.
fn find_all<'a>(pattern: &str, text: &'a str) -> Vec<&'a str> {
    Regex::new(pattern).unwrap().captures_iter(text).map(|found| found.get(1).unwrap().as_str()).collect()
}

/// All files with this extension below a directory of the repository.
fn files(directory: &str, extension: &str) -> Vec<PathBuf> {
    let entries = ignore::WalkBuilder::new(Path::new(ROOT).join(directory)).parents(false).require_git(false).build();
    let paths = entries.map(|entry| entry.unwrap().into_path());
    paths.filter(|path| path.extension().is_some_and(|found| found == extension)).collect()
}

/// The code of each file below a directory, without tests and comment lines. A string that
/// continues on the next line is joined.
fn product_code(directory: &str) -> Vec<String> {
    let continuation = Regex::new(r"\\\n\s*").unwrap();
    let is_test = |path: &PathBuf| {
        let path = path.strip_prefix(ROOT).unwrap().to_str().unwrap();
        ["tests", "test-support", "crates/fuzz"].iter().any(|part| path.contains(part))
    };
    let code = |path: PathBuf| {
        let text = fs::read_to_string(path).unwrap();
        let lines = text.split("#[cfg(test)]\nmod tests {").next().unwrap().lines();
        let lines: Vec<&str> = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
        continuation.replace_all(&lines.join("\n"), "").into_owned()
    };
    files(directory, "rs").into_iter().filter(|path| !is_test(path)).map(code).collect()
}
