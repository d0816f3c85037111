"""Each command of the manual is typed by a `Reader`, or `untyped.py` says why not."""

import importlib
import unittest
from pathlib import Path

import pages
from reader import Reader
from untyped import EXEMPT, PLAYED, is_untyped

HERE = Path(__file__).parent


class Coverage(unittest.TestCase):
    maxDiff = None

    def test_each_command_is_typed_played_or_exempt(self):
        for file in HERE.glob("test_*.py"):
            importlib.import_module(file.stem)
        typed = {reader.page for reader in Reader.__subclasses__()}
        forgotten = [
            f"{page}: {command.text}"
            for page in pages.names()
            if page not in typed
            for command in pages.commands(page)
            if not is_untyped(page, command.text)
        ]
        self.assertEqual(forgotten, [], "Add a Reader for the page. If these aren't commands, mark the block `text`.")

    def test_text_blocks_hide_no_commands(self):
        for page in pages.names():
            for language, block in pages.blocks(page):
                if language == "text":
                    self.assertNotRegex(block, r"(?m)^(\$|strongroom>?) [a-z]", f"Mark this block of {page} `sh`.")

    def test_untyped_commands_and_their_tests_exist(self):
        for page, beginning in [*PLAYED, *EXEMPT]:
            found = any(command.text.startswith(beginning) for command in pages.commands(page))
            self.assertTrue(found, f"{page} has no command that begins with {beginning!r}")
        for file, test in PLAYED.values():
            self.assertTrue(f" {test}(" in (pages.ROOT / file).read_text(), f"{file} has no test {test}")


if __name__ == "__main__":
    unittest.main(defaultTest="Coverage", verbosity=2)
