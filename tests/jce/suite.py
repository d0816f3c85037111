"""Compiles and runs the Java tests in the folders beside this file.

With NEXTEST_PROFILE=full, all tests run on all versions of Java, and all of Wycheproof's files run.
"""

import json
import os
import re
import subprocess

import jvm
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from jvm import BIN, HERE, JDK, LIMIT, PIN

LIBRARIES = jvm.debian_jars(
    *("junit-platform-console", "junit-jupiter-engine", "junit-jupiter-params", "bcprov", "bcpkix", "bcutil")
)

# The default of 10,000 iterations would make each PKCS#12 file slow.
CHEAP_FILES = [f"-Dkeystore.pkcs12.{part}IterationCount=1" for part in ("keyPbe", "certPbe", "mac")]


class Case(jvm.Case):
    """Tests that share a cluster, and the classes of a folder."""

    folder = None
    # Further options of JUnit's launcher.
    selection = ()
    expects_checked_exceptions = False

    @classmethod
    def setUpClass(cls):
        # The tests in services/ expect the JCA's exceptions. clusters/QuirkTest.java has AWS's.
        if cls.profile == "cloudhsm" and (cls.folder == "services" or cls.expects_checked_exceptions):
            cls.options = (*cls.options, "--quirk", "vendor-exceptions=off")
        super().setUpClass()
        sources = [*HERE.glob("support/*.java"), *HERE.glob(f"{cls.folder}/*.java")]
        resources = cls.cluster.file(name="resources")
        resources.mkdir()
        cls.path = [cls.cluster.compile(*sources, path=LIBRARIES), resources, *LIBRARIES]
        # A JVM without its optimising compiler needs seconds for an RSA key.
        for bits, exponent in ((2048, 65537), (2048, 3), (1024, 65537)):
            key = rsa.generate_private_key(exponent, bits)
            encoded = key.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption())
            cls.cluster.file(encoded, f"rsa-{bits}-{exponent}.der")

    @classmethod
    def add_cluster(cls, name, *options):
        """Adds a cluster of one node to the daemon, writes NAME.toml for it, and returns what `up` prints."""
        # `up` prints the PINs, which `Cluster.run` doesn't allow.
        line = [BIN / "strongroom", "up", "--home", cls.cluster.home, "--cluster", name, "--nodes", "1"]
        line += ["--crypto-user", PIN, *options]
        up = json.loads(subprocess.check_output(line, env=cls.cluster.plain, timeout=LIMIT))["data"]
        cls.write_config(name, up)
        return up

    @classmethod
    def write_config(cls, name, up):
        nodes = [f"unix:{node['socket']}" for node in up["nodes"]]
        cls.cluster.file(f"[[cluster]]\nname = {up['cluster']!r}\nnodes = {nodes}\n", f"{name}.toml")

    @property
    def properties(self):
        """Returns the options that tell support/Admin.java where the daemon is."""
        return [f"-Dtest.folder={self.cluster.root}", f"-Dtest.metrics={self.cluster.up['metrics']}"]

    def java(self, *arguments, **options):
        return self.cluster.java(*self.properties, *arguments, path=self.path, limit=8 * LIMIT, **options)

    def junit(self, *options, jdk=JDK, **variables):
        """Runs the folder's tests. `options` are for the JVM, `variables` for `environment`."""
        arguments = ["org.junit.platform.console.ConsoleLauncher"]
        # The launcher has subcommands since JUnit 5.10.
        if re.search(r"(?m)^ +execute ", self.java(*arguments, "--help", "--disable-ansi-colors").stdout.decode()):
            arguments.append("execute")

        arguments += ["--scan-class-path", self.path[0], *self.selection]
        arguments += ["--disable-banner", "--details=summary", "--disable-ansi-colors", "--fail-if-no-tests"]
        env = self.cluster.environment(SEED=os.environ.get("SEED"), **variables)
        ended = self.java(*CHEAP_FILES, *options, *arguments, jdk=jdk, env=env, ok=None)
        said = ended.stdout.decode()
        self.assertEqual((ended.returncode, ended.stderr), (0, ""), said)
        counts = {state: int(number) for number, state in re.findall(r"(\d+) tests (\w+)", said)}
        self.assertEqual(counts["successful"], counts["found"], said)
        print(f"Java {jdk.version}: {counts['successful']} tests in {self.folder}/")
