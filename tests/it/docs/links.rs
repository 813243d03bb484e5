//! The relative links of all Markdown files, and the pages that other files name.

use std::fs;
use std::path::Path;

use super::{ROOT, files, find_all, page};

const DIRECTORIES: [&str; 3] = ["guides/", "concepts/", "reference/"];

/// A new user can read all guides in about an hour.
const MAX_WORDS_IN_GUIDES: usize = 15_000;

/// The lines outside of code blocks.
fn prose(path: &Path) -> String {
    fs::read_to_string(path).unwrap().split("```").step_by(2).collect()
}

/// The anchor that git servers give a heading.
pub(super) fn anchor(heading: &str) -> String {
    let kept = heading.chars().filter(|c| c.is_alphanumeric() || [' ', '-', '_'].contains(c));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

fn exists(page: &Path, link: &str) -> bool {
    let (file, wanted) = link.split_once('#').map_or((link, None), |(file, wanted)| (file, Some(wanted)));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    let has = |wanted| find_all(r"(?m)^#+ (.+)$", &prose(&target)).iter().any(|heading| anchor(heading) == wanted);
    target.exists() && wanted.is_none_or(has)
}

#[test]
fn each_relative_link_has_its_file_and_its_heading() {
    let pages = files("", "md");
    assert!(pages.iter().any(|page| page.ends_with("docs/guides/tutorial.md")), "{pages:?}");
    let mut broken = Vec::new();
    for page in pages {
        let text = prose(&page);
        let links = find_all(r"\]\(([^)\s]+)\)", &text).into_iter().filter(|link| !link.contains("://"));
        broken.extend(links.filter(|link| !exists(&page, link)).map(|link| format!("{}: {link}", page.display())));
    }
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

/// The pages in a directory of `docs`, relative to `docs`.
fn current_pages(directory: &str) -> Vec<String> {
    let docs = Path::new(ROOT).join("docs");
    let found = files(&format!("docs/{directory}"), "md");
    let names = found.iter().map(|file| file.strip_prefix(&docs).unwrap().display().to_string());
    names.collect()
}

#[test]
fn the_navigation_lists_each_page() {
    let mut pages = current_pages("");
    pages.retain(|name| !["README.md", "SUMMARY.md"].contains(&name.as_str()));
    for name in pages {
        assert!(
            DIRECTORIES.iter().any(|directory| name.starts_with(directory)),
            "move {name} to one of {DIRECTORIES:?}"
        );
        assert!(page("SUMMARY.md").contains(&format!("]({name})")), "add {name} to docs/SUMMARY.md");
    }
}

#[test]
fn the_guides_stay_short() {
    let guides = current_pages("guides");
    let words: usize = guides.iter().map(|name| page(name).split_whitespace().count()).sum();
    assert!(words <= MAX_WORDS_IN_GUIDES, "the guides have {words} words; move limits and edge cases to the reference");
}

#[test]
fn code_and_manifests_name_only_current_pages_and_headings() {
    let directories = ["src", "crates", "deploy", "examples", "policies"];
    let extensions = ["rs", "html", "yaml", "json", "tpl", "txt", "py"];
    let named_in = directories.iter().flat_map(|directory| extensions.iter().flat_map(|it| files(directory, it)));
    let text: String = named_in.map(|file| String::from_utf8_lossy_owned(fs::read(file).unwrap())).collect();
    let named = find_all(r"[^/\w](docs/[\w/-]+\.md(?:#[\w-]+)?)", &text);
    assert!(named.contains(&"docs/reference/settings.md"), "{named:?}");
    for link in named {
        assert!(exists(&Path::new(ROOT).join("README.md"), link), "{link} not found");
    }
}
