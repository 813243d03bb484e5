//! The relative links of all Markdown files.

use std::fs;
use std::path::Path;

use super::{ROOT, files, find_all};

/// The lines outside of code blocks.
fn prose(path: &Path) -> String {
    fs::read_to_string(path).unwrap().split("```").step_by(2).collect()
}

/// The anchor that git servers give a heading.
fn anchor(heading: &str) -> String {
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
fn the_readme_lists_each_page() {
    let readme = prose(&Path::new(ROOT).join("README.md"));
    let (_, table) = readme.split_once("\n## Documentation\n").unwrap();
    for page in files("docs", "md") {
        let path = page.strip_prefix(ROOT).unwrap().display();
        assert!(table.contains(&format!("]({path})")), "add {path} to the table in README.md");
    }
}

#[test]
fn each_page_that_code_or_a_manifest_names_exists() {
    let named_in = [files("src", "rs"), files("deploy", "yaml"), files("examples", "yaml")].concat();
    let text: String = named_in.iter().map(|file| fs::read_to_string(file).unwrap()).collect();
    for page in find_all(r"(docs/[a-z-]+\.md)", &text) {
        assert!(Path::new(ROOT).join(page).exists(), "{page} not found");
    }
}
