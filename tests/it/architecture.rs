//! Rules about the sources in `src` that the compiler does not check: which module may use what,
//! and how names and comments look.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use regex::Regex;

/// Pure modules: no IO, no clock, no logs, no shared state.
const PURE: &[&str] = &[
    "ids",
    "chain",
    "object",
    "encoding",
    "characters",
    "spelling",
    "text",
    "api",
    "manifest",
    "apply",
    "workload",
    "decision",
    "rollout",
    "report",
    "status_branch",
    "released",
    "ui/page",
    "cluster/secrecy",
    "git/message",
    "git/revision",
    "reconcile/leader/lease",
];

/// What pure modules must not use.
const IMPURE: &str = r"\b(tokio|kube|k8s_openapi|git2|tracing|tracing_subscriber|axum|rand|clap|prometheus_client)::|\bstd::(fs|net|env|process|thread|time::Instant|time::SystemTime)\b|\bstd::\{[^}]*\b(fs|net|env|process|thread)\b|\bTimestamp::now\b|\bZoned::now\b|\bSystemTime\b|\bInstant\b|\bSystemClock\b|\basync\b|\bstatic mut\b|\bthread_local!|\b(Mutex|RwLock|Atomic[A-Z]\w*)\b";

/// Libraries that only these directories may use, so that they are easy to replace.
const RESERVED: &[(&str, &[&str])] = &[
    ("askama", &["ui"]),
    ("cel", &["policy"]),
    ("git2", &["git"]),
    ("kube", &["cluster/api_server"]),
    ("k8s_openapi", &["cluster/api_server"]),
    ("axum", &["web", "ui"]),
    ("prometheus_client", &["telemetry"]),
    ("clap", &["cli", "settings"]),
    ("reqwest", &["git_host", "http", "measure", "notification"]),
    ("jsonpath_rust", &["api/json_path"]),
    ("yaml_edit", &["decision", "manifest"]),
];

/// The maximum number of lines of a file, without its tests.
const LONGEST: usize = 600;

struct Source {
    /// Relative to `src`.
    path: String,
    text: String,
}

impl Source {
    /// Whether the file only has tests.
    fn is_test(&self) -> bool {
        let name = self.path.rsplit('/').next().unwrap_or_default();
        self.path.split('/').any(|directory| directory == "tests") || name == "tests.rs" || name.ends_with("_tests.rs")
    }

    /// Whether the file is the module `directory`, or in it.
    fn is_in(&self, directory: &str) -> bool {
        self.path == format!("{directory}.rs") || self.path.starts_with(&format!("{directory}/"))
    }

    /// The lines before the unit tests, numbered from 1.
    fn lines(&self) -> impl Iterator<Item = (usize, &str)> {
        let lines = self.text.lines().enumerate().map(|(index, line)| (index + 1, line));
        let tests: Option<usize> =
            self.text.find("#[cfg(test)]\nmod tests {").map(|at| self.text[..at].lines().count());
        lines.take(tests.unwrap_or(usize::MAX))
    }

    /// Like `lines`, without comments.
    fn code(&self) -> impl Iterator<Item = (usize, &str)> {
        self.lines().map(|(number, line)| {
            let is_comment = line.trim_start().starts_with("//");
            // The `//` in a URL has no space before it.
            let code = line.find(" // ").map_or(line, |at| &line[..at]);
            (number, if is_comment { "" } else { code })
        })
    }

    /// The top-level modules that the code uses: `git` and `ids` in `use crate::{git,
    /// ids::AgentKey}`.
    fn imports(&self) -> Vec<Import> {
        let code: String = self.code().map(|(_, line)| format!("{line}\n")).collect();
        let from = self.path.split(['/', '.']).next().unwrap_or_default();
        let mut imports = Vec::new();
        for (at, prefix) in code.match_indices("crate::") {
            let line = code[..at].matches('\n').count() + 1;
            let place = format!("src/{}:{line}", self.path);
            let import = |to: &str| Import { from: from.to_owned(), to: to.to_owned(), place: place.clone() };
            imports.extend(first_names(&code[at + prefix.len()..]).into_iter().map(import));
        }
        imports.retain(|import| import.to != from);
        imports
    }

    /// The lines of code that match.
    fn find(&self, pattern: &Regex) -> Vec<String> {
        let found = self.code().filter(|(_, line)| pattern.is_match(line));
        found.map(|(number, line)| format!("src/{}:{number}: {}", self.path, line.trim())).collect()
    }
}

/// A top-level module uses another.
struct Import {
    from: String,
    to: String,
    /// File and line.
    place: String,
}

/// The first name of a path, or of each path in a group: `a` and `b` of `{a::{x, y}, b::z};`.
fn first_names(path: &str) -> Vec<&str> {
    let paths = match path.strip_prefix('{').and_then(|group| group.split("};").next()) {
        None => vec![path],
        Some(group) => {
            let mut depth = 0;
            let is_between_paths = |c: char| {
                depth += i32::from(c == '{') - i32::from(c == '}');
                depth == 0 && c == ','
            };
            group.split(is_between_paths).collect()
        }
    };
    let is_no_name = |c: char| !c.is_alphanumeric() && c != '_';
    let names = paths.into_iter().filter_map(|path| path.trim().split(is_no_name).next());
    names.filter(|name| !name.is_empty()).collect()
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn sources() -> Vec<Source> {
    let directory = root().join("src");
    let mut pending = vec![directory.clone()];
    let mut sources = Vec::new();
    while let Some(next) = pending.pop() {
        for path in entries(&next) {
            if path.is_dir() {
                pending.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = fs::read_to_string(&path).expect("a file");
                let path = path.strip_prefix(&directory).expect("below it").to_str().expect("UTF-8").to_owned();
                sources.push(Source { path, text });
            }
        }
    }
    assert!(sources.len() > 50, "the sources were not found");
    sources.sort_by(|a, b| a.path.cmp(&b.path));
    sources
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path()).collect()
}

#[track_caller]
fn assert_none(found: &[String], rule: &str) {
    assert!(found.is_empty(), "{rule}\n{}", found.join("\n"));
}

#[test]
fn pure_modules_do_no_io_and_read_no_clock() {
    let pattern = Regex::new(IMPURE).expect("a pattern");
    let sources = sources();
    let mut found = Vec::new();
    for module in PURE {
        let files: Vec<&Source> = sources.iter().filter(|source| source.is_in(module) && !source.is_test()).collect();
        assert!(!files.is_empty(), "there is no module {module}");
        found.extend(files.iter().flat_map(|source| source.find(&pattern)));
    }
    assert_none(&found, "pure modules must not use these; pass values and the time as arguments:");
}

#[test]
fn pure_modules_use_only_pure_modules() {
    let sources = sources();
    // The traits `Cluster` and `Repository` come with plain types. Their implementations do IO.
    let pattern =
        Regex::new(r"\bcrate::(reconcile|settings|telemetry|web|cli|clock|cluster::(api_server|simulated)|git::(mirror|simulated|transport))\b")
            .expect("a pattern");
    let pure = sources.iter().filter(|source| PURE.iter().any(|module| source.is_in(module)) && !source.is_test());
    let found: Vec<String> = pure.flat_map(|source| source.find(&pattern)).collect();
    assert_none(&found, "pure modules must only use pure modules:");
}

#[test]
fn no_modules_depend_on_each_other() {
    let imports = all_imports();
    let mut cycles: BTreeMap<Vec<&str>, Vec<&str>> = BTreeMap::new();
    for import in &imports {
        let after = dependencies(&imports, &import.to);
        if after.contains(import.from.as_str()) {
            let is_in_cycle = |module: &&str| dependencies(&imports, module).contains(import.from.as_str());
            cycles.entry(after.into_iter().filter(is_in_cycle).collect()).or_default().push(&import.place);
        }
    }
    let found: Vec<String> =
        cycles.iter().map(|(modules, places)| format!("{}:\n  {}", modules.join(", "), places.join("\n  "))).collect();
    assert_none(&found, "these modules depend on each other, by these imports:");
}

#[test]
fn a_module_uses_only_modules_above_it_in_lib_rs() {
    let modules = modules_of_lib_rs();
    let place = |module: &str| modules.iter().position(|other| other == module);
    let found: Vec<String> = all_imports()
        .iter()
        .filter(|import| place(&import.to) > place(&import.from))
        .map(|import| format!("{}: {} is below {}", import.place, import.to, import.from))
        .collect();
    assert_none(&found, "a module must only use modules above it in lib.rs:");
}

#[test]
fn released_types_are_only_re_exported() {
    let pattern = Regex::new(r"\breleased::").expect("a pattern");
    let mut found: Vec<String> = sources().iter().flat_map(|source| source.find(&pattern)).collect();
    let all = found.len();
    found.retain(|line| !line.contains(": pub use crate::released::"));
    assert!(found.len() < all, "the re-exports were not found");
    assert_none(&found, "use the successors of these types:");
}

fn all_imports() -> Vec<Import> {
    let modules = modules_of_lib_rs();
    let sources = sources();
    let imports = sources.iter().filter(|source| !source.is_test()).flat_map(Source::imports);
    imports.filter(|import| modules.contains(&import.from) && modules.contains(&import.to)).collect()
}

/// The modules that `module` needs, directly or through others.
fn dependencies<'a>(imports: &'a [Import], module: &'a str) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    let mut pending = vec![module];
    while let Some(next) = pending.pop() {
        let direct = imports.iter().filter(|import| import.from == next).map(|import| import.to.as_str());
        pending.extend(direct.filter(|module| found.insert(*module)));
    }
    found
}

/// The modules of `src/lib.rs`, in its order.
fn modules_of_lib_rs() -> Vec<String> {
    let library = fs::read_to_string(root().join("src/lib.rs")).expect("a file");
    library.lines().filter_map(|line| Some(line.strip_prefix("pub mod ")?.strip_suffix(';')?.to_owned())).collect()
}

#[test]
fn the_patterns_find_what_they_are_for() {
    let pattern = Regex::new(IMPURE).expect("a pattern");
    for bad in [
        "use tokio::time;",
        "#[tokio::test]",
        "use std::{collections::BTreeMap, fs};",
        "std::env::var(\"A\")",
        "let now = Timestamp::now();",
        "use std::time::Instant;",
        "kube::Client",
        "async fn a() {}",
        "static SEEN: Mutex<u8>",
        "tracing::info!(\"a\")",
    ] {
        assert!(pattern.is_match(bad), "{bad}");
    }
    for good in ["env.tracing(inputs);", "let kube = 1;", "use std::time::Duration;", "// the API server"] {
        assert!(!pattern.is_match(good), "{good}");
    }
    let source = Source {
        path: "a.rs".to_owned(),
        text: "//! git2::x\nfn a() {} // kube::x\n\n#[cfg(test)]\nmod tests {\n    use git2::x;\n}\n".to_owned(),
    };
    assert_eq!(source.find(&Regex::new("git2|kube").expect("a pattern")), Vec::<String>::new());
    assert_eq!(source.lines().count(), 3);
    assert_eq!(first_names("git::Revision;\nuse std::fs;"), ["git"]);
    assert_eq!(
        first_names("{api::{Step, names}, ids, object::{self, Kind}};\nuse a::{b, c};"),
        ["api", "ids", "object"]
    );
}

#[test]
fn each_type_name_exists_once() {
    let pattern = Regex::new(r"^\s*(pub(?:\([a-z ]+\))? )?(?:struct|enum|trait|type) (\w+)").expect("a pattern");
    let (mut files, mut public) = (BTreeMap::<String, Vec<String>>::new(), BTreeSet::new());
    // A released type has the name of its successor.
    for source in sources().iter().filter(|source| !source.is_test() && !source.is_in("released")) {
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
        found.extend(lines.map(|(index, _)| format!("src/{}:{}", source.path, index + 1)));
    }
    assert_none(&found, "wrap these comments at 100 columns:");
}

#[test]
fn libraries_are_used_only_in_their_directories() {
    let sources = sources();
    let mut found = Vec::new();
    for (library, directories) in RESERVED {
        let pattern = Regex::new(&format!(r"\b{library}::")).expect("a pattern");
        let is_other =
            |source: &&Source| !source.is_test() && !directories.iter().any(|directory| source.is_in(directory));
        let others = sources.iter().filter(is_other);
        found.extend(others.flat_map(|source| source.find(&pattern)));
    }
    assert_none(&found, "these libraries must only be used in their directories:");
}

#[test]
fn each_file_begins_with_a_description() {
    let found: Vec<String> = sources()
        .iter()
        .filter(|source| !source.is_test() && !source.text.starts_with("//!"))
        .map(|source| format!("src/{}", source.path))
        .collect();
    assert_none(&found, "these files must begin with a `//!` comment:");
}

#[test]
fn no_file_is_too_long() {
    let found: Vec<String> = sources()
        .iter()
        .filter(|source| !source.is_test())
        .map(|source| (source, source.lines().count()))
        .filter(|(_, lines)| *lines > LONGEST)
        .map(|(source, lines)| format!("src/{}: {lines} lines", source.path))
        .collect();
    assert_none(&found, "split these files by what they decide:");
}

#[test]
fn directories_have_a_mod_rs() {
    let directory = root().join("src");
    let found: Vec<String> = sources()
        .iter()
        .filter(|source| directory.join(source.path.trim_end_matches(".rs")).is_dir())
        .map(|source| format!("src/{}", source.path))
        .collect();
    assert_none(&found, "move these files to the mod.rs of their directory:");
}

#[test]
fn lib_rs_lists_all_modules() {
    let listed = BTreeSet::from_iter(modules_of_lib_rs());
    let existing: BTreeSet<String> = entries(&root().join("src"))
        .iter()
        .map(|path| path.file_stem().expect("a name").to_str().expect("UTF-8").to_owned())
        .filter(|name| !["lib", "main", "released"].contains(&name.as_str()))
        .collect();
    assert_eq!(listed, existing);
}

#[test]
fn each_file_in_tests_it_is_compiled() {
    let directory = root().join("tests/it");
    let (mut pending, mut forgotten) = (vec![directory.join("main.rs")], Vec::new());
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

/// The fuzz targets compile the pure modules in another crate, which must use the same libraries.
#[test]
fn the_fuzz_targets_use_the_same_libraries() {
    let read = |path: &str| fs::read_to_string(root().join(path)).expect("a file");
    let packages = |lock: &str| -> BTreeSet<String> {
        let pattern = Regex::new("name = \"(.+)\"\nversion = \"(.+)\"").expect("a pattern");
        pattern.captures_iter(&read(lock)).map(|found| format!("{} {}", &found[1], &found[2])).collect()
    };
    let of_fuzzing = ["serin-fuzz ", "libfuzzer-sys ", "arbitrary "];
    let others: Vec<String> = packages("fuzz/Cargo.lock")
        .difference(&packages("Cargo.lock"))
        .filter(|package| !of_fuzzing.iter().any(|name| package.starts_with(name)))
        .cloned()
        .collect();
    assert_none(&others, "fuzz/Cargo.lock has other versions than Cargo.lock; copy it there, and run cargo:");

    let dependencies = |manifest: &str| -> BTreeSet<String> {
        let text = read(manifest);
        let lines = text.lines().skip_while(|line| *line != "[dependencies]").skip(1);
        let lines = lines.take_while(|line| !line.starts_with('[')).filter(|line| line.contains(" = "));
        lines.map(|line| line.split(" # ").next().unwrap_or_default().trim().to_owned()).collect()
    };
    let others: Vec<String> = dependencies("fuzz/Cargo.toml")
        .difference(&dependencies("Cargo.toml"))
        .filter(|line| !line.starts_with("libfuzzer-sys "))
        .cloned()
        .collect();
    assert_none(&others, "fuzz/Cargo.toml has other requirements than Cargo.toml:");
}

#[test]
fn one_file_changes_what_is_known_about_versions() {
    let lists = r"\.(proven|rejected|promotions|settled|used_versions)";
    let change =
        Regex::new(&format!(r"state{lists}( = |\.(push|retain|clear|drain|truncate|\w+_mut))|&mut \S+{lists}\b"))
            .unwrap();
    let others =
        sources().into_iter().filter(|source| !source.is_test() && source.path != "rollout/state/known_versions.rs");
    assert_eq!(others.flat_map(|source| source.find(&change)).collect::<Vec<_>>(), [""; 0]);
}
