"""The site of `cargo xtask docs` builds, has no broken link, and works in Chromium."""

import contextlib
import functools
import http.server
import os
import sys
import tempfile
import textwrap
import threading
import unittest
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

from pages import MAX_CODE_COLUMNS, ROOT

sys.path.append(str(ROOT / "xtask/docs"))
import book
import browser
import markup

MDBOOK = Path(sys.prefix).parent / "mdbook/bin/mdbook"
PHONE = 390
LAPTOP = 1400
# Opening all pages takes too long for the default level. These have pictures, wide tables, and long lines of code.
SAMPLE = ("README", "mechanisms", "performance", "sign.c")
FULL = os.environ.get("NEXTEST_PROFILE") == "full"
# mdBook lets the content scroll inside the window, so the window's own width doesn't show what sticks out.
OVERFLOW = """Math.max(...[document.documentElement, document.querySelector("#mdbook-content")]
    .map((element) => element.scrollWidth - element.clientWidth))"""


class Page(HTMLParser):
    """The ids of a page, and its addresses with the names of their elements."""

    def __init__(self, path):
        super().__init__()
        self.ids, self.addresses = set(), []
        self.feed(path.read_text())

    def handle_starttag(self, tag, attrs):
        self.ids |= {value for name, value in attrs if name == "id"}
        self.addresses += [(tag, value) for name, value in attrs if name in ("href", "src")]


def broken_links(site):
    """Returns what a page loads from another host, and the addresses that lead to no file or id of the site."""
    pages = {path: Page(path) for path in site.rglob("*.html")}

    def works(path, tag, address):
        url = urlsplit(address)
        if url.scheme or url.netloc:
            return tag == "a"
        target = (path.parent / unquote(url.path)).resolve() if url.path else path
        if url.fragment:
            return target in pages and unquote(url.fragment) in pages[target].ids
        # A browser would download another kind of file.
        is_shown = tag != "a" or target.suffix in (".html", *book.IMAGES)
        return is_shown and target.is_relative_to(site) and target.is_file()

    return [
        f"{path.relative_to(site)}: {address}"
        for path, page in pages.items()
        for tag, address in page.addresses
        if not works(path, tag, address)
    ]


@contextlib.contextmanager
def serve(folder):
    """Yields the address of a web server for a directory."""

    class Quiet(http.server.SimpleHTTPRequestHandler):
        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Quiet, directory=folder)) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


class Site(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory())).resolve()
        cls.site = cls.folder / "manual"
        book.build(ROOT, MDBOOK, cls.site)
        cls.window = cls.enterClassContext(browser.start())
        cls.window.resize(PHONE, 800)

    def build(self, readme):
        """Returns the site of a repository that has only this README, an empty index and a source file."""
        root = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        for name, text in {"README.md": readme, markup.INDEX: "# Index\n", "kits/.ci/run": "a <b> ```"}.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        book.build(root, MDBOOK, root / "site")
        return root / "site"

    def search(self, site: str, word: str) -> list[str]:
        """Returns the pages that the site's search finds, best first."""
        self.window.open(f"{site}/index.html")
        self.window.press("/")
        self.window.wait_for("document.activeElement.id == 'mdbook-searchbar'")
        self.window.press(word)
        self.window.wait_for(f"""document.querySelector("#mdbook-searchresults a[href*='={word}']")""")
        found = self.window.evaluate("[...document.querySelectorAll('#mdbook-searchresults a')].map((a) => a.href)")
        return [address.split("?")[0] for address in found]

    def test_links_resolve_and_nothing_comes_from_other_hosts(self):
        self.assertEqual(broken_links(self.site), [])

    def test_pages_fit_a_phone_and_load_without_errors(self):
        paths = [path for path in self.site.rglob("*.html") if path.stem in SAMPLE or (FULL and path.stem != "toc")]
        self.assertLessEqual(set(SAMPLE), {path.stem for path in paths})
        for path in paths:
            with self.subTest(str(path.relative_to(self.site))):
                self.window.open(path.as_uri())
                self.assertEqual(self.window.evaluate(OVERFLOW), 0)
                self.assertEqual(self.window.errors(), [])

    def test_widest_allowed_code_fits_a_laptop_without_scrolling(self):
        self.window.resize(LAPTOP, 800)
        self.addCleanup(self.window.resize, PHONE, 800)
        block = f"```sh\n{'m' * MAX_CODE_COLUMNS}\n```\n"
        in_list = "1. a\n" + textwrap.indent(block, "   ")
        too_wide = block.replace("m", "mm")
        self.window.open((self.build(f"# A\n{block}{in_list}\n{too_wide}") / "index.html").as_uri())
        scrolls = "[...document.querySelectorAll('pre code')].map((code) => code.scrollWidth > code.clientWidth)"
        self.assertEqual(self.window.evaluate(scrolls), [False, False, True])

    def test_search_finds_pages_from_files_and_below_a_path(self):
        server = self.enterContext(serve(self.folder))
        for site, word, page in [
            (self.site.as_uri(), "quirk", "reference/quirks"),
            (f"{server}/manual", "SoftHSM", "guides/softhsm"),
        ]:
            self.assertIn(f"{site}/docs/{page}.html", self.search(site, word)[:5])
            self.assertEqual(self.window.errors(), [])

    def test_search_for_a_return_code_finds_its_explanation_first(self):
        site = self.site.as_uri()
        self.assertEqual(self.search(site, "CKR_DEVICE_ERROR")[0], f"{site}/docs/reference/errors.html")

    def test_linked_directory_and_source_file_are_shown(self):
        site = self.build("# A\n[files](kits/.ci/)")
        self.assertEqual(broken_links(site), [])
        self.window.open((site / "index.html").as_uri())
        for _ in ("directory", "file"):
            self.window.open(self.window.evaluate("document.querySelector('main a:not(.header)').href"))
        self.assertEqual(self.window.evaluate("document.querySelector('main pre code').textContent"), "a <b> ```\n")

    def test_rust_code_has_no_button_for_the_playground(self):
        self.window.open((self.build("# A\n```rust\nlet a = 1;\n```\n") / "index.html").as_uri())
        buttons = self.window.evaluate("[...document.querySelectorAll('pre button')].map((button) => button.title)")
        self.assertEqual(buttons, ["Copy to clipboard"])

    def test_missing_file_and_unclosed_tag_fail_the_build(self):
        for readme, message in [("# A\n[a](gone.c)", "README.md:2: .* gone.c"), ("# A\nuser <NAME>", "unclosed")]:
            with self.assertRaisesRegex(book.SiteError, message):
                self.build(readme)

    def test_missing_anchor_and_foreign_image_are_found(self):
        site = self.build("# A\n[a](#a) [b](#gone) ![c](https://example.com/c.png)")
        for address in ("#gone", "https://example.com/c.png"):
            self.assertIn(f"README.html: {address}", broken_links(site))
        self.assertNotIn("README.html: #a", broken_links(site))

    def test_wide_page_is_found(self):
        self.window.open((self.build('# A\n<p style="width: 400px">a</p>') / "index.html").as_uri())
        self.assertGreater(self.window.evaluate(OVERFLOW), 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
