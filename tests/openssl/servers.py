"""Starts, watches and ends a server that has a site for each of some keys."""

import contextlib
import ctypes
import os
import shutil
import signal
import socket
import ssl
import subprocess
from pathlib import Path

import cluster as clusters
import keys
from cluster import LIMIT, PASSWORD, wait_until
from daemon import become_root
from load import RSA_KEY_EXCHANGE, TLS12, TLS13, Client

PR_SET_CHILD_SUBREAPER = 36
WORKER_USER = "nobody"
WORKER_GROUP = "nogroup"
CRASHES = ["panicked", "signal 6", "signal 11", "Aborted", "Segmentation fault"]


class Server:
    """A server that runs during a block. `ports` has the port of each key.

    A subclass sets `line`, the command, which must write `pid_file`. It may go to the background.
    """

    # The signal that ends the server after its last answer.
    quit = signal.SIGTERM

    def __init__(self, cluster, sites, environment):
        self.cluster, self.environment = cluster, environment
        self.folder = cluster.file()
        self.folder.mkdir()
        self.pid_file, self.log_file = self.folder / "pid", self.folder / "log"
        self.log_file.touch()
        self.ports = {key: reserve_port() for key in sites}
        self.line, self.process, self.groups = [], None, set()

    def __enter__(self):
        try:
            assert self.start(), f"the server doesn't start:\n{self.log()}"
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, _kind, error, _traceback):
        try:
            if error:
                error.add_note(f"The server's log:\n{self.log()[-5000:]}")
                return
            self.end(self.master())
            assert not [word for word in [*CRASHES, PASSWORD] if word in self.log()], self.log()
        finally:
            self.kill()

    def start(self):
        """Returns whether the server becomes ready."""
        # A server in the background becomes a child of this process, which so learns how it ends.
        assert ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, *map(ctypes.c_ulong, (1, 0, 0, 0))) == 0
        with self.log_file.open("a") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            self.process = subprocess.Popen(self.line, env=self.environment, start_new_session=True, **streams)
        self.groups.add(self.process.pid)
        self.wait_until(lambda: self.process.poll() or self.master(), "it has written its process id")
        if self.process.returncode:
            return False
        self.groups.add(os.getpgid(self.master()))
        self.wait_until(self.is_ready, "it's ready")
        return True

    def is_ready(self):
        """Returns whether the server listens, and handles signals."""
        return bool(self.workers())

    def master(self):
        """Returns the process id in the server's file, or `None`."""
        with contextlib.suppress(FileNotFoundError, ValueError):
            return int(self.pid_file.read_text())

    def workers(self):
        return children(self.master())

    def log(self):
        return self.log_file.read_text(errors="replace")

    def wait_until(self, condition, what):
        wait_until(condition, lambda: f"waited in vain until {what}:\n{self.log()[-5000:]}")

    def replace_workers(self, number):
        """Sends the master a signal, and waits until it has only new workers."""
        old = self.workers()
        os.kill(self.master(), number)
        self.wait_until(lambda: self.workers().isdisjoint(old) and self.is_ready(), "all workers are new")

    def end(self, master):
        """Asks a master to end, and checks that it doesn't crash."""
        os.kill(master, self.quit)
        if master == self.process.pid:
            code = self.process.wait(LIMIT)
        else:
            self.process.wait(LIMIT)
            self.wait_until(lambda: os.waitid(os.P_PID, master, os.WEXITED | os.WNOHANG | os.WNOWAIT), "it ends")
            code = os.waitstatus_to_exitcode(os.waitpid(master, 0)[1])
        assert code == 0, f"the server ended with {code}:\n{self.log()}"

    def kill(self):
        for group in self.groups:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(group, signal.SIGKILL)
        self.process.wait(LIMIT)
        for group in self.groups:
            with contextlib.suppress(ChildProcessError):
                while True:
                    os.waitpid(-group, 0)

    def refusal(self):
        """Returns what the server says when it refuses to start."""
        try:
            assert not self.start(), f"the server starts:\n{self.log()}"
        finally:
            self.kill()
        assert self.process.returncode > 0 and PASSWORD not in self.log(), self.log()
        return self.log()

    def get(self, key, protocol=TLS13):
        Client(self.cluster, protocol).get(self.ports[key])

    def check_sites(self):
        """Checks that the nodes sign or decrypt once for each handshake with their keys, and never for another."""
        for key in self.ports:
            for protocol in [TLS13, TLS12, *([RSA_KEY_EXCHANGE] if key.kind == "rsa" else [])]:
                counts = {"sign": 0, "decrypt": 0}
                counts["decrypt" if protocol == RSA_KEY_EXCHANGE else "sign"] = int(key.handle is not None)
                try:
                    with self.cluster.expect(**counts):
                        self.get(key, protocol)
                except (OSError, AssertionError) as error:
                    error.add_note(f"With {key} and {protocol}")
                    raise

    def check_handshakes_fail(self, sites, words):
        """Checks that the server ends each handshake, and logs why. After a wrong signature the client would end it."""
        for key in sites:
            try:
                self.get(key)
            except ssl.SSLError as error:
                assert error.reason == "TLSV1_ALERT_INTERNAL_ERROR", error
            else:
                raise AssertionError(f"the server answers with {key}")
        self.wait_until(lambda: words in self.log(), f"the log has {words!r}")


class Case(clusters.Case):
    """Tests that share a cluster, its keys `rsa` and `ec`, and software keys. `sites` has all four."""

    nodes = 2

    @classmethod
    def setUpClass(cls):
        cls.cluster = clusters.Cluster(*cls.options, profile=cls.profile, nodes=cls.nodes)
        cls.addClassCleanup(cls.cluster.close)
        cls.rsa, cls.ec = (keys.generate(cls.cluster, kind) for kind in ("rsa", "secp256r1"))
        cls.software = [keys.software(cls.cluster, kind) for kind in ("rsa", "secp256r1")]
        cls.sites = [cls.rsa, cls.ec, *cls.software]


def main_as_root():
    """Runs the tests as root, because only then can servers give their workers another user."""
    become_root()
    clusters.main()


def program(name):
    path = shutil.which(name, path=f"/usr/sbin:/usr/bin:{os.environ['PATH']}")
    assert path, f"{name} is missing: run `cargo xtask tools`"
    return path


RESERVED = []


def reserve_port():
    """Returns a port that the system gives to no other test while this process runs. A server can listen there."""
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    RESERVED.append(holder)
    return holder.getsockname()[1]


def network_configuration(cluster):
    """Returns a client.toml for a cluster with `--listen`. Only its owner can read it and its CA's certificate."""
    authority = cluster.file(Path(cluster.up["hsm_ca_cert"]).read_bytes())
    addresses = (node["address"].split(":") for node in cluster.up["nodes"])
    servers = ", ".join(f'{{ host = "{host}", port = {port} }}' for host, port in addresses)
    path = cluster.file(f'[[cluster]]\nname = "default"\nservers = [{servers}]\nca_file = "{authority}"\n')
    for private in (authority, path):
        private.chmod(0o600)
    return path


def impatient_configuration(cluster):
    """Returns a client.toml with which a request fails at once if no node can be reached."""
    return cluster.file(cluster.config.read_text() + "reconnect_ms = 1\n")


def children(parent):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return set(map(int, Path(f"/proc/{parent}/task/{parent}/children").read_text().split()))
    return set()
