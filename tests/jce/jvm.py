"""A temporary cluster, the JDKs, and how to compile and run Java programs with the provider's jar.

To run the tests of a file: STRONGROOM_BIN_DIR=target/debug target/python/bin/python3 tests/jce/test_services.py
The jar is that of `cargo xtask dist`, or the one in STRONGROOM_JCE_JAR.
"""

import functools
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import tomllib

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "support"))
from daemon import BIN, FULL, LIMIT, PASSWORD, PIN, USER, WERROR, Daemon, DaemonCase, end, free_port, main, wait_until

__all__ = ["BIN", "FULL", "LIMIT", "PASSWORD", "PIN", "USER", "end", "free_port", "main", "wait_until"]

# The tests run in the Python environment of the target directory.
TARGET = Path(sys.prefix).parent
# A JVM that lives for seconds uses the least CPU time with these options.
QUICK = ["-XX:TieredStopAtLevel=1", "-Xshare:auto", "-XX:+UseSerialGC", "-XX:-UsePerfData"]


class Jdk(NamedTuple):
    """An installation of Java."""

    version: int
    programs: Path

    def program(self, name="java"):
        """Returns the path of `java`, `keytool` or another program."""
        path = self.programs / name
        assert path.is_file(), f"{name} of Java {self.version} is missing: run `cargo xtask tools --full`"
        return path

    @property
    def options(self):
        """Returns the options of each JVM. Since Java 24, a JVM warns of native libraries without the last one."""
        return QUICK + (["--enable-native-access=ALL-UNNAMED"] if self.version >= 24 else [])

    def tool(self, name):
        """Returns the first words of a command such as `keytool`, which passes options that begin with -J on."""
        return [self.program(name), *(f"-J{option}" for option in self.options)]


def system_jdk():
    """Returns the JDK whose compiler is in PATH."""
    javac = shutil.which("javac")
    assert javac, "there is no JDK: run `cargo xtask tools`"
    printed = subprocess.check_output([javac, "--version"], text=True, timeout=LIMIT)
    return Jdk(int(re.search(r"javac (\d+)", printed)[1]), Path(javac).resolve().parent)


JDK = system_jdk()
OLDER_JDKS = [Jdk(version, TARGET / f"java/{version}/bin") for version in (8, 11, 17, 21)]
JDKS = [*OLDER_JDKS, JDK] if FULL else [JDK]


@functools.cache
def jar():
    """Returns the path of the provider's jar."""
    version = tomllib.loads((HERE / "../../Cargo.toml").read_text())["workspace"]["package"]["version"]
    path = Path(os.environ.get("STRONGROOM_JCE_JAR") or TARGET / f"dist/strongroom-jce-{version}.jar").resolve()
    assert path.is_file(), f"{path} is missing: run `cargo xtask dist --binaries target/debug`"
    return path


def debian_jars(*names):
    """Returns the paths of jars of Debian's packages, as in `debian_jars("bcprov", "bcpkix")`."""
    paths = [Path(f"/usr/share/java/{name}.jar") for name in names]
    for path in paths:
        assert path.is_file(), f"{path} is missing: run `cargo xtask tools`"
    return paths


def class_path(*entries):
    """Returns a class path with these entries, and then the provider's jar."""
    return os.pathsep.join(map(str, [*entries, jar()]))


class Cluster(Daemon):
    """A daemon, and Java programs that use it."""

    def class_path(self, *entries):
        """Returns the class path of the compiler and of programs."""
        return class_path(*entries)

    def environment(self, **changes):
        """Returns an environment in which the provider finds the cluster, and logs in implicitly.

        A change to `None` removes a variable.
        """
        variables = self.plain | {"STRONGROOM_CONFIG": self.config, "HSM_USER": USER, "HSM_PASSWORD": PASSWORD}
        return {name: str(value) for name, value in (variables | changes).items() if value is not None}

    def compile(self, *sources, path=(), release=8):
        """Compiles Java files, and returns a new folder with their classes. `path` has further jars."""
        classes = self.file()
        classes.mkdir()
        # The manifests of Debian's jars name files that don't exist, hence -path.
        options = ["--release", release, "-Xlint:all,-options,-path", *WERROR, "-encoding", "UTF-8", "-proc:none"]
        options += ["-cp", self.class_path(*path), "-d", classes]
        self.run(*JDK.tool("javac"), *options, *sources, limit=3 * LIMIT)
        return classes

    def java_line(self, *arguments, path=(), jdk=JDK):
        """Returns a command. `arguments` are options, the class and its arguments; `path` comes before the jar."""
        temporary = f"-Djava.io.tmpdir={self.root}"
        return [jdk.program(), *jdk.options, "-ea", temporary, "-cp", self.class_path(*path), *arguments]

    def java(self, *arguments, path=(), jdk=JDK, env=None, **options):
        """Runs the command of `java_line`, with the options of `run`. The default for `env` is `environment()`."""
        return self.run(*self.java_line(*arguments, path=path, jdk=jdk), env=env or self.environment(), **options)


class Case(DaemonCase):
    daemon = Cluster
