"""Commands, applications and their workers reach the cluster that the user meant."""

import json
import sys
import unittest
from pathlib import Path

import tomllib

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import BIN, FAST_HASHES, Daemon, main

COMMENTED = """\
# Shared with the containers.
[[cluster]]
name = "default"
nodes = ["unix:s/default-0.sock"] # relative
retry = "off"
# call_timeout_ms = 500
"""
USER = ["--nodes", "1", "--crypto-user", "app:1234-secret"]


class Case(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Daemon(profile="standard", nodes=1))
        self.config = self.cluster.config
        self.command = self.cluster.strongroom

    def up(self, name, *options):
        return self.command("up", "--cluster", name, *USER, *options)

    def slots(self, home=None):
        file = home / "client.toml" if home else self.config
        return [table["name"] for table in tomllib.loads(file.read_text())["cluster"]]

    def troubles(self):
        return " ".join(f"{trouble['text']}: {trouble['cause']}" for trouble in self.command("status")["troubles"])


class Edits(Case):
    def test_up_keeps_comments_and_encoding(self):
        for number, (encoding, newline) in enumerate([("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n")]):
            saved = COMMENTED.replace("\n", newline).encode(encoding)
            self.config.write_bytes(saved)
            self.command("user", "list")
            self.assertEqual(self.config.read_bytes(), saved)

            self.up(f"added-{number}")
            self.assertTrue(self.config.read_bytes().startswith(saved), self.config.read_bytes())
            self.command("user", "list", "--cluster", f"added-{number}")

    def test_invalid_file_is_reported_with_its_line_and_kept(self):
        for setting, line in ('call_timeout_ms = "5s"', 7), ("unknown = 1", 7), ("spin_us = 5000", 2):
            self.config.write_text(COMMENTED + setting)
            self.assertIn(f"line {line}", self.command("up", ok=False))
            self.assertIn(f"line {line}", self.troubles())
            self.assertEqual(self.config.read_text(), COMMENTED + setting)

        self.cluster.stop()
        self.assertIn("line 2", self.command("status")["warnings"][0])


class Slots(Case):
    def test_lost_file_comes_back_with_its_order_and_gaps(self):
        for name in "deleted", "billing":
            self.up(name)
        self.command("cluster", "delete", "--cluster", "deleted", "--yes")
        self.command("key", "generate-symmetric", "aes", "--key-length-bytes", "16", "--label", "of-default")

        self.config.unlink()
        self.assertEqual(self.command("key", "list")["total_key_count"], 1)
        self.assertFalse(self.config.exists())
        self.assertEqual(self.up("billing")["slot"], 2)
        self.assertEqual(self.slots(), ["default", "deleted", "billing"])

    def test_lost_file_comes_back_in_the_order_that_the_user_gave_it(self):
        self.up("billing")
        self.config.write_text("\n".join(reversed(self.config.read_text().split("\n\n"))) + "\n")
        self.cluster.stop()
        self.config.unlink()
        self.cluster.start()
        self.assertEqual(self.slots(), ["billing", "default"])

    def test_slots_without_a_record_are_not_guessed(self):
        home = self.cluster.root / "other"
        self.addCleanup(self.command, "down", "--home", home)
        home.mkdir(mode=0o700)
        # A backup would have the record.
        self.cluster.file("[backups]\nevery_hours = 0\n", "other/config.toml").chmod(0o600)
        for name in "second", "first":
            self.up(name, "--home", home, FAST_HASHES)
        self.command("down", "--home", home)
        for name in "client.toml", "inventory.json":
            (home / name).unlink()

        self.assertIn("no record", self.command("up", "--cluster", "first", "--home", home, ok=False))
        self.assertIn("no record", self.command("key", "list", "--home", home, ok=False))
        self.command("store", "accept", "--files", "--home", home)
        self.up("second", "--home", home)
        self.assertEqual(self.slots(home), ["first", "second"])

    def test_copy_without_a_slot_stays_hidden_in_a_restored_installation(self):
        backup = self.command("backup", "create")["id"]
        self.command("backup", "restore", "--id", backup, "--name", "old", "--no-slot")
        self.command("backup", "create", "--to", "whole.image")

        home = self.cluster.root / "restored"
        self.addCleanup(self.command, "down", "--home", home)
        self.command("backup", "restore", "--file", "whole.image", "--keys", self.cluster.home, "--home", home)
        self.command("user", "list", "--cluster", "old", "--home", home)
        self.assertEqual(self.slots(home), ["default"])

        self.command("up", "--cluster", "old", "--home", home)
        self.assertEqual(self.slots(home), ["default", "old"])

    def test_marker_of_the_released_version_keeps_a_copy_hidden(self):
        before = self.config.read_text()
        self.up("old")
        self.cluster.stop()
        self.config.write_text(before)
        marker = self.cluster.home / "clusters/old.no-slot"
        marker.touch(0o600)

        for _ in range(2):
            self.cluster.start()
            self.assertEqual(self.slots(), ["default"])
            self.assertFalse(marker.exists())
            self.cluster.stop()

    def test_second_restore_with_all_settings_adds_the_withheld_ones(self):
        self.config.write_text(self.config.read_text() + "ecdh_without_kdf = true\n")
        self.command("backup", "create", "--to", "whole.image")

        home = self.cluster.root / "restored"
        self.addCleanup(self.command, "down", "--home", home)
        restore = ["backup", "restore", "--file", "whole.image", "--keys", self.cluster.home, "--home", home]
        self.command(*restore)
        self.assertIn("ecdh_without_kdf of default", " ".join(self.command(*restore, "--all-settings")["warnings"]))
        self.assertIn("ecdh_without_kdf = true", (home / "client.toml").read_text())


class Search(Case):
    def setUp(self):
        super().setUp()
        self.up("other")
        self.other = self.cluster.root / ".config/strongroom/client.toml"
        self.other.parent.mkdir(parents=True)
        self.other.write_text(f"[[cluster]]\nname = 'other'\nnodes = ['unix:{self.cluster.home}/s/other-0.sock']\n")

    def without_variables(self, *arguments):
        return self.cluster.run("strongroom", *arguments, "--home", self.cluster.home)

    def worker(self, *changes, **variables):
        """Returns the label of the token that a worker finds."""
        line = [sys.executable, Path(__file__).parent / "programs/worker.py", BIN / "libstrongroom_pkcs11.so"]
        env = self.cluster.plain | {name: str(value) for name, value in variables.items()}
        return self.cluster.run(*line, *changes, env=env).stdout.decode().strip()

    def test_commands_warn_if_applications_use_another_cluster(self):
        of_up = self.without_variables("up", "--cluster", "third", *USER).stdout.decode()
        for said in of_up, self.without_variables("fault", "list").stderr:
            self.assertIn(f"Applications use {self.other}", said)
            self.assertIn(f"commands use {self.config}", said)
        self.assertEqual(self.without_variables("fault", "list", "--cluster", "other").stderr, "")

    def test_status_names_both_files_and_the_reasons(self):
        status = json.loads(self.without_variables("status").stdout)["data"]
        self.assertEqual(status["config"]["commands"], {"file": str(self.config), "reason": "from an argument"})
        self.assertEqual(status["config"]["applications"]["file"], str(self.other))
        self.assertIn(str(self.other), status["warnings"][0])
        self.assertEqual(self.command("status")["warnings"], [])

    def test_status_reads_the_file_of_aws_in_its_format_under_any_name(self):
        self.other.unlink()
        cluster = {"hsm_ca_file": "home/authorities/customerCA.crt", "servers": [{"hostname": "127.0.0.1"}]}
        file = self.cluster.file(json.dumps({"clusters": [{"cluster": cluster}]}))
        env = self.cluster.plain | {"CLOUDHSM_CONFIG_FILENAME": str(file)}

        status = json.loads(self.cluster.run("strongroom", "status", "--home", "none", env=env).stdout)["data"]
        self.assertEqual(status["config"]["applications"]["file"], str(file))
        self.assertEqual(status["warnings"], [])

    def test_worker_without_variables_keeps_its_parents_cluster(self):
        for name, value in ("STRONGROOM_HOME", self.cluster.home), ("STRONGROOM_CONFIG", self.config):
            self.assertEqual(self.worker(f"{name}=", **{name: value}), "default")

    def test_worker_that_may_not_read_the_file_keeps_its_parents_cluster(self):
        self.assertEqual(self.worker(self.config, STRONGROOM_CONFIG=self.config), "default")

    def test_worker_that_names_another_file_uses_it(self):
        changes = ["STRONGROOM_HOME=", f"STRONGROOM_CONFIG={self.other}"]
        self.assertEqual(self.worker(*changes, STRONGROOM_HOME=self.cluster.home), "other")


class InactiveApis(Case):
    def test_up_and_status_name_the_option_for_unserved_kms_keys(self):
        home = self.cluster.root / "aws"
        self.addCleanup(self.command, "down", "--home", home)
        seed = self.cluster.file("Keys:\n  Symmetric:\n    Aes:\n      - Metadata:\n          KeyId: orders\n")

        def mentions(*arguments):
            return [warning for warning in self.command(*arguments, "--home", home)["warnings"] if "--aws" in warning]

        up = ["up", *USER, FAST_HASHES]
        for options, count in (["--aws", "127.0.0.1:0"], 0), (["--aws", "127.0.0.1:0", "--kms-seed", seed], 1):
            self.assertEqual(mentions(*up, *options), [])
            self.command("down", "--home", home)
            self.assertEqual(len(mentions(*up)), count)
            self.assertEqual(len(mentions("status")), count)
            self.assertIsNone(self.command("status", "--home", home)["aws_endpoint"])
            self.command("down", "--home", home)


if __name__ == "__main__":
    main()
