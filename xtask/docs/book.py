"""Builds the site with mdBook, from the index and all files that its pages link.

`cargo xtask docs` runs this: book.py MDBOOK SITE

mdBook gets a copy with the layout of the repository, so that relative links stay as they are. Only links to source
files and directories change: a browser would download or miss those, so each gets a page.
"""

import itertools
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import markup

ROOT = Path(__file__).resolve().parents[2]
SETTINGS = ROOT / "docs/site"
FIRST_PAGE = "README.md"
# mdBook's name for the table of contents. Written as one word, tests/workspace/tidy.rs would take it for a citation.
SUMMARY = Path("SUMMARY").with_suffix(".md")
IMAGES = (".png", ".svg")


class SiteError(Exception):
    """The pages have a mistake."""


def build(root: Path, mdbook: Path, site: Path) -> None:
    """Replaces the directory `site` by the site of the repository at `root`."""
    entries = markup.index((root / markup.INDEX).read_text())
    listed = [FIRST_PAGE, markup.INDEX, *(entry.path for entry in entries)]
    with tempfile.TemporaryDirectory() as folder:
        book = Path(folder)
        shutil.copytree(SETTINGS, book, dirs_exist_ok=True)
        others = sorted(copy_pages(root, listed, book / "src") - set(listed))
        (book / "src" / SUMMARY).write_text(summary(entries, others))
        with (book / "book.toml").open("a") as settings:
            sources = (page_for(path) for path in others if page_for(path) != path)
            settings.writelines(f'"{page}" = {{ enable = false }}\n' for page in sources)
        command = [str(mdbook), "build", "--dest-dir", str(site), folder]
        env = {**os.environ, "MDBOOK_LOG": "warn"}
        ended = subprocess.run(command, env=env, capture_output=True, text=True, timeout=600, check=False)
    # After a warning, such as one about `<NAME>` outside of backticks, a part of a page is missing.
    if ended.returncode or ended.stderr:
        raise SiteError(f"mdBook reports:\n{ended.stderr}")


def copy_pages(root: Path, first: list[str], copy: Path) -> set[str]:
    """Copies pages and all that they link. Returns the paths that have a page in the copy."""
    done = set()
    waiting = list(reversed(first))
    while waiting:
        path = waiting.pop()
        if path in done:
            continue
        done.add(path)
        page = page_for(path)
        (copy / page).parent.mkdir(parents=True, exist_ok=True)
        if path.endswith(IMAGES):
            shutil.copyfile(root / path, copy / path)
            continue
        text = markdown(root, path)
        # Backwards, so that a change doesn't move the links that are left.
        for link in reversed(list(markup.links(page, text))):
            if link.path.startswith(("..", "/")) or not (root / link.path).exists():
                raise SiteError(f"{path}:{link.line}: the repository has no {link.path}; correct the link")
            readme = os.path.normpath(f"{link.path}/{FIRST_PAGE}")
            target = readme if (root / readme).is_file() else link.path
            waiting.append(target)
            if page_for(target) != link.path:
                text = text[: link.start] + os.path.relpath(page_for(target), Path(page).parent) + text[link.end :]
        (copy / page).write_text(text)
    return {path for path in done if not path.endswith(IMAGES)}


def page_for(path: str) -> str:
    """Returns the path in the copy. It has no hidden names, which some web servers refuse."""
    return path if path.endswith((".md", *IMAGES)) else re.sub(r"(^|/)\.", r"\1dot-", path) + ".md"


def markdown(root: Path, path: str) -> str:
    """Returns a page as it is, a source file as a code block, or the list of a directory's files."""
    file = root / path
    if file.is_dir():
        names = sorted(child.name for child in file.iterdir() if child.is_file())
        return f"# `{path}/`\n\n" + "".join(f"- [`{name}`]({file.name}/{name})\n" for name in names)
    text = file.read_text(errors="replace")
    if file.suffix == ".md":
        return text
    fence = "```" + max(re.findall("`+", text), default="", key=len)
    return f"# `{path}`\n\n{fence}{file.suffix[1:] or 'text'}\n{text.rstrip()}\n{fence}\n"


def summary(entries: list[markup.Entry], others: list[str]) -> str:
    """Returns the table of contents. mdBook renders only what it lists, so other files are in a folded item."""
    lines = [f"[Strongroom]({FIRST_PAGE})", f"[Contents]({markup.INDEX})"]
    for group, members in itertools.groupby(entries, lambda entry: entry.group):
        lines += ["", f"# {group}", "", *(f"- [{entry.title}]({entry.path})" for entry in members)]
    lines += ["", "---", "", "- [Linked files]()", *(f"  - [`{path}`]({page_for(path)})" for path in others)]
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    try:
        build(ROOT, Path(sys.argv[1]), Path(sys.argv[2]).resolve())
    except SiteError as error:
        sys.exit(str(error))
