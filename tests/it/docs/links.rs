//! The relative links of all Markdown files, and the pages that other files name.

use std::fs;
use std::path::Path;

use super::{ROOT, files, find_all, page};

/// The pages that the chart, the manifests or the code of a released version name.
const RELEASED_PAGES: [&str; 6] =
    ["edits.md", "omnia.md", "omnia-agents.md", "own-container.md", "security.md", "settings.md"];

const DIRECTORIES: [&str; 3] = ["docs/guides", "docs/concepts", "docs/reference"];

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

#[test]
fn the_index_and_the_navigation_list_each_page() {
    for list in ["README.md", "SUMMARY.md"] {
        let text = page(list);
        for file in DIRECTORIES.iter().flat_map(|directory| files(directory, "md")) {
            let path = file.strip_prefix(Path::new(ROOT).join("docs")).unwrap().display();
            assert!(text.contains(&format!("]({path})")), "add {path} to docs/{list}");
        }
    }
}

#[test]
fn only_the_pages_that_releases_name_are_outside_of_the_directories() {
    let root = Path::new(ROOT);
    let mut others = files("docs", "md");
    others.retain(|file| !DIRECTORIES.iter().any(|directory| file.starts_with(root.join(directory))));
    let mut expected = [&RELEASED_PAGES[..], &["README.md", "SUMMARY.md"]].concat();
    expected.sort_unstable();
    others.sort_by_key(|file| file.display().to_string());
    assert_eq!(others, Vec::from_iter(expected.iter().map(|name| root.join("docs").join(name))));
    for name in RELEASED_PAGES {
        assert_eq!(find_all(r"has moved to \[.+\]\((\w+/.+\.md)", &page(name)).len(), 1, "{name}");
    }
}

#[test]
fn code_and_manifests_name_only_current_pages_and_headings() {
    let directories = ["src", "deploy", "examples", "policies"];
    let extensions = ["rs", "html", "yaml", "json", "tpl", "txt", "py"];
    let named_in = directories.iter().flat_map(|directory| extensions.iter().flat_map(|it| files(directory, it)));
    let text: String = named_in.map(|file| fs::read_to_string(file).unwrap()).collect();
    let named = find_all(r"[^/\w](docs/[\w/-]+\.md(?:#[\w-]+)?)", &text);
    assert!(named.contains(&"docs/reference/settings.md"), "{named:?}");
    for link in named {
        assert!(exists(&Path::new(ROOT).join("README.md"), link), "{link} not found");
        assert!(!RELEASED_PAGES.iter().any(|old| link.starts_with(&format!("docs/{old}"))), "{link} has moved");
    }
}
