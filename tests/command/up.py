"""What `up` and `run` tell a person."""

import json
import os
import select
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import FAST_HASHES, LIMIT, PASSWORD, DaemonCase, end, main


class Up(DaemonCase):
    profile = "standard"

    def up(self, *options, stdin=b"", ok=True):
        """Returns the output. `Daemon.run` fails if that has `PASSWORD`."""
        ended = self.cluster.run("strongroom", "up", "--home", self.cluster.home, *options, stdin=stdin, ok=ok)
        return ended.stdout.decode() + ended.stderr

    def test_suggested_command_uses_the_new_cluster_under_each_profile(self):
        for profile, nodes, keys in ("standard", 2, 2), ("strict", 1, 2), ("cloudhsm", 2, 2), ("cloudhsm", 1, 0):
            name = f"{profile}-{nodes}"
            options = ["--cluster", name, "--profile", profile, "--nodes", nodes, "--token-label", "The same"]
            text = self.up(*options, "--crypto-user", "app:1234-secret", "--human")
            self.cluster.run("sh", "-ec", text.split("Try it:")[1])
            self.assertEqual(self.cluster.strongroom("key", "list", "--cluster", name)["total_key_count"], keys, text)

    def test_text_has_the_slot_the_addresses_and_the_ca(self):
        text = self.up("--cluster", "far", "--listen", "--human")
        data = json.loads(self.up("--cluster", "far"))["data"]
        nodes = self.cluster.run(
            "strongroom", "node", "list", "--cluster", "far", "--human", "--home", self.cluster.home
        )
        self.assertRegex(text, rf"slot +{data['slot']}\n")
        self.assertIn(data["hsm_ca_cert"], text)
        for node in data["nodes"]:
            self.assertIn(node["address"], text)
            self.assertIn(node["address"], nodes.stdout.decode())

    def test_own_ca_names_the_command_that_saves_the_request(self):
        lines = self.up("--cluster", "own", "--own-ca", "--human").split("Try it:")[1].splitlines()
        self.cluster.run("sh", "-ec", "\n".join(line for line in lines if line.startswith("  ")))
        self.assertTrue((self.cluster.root / "pems/cluster.csr").exists())

    def test_token_has_the_given_label(self):
        script = 'pkcs11-tool --module "$PKCS11_MODULE" --token-label "$PKCS11_TOKEN_LABEL" --list-token-slots'
        listed = self.cluster.run("strongroom", "run", "--token-label", "ca.example.com 2", "sh", "-c", script)
        self.assertIn(b": ca.example.com 2\n", listed.stdout)
        self.assertIn("SR-CLUSTER-EXISTS", self.up("--token-label", "Another", ok=False))
        self.assertIn("--token-label", self.up("--cluster", "My Token", ok=False))
        self.assertIn("1 to 32 bytes", self.up("--cluster", "long", "--token-label", "x" * 33, ok=False))

    def test_password_from_standard_input_is_never_printed(self):
        line = f"{PASSWORD}\n".encode()
        self.assertIn("web:PASSWORD", self.up("--cluster", "unseen", "--crypto-user", "web:-", "--human", stdin=line))
        self.up("--cluster", "changed", "--crypto-user", "web")
        change = ["user", "change-password", "--username", "web", "--role", "crypto-user", "--password", "-"]
        self.cluster.run("strongroom", *change, "--cluster", "changed", "--home", self.cluster.home, stdin=line)
        for name in "unseen", "changed":
            users = json.loads(self.up("--cluster", name))["data"]["crypto_users"]
            self.assertEqual(users, [{"username": "web", "pin": None}])
            self.cluster.strongroom("key", "list", "--cluster", name)
        self.cluster.run("strongroom", "run", "--crypto-user", "web:-", "--human", stdin=line)
        self.cluster.run("strongroom", "run", "--crypto-user", "web:-", "strongroom", "key", "list", stdin=line)

    def test_signal_right_after_the_output_ends_a_daemon_in_the_foreground(self):
        home = self.cluster.file()
        self.addCleanup(self.cluster.strongroom, "down", "--home", home)
        # On one core, the reader of the output usually runs before the command goes on.
        self.addCleanup(os.sched_setaffinity, 0, os.sched_getaffinity(0))
        os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])

        line = ["strongroom", "up", "--foreground", "--home", home, "--nodes", "1", FAST_HASHES]
        command = subprocess.Popen(line, env=self.cluster.plain, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        try:
            self.assertTrue(select.select([command.stdout], [], [], LIMIT)[0])
        finally:
            end(command)
        self.assertEqual(command.returncode, 0)
        self.assertFalse(self.cluster.strongroom("status", "--home", home)["running"])

    def test_run_names_the_faults_that_never_fired(self):
        plan = self.cluster.file('[[fault]]\nstop = 1\n[[fault]]\nfunction = "C_Sign"\nreturn = "CKR_DEVICE_ERROR"')
        unused, line = self.cluster.run("strongroom", "run", "--faults", plan, "true").stderr.splitlines()
        self.assertIn("no program has used the cluster", unused)
        self.assertRegex(line, f"line 3 of {plan} never fired.*C_Sign")

    def test_run_names_unfired_faults_of_all_plans_and_clusters(self):
        load = 'echo \'fault = [{{ function = "{}", hang = "1s" }}]\' | strongroom fault load -'.format
        steps = [load("C_Sign"), load("C_Verify"), "strongroom fault clear", "strongroom up --cluster dr"]
        script = "; ".join([*steps, load("C_Decrypt") + " --cluster dr"])
        said = self.cluster.run("strongroom", "run", "--", "sh", "-ec", script).stderr
        self.assertRegex(said, "never fired.*C_Sign.*\n.*never fired.*C_Verify.*\n.*dr never fired.*C_Decrypt")

    def test_run_puts_only_itself_first_in_the_path(self):
        other = self.cluster.file()
        other.mkdir()
        (other / "strongroom").symlink_to("/bin/false")
        program = os.path.join(os.path.abspath(os.environ["STRONGROOM_BIN_DIR"]), "strongroom")
        script = 'strongroom fault node stop 0 && test "$(ls "${PATH%%:*}")" = strongroom'
        env = self.cluster.plain | {"PATH": f"{other}:/usr/bin:/bin"}
        self.cluster.run(program, "run", "--", "sh", "-c", script, env=env)

    def test_run_lists_calls_that_the_module_refuses(self):
        script = 'pkcs11-tool --module "$PKCS11_MODULE" -O; strongroom trace errors --human'
        options = ["--profile", "cloudhsm", "--quirk", "no-read-only-sessions=on"]
        said = self.cluster.run("strongroom", "run", *options, "--", "sh", "-c", script).said
        self.assertIn("C_OpenSession returned CKR_FUNCTION_FAILED", said)

    def test_volume_of_another_user_gets_advice_that_works(self):
        volume = self.cluster.file()
        volume.mkdir()
        volume.chmod(0o777)
        # An ordinary user gives it to one of their subordinate IDs.
        owner = [] if os.geteuid() == 0 else ["unshare", "--map-auto", "--map-root-user"]
        subprocess.run([*owner, "chown", "65534", volume], check=True, timeout=LIMIT)
        said = self.cluster.run("strongroom", "serve", "--home", volume, ok=False).said
        self.assertIn(f"`--home {volume}/strongroom`", said)
        self.addCleanup(self.cluster.run, "strongroom", "down", "--home", volume / "strongroom")
        self.cluster.run("strongroom", "up", "--home", volume / "strongroom")


if __name__ == "__main__":
    main()
