"""Reads links, headings and the index from the repository's Markdown files, for the site and for the link check."""

import posixpath
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from urllib.parse import unquote, urlsplit

INDEX = "docs/README.md"

FENCED = r"^[ >]*(?P<fence>`{3,}|~{3,})[^`\n]*\n.*?^[ >]*(?P=fence)[`~]*$"
COMMENT = r"<!--.*?-->"
# A code span may continue in the next line, but not in the next paragraph.
SPAN = r"(?<![`\\])(?P<ticks>`+)(?!`)(?:(?!\n\n).)+?(?<!`)(?P=ticks)(?!`)"
# An inline link or image, the definition of a reference, and an attribute in HTML.
TARGET = re.compile(r"""\]\(\s*([^\s)]+)|^ *\[[^\]^]+\]: +(\S+)|<[a-z][^>]*\s(?:href|src)="([^"]*)""", re.MULTILINE)


@dataclass(frozen=True)
class Link:
    """A link or image within the repository."""

    # The file or directory, from the root.
    path: str
    anchor: str
    line: int
    # The position of the target in the page's text.
    start: int
    end: int


@dataclass(frozen=True)
class Entry:
    """A page in the index."""

    # The heading above it, and that of its subgroup: "Guides: Clients".
    group: str
    title: str
    path: str


def links(page: str, text: str) -> Iterator[Link]:
    """Returns the links and images of the page with this path, except those to other hosts."""
    for found in TARGET.finditer(without(text, FENCED, COMMENT, SPAN)):
        group = found.lastindex or 0
        url = urlsplit(found[group])
        if not url.scheme and not url.netloc:
            path = posixpath.join(posixpath.dirname(page), unquote(url.path)) if url.path else page
            line = text.count("\n", 0, found.start(group)) + 1
            yield Link(posixpath.normpath(path), unquote(url.fragment), line, *found.span(group))


def anchors(text: str) -> set[str]:
    """Returns the anchors that GitHub gives the headings of a page."""
    seen: Counter[str] = Counter()
    for heading in re.findall(r"(?m)^#{1,6} +(.*?) *$", without(text, FENCED, COMMENT)):
        shown = re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", heading)
        seen[re.sub(r"[^\w -]", "", shown.lower()).replace(" ", "-")] += 1
    return {f"{slug}-{number}" if number else slug for slug, count in seen.items() for number in range(count)}


def index(text: str) -> list[Entry]:
    """Returns the list items below the headings of the index, in their order."""
    entries = []
    part = group = ""
    for line in text.splitlines():
        if line.startswith("## "):
            part = group = line[3:]
        elif line.startswith("### "):
            group = f"{part}: {line[4:]}"
        elif group and (item := re.match(r"- \[([^\]]+)\]\(([^)]+)\)", line)):
            entries.append(Entry(group, item[1], posixpath.normpath(f"docs/{item[2]}")))
    return entries


def without(text: str, *patterns: str) -> str:
    """Replaces what matches a pattern by as many spaces, so that positions in the text stay the same."""
    return re.sub("|".join(patterns), lambda found: " " * len(found[0]), text, flags=re.MULTILINE | re.DOTALL)
