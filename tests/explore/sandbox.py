"""Runs `strongroom explore` in folders of its own, and checks that it leaves no process and no file.

To run the tests of a file: STRONGROOM_BIN_DIR=target/debug target/python/bin/python3 tests/explore/test_options.py
"""

import contextlib
import ctypes
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent / "support"))
from daemon import BIN, FULL, wait_until

__all__ = ["FULL"]

LIMIT = 300
# How often the command runs without a fault: alone, again on the result, twice side by side, and alone if that fails.
MAX_BASELINES = 5
PR_SET_CHILD_SUBREAPER = 36


class Sandbox:
    """A working directory, a folder for results, and a TMPDIR. A process has one sandbox at a time."""

    def __init__(self):
        # Orphans become children of this process, so that a daemon can't escape from `descendants`.
        assert ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, *map(ctypes.c_ulong, (1, 0, 0, 0))) == 0
        # `explore` ignores a long TMPDIR, because the paths of sockets are short.
        self.root = Path(tempfile.mkdtemp(prefix="sx", dir="/tmp"))
        self.work, self.tmp, self.out = self.root / "work", self.root / "tmp", self.root / "out"
        self.work.mkdir()
        self.tmp.mkdir()
        self.environment = {
            "PATH": f"{BIN}:{os.environ['PATH']}",
            "HOME": str(self.root),
            "TMPDIR": str(self.tmp),
            "PYTHONDONTWRITEBYTECODE": "1",
            # Commands tell the tests what happened by files here.
            "ROOT": str(self.root),
        }
        self.stderr = ""

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for pid in descendants():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not descendants(), lambda: f"these processes don't end: {descendants()}")
        shutil.rmtree(self.root)

    def start(self, *arguments, out=True, **options):
        """Starts `strongroom explore` in a process group of its own, as a shell does."""
        line = [BIN / "strongroom", "explore", *(["--out", self.out] if out else []), *arguments]
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        options = streams | options
        return subprocess.Popen(line, cwd=self.work, env=self.environment, text=True, start_new_session=True, **options)

    def finish(self, process, code, limit=LIMIT):
        """Returns the `data` that a process prints. `code` is its exit code, or a tuple of possible ones."""
        stdout, self.stderr = process.communicate(timeout=limit)
        said = f"exit code {process.returncode} of {process.args}\n{self.stderr}\n{summary(stdout)}"
        assert process.returncode in (code if isinstance(code, tuple) else (code,)), said
        assert stdout.count("\n") == 1, said
        answer = json.loads(stdout)
        assert answer["error_code"] == (process.returncode == 1), said
        self.expect_nothing_left()
        return answer["data"]

    def explore(self, *arguments, code=0, limit=LIMIT, **options):
        return self.finish(self.start(*arguments, **options), code, limit)

    def expect_nothing_left(self):
        def remains():
            return [*descendants().items(), *self.tmp.iterdir()]

        wait_until(lambda: not remains(), lambda: f"this remains: {remains()}", limit=20)

    def lines(self, name):
        """Returns the lines that commands have appended to $ROOT/NAME."""
        path = self.root / name
        return path.read_text().splitlines() if path.exists() else []


class Case(unittest.TestCase):
    """A test with a sandbox."""

    maxDiff = None

    def setUp(self):
        self.box = Sandbox()
        self.addCleanup(self.box.__exit__)
        self.explore = self.box.explore


def main():
    unittest.main(verbosity=2)


def shell(script):
    """Returns the last arguments of `explore` for a script."""
    return ["--", "sh", "-ec", script]


def results(report):
    return [finding["result"] for finding in report["findings"]]


def names(plans):
    return [plan["name"] for plan in plans]


def summary(stdout):
    """Shortens a report to what explains an unexpected exit code."""
    try:
        report = json.loads(stdout)["data"]
        lines = [f"{one['result']}: {one['reason']}: {one['calls']} {one['failures']}" for one in report["findings"]]
        return "\n".join([*lines, str(report["counts"]), *report["notes"]])
    except (ValueError, KeyError, TypeError):
        return stdout[:5000]


def descendants():
    """Returns the ids and names of the living processes that this one has started, directly or not."""
    children = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            name, _, rest = Path("/proc", pid, "stat").read_text(errors="replace").partition("(")[2].rpartition(")")
            state, parent = rest.split()[:2]
            if state != "Z":
                children.setdefault(int(parent), {})[int(pid)] = name
            elif int(parent) == os.getpid():
                os.waitpid(int(pid), os.WNOHANG)
    found, parents = {}, [os.getpid()]
    while parents:
        below = children.get(parents.pop(), {})
        found |= below
        parents += below
    return found
