"""A machine with Windows: Wine, the unpacked zip file, Python and Java. A `Cluster` is on Linux, and listens for TLS.

To run the tests of a file after `cargo xtask test windows --full` has made the zip file:
STRONGROOM_BIN_DIR=target/debug target/python/bin/python3 tests/windows/test_module.py
"""

import contextlib
import os
import select
import subprocess
import sys
import unittest
import zipfile
from pathlib import Path

import tomllib

HERE = Path(__file__).resolve().parent
TESTS = HERE.parent
sys.path += [str(TESTS / "support"), str(TESTS / "jce")]
import jvm
import suite
import wine
from daemon import BIN, FAST_HASHES, LIMIT, PASSWORD, PIN, USER, Daemon, end, wait_until

__all__ = ["BIN", "FAST_HASHES", "LIMIT", "PIN", "Daemon", "wait_until", "wine"]

VERSION = tomllib.loads((TESTS / "../Cargo.toml").read_text())["workspace"]["package"]["version"]
PACKAGE = f"strongroom-{VERSION}-x86_64-windows"
JDK = "java/Library/lib/jvm/bin"
# Without the number of processors, Java warns that it can't ask for it here.
JVM_OPTIONS = [*jvm.QUICK, "-XX:ActiveProcessorCount=2"]
# No code page has all these letters, and the path is longer than MAX_PATH.
HARD_PATH = "/".join(["Schlüssel für 日本 und Ωμέγα " + "x" * 40] * 4)


def as_saved(text, encoding):
    """Returns a text as programs for Windows save it."""
    return text.replace("\n", "\r\n").encode(encoding)


class Machine(wine.Wine):
    """Wine with the files of the zip file in `package`, whose path has a blank."""

    def __init__(self):
        archive = wine.installed(f"{PACKAGE}.zip")
        super().__init__()
        with zipfile.ZipFile(archive) as content:
            content.extractall(self.root / "my programs")
        self.package = self.root / "my programs" / PACKAGE
        self.command = self.package / "bin/strongroom.exe"
        self.module = self.package / "lib/strongroom_pkcs11.dll"
        self.jar = self.package / "lib/strongroom/strongroom-jce.jar"


class Cluster(jvm.Cluster):
    """A daemon on Linux, and the commands and variables of its clients on a machine, by default a new one."""

    def __init__(self, *options, machine=None, profile="standard", nodes=2):
        self.own_machine = contextlib.ExitStack()
        self.machine = machine or self.own_machine.enter_context(Machine())
        super().__init__("--listen", *options, profile=profile, nodes=nodes)
        self.ca = self.home / "authorities/customerCA.crt"
        self.config = self.file(self.settings(self.ca), "windows.toml")

    def close(self):
        with self.own_machine:
            super().close()

    @property
    def servers(self):
        """Returns the host and the port of each node."""
        return [node["address"].split(":") for node in self.up["nodes"]]

    def settings(self, ca_file):
        """Returns the text of a client.toml."""
        servers = ", ".join(f'{{ host = "{host}", port = {port} }}' for host, port in self.servers)
        return f"[[cluster]]\nname = 'far'\nservers = [{servers}]\nca_file = '{wine.for_windows(ca_file)}'\n"

    def variables(self, **changes):
        """Returns what the clients need to find the cluster and to log in. A change to `None` removes a variable."""
        return {
            "STRONGROOM_CONFIG": self.config,
            "HSM_USER": USER,
            "HSM_PASSWORD": PASSWORD,
            "MODULE": self.machine.module,
            "TOKEN": self.up["token_label"],
            "PIN": PIN,
            "PYTHONPATH": [wine.installed("site"), TESTS / "clients/python"],
            "PYTHONDONTWRITEBYTECODE": 1,
            "PYTHONUTF8": 1,
        } | changes

    def environment(self, **changes):
        return self.machine.environment(**self.variables(**changes))

    def python(self, *arguments, variables=None, **options):
        """Runs Python for Windows, with the options of `Wine.run`. `variables` are changes."""
        options = {"folder": self.root, "variables": self.variables(**variables or {})} | options
        return self.machine.run(wine.installed("python/python.exe"), *arguments, **options)

    def python_line(self, *arguments):
        return self.machine.line(wine.installed("python/python.exe"), *arguments)

    def class_path(self, *entries):
        """Returns the class path of the compiler, which runs on Linux."""
        return os.pathsep.join(map(str, [*entries, self.machine.jar]))

    def java_line(self, *arguments, path=(), jdk=None):
        """Returns a command of Java for Windows, which is the only JDK there."""
        options = [*JVM_OPTIONS, "-ea", "-Dfile.encoding=UTF-8", "-cp", [*path, self.machine.jar]]
        return self.machine.line(wine.installed(f"{JDK}/java.exe"), *options, *arguments)

    def java_tool(self, name, *arguments):
        """Runs a tool of the JDK for Windows, such as `keytool`."""
        line = [wine.installed(f"{JDK}/{name}.exe"), *(f"-J{option}" for option in JVM_OPTIONS), *arguments]
        return self.machine.run(*line, variables=self.variables(), folder=self.root)

    @contextlib.contextmanager
    def steps(self, line, **variables):
        """Starts a program that carries out a step for each line. Yields a function that returns its answers."""
        streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
        program = subprocess.Popen(line, cwd=self.root, env=self.environment(**variables), **streams)

        def ask(step):
            program.stdin.write(f"{step}\n".encode())
            assert select.select([program.stdout], [], [], 2 * LIMIT)[0], f"{step} has no answer"
            return program.stdout.readline().decode().strip()

        try:
            yield lambda *steps: [ask(step) for step in steps]
            program.stdin.close()
            assert program.wait(LIMIT) == 0, f"{line} ended with {program.returncode}"
        finally:
            end(program)


class Case(unittest.TestCase):
    """Tests that share `self.machine`."""

    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.machine = cls.enterClassContext(Machine())

    def new_cluster(self, *options, **settings):
        """Starts a cluster that ends with the test."""
        return self.enterContext(Cluster(*options, machine=self.machine, **settings))


class ProviderCase(suite.Case):
    """Tests that share a cluster, its machine, and the classes of a folder of tests/jce."""

    daemon = Cluster

    @property
    def properties(self):
        return [f"-Dtest.folder={wine.for_windows(self.cluster.root)}", f"-Dtest.metrics={self.cluster.up['metrics']}"]


def main():
    wine.isolate()
    jvm.main()
