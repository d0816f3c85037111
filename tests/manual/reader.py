"""The base of the tests that follow a page as its reader does."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import sys
import tempfile
import unittest
from collections.abc import Iterator
from pathlib import Path

import pages
from terminal import Answers, Terminal
from untyped import is_untyped

BIN = Path(os.environ["STRONGROOM_BIN_DIR"]).resolve()
MODULE = BIN / "libstrongroom_pkcs11.so"
UP = "strongroom up --crypto-user app:1234-secret"
OFFICER = "officers-secret"
AS_OFFICER = f"export STRONGROOM_ROLE=admin STRONGROOM_PIN=admin:{OFFICER}"


class Reader(unittest.TestCase):
    """Types all commands of `page`. Each must succeed, and print what the page shows below it.

    `follow` names only the commands that need more, by some of their words. So prose can change freely, and a new
    command is typed without a change of the test.
    """

    page: str
    # Whether the shell is root in its namespaces, and can change their mounts and addresses.
    as_root = True

    def follow(self) -> None:
        """Does what the prose asks for, and checks what it promises."""
        raise NotImplementedError

    def test_commands_do_what_the_page_says(self) -> None:
        folder = self.enterContext(new_folder())
        self.read(folder, {"STRONGROOM_HOME": str(folder / "h")})

    def read(self, folder: Path, variables: dict[str, str], terminal: Terminal | None = None) -> None:
        """Follows the page, in a new terminal or in the one of earlier pages."""
        self.folder = folder
        self.home = folder / "h"
        # What readers replace in the page's commands, such as an id that an earlier command has printed.
        self.placeholders: dict[str, str] = {}
        self.left = [command for command in pages.commands(self.page) if not is_untyped(self.page, command.text)]
        self.environment = {
            "PATH": f"{BIN}:/usr/sbin:/usr/bin:/sbin:/bin:{os.environ['PATH']}",
            "HOME": str(self.folder),
            "TMPDIR": str(self.folder),
            "AWS_ENDPOINT_URL": "http://127.0.0.1:5556",
            "AWS_EC2_METADATA_DISABLED": "true",
            "PAGER": "cat",
            **variables,
        }
        self.terminal = terminal or self._open_terminal()

        self.follow()
        while self.left:
            self.through(self.left[0].text)

    def type(self, text: str, *prints: str, answers: Answers = (), ok: bool = True) -> str:
        """Types any command, and returns its output, which must have the patterns `prints` in their order."""
        succeeded, printed = self.terminal.type(text, answers)
        report = f"{self.page}: {text}\n\n{self.terminal.screen()}"
        assert succeeded == ok, f"a command {'succeeds' if succeeded else 'fails'} in {report}"
        position = 0
        for pattern in prints:
            found = re.compile(pattern, re.MULTILINE).search(printed, position)
            assert found, f"{pattern!r} isn't printed in {report}"
            position = found.end()
        return printed

    def before(self, words: str) -> None:
        """Types the page's commands before the next one that has these words."""
        for command in self.left[: self._index(words)]:
            self.through(command.text)

    def through(self, words: str, *prints: str, answers: Answers = (), ok: bool = True) -> str:
        """Also types the command with these words, as `type` does."""
        self.before(words)
        command = self.left.pop(0)
        text = command.text
        for placeholder, value in self.placeholders.items():
            text = text.replace(placeholder, value)
        printed = self.type(text, *prints, answers=answers, ok=ok)
        # In any order, since nodes work at the same time.
        for line in command.shown:
            assert re.search(pages.pattern(line), printed), f"{self.page} shows {line!r}, but this came:\n{printed}"

        if text.startswith('cd "$(mktemp -d)"'):
            self.folder = Path(copy(r"^/.*", self.type("pwd")))
            self.home = self.folder / "home"
        return printed

    def in_second_terminal(self, words: str) -> str:
        """Types the next commands in another terminal, which reaches no port of the first.

        Returns the empty answer with which the first one goes on.
        """
        first, self.terminal = self.terminal, self._open_terminal()
        self.through(words)
        self.terminal = first
        return ""

    def jump(self, words: str) -> None:
        """Continues at the command with these words. Those before it follow after the page's last one."""
        index = self._index(words)
        self.left = self.left[index:] + self.left[:index]

    def blocks(self, language: str) -> list[str]:
        """Returns the page's blocks of a language."""
        return [block for found, block in pages.blocks(self.page) if found == language]

    def save(self, name: str, content: str) -> None:
        """Writes a file in the shell's first directory, or in the one that the page has made."""
        path = self.folder / name
        path.parent.mkdir(mode=0o700, exist_ok=True)
        path.write_text(content)

    def check_out(self) -> None:
        """Makes the shell's first directory a built checkout, in which pip needs no network."""
        if (self.folder / "target").exists():
            return
        for name in ["Cargo.toml", "LICENSE", "pyproject.toml"]:
            shutil.copy(pages.ROOT / name, self.folder)
        for name in ["docs", "examples", "kits/python"]:
            shutil.copytree(pages.ROOT / name, self.folder / name)
        (self.folder / "target").mkdir()
        (self.folder / "target/debug").symlink_to(BIN)
        self.type(f"export PIP_NO_INDEX=1 PIP_FIND_LINKS={BIN.parent / 'wheels'}")
        # The wheels are for the Python that runs the tests, which may be newer than the system's.
        self.type(f"PATH={Path(sys.executable).resolve().parent}:$PATH")

    def provide_pytest(self) -> None:
        """Gives the shell `pytest` with the plugin and the tests' clients."""
        # Unlike an installation, which the README's test covers, this takes no time.
        names = ("pytest", "pluggy", "iniconfig", "pygments")
        wheels = [wheel for name in names for wheel in BIN.parent.glob(f"wheels/{name}-*.whl")]
        path = os.pathsep.join(map(str, [pages.ROOT / "kits/python/src", *wheels]))
        self.type(f"export PATH={Path(sys.executable).parent}:$PATH STRONGROOM_BIN_DIR={BIN} PYTHONPATH={path}")
        self.type('pytest() { python3 -m pytest -p strongroom.pytest_plugin "$@"; }')

    def _open_terminal(self) -> Terminal:
        terminal = Terminal(self.folder, self.environment, as_root=self.as_root)
        self.addCleanup(terminal.close)
        return terminal

    def _index(self, words: str) -> int:
        found = [index for index, command in enumerate(self.left) if words in command.text]
        assert found, f"{self.page} has no further command with {words!r}"
        return found[0]


@contextlib.contextmanager
def new_folder() -> Iterator[Path]:
    """Yields a temporary directory. The paths of sockets must be short, so TMPDIR won't do."""
    with tempfile.TemporaryDirectory(prefix="sr", dir="/tmp") as folder:
        yield Path(folder)


def copy(pattern: str, printed: str) -> str:
    """Returns what a reader copies from the screen: the pattern's group, or else all that it matches."""
    found: list[str] = re.findall(pattern, printed, re.MULTILINE)
    assert found, f"{pattern!r} isn't printed:\n{printed}"
    return found[0]


def main() -> None:
    """Runs the tests of a file, without their base class."""
    unittest.main(defaultTest=[case.__name__ for case in Reader.__subclasses__()], verbosity=2)
