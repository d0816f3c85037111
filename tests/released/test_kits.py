"""The test kits of each released commit, from the repository's history, with the present command and module."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import WERROR, main

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
# The changelog's versions, and the commits that have introduced a format. Earlier ones have no kits.
COMMITS = ["61c8099", "bf8ac1bf", "1c07e228", "8e248dbe", "147184c8", "252093cb", "a2c6157c", "c82ccfcd"]
PROFILES = ["standard", "cloudhsm"]
JUNIT = "/usr/share/java/junit-platform-console-standalone.jar"
PYTHON = """
import os, sys, PyKCS11, strongroom

for profile in sys.argv[1:]:
    with strongroom.Cluster(profile=profile) as cluster:
        os.environ["STRONGROOM_CONFIG"] = str(cluster.config)
        module = PyKCS11.PyKCS11Lib().load(str(cluster.module))
        assert module.getSlotList() == [cluster.slot]
        cluster.stop_node(0)
        module.openSession(cluster.slot, PyKCS11.CKF_RW_SESSION).login(cluster.pin)
        module.unload()
        print(profile)
"""
RUST = """
fn main() {
    for profile in std::env::args().skip(1) {
        let mut cluster = strongroom_testkit::Cluster::builder().profile(&profile).start();
        cluster.restart();
        cluster.stop_node(0);
        strongroom_testkit::run(cluster.strongroom(&["key", "list"]).env("STRONGROOM_PIN", cluster.pin()));
        println!("{profile}");
    }
}
"""


class Kits(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def checkouts(self, paths):
        for commit in COMMITS:
            (self.root / commit).mkdir()
            self.call(commit, "git", "-C", ROOT, "archive", "--output", self.root / "kit.tar", commit, *paths.split())
            self.call(commit, "tar", "--touch", "-xf", self.root / "kit.tar")
            yield commit

    def call(self, commit, *words, **variables):
        options = {"cwd": self.root / commit, "env": os.environ | variables, "timeout": 300}
        ended = subprocess.run(words, capture_output=True, text=True, check=False, **options)
        self.assertEqual(ended.returncode, 0, f"{commit}: {ended.stdout}{ended.stderr}")
        return ended.stdout.split()

    def test_junit_kits_sign(self):
        for commit in self.checkouts("kits/java/src"):
            sources = ["-sourcepath", "kits/java/src", HERE / "kits/Program.java"]
            self.call(commit, "javac", "-Xlint", *WERROR, "-cp", JUNIT, "-d", ".", *sources)
            self.assertEqual(self.call(commit, "java", "-cp", f".:{JUNIT}", "Program", *PROFILES), PROFILES)

    def test_python_kits_log_in(self):
        for commit in self.checkouts("kits/python/src"):
            printed = self.call(commit, sys.executable, "-c", PYTHON, *PROFILES, PYTHONPATH="kits/python/src")
            self.assertEqual(printed, PROFILES)

    def test_rust_kits_log_in(self):
        for commit in self.checkouts("Cargo.toml crates/testkit"):
            folder = self.root / commit
            tables = re.findall(r"(?ms)^\[workspace\..*?(?=^\[|\Z)", (folder / "Cargo.toml").read_text())
            (folder / "Cargo.toml").write_text("".join(['[workspace]\nmembers = ["crates/testkit"]\n', *tables]))
            (folder / "crates/testkit/src/main.rs").write_text(RUST)
            shutil.copy(ROOT / "Cargo.lock", folder)

            line = ["cargo", "run", "--offline", "--target-dir", self.root / "target", *PROFILES]
            self.assertEqual(self.call(commit, *line, RUSTC_WORKSPACE_WRAPPER=""), PROFILES)


if __name__ == "__main__":
    main()
