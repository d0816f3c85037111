"""A temporary cluster, and the ways in which each version of OpenSSL loads the engine or the provider.

To run the tests of a file: STRONGROOM_BIN_DIR=target/debug target/python/bin/python3 tests/openssl/test_key_files.py
"""

import contextlib
import itertools
import json
import os
import re
import select
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.request
from pathlib import Path
from typing import NamedTuple

BIN = Path(os.environ["STRONGROOM_BIN_DIR"]).resolve()
LIBRARY = BIN / "libstrongroom_openssl.so"
LIMIT = 60
USER, PASSWORD = "web", "never-print-this"
PIN = f"{USER}:{PASSWORD}"


class OpenSSL(NamedTuple):
    """An installation of OpenSSL."""

    version: str
    prefix: Path

    @property
    def program(self):
        path = self.prefix / "bin/openssl"
        assert path.is_file(), f"{path} is missing: run `cargo xtask tools`"
        return path

    @property
    def setups(self):
        """Returns the names of the `SETUPS` that this version can load."""
        return {"1": ["engine"], "3": list(SETUPS), "4": PROVIDERS}[self.version[0]]


DEBIAN = OpenSSL("3.0", Path("/usr"))
# The tests run in the Python environment of the target directory.
V1_1_1, V3_2, V3_5, V4_0 = (
    OpenSSL(version, Path(sys.prefix).parent / "openssl" / version) for version in ("1.1.1", "3.2", "3.5", "4.0")
)
INSTALLATIONS = [V1_1_1, DEBIAN, V3_2, V3_5, V4_0]

ENGINE = "engines = engine_list"
PROVIDER = "providers = provider_list"
# The lines of the first section of openssl.cnf, and the order of the providers.
SETUPS = {
    "engine": ([ENGINE], []),
    "provider-first": ([PROVIDER], ["cloudhsm", "default"]),
    "provider-last": ([PROVIDER], ["default", "cloudhsm"]),
    "both": ([ENGINE, PROVIDER], ["default", "cloudhsm"]),
}
PROVIDERS = ["provider-first", "provider-last"]


def configuration(modules, providers):
    """Returns an openssl.cnf. `openssl req` of 1.1.1 needs its last sections."""
    lines = ["openssl_conf = start", "[start]", *modules]
    lines += ["[engine_list]", "cloudhsm = hsm_engine"]
    lines += ["[hsm_engine]", "engine_id = cloudhsm", "default_algorithms = ALL", "init = 1"]
    lines += ["[provider_list]", *(f"{name} = {name}_provider" for name in providers)]
    lines += ["[default_provider]", "activate = 1", "[cloudhsm_provider]", "activate = 1"]
    lines += ["[req]", "distinguished_name = names", "[names]"]
    return "\n".join([*lines, ""])


class Cluster:
    """A daemon with one cluster and the crypto user of `PIN`, in a folder that every user can enter.

    `options` are further options of `strongroom up`. Under `cloudhsm` the mode is NON_FIPS, unless they name one.
    """

    def __init__(self, *options, profile="cloudhsm", nodes=2):
        # The paths of sockets must be short, so TMPDIR won't do.
        self.root = Path(tempfile.mkdtemp(prefix="so", dir="/tmp"))
        self.root.chmod(0o755)
        self.home, self.modules = self.root / "home", self.root / "modules"
        self.config = self.home / "client.toml"
        self.modules.mkdir()
        (self.modules / "cloudhsm.so").symlink_to(LIBRARY)
        for name, setup in {**SETUPS, "plain": ([], [])}.items():
            (self.root / f"{name}.cnf").write_text(configuration(*setup))
        self.plain = {"PATH": f"{BIN}:{os.environ['PATH']}:/usr/sbin", "HOME": str(self.root)}
        self.plain["OPENSSL_CONF"] = str(self.root / "plain.cnf")
        mode = ["--mode", "NON_FIPS"] if profile == "cloudhsm" and "--mode" not in options else []
        self.options = ["--profile", profile, "--nodes", str(nodes), "--crypto-user", PIN, *mode, *options]
        self.numbers = itertools.count()
        self.daemon = None
        try:
            self.start()
        except BaseException:
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.stop()
        shutil.rmtree(self.root)

    def start(self):
        """Starts the daemon. `self.up` is what `up` prints. The counts of requests begin at 0 again."""
        line = [BIN / "strongroom", "up", "--foreground", "--home", self.home, "--metrics", "127.0.0.1:0"]
        log = self.root / "daemon.log"
        with log.open("a") as errors:
            streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": errors}
            self.daemon = subprocess.Popen([*line, *self.options], env=self.plain, **streams)
        assert select.select([self.daemon.stdout], [], [], LIMIT)[0], f"the daemon is silent: {log.read_text()}"
        answer = json.loads(self.daemon.stdout.readline())
        assert answer["error_code"] == 0, answer
        self.up = answer["data"]

    def stop(self):
        """Stops the daemon. Its keys stay."""
        if self.daemon:
            end(self.daemon)
            self.daemon = None

    def stop_node(self, node):
        self.strongroom("fault", "node", "stop", node)

    def start_node(self, node):
        self.strongroom("fault", "node", "start", node)

    @contextlib.contextmanager
    def plan(self, text):
        """Loads a fault plan for the time of a block."""
        self.strongroom("fault", "load", self.file(text))
        try:
            yield
        finally:
            self.strongroom("fault", "clear")

    def file(self, content=None, name=None):
        """Returns a new path in the folder, and writes text or bytes to it, if there are any."""
        path = self.root / (name or f"file-{next(self.numbers)}")
        if content is not None:
            path.write_bytes(content.encode() if isinstance(content, str) else content)
        return path

    def environment(self, setup=None, **changes):
        """Returns an environment in which OpenSSL finds the library, and the library finds cluster and PIN.

        `setup` is one of `SETUPS`; without it the program must name the library. A change to `None` removes a variable.
        """
        variables = self.plain | {
            "OPENSSL_ENGINES": self.modules,
            "OPENSSL_MODULES": self.modules,
            "OPENSSL_CONF": self.root / f"{setup or 'plain'}.cnf",
            "STRONGROOM_CONFIG": self.config,
            "CLOUDHSM_PIN": PIN,
        }
        return {name: str(value) for name, value in (variables | changes).items() if value is not None}

    def run(self, *line, env=None, stdin=b"", ok=True):
        """Runs a program in the folder, by default without the library. `ok` is whether it must succeed, or `None`.

        The result has `stdout` as bytes, `stderr` as text, and `said`: the command with all its output.
        """
        line = [str(word) for word in line]
        env = env or self.plain
        ended = subprocess.run(
            line, cwd=self.root, env=env, input=stdin, capture_output=True, timeout=LIMIT, check=False
        )
        ended.stderr = ended.stderr.decode(errors="replace")
        ended.said = f"{' '.join(line)}\nOPENSSL_CONF={env.get('OPENSSL_CONF')}, exit code {ended.returncode}\n"
        ended.said += f"{ended.stdout[:5000].decode(errors='replace')}\n{ended.stderr}"
        assert ended.returncode >= 0, f"a signal ended {ended.said}"
        assert ok in (None, ended.returncode == 0), ended.said
        assert PASSWORD not in ended.stderr and PASSWORD.encode() not in ended.stdout, ended.said
        return ended

    def openssl(self, *arguments, version=DEBIAN, **options):
        """Runs `openssl`, with the options of `run`."""
        return self.run(version.program, *arguments, **options)

    def strongroom(self, *arguments, pin=None, ok=True):
        """Returns the `data` that a command prints. `pin` names another crypto user than the first."""
        env = self.plain | {"STRONGROOM_HOME": str(self.home)}
        env |= {"CLOUDHSM_PIN": pin, "CLOUDHSM_ROLE": "crypto-user"} if pin else {}
        return json.loads(self.run(BIN / "strongroom", *arguments, env=env, ok=ok).stdout)["data"]

    def count(self, operation="sign", node=None):
        """Returns how many requests the nodes have carried out without an error, by their own metrics.

        Operations are `sign`, `decrypt`, `login`, `read`, `generate_key_pair` and others.
        """
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(self.up["metrics"], timeout=LIMIT) as answer:
            text = answer.read().decode()
        labels = rf'{{cluster="[^"]*",node="{"[0-9]+" if node is None else node}",operation="{operation}"}} (\d+)'
        requests, errors = (
            sum(map(int, re.findall(f"strongroom_request_{name}{labels}", text)))
            for name in ("duration_seconds_count", "errors_total")
        )
        return requests - errors

    @contextlib.contextmanager
    def expect(self, **counts):
        """Checks how many requests the nodes carry out during a block, as in `expect(sign=1, decrypt=0)`."""
        before = {operation: self.count(operation) for operation in counts}
        yield
        found = {operation: self.count(operation) - before[operation] for operation in counts}
        assert found == counts, f"the nodes carried out {found}, not {counts}"


class Case(unittest.TestCase):
    """Tests that share `self.cluster`."""

    maxDiff = None
    profile = "cloudhsm"
    options = ()

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(*cls.options, profile=cls.profile)
        cls.addClassCleanup(cls.cluster.close)


def main():
    unittest.main(verbosity=2)


def end(process):
    """Ends a child process, and closes its pipes."""
    with process:
        process.terminate()
        try:
            process.wait(LIMIT)
        finally:
            process.kill()


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


def wait_until(condition, complaint, limit=LIMIT):
    """Waits for a function to return something true. The function `complaint` returns the message of a failure."""
    deadline = time.monotonic() + limit
    while not condition():
        assert time.monotonic() < deadline, complaint()
        time.sleep(0.02)
