//! Rules about the sources that the compiler does not check: what is pure, and how names and
//! comments look.

mod purity;
mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use regex::Regex;

use source::sources;

/// The maximum number of lines of a file, without its tests.
const LONGEST: usize = 600;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path()).collect()
}

#[track_caller]
fn assert_none(found: &[String], rule: &str) {
    assert!(found.is_empty(), "{rule}\n{}", found.join("\n"));
}

#[test]
fn each_type_name_exists_once() {
    let pattern = Regex::new(r"^\s*(pub(?:\([a-z ]+\))? )?(?:struct|enum|trait|type) (\w+)").expect("a pattern");
    let (mut files, mut public) = (BTreeMap::<String, Vec<String>>::new(), BTreeSet::new());
    for source in sources().iter().filter(|source| !source.is_test) {
        for found in source.code().filter_map(|(_, line)| pattern.captures(line)) {
            files.entry(found[2].to_owned()).or_default().push(source.path.clone());
            if found.get(1).is_some() {
                public.insert(found[2].to_owned());
            }
        }
    }
    // Private types may share a name: nobody sees two of them in one file.
    files.retain(|name, files| files.len() > 1 && public.contains(name));
    let found: Vec<String> = files.iter().map(|(name, files)| format!("{name}: {}", files.join(", "))).collect();
    assert_none(&found, "give each of these types a name of its own:");
}

#[test]
fn comments_have_at_most_100_columns() {
    let is_wide = |line: &str| {
        let comment = line.trim_start();
        // Rows of tables and links cannot be wrapped.
        let is_fixed = comment.starts_with("//! |") || comment.contains("<https://");
        comment.starts_with("//") && !is_fixed && line.chars().count() > 100
    };
    let mut found = Vec::new();
    for source in sources() {
        let lines = source.text.lines().enumerate().filter(|(_, line)| is_wide(line));
        found.extend(lines.map(|(index, _)| format!("{}:{}", source.path, index + 1)));
    }
    assert_none(&found, "wrap these comments at 100 columns:");
}

#[test]
fn each_file_begins_with_a_description() {
    let found: Vec<String> = sources()
        .iter()
        .filter(|source| !source.is_test && !source.text.starts_with("//!"))
        .map(|source| source.path.clone())
        .collect();
    assert_none(&found, "these files must begin with a `//!` comment:");
}

#[test]
fn no_file_is_too_long() {
    let found: Vec<String> = sources()
        .iter()
        .filter(|source| !source.is_test)
        .map(|source| (source, source.lines().count()))
        .filter(|(_, lines)| *lines > LONGEST)
        .map(|(source, lines)| format!("{}: {lines} lines", source.path))
        .collect();
    assert_none(&found, "split these files by what they decide:");
}

#[test]
fn each_file_in_tests_is_compiled() {
    let mut pending = vec![root().join("tests/it/main.rs"), root().join("tests/simulations/main.rs")];
    let mut forgotten = Vec::new();
    while let Some(parent) = pending.pop() {
        let text = fs::read_to_string(&parent).expect("a file");
        for path in entries(parent.parent().expect("a directory")).into_iter().filter(|path| *path != parent) {
            let has_modules = path.join("mod.rs").is_file();
            let name = path.file_stem().expect("a name").to_str().expect("UTF-8");
            let is_module = has_modules || path.extension().is_some_and(|extension| extension == "rs");
            if is_module && !text.contains(&format!("mod {name};")) {
                forgotten.push(format!("{}: mod {name};", parent.display()));
            }
            pending.extend(has_modules.then(|| path.join("mod.rs")));
        }
    }
    assert_none(&forgotten, "add these lines:");
}

#[test]
fn one_file_changes_what_is_known_about_versions() {
    let lists = r"\.(proven|rejected|promotions|settled|used_versions)";
    let change =
        Regex::new(&format!(r"state{lists}( = |\.(push|retain|clear|drain|truncate|\w+_mut))|&mut \S+{lists}\b"))
            .unwrap();
    let others =
        sources().into_iter().filter(|source| !source.is_test && source.path != "engine/state/known_versions.rs");
    assert_eq!(others.flat_map(|source| source.find(&change)).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn the_rules_of_the_engine_do_not_ask_whether_an_agent_is_followed() {
    let kind = Regex::new(r"(?i)followed|follows?\b|workload_?(kind|ref)|kind_in|adopts_objects").expect("a pattern");
    let isolation = Regex::new(r"\bIsolation::|\.isolation\b").expect("a pattern");
    let mut found = Vec::new();
    for source in source::product().filter(|source| source.is_in("engine/rules")) {
        found.extend(source.find(&kind));
        if source.path != "engine/rules/isolation/mod.rs" {
            found.extend(source.find(&isolation));
        }
    }
    assert_none(&found, "use `IsolationRules`, `World::other_tool` or `World::version_origin` instead:");
}

#[test]
fn no_decision_searches_a_message_of_serin() {
    let search = Regex::new(
        r"\b(message|detail|why|error|cause|summary|warning)(\(\))?\.(contains|starts_with|ends_with|strip_\w+|r?split_once)\(",
    )
    .unwrap();
    // The first migrates stored data. The others only lay out a text.
    let exempt = ["engine/stored", "report/statements", "engine/rules/pack_content"];
    let words_of_kubernetes = ["\"exceeded quota\"", "\"must specify\"", "contains(\"limit\")"];
    let checked = [
        "engine",
        "measurement",
        "report",
        "controller/reconcile",
        "controller/notification",
        "controller/ui/page",
        "serin/cli/wait",
        "serin/cli/status",
    ];
    let mut found = Vec::new();
    for source in source::product().filter(|source| checked.iter().any(|directory| source.is_in(directory))) {
        if !exempt.iter().any(|directory| source.is_in(directory)) {
            found.extend(source.find(&search));
        }
    }
    found.retain(|line| !words_of_kubernetes.iter().any(|words| line.contains(words)));
    assert_none(&found, "use an enum such as `MeasurementError` or `VerdictCause` instead:");
}
