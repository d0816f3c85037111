"""Links in the Markdown files lead somewhere, as GitHub resolves them, and the index lists every page."""

import os
import re
import subprocess
import sys
import unittest

from pages import ROOT

sys.path.append(str(ROOT / "xtask/docs"))
import markup


def tracked():
    """Returns the text of each file by its path, also of those that git doesn't have yet."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=60, check=True).stdout
    return {name: (ROOT / name).read_text(errors="replace") for name in names.split("\0") if (ROOT / name).is_file()}


def broken_links(files):
    def exists(link):
        if link.anchor:
            return link.path.endswith(".md") and link.anchor in markup.anchors(files.get(link.path, ""))
        return link.path in files or any(name.startswith(f"{link.path}/") for name in files)

    return [
        f"{page}:{link.line}: {text[link.start : link.end]}"
        for page, text in files.items()
        if page.endswith(".md")
        for link in markup.links(page, text)
        if not exists(link)
    ]


def broken_citations(files):
    """Checks the sections that text cites by a path from the root, from `docs/`, or from the file's directory."""
    broken = []
    for name, text in files.items():
        for cited in re.finditer(r"(?<![\w./:-])([\w./-]+\.md)#([\w-]+)", text) if ".md#" in text else ():
            places = [cited[1], f"docs/{cited[1].lstrip('./')}", os.path.normpath(f"{name}/../{cited[1]}")]
            if not any(cited[2] in markup.anchors(files.get(place, "")) for place in places):
                broken.append(f"{name}: {cited[0]}")
    return broken


def misindexed(files):
    listed = [entry.path for entry in markup.index(files[markup.INDEX])]
    pages = {name for name in files if name.startswith("docs/") and name.endswith(".md")} - {markup.INDEX}
    return [f"{page}: {listed.count(page)} times" for page in sorted({*pages, *listed}) if listed.count(page) != 1]


class Repository(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.files = tracked()

    def test_links_and_images_resolve(self):
        self.assertEqual(broken_links(self.files), [])

    def test_cited_sections_exist(self):
        self.assertEqual(broken_citations(self.files), [])

    def test_index_lists_each_page_once(self):
        self.assertEqual(misindexed(self.files), [], f"Correct {markup.INDEX}.")


class Mistakes(unittest.TestCase):
    """The checks find planted mistakes."""

    page = "docs/guides/kms.md"
    headings = "# KMS\n## `C_Sign`, [PKCS#11](#kms) & more\n## Keys\n### Keys\n```sh\n# comment\n```\n"

    def broken(self, text):
        return broken_links({"README.md": text, self.page: self.headings, "kits/sign.c": ""})

    def test_sound_links_pass(self):
        anchors = [f"{self.page}#{anchor}" for anchor in ("c_sign-pkcs11--more", "keys", "keys-1")]
        for target in [*anchors, "kits", "kits/", "kits/sign.c", "#top", "https://example.com/gone"]:
            self.assertEqual(self.broken(f"# Top\n[a]({target})"), [])

    def test_missing_files_and_anchors_fail(self):
        anchors = [f"{self.page}#{anchor}" for anchor in ("gone", "Keys", "keys-2", "comment")]
        for target in [*anchors, "#keys", "kit", "kits/Sign.c", "../kits", "/kits", "gone.png"]:
            for form in ("[a\nb]({})", "\n![`a`]({} 'title')", "\n[a]: {}", '\n<img src="{}">'):
                self.assertEqual(self.broken(form.format(target)), [f"README.md:2: {target}"])

    def test_only_code_and_comments_hide_links(self):
        text = "`[a](x)` ``[`a`](x)``\n\n  ```c\n  f[0](x);\n  ```\n<!-- [a](x) -->\na ` b\n\n[a](gone) `"
        self.assertEqual(self.broken(text), ["README.md:9: gone"])

    def test_citation_of_missing_section_fails(self):
        for path in (self.page, self.page.removeprefix("docs/")):
            files = {self.page: self.headings, "main.rs": f"// See {path}#keys and {path}#gone."}
            self.assertEqual(broken_citations(files), [f"main.rs: {path}#gone"])

    def test_page_missing_or_twice_in_index_fails(self):
        for count, found in [(0, [f"{self.page}: 0 times"]), (1, []), (2, [f"{self.page}: 2 times"])]:
            index = "## Guides\n" + count * f"- [KMS]({self.page.removeprefix('docs/')}): keys\n"
            self.assertEqual(misindexed({markup.INDEX: index, self.page: ""}), found)


if __name__ == "__main__":
    unittest.main(verbosity=2)
