"""A user's directory with a copy of the kits and an empty project. Go and Maven run offline there."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path += [str(Path(__file__).parents[1] / name) for name in ("support", "manual")]
import pages
from daemon import BIN, LIMIT, WERROR, main, wait_until

__all__ = [
    "BIN",
    "FAILING_LOGIN",
    "JDK_17",
    "LIMIT",
    "QUICK",
    "TARGET",
    "WERROR",
    "Workspace",
    "blocks",
    "main",
    "pages",
    "wait_until",
]

# The tests run in the Python environment of the target directory.
TARGET = Path(sys.prefix).parent
JDK_17 = TARGET / "java/17/lib/jvm"
FAILING_LOGIN = 'fault = [{ function = "C_Login", return = "CKR_DEVICE_ERROR" }]\n'
# A JVM that lives for seconds uses the least CPU time with these options.
QUICK = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData"


class Workspace(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="sk", dir="/tmp")))
        self.checkout = self.root / "checkout"
        outputs = shutil.ignore_patterns("target", "build", ".gradle")
        shutil.copytree(pages.ROOT / "kits", self.checkout / "kits", ignore=outputs)
        shutil.copy(pages.ROOT / "LICENSE", self.checkout)
        self.project = self.root / "project"
        self.project.mkdir()

        # Without HOME, Go reads no settings and writes no telemetry.
        self.env = {"PATH": f"{BIN}:{os.environ['PATH']}", "CHECKOUT": str(self.checkout), "TMPDIR": str(self.root)}
        self.env |= {name: value for name, value in os.environ.items() if name.startswith("STRONGROOM_TEST_")}

    def use_go(self):
        modules = TARGET / "go-modules"
        self.assertTrue(modules.is_dir(), f"{modules} is missing: run `cargo xtask tools`")
        self.env |= {"GOCACHE": str(TARGET / "go"), "GOMODCACHE": str(modules), "GOPATH": str(self.root / "go")}
        self.env |= {"GOPROXY": (modules / "cache/download").as_uri(), "GOSUMDB": "off", "GOTOOLCHAIN": "local"}

    def use_maven(self):
        """Creates a local repository with links to the downloads, so that tests can install the kits."""
        downloads = TARGET / "maven"
        self.assertTrue(downloads.is_dir(), f"{downloads} is missing: run `cargo xtask tools`")
        self.repository = self.root / "repository"
        self.repository.mkdir()
        for group in downloads.iterdir():
            (self.repository / group.name).symlink_to(group)

        self.env["MAVEN_OPTS"] = f"{QUICK} -Dmaven.repo.local={self.repository}"
        # Maven looks for this file in all directories above a project.
        self.save("../.mvn/maven.config", "--offline\n--batch-mode\n")
        self.env["JDK_JAVA_OPTIONS"] = QUICK

    def save(self, name, text):
        path = (self.project / name).resolve()
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def sh(self, script, folder=None, ok=True, limit=3 * LIMIT):
        """Runs a script in the project or in another directory, and returns both its outputs."""
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        place = {"cwd": folder or self.project, "env": self.env}
        ended = subprocess.run(["bash", "-ec", script], text=True, timeout=limit, check=False, **place, **streams)
        self.assertEqual(ended.returncode == 0, ok, f"{script}\n{ended.stdout}")
        return ended.stdout


def blocks(page, language):
    return [block for name, block in pages.blocks(page) if name == language]
