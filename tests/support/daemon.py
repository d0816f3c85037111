"""Starts temporary daemons for the tests that are written in Python."""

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
from pathlib import Path

BIN = Path(os.environ["STRONGROOM_BIN_DIR"]).resolve()
# The full level of `cargo xtask test` has more versions and counts. xtask/src/table must list each test that asks.
FULL = os.environ.get("NEXTEST_PROFILE") == "full"
# xtask/src/warnings.rs decides whether warnings about C and Java are fatal.
WERROR = ["-Werror"] if "STRONGROOM_TEST_DENY_WARNINGS" in os.environ else []
LIMIT = 60
USER, PASSWORD = "web", "never-print-this"
PIN = f"{USER}:{PASSWORD}"
FAST_HASHES = "--insecure-fast-password-hashes"


class Daemon:
    """A daemon with one cluster and the crypto user of `PIN`, in a folder that every user can enter.

    `options` are further options of `strongroom up`. Under `cloudhsm` the mode is NON_FIPS, unless they name one.
    `secure_hashes` gives password hashes their full cost, which makes simultaneous logins overlap.
    """

    # The variables that a failure shows beside its command.
    reported = ()

    def __init__(self, *options, profile="cloudhsm", nodes=2, secure_hashes: bool = False):
        # The paths of sockets must be short, so TMPDIR won't do.
        self.root = Path(tempfile.mkdtemp(prefix="so", dir="/tmp"))
        self.root.chmod(0o755)
        self.home = self.root / "home"
        self.config = self.home / "client.toml"
        self.plain = {"PATH": f"{BIN}:{os.environ['PATH']}:/usr/sbin", "HOME": str(self.root)}
        mode = ["--mode", "NON_FIPS"] if profile == "cloudhsm" and "--mode" not in options else []
        self.options = ["--profile", profile, "--nodes", str(nodes), "--crypto-user", PIN, *mode, *options]
        self.options += [] if secure_hashes else [FAST_HASHES]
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

    def run(self, *line, env=None, stdin=b"", ok=True, limit=LIMIT):
        """Runs a program in the folder. `ok` is whether it must succeed, or `None`.

        The result has `stdout` as bytes, `stderr` as text, and `said`: the command with all its output.
        """
        line = [str(word) for word in line]
        env = env or self.plain
        ended = subprocess.run(
            line, cwd=self.root, env=env, input=stdin, capture_output=True, timeout=limit, check=False
        )
        ended.stderr = ended.stderr.decode(errors="replace")
        variables = "".join(f"{name}={env.get(name)}, " for name in self.reported)
        ended.said = f"{' '.join(line)}\n{variables}exit code {ended.returncode}\n"
        ended.said += f"{ended.stdout[:5000].decode(errors='replace')}\n{ended.stderr}"
        assert ended.returncode >= 0, f"a signal ended {ended.said}"
        assert ok in (None, ended.returncode == 0), ended.said
        assert PASSWORD not in ended.stderr and PASSWORD.encode() not in ended.stdout, ended.said
        return ended

    def strongroom(self, *arguments, pin=None, ok=True):
        """Returns the `data` that a command prints. `pin` names another crypto user than the first."""
        env = self.plain | {"STRONGROOM_HOME": str(self.home)}
        env |= {"CLOUDHSM_PIN": pin, "CLOUDHSM_ROLE": "crypto-user"} if pin else {}
        return json.loads(self.run(BIN / "strongroom", *arguments, env=env, ok=ok).stdout)["data"]

    def metrics(self):
        """Returns the daemon's metrics, as text."""
        # Each class of tests starts its own interpreter, and few need this slow import.
        import urllib.request

        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(self.up["metrics"], timeout=LIMIT) as answer:
            return answer.read().decode()

    def count(self, operation="sign", node=None):
        """Returns how many requests the nodes have carried out without an error, by their own metrics.

        Operations are `sign`, `decrypt`, `login`, `read`, `generate_key_pair` and others.
        """
        text = self.metrics()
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


class AwsDaemon(Daemon):
    """A daemon with the AWS APIs at `endpoint`, and no cluster yet. `settings` continue its section `[aws]`."""

    def __init__(self, settings=""):
        self.settings = settings
        self.port = free_port()
        self.endpoint = f"http://127.0.0.1:{self.port}"
        super().__init__()

    def start(self):
        """Starts the daemon, always at the same address."""
        metrics = f"127.0.0.1:{free_port()}"
        self.up = {"metrics": f"http://{metrics}/metrics"}
        text = f'fault_plans = true\n[metrics]\nlisten = "{metrics}"\n[aws]\nlisten = "127.0.0.1:{self.port}"\n'
        config = self.file(text + self.settings, "config.toml")
        config.chmod(0o600)
        log = self.root / "daemon.log"
        with log.open("a") as output:
            line = [BIN / "strongroom", "serve", "--home", self.home, "--config", config, FAST_HASHES]
            self.daemon = subprocess.Popen(line, env=self.plain, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

        def listens():
            assert self.daemon.poll() is None, log.read_text()
            return is_listening(self.port)

        wait_until(listens, log.read_text)


class DaemonCase(unittest.TestCase):
    """Tests that share `self.cluster`, which has the class `daemon`."""

    maxDiff = None
    daemon = Daemon
    profile = "cloudhsm"
    options = ()

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.daemon(*cls.options, profile=cls.profile)
        cls.addClassCleanup(cls.cluster.close)


def main():
    unittest.main(verbosity=2)


def become_root():
    """Starts this program again with sudo, unless it runs as root."""
    if os.geteuid() != 0:
        variables = [f"STRONGROOM_BIN_DIR={BIN}", f"PATH={os.environ['PATH']}"]
        os.execvp("sudo", ["sudo", "-n", "env", *variables, sys.executable, "-B", *sys.argv])


def end(process):
    """Ends a child process, and closes its pipes."""
    with process:
        process.terminate()
        try:
            process.wait(LIMIT)
        finally:
            process.kill()


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def free_port():
    """Leaves the port in the state TIME_WAIT, so that the system gives it to no other test."""
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()):
        server.accept()[0].close()
        return server.getsockname()[1]


def wait_until(condition, complaint, limit=LIMIT):
    """Waits for a function to return something true. The function `complaint` returns the message of a failure."""
    deadline = time.monotonic() + limit
    while not condition():
        assert time.monotonic() < deadline, complaint()
        time.sleep(0.02)
