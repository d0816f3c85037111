"""A project whose scripts were written for SoftHSM. Its library is a copy, so the machine's own never changes."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import PyKCS11

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import BIN, LIMIT, main, wait_until

__all__ = ["BIN", "LIMIT", "SOFTHSM", "Project", "main", "wait_until"]

SOFTHSM = Path("/usr/lib/softhsm/libsofthsm2.so")
# What scripts can call. Each takes the label of a token, and $AS runs the program in another way.
FUNCTIONS = """
util() { $AS softhsm2-util --module "$LIB" "$@"; }
init() { util --init-token --free --label "$1" --pin 1234 --so-pin 123456; }
public() { $AS pkcs11-tool --module "$LIB" --token-label "$@"; }
user() { public "$@" --login --pin 1234; }
keygen() { user "$1" --keypairgen --key-type EC:prime256v1 --id "$2" --label "key-$2" >/dev/null; }
sign() { echo data | user "$1" --sign -m ECDSA --id "${2:-01}" -o /dev/null; }
"""


class Project(unittest.TestCase):
    """Tests with the module at `self.library`. Each has a working directory with empty `tokens`."""

    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.root = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="sh", dir="/tmp")))
        cls.root.chmod(0o755)
        cls.library = cls.root / "libsofthsm2.so"
        cls.bin = cls.install()
        line = [cls.bin / "strongroom", "softhsm", "on", "--force", "--path", cls.library]
        subprocess.run(line, check=True, capture_output=True, timeout=LIMIT)

    @classmethod
    def install(cls):
        """Returns the directory of the command."""
        return BIN

    @classmethod
    def copy_binaries(cls):
        folder = Path(tempfile.mkdtemp(dir=cls.root))
        folder.chmod(0o755)
        for name in ("strongroom", "libstrongroom_pkcs11.so"):
            shutil.copy(BIN / name, folder)
        return folder

    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(dir=self.root))
        self.folder.chmod(0o755)
        self.tokens = self.folder / "tokens"
        self.tokens.mkdir()
        self.configure()
        path = f"{self.bin}:/usr/sbin:/usr/bin:{os.environ['PATH']}"
        self.env = {"PATH": path, "HOME": str(self.folder), "TMPDIR": str(self.root)}
        self.env |= {"SOFTHSM2_CONF": "softhsm2.conf", "LIB": str(self.library), "SOFTHSM": str(SOFTHSM)}
        self.addCleanup(self.stop_daemons)

    def configure(self, more=""):
        (self.folder / "softhsm2.conf").write_text(f"directories.tokendir = tokens\n{more}")

    def script(self, name, text):
        (self.folder / name).write_text(f"#!/bin/bash -e\n{FUNCTIONS}{text}\n")
        (self.folder / name).chmod(0o755)

    def sh(self, text, ok=True, limit=LIMIT):
        """Runs a script, and returns both its outputs."""
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        line = ["bash", "-ec", FUNCTIONS + text]
        ended = subprocess.run(line, cwd=self.folder, env=self.env, timeout=limit, check=False, **streams)
        printed = ended.stdout.decode(errors="replace")
        self.assertEqual(ended.returncode == 0, ok, f"{text}\n{printed}")
        return printed

    def data(self, arguments, ok=True):
        return json.loads(self.sh(f"strongroom {arguments}", ok))["data"]

    def keys(self, token="a", before=""):
        """Returns the IDs of a token's private keys."""
        listed = self.sh(f"{before} user {token} -O --type privkey")
        # Versions of pkcs11-tool print `0020` or `32 (0x00:20)`.
        return sorted(found.replace(":", "") for found in re.findall(r"(?m)^  ID: +(?:\d+ \(0x)?([\w:]+)", listed))

    def complaint(self, text):
        """Returns the only line that the module prints in a script that fails."""
        printed = self.sh(text, ok=False)
        lines = re.findall(r"(?m)^strongroom\[\d+\]: (.*)", printed)
        self.assertEqual(len(lines), 1, printed)
        return lines[0]

    @contextlib.contextmanager
    def loaded(self, library=None):
        """Initializes the library in this process."""
        module = PyKCS11.PyKCS11Lib()
        with contextlib.chdir(self.folder), mock.patch.dict(os.environ, SOFTHSM2_CONF="softhsm2.conf"):
            module.load(str(library or self.library))
            try:
                yield module
            finally:
                module.unload()

    @contextlib.contextmanager
    def logged_in(self, library=None):
        """Yields a session with the first token."""
        with self.loaded(library) as module:
            session = module.openSession(module.getSlotList()[0], PyKCS11.CKF_RW_SESSION)
            session.login("1234")
            yield session

    def daemons(self):
        """Returns the data directory for each process that serves a token of this class."""
        found = {}
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                words = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
                if words[1:3] == ["serve", "--token"] and Path(words[3]).is_relative_to(self.root):
                    found[int(process.name)] = Path(words[5])
        return found

    def workers(self):
        """Returns those of `daemons` that aren't supervisors, by the leaders of their sessions."""
        found = []
        for pid in self.daemons():
            with contextlib.suppress(ProcessLookupError):
                found += [pid] if os.getsid(pid) != pid else []
        return found

    def kill(self, pids, number=signal.SIGKILL):
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def stop_daemons(self):
        self.kill(self.workers(), signal.SIGTERM)
        self.wait_for_daemons()

    def wait_for_daemons(self):
        """Waits until all daemons have ended, and checks that they have left nothing."""
        homes = set(self.daemons().values())
        wait_until(lambda: not self.daemons(), self.daemons)
        self.assertEqual([home for home in homes if home.exists()], [])
