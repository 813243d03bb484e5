//! The source files of all crates, and the paths that their code names.

use std::collections::BTreeSet;
use std::fs;
use std::sync::LazyLock;

use regex::Regex;

use super::{entries, root};

pub(super) struct Source {
    /// The crate and the path below its `src`, such as `engine/plan.rs` or `serin/cli/mod.rs`.
    pub(super) path: String,
    pub(super) text: String,
    /// Whether it is compiled only for tests.
    pub(super) is_test: bool,
}

/// A path in the code, such as `serin_git::Revision` or `std::fs`.
pub(super) struct UsedPath {
    /// Without `crate`, `self` and `super`.
    pub(super) path: String,
    /// File, line and path.
    pub(super) place: String,
}

impl UsedPath {
    pub(super) fn is_in(&self, parent: &str) -> bool {
        self.path.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
    }
}

impl Source {
    /// The path of its module, such as `serin_git::remote`.
    pub(super) fn module(&self) -> String {
        module_of(self.path.trim_end_matches(".rs"))
    }

    /// Whether the file is the module `directory`, or in it.
    pub(super) fn is_in(&self, directory: &str) -> bool {
        self.path == format!("{directory}.rs") || self.path.starts_with(&format!("{directory}/"))
    }

    /// The lines before the unit tests, numbered from 1.
    pub(super) fn lines(&self) -> impl Iterator<Item = (usize, &str)> {
        let lines = self.text.lines().enumerate().map(|(index, line)| (index + 1, line));
        let tests = self.text.find("#[cfg(test)]\nmod tests {").map(|at| self.text[..at].lines().count());
        lines.take(tests.unwrap_or(usize::MAX))
    }

    /// Like `lines`, without comments.
    pub(super) fn code(&self) -> impl Iterator<Item = (usize, &str)> {
        self.lines().map(|(number, line)| {
            let is_comment = line.trim_start().starts_with("//");
            // The `//` in a URL has no space before it.
            let code = line.find(" // ").map_or(line, |at| &line[..at]);
            (number, if is_comment { "" } else { code })
        })
    }

    /// The lines of code that match.
    pub(super) fn find(&self, pattern: &Regex) -> Vec<String> {
        let found = self.code().filter(|(_, line)| pattern.is_match(line));
        found.map(|(number, line)| format!("{}:{number}: {}", self.path, line.trim())).collect()
    }

    /// Each path that starts with a module or a crate, in a `use` or anywhere else.
    pub(super) fn paths(&self) -> Vec<UsedPath> {
        static PATH: LazyLock<Regex> = LazyLock::new(|| {
            Regex::new(
                r"(?m)^ *(pub(?:\([^)]*\))? )?use ([^;]+);|\(in [\w:]+\)|(?-u:\b)([a-z_0-9]+(?:::[A-Za-z_0-9]+)+)",
            )
            .unwrap()
        });
        let code: String = self.code().map(|(_, line)| format!("{line}\n")).collect();
        let mut paths = Vec::new();
        for found in PATH.captures_iter(&code) {
            let Some(tree) = found.get(2).or(found.get(3)) else { continue };
            let line = code[..tree.start()].matches('\n').count() + 1;
            for path in flatten("", tree.as_str()).iter().map(|path| self.resolve(path)) {
                let place = format!("{}:{line}: {path}", self.path);
                paths.push(UsedPath { path, place });
            }
        }
        paths
    }

    fn resolve(&self, path: &str) -> String {
        let module = self.module();
        let first = path.split("::").next().unwrap_or_default();
        let is_relative = ["self", "super"].contains(&first) || self.text.contains(&format!("mod {first};"));
        let mut parts: Vec<&str> = module.split("::").filter(|_| is_relative).collect();
        for part in path.split("::") {
            match part {
                "crate" => parts.extend(module.split("::").next()),
                "self" => {}
                "super" => drop(parts.pop()),
                part => parts.push(part),
            }
        }
        parts.join("::")
    }
}

/// The module or the item at a `path` that begins with the directory of its crate.
pub(super) fn module_of(path: &str) -> String {
    let parts = Vec::from_iter(path.split('/').filter(|part| !["mod", "lib"].contains(part)));
    let prefix = if parts[0] == "serin" { "" } else { "serin_" };
    format!("{prefix}{}", parts.join("::"))
}

/// The paths of a tree in a `use`: `a::b` and `a::c::d` of `a::{b, c::{d as e}}`.
fn flatten(prefix: &str, trees: &str) -> Vec<String> {
    let mut depth = 0;
    let is_between_trees = |c: char| {
        depth += i32::from(c == '{') - i32::from(c == '}');
        depth == 0 && c == ','
    };
    let trees = trees.split(is_between_trees).map(str::trim).filter(|tree| !tree.is_empty());
    let of_tree = |tree: &str| match tree.split_once('{') {
        Some((parent, group)) => flatten(&format!("{prefix}{parent}"), group.strip_suffix('}').unwrap_or(group)),
        None => vec![format!("{prefix}{}", tree.split(' ').next().unwrap_or_default())],
    };
    trees.flat_map(of_tree).collect()
}

/// All files, sorted by path.
pub(super) fn sources() -> Vec<Source> {
    let mut pending = vec![("serin".to_owned(), root().join("src"))];
    for directory in entries(&root().join("crates")) {
        let name = directory.file_name().expect("a name").to_str().expect("UTF-8");
        if !["fuzz", "test-support"].contains(&name) {
            pending.push((name.to_owned(), directory.join("src")));
        }
    }
    let mut sources = Vec::new();
    while let Some((parent, directory)) = pending.pop() {
        for file in entries(&directory) {
            let path = format!("{parent}/{}", file.file_name().expect("a name").display());
            if file.is_dir() {
                pending.push((path, file));
            } else if path.ends_with(".rs") {
                sources.push(Source { path, text: fs::read_to_string(&file).expect("a file"), is_test: false });
            }
        }
    }
    assert!(sources.len() > 50, "the sources were not found");
    // The name of a file says nothing: only its declaration makes it a test.
    let declaration = Regex::new(r"#\[cfg\(test\)\]\n(?:pub\S* )?mod (\w+);").expect("a pattern");
    let mut tests = BTreeSet::new();
    for source in &sources {
        tests.extend(
            declaration.captures_iter(&source.text).map(|found| format!("{}::{}::", source.module(), &found[1])),
        );
    }
    for source in &mut sources {
        let module = source.module() + "::";
        source.is_test = tests.iter().any(|test| module.starts_with(test));
    }
    sources.sort_by(|a, b| a.path.cmp(&b.path));
    sources
}

/// The files that are not tests.
pub(super) fn product() -> impl Iterator<Item = Source> {
    sources().into_iter().filter(|source| !source.is_test)
}

#[test]
fn paths_are_found_in_groups_and_in_expressions_but_not_in_comments_or_tests() {
    let text = "//! git2::x\nmod own;\npub(crate) use own::A;\nuse super::super::{b::{self, C as D}, e};\n\
                pub(in crate::a) fn f() { std::fs::read(); } // kube::x\n\n#[cfg(test)]\nmod tests {\n    use git2::x;\n}\n";
    let source = Source { path: "git/a/b/mod.rs".to_owned(), text: text.to_owned(), is_test: false };
    let paths = Vec::from_iter(source.paths().into_iter().map(|used| used.path));
    assert_eq!(paths, ["serin_git::a::b::own::A", "serin_git::b", "serin_git::b::C", "serin_git::e", "std::fs::read"]);
}
