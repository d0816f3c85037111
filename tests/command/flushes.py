"""Temporary data directories aren't flushed, but survive their daemon. All other files are flushed."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import BIN, FAST_HASHES, LIMIT, WERROR, main

NEW_KEY = "strongroom key generate-symmetric aes --key-length-bytes 32 --label"
# The lock is free when the killed daemon has ended.
KILL = 'kill -9 "$(head -n 1 "$STRONGROOM_HOME/lock")"; flock -w 30 "$STRONGROOM_HOME/lock" true'


class FlushCase(unittest.TestCase):
    """Runs commands with a library that notes their flushes, and those of their daemons."""

    def setUp(self):
        # The paths of sockets must be short, so TMPDIR won't do.
        self.root = Path(tempfile.mkdtemp(prefix="sf", dir="/tmp")).resolve()
        self.addCleanup(shutil.rmtree, self.root)
        self.log = self.root / "flushes"
        self.log.touch()

        library = self.root / "flushes.so"
        source = Path(__file__).with_suffix(".c")
        subprocess.run(["cc", "-Wall", *WERROR, "-shared", "-fPIC", "-o", library, source], check=True, timeout=LIMIT)
        self.env = {
            "PATH": f"{BIN}:{os.environ['PATH']}",
            "HOME": str(self.root),
            "TMPDIR": str(self.root),
            "LD_PRELOAD": str(library),
            "FLUSH_LOG": str(self.log),
            "AWS_EC2_METADATA_DISABLED": "true",
        }

    def strongroom(self, *arguments, folder="."):
        line = [BIN / "strongroom", *arguments]
        cwd = self.root / folder
        ended = subprocess.run(
            line, cwd=cwd, env=self.env, input="", capture_output=True, text=True, timeout=LIMIT, check=False
        )
        self.assertEqual(ended.returncode, 0, ended.stdout + ended.stderr)
        return ended.stdout

    def up(self, home):
        self.addCleanup(self.strongroom, "down", "--home", home)
        self.strongroom("up", "--home", home, FAST_HASHES)

    def flushed(self):
        """Returns the paths that were flushed since the last call, relative to the test's folder."""
        paths = {os.path.relpath(line, self.root) for line in self.log.read_text().splitlines()}
        self.log.write_text("")
        return paths

    def assert_only_sled_has_flushed(self, paths):
        """sled flushes when it opens a store that has commits, and nothing turns that off."""
        self.assertTrue(paths, "no store was opened again")
        for path in paths:
            self.assertRegex(path, r"/(db|snap\.\w+\.generating|memfd:strongroom-trial.*)$")


class Run(FlushCase):
    def test_run_flushes_nothing(self):
        user = "user create --username bob --role crypto-user --password bobs-secret"
        script = f"""
            {NEW_KEY} first
            STRONGROOM_ROLE=admin STRONGROOM_PIN=$STRONGROOM_OFFICER_PIN strongroom {user}
            strongroom backup create
            strongroom up --cluster second
        """
        for options in [], ["--aws"]:
            self.strongroom("run", *options, "--", "sh", "-ec", script)
            self.assertEqual(self.flushed(), set(), options)

    def test_backup_that_leaves_a_temporary_home_is_flushed(self):
        script = 'strongroom backup copy --id "$(strongroom backup create | jq -r .data.id)" --to image'
        self.strongroom("run", "--", "sh", "-ec", script)
        self.assertEqual(self.flushed(), {"image"})


class KeptHomes(FlushCase):
    def test_kept_home_flushes_each_commit(self):
        self.up("kept")
        self.assertLessEqual({"kept", "kept/root.new", "kept/clusters"}, self.flushed())

        self.strongroom(*NEW_KEY.split()[1:], "first", "--home", "kept")
        self.assertLessEqual({"kept/clusters/default/db", "kept/clusters/default.witness"}, self.flushed())

    def test_copy_of_a_temporary_home_flushes_each_commit(self):
        self.strongroom("run", "--", "sh", "-ec", f'{KILL}; cp -a "$STRONGROOM_HOME" copy')
        self.up("copy")
        self.flushed()

        self.strongroom(*NEW_KEY.split()[1:], "first", "--home", "copy")
        self.assertIn("copy/clusters/default.witness", self.flushed())


class Restarts(FlushCase):
    def test_keys_of_run_survive_a_killed_and_a_stopped_daemon(self):
        script = f"""
            trap 'strongroom down >&2' EXIT
            {{
                {NEW_KEY} first; {KILL}; strongroom up
                {NEW_KEY} second; strongroom down; strongroom up
            }} >&2
            strongroom key list
        """
        keys = json.loads(self.strongroom("run", "--", "sh", "-ec", script))["data"]["matched_keys"]
        self.assertCountEqual([key["attributes"]["label"] for key in keys], ["first", "second"])
        self.assert_only_sled_has_flushed(self.flushed())

    def test_explore_flushes_only_when_sled_opens_a_store(self):
        (self.root / "work").mkdir()
        script = 'pkcs11-tool --module "$PKCS11_MODULE" --login --pin "$PKCS11_PIN" --keygen --key-type AES:32'
        options = ["--jobs", "2", "--quick", "--no-stacks", "--calls", "C_GenerateKey", "--failures", "logout"]
        self.strongroom("explore", *options, "--", "sh", "-c", script, folder="work")
        self.assert_only_sled_has_flushed({path for path in self.flushed() if path.startswith("sr-explore-")})


if __name__ == "__main__":
    main()
