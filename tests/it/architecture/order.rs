//! Each module uses only those before it: in the crate, and in its large modules.

use std::collections::BTreeSet;
use std::fs;

use regex::Regex;

use super::source::{Source, UsedPath, product};
use super::{assert_none, entries, root};

const API: &[&str] = &[
    "names",
    "duration",
    "crds",
    "conditions",
    "reader",
    "other_tools",
    "deploy_tool",
    "inherited",
    "switches",
    "workload",
    "routing",
    "references",
    "siblings",
    "preset",
    "version",
    "neighbours",
    "agent",
    "analysis",
    "waiver",
];

const MANIFEST: &[&str] =
    &["recipe", "rules", "syntax", "schema", "test_files", "workload", "kinds", "file", "load", "assemble", "checks"];

const CLI: &[&str] = &[
    "common",
    "check",
    "status",
    "commit",
    "run",
    "abort",
    "completion",
    "crds",
    "demo",
    "diff",
    "doctor",
    "eval",
    "init",
    "leave",
    "pack",
    "preview",
    "promote",
    "resume",
    "retry",
    "suspend",
    "test",
    "ui",
    "wait",
    "command",
];

const ROLLOUT: &[&str] = &["state", "plan", "facts", "input", "routing", "rules", "writes", "status", "engine"];

const RECONCILE: &[&str] = &[
    "leader",
    "queue",
    "sources",
    "memory",
    "failures",
    "telling",
    "news",
    "follow",
    "status",
    "fetch",
    "sync",
    "decisions",
    "requests",
    "agent",
    "daemon",
];

/// What all parts of `reconcile` may use of its `mod.rs`.
const OF_CONTROLLER: &[&str] = &[
    "Controller",
    "ControllerOptions",
    "NextTasks",
    "PassError",
    "Task",
    "all_of",
    "get_if_served",
    "list_if_readable",
];

/// The parts of a directory below `src`, in their order.
struct Order<'a> {
    /// Empty, or with a slash at its end.
    directory: &'a str,
    parts: Vec<&'a str>,
}

impl Order<'_> {
    fn position(&self, source: &Source) -> Option<usize> {
        self.parts.iter().position(|part| source.is_in(&format!("{}{part}", self.directory)))
    }

    /// Each part may use the parts before it and the `shared` items, and nothing else of its parent.
    fn check(&self, shared: &[&str]) {
        let existing = entries(&root().join("src").join(self.directory));
        let existing = existing.iter().map(|path| path.file_stem().expect("a name").to_str().expect("UTF-8"));
        let existing: BTreeSet<&str> =
            existing.filter(|name| !["lib", "main", "mod", "tests"].contains(name)).collect();
        assert_eq!(existing, self.parts.iter().copied().collect(), "list each part of src/{}", self.directory);

        let parent = format!("crate::{}", self.directory.replace('/', "::"));
        let mut found = Vec::new();
        for source in product() {
            let Some(position) = self.position(&source) else { continue };
            let allowed = [&self.parts[..=position], shared].concat();
            let is_later =
                |used: &UsedPath| used.below(parent.trim_end_matches("::")).is_some_and(|it| !allowed.contains(&it));
            let paths = source.paths().into_iter().filter(|used| is_later(used) && !is_released_re_export(used));
            found.extend(paths.map(|used| used.place));
        }
        assert_none(&found, &format!("a part must only use those before it in {:?}:", self.parts));
    }

    /// A method needs no import. So a part that adds one to a type of an earlier part could be
    /// called from there, and [`Self::check`] would not notice.
    fn check_methods(&self, type_name: &str, callers: &str) {
        let block = Regex::new(&format!(r"(?ms)^impl ({type_name}) \{{$.*?^\}}$")).expect("a pattern");
        let method = Regex::new(r"(?m)^    pub(?:\((?:crate|super)\))? (?:async )?fn (\w+)").expect("a pattern");
        let sources: Vec<(usize, Source)> = product().filter_map(|it| Some((self.position(&it)?, it))).collect();
        let (mut found, mut checked) = (Vec::new(), 0);
        for (position, source) in &sources {
            let earlier = || sources.iter().filter(|(other, _)| other < position).map(|(_, source)| source);
            let is_own = |name: &str| {
                let definition = Regex::new(&format!(r"\b(struct|enum) {name}\b")).expect("a pattern");
                sources.iter().any(|(other, source)| other == position && definition.is_match(&source.text))
            };
            for block in block.captures_iter(&source.text).filter(|block| !is_own(&block[1])) {
                for method in method.captures_iter(&block[0]) {
                    let call = Regex::new(&format!(r"({callers})\.{0}\(|\b{1}::{0}\b", &method[1], &block[1]))
                        .expect("a pattern");
                    // An earlier part can have a function with the same name.
                    let callers = earlier()
                        .filter(|it| it.text.contains(&method[1]) && !it.text.contains(&format!("fn {}(", &method[1])));
                    found.extend(callers.flat_map(|it| it.find(&call)));
                    checked += 1;
                }
            }
        }
        assert!(checked > 0, "no methods were found");
        assert_none(&found, "these call a method of a later part:");
    }
}

fn is_released_re_export(used: &UsedPath) -> bool {
    used.is_re_export && used.is_in("crate::released")
}

#[test]
fn a_module_uses_only_modules_above_it_in_lib_rs() {
    let library = fs::read_to_string(root().join("src/lib.rs")).expect("a file");
    let declaration = Regex::new(r"(?m)^(?:pub\S* )?mod (\w+);").expect("a pattern");
    let parts = declaration.captures_iter(&library).map(|found| found.extract::<1>().1[0]).collect();
    Order { directory: "", parts }.check(&[]);
}

#[test]
fn the_api_the_manifests_and_the_commands_have_no_import_cycles() {
    Order { directory: "api/", parts: API.to_vec() }.check(&[]);
    Order { directory: "manifest/", parts: MANIFEST.to_vec() }.check(&[]);
    Order { directory: "cli/", parts: CLI.to_vec() }.check(&["exit", "output"]);
}

#[test]
fn each_room_of_the_engine_uses_only_those_before_it() {
    let order = Order { directory: "rollout/", parts: ROLLOUT.to_vec() };
    order.check(&[]);
    order.check_methods(r"\w+", "");
}

#[test]
fn each_part_of_the_controller_uses_only_those_before_it() {
    let order = Order { directory: "reconcile/", parts: RECONCILE.to_vec() };
    order.check(OF_CONTROLLER);
    order.check_methods("Controller", r"\bself|\bcontroller");
}

#[test]
fn only_released_code_uses_released_items() {
    let working: Vec<Source> = product().filter(|source| !source.is_in("released")).collect();
    let mut released = Vec::new();
    for source in &working {
        let names = source.paths().into_iter().filter(is_released_re_export);
        released.extend(names.filter_map(|it| Some(format!("{}::{}", source.module(), it.path.rsplit_once("::")?.1))));
    }
    assert!(released.iter().any(|path| path == "crate::rollout::World"), "the re-exports were not found");
    let paths = working.iter().flat_map(Source::paths).filter(|used| released.iter().any(|path| used.is_in(path)));
    assert_none(&Vec::from_iter(paths.map(|used| used.place)), "use the successors of these items:");
}
