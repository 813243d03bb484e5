"""Usage: check.py SITE

Checks the site that mdBook has built: links and anchors, the navigation, and the index of the search.
"""

import posixpath
import sys
from collections.abc import Iterator
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """The anchors and the links of an HTML file."""

    def __init__(self, file: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: set[str] = set()
        self.feed(file.read_text("utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.anchors.update(value for name, value in attrs if name == "id" and value)
        self.links.update(value for name, value in attrs if name in ("href", "src") and value)


class Site:
    def __init__(self, root: Path) -> None:
        self.root = root
        # The links of 404.html depend on where the site is served.
        files = (file for file in root.rglob("*.html") if file.name != "404.html")
        self.pages = {file.relative_to(root).as_posix(): Page(file) for file in files}

    def has(self, page: str, link: str) -> bool:
        """Whether a link on this page leads to another server, or to a file and an anchor of the site."""
        url = urlsplit(link)
        if url.scheme:
            return True
        target = posixpath.normpath(posixpath.join(posixpath.dirname(page), unquote(url.path))) if url.path else page
        if target.startswith(("/", "..")) or not (self.root / target).is_file():
            return False
        return not url.fragment or (target in self.pages and unquote(url.fragment) in self.pages[target].anchors)

    def broken_links(self) -> Iterator[str]:
        for name, page in self.pages.items():
            yield from (f"{name}: broken link {link}" for link in page.links if not self.has(name, link))

    def unlisted_pages(self) -> Iterator[str]:
        search_index = next(self.root.glob("searchindex*.js")).read_text("utf-8")
        for file in Path("docs").glob("*/**/*.md"):
            page = file.relative_to("docs").with_suffix(".html").as_posix()
            if page not in self.pages["toc.html"].links:
                yield f"{file}: not in the navigation; add it to docs/SUMMARY.md"
            elif f"{page}#" not in search_index:
                yield f"{file}: not in the index of the search"


if __name__ == "__main__":
    site = Site(Path(sys.argv[1]))
    problems = sorted([*site.broken_links(), *site.unlisted_pages()])
    sys.exit("\n".join(problems) or None)
