"""A preprocessor for mdBook that adds a page for each file or directory outside of docs/ that the manual links to.

Links are relative, so that they work on a git host. With these pages, they also work in the site, on any server.
"""

import json
import posixpath
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

# A code block, which stays as it is, or the target of a link.
LINK = re.compile(r"(?ms)^ *```.*?^ *```|\]\((?P<path>[^)\s#:]+)(?P<anchor>#[^)\s]*)?\)")

Chapter = dict[str, Any]


def page_of(path: str) -> str:
    """The path in the book for a path in the repository."""
    if path.startswith("docs/"):
        return path.removeprefix("docs/")
    return f"repository/{path.removesuffix('.md')}.md"


def with_site_links(text: str, source: str, page: str, linked: set[str]) -> str:
    """The text of the file `source` for `page` of the book. Adds the paths outside of docs/ to `linked`."""

    def replace(match: re.Match[str]) -> str:
        if not match["path"]:
            return match[0]
        target = posixpath.normpath(posixpath.join(posixpath.dirname(source), match["path"]))
        if target.startswith("..") or not Path(target).exists():
            sys.exit(f"{source}: {match['path']} not found in the repository")
        if not target.startswith("docs/"):
            linked.add(target)
        return f"]({posixpath.relpath(page_of(target), posixpath.dirname(page) or '.')}{match['anchor'] or ''})"

    return LINK.sub(replace, text)


def listing(path: str) -> str:
    # As `rs`, Rust is highlighted, and not wrapped in a function `main`. The fence is longer than those in the file.
    return f"\n`````{Path(path).suffix[1:] or 'text'}\n{Path(path).read_text('utf-8')}`````\n"


def content(path: str, linked: set[str]) -> str:
    """A Markdown file, the listing of another file, or the README of a directory with listings of its other files."""

    def markdown(file: str) -> str:
        return with_site_links(Path(file).read_text("utf-8"), file, page_of(path), linked)

    if Path(path).is_file():
        return markdown(path) if path.endswith(".md") else f"# `{path}`\n{listing(path)}"
    files = subprocess.check_output(["git", "ls-files", "--", path], text=True).splitlines()
    readme = f"{path}/README.md"
    introduction = markdown(readme) if readme in files else f"# `{path}`\n"
    sections = (f"\n## `{posixpath.relpath(file, path)}`\n{listing(file)}" for file in files if file != readme)
    return introduction + "".join(sections)


def chapter(name: str, page: str, text: str, children: list[Chapter]) -> Chapter:
    fields = {"name": name, "path": page, "source_path": page, "content": text, "sub_items": children}
    return {"Chapter": {**fields, "number": None, "parent_names": []}}


def add_repository_files(items: list[Any]) -> None:
    linked: set[str] = set()
    for page in (item["Chapter"] for item in items if "Chapter" in item):
        page["content"] = with_site_links(page["content"], f"docs/{page['path']}", page["path"], linked)
    texts: dict[str, str] = {}
    while missing := linked - texts.keys():
        texts.update({path: content(path, linked) for path in missing})

    paths = sorted(texts)
    title = "Files of the repository"
    links = "".join(f"* [`{path}`]({page_of(path)})\n" for path in paths)
    children = [chapter(path, page_of(path), texts[path], []) for path in paths]
    overview = chapter(title, "repository.md", f"# {title}\n\nThe manual links to these files.\n\n{links}", children)
    # mdBook nests and folds only chapters with numbers.
    overview["Chapter"]["number"] = [len(items)]
    for number, child in enumerate(children, 1):
        child["Chapter"]["number"] = [len(items), number]
    items += ["Separator", overview]


# mdBook first calls this program with the arguments `supports html`.
if __name__ == "__main__" and len(sys.argv) == 1:
    _context, book = json.load(sys.stdin)
    add_repository_files(book["items"])
    json.dump(book, sys.stdout)
