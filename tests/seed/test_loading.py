"""A seed with clusters that exist, with several tokens, with faults, and with an `up` that is killed."""

import json
import subprocess
import time

from project import FAST_HASHES, FULL, LIMIT, MODULE, PASSWORD, PIN, ProjectCase, end, main, wait_until

ENTRIES = [
    'label = "web", id = "01", file = ["web.key", "web.crt", "issuers.crt"]',
    'label = "pair", type = "ec:secp256r1"',
    'label = "signer", type = "ec:secp256k1", self_signed = "CN=signer"',
    'label = "data", type = "aes:32", file = "aes.bin"',
]
TOKENS = """
[[token]]
label = "middle"
keys = [{ label = "first", type = "aes:16" }]
[[token]]
label = "z last"
keys = [{ label = "second", type = "aes:16" }]
[[token]]
label = "a"
keys = [{ label = "third", type = "aes:16" }]
"""


class KeptCluster(ProjectCase):
    def setUp(self):
        super().setUp()
        self.write_seed(*ENTRIES)
        self.up()

    def state(self):
        files = {path.name: path.stat().st_mtime_ns for path in (self.home / "public/default").iterdir()}
        return self.strongroom("node list")["nodes"][0]["revision"], files

    def delete(self, label, kind):
        self.shell(f"pkcs11-tool --module {MODULE} --pin {PIN} --delete-object --label {label} --type {kind}")

    def test_different_object_with_the_label_fails_before_any_change(self):
        (self.root / "other.bin").write_bytes(bytes(32))
        self.shell("openssl req -x509 -key web.key -subj /CN=renewed -out renewed.crt")
        before = self.state()

        for entry, words in [
            ('label = "web", file = "other.key"', "another key"),
            ('label = "web", file = "web.key", id = "02"', "another ID"),
            ('label = "web", file = ["web.key", "renewed.crt"]', "another certificate"),
            ('label = "web", type = "aes:16"', "a different class"),
            ('label = "pair", type = "ec:secp256k1"', "a different type, size or curve"),
            ('label = "pair", type = "ec:secp256r1", self_signed = "CN=pair"', "without the self-signed"),
            ('label = "signer", type = "ec:secp256k1", self_signed = "CN=other"', "another certificate"),
            ('label = "data", type = "aes:32", file = "other.bin"', "another key"),
        ]:
            self.write_seed('label = "new", type = "aes:16"', entry)
            self.assertRegex(self.up(ok=False), f"^hsm.toml: line 6: .*{words}.*cluster delete")
        self.assertEqual(self.state(), before)

    def test_different_flag_only_warns(self):
        before = self.state()
        self.write_seed(*ENTRIES[:-1], ENTRIES[-1] + ", extractable = true")
        self.assertEqual(
            self.up()["warnings"],
            ['hsm.toml: line 8: "data" already exists with different values for extractable, which weren\'t changed'],
        )
        self.assertEqual(self.state(), before)

    def test_missing_objects_come_back_with_the_same_keys(self):
        before = self.objects()
        public_keys = self.shell("cat home/public/default/*")
        for label, kind in ("web", "privkey"), ("web", "cert"), ("pair", "pubkey"), ("signer", "pubkey"):
            self.delete(label, kind)
        self.shell("rm -r home/public")

        self.up()
        self.assertEqual(self.objects(), before)
        self.assertEqual(self.shell("cat home/public/default/*"), public_keys)

    def test_generated_private_key_is_never_replaced(self):
        self.delete("signer", "privkey")
        self.assertIn("its private key is gone", self.up(ok=False))

        # This is the state after a kill between the certificate and the private key.
        self.delete("signer", "pubkey")
        self.up()
        self.assertEqual(self.classes("signer"), ["certificate", "private", "public"])
        self.shell("cd home/public/default; openssl x509 -in signer.crt -pubkey -noout | cmp - signer.pem")

    def test_new_cluster_of_the_same_name_keeps_only_generated_passwords(self):
        secrets = self.home / "secrets.json"
        before = secrets.read_text()
        self.shell("strongroom cluster delete --cluster default --yes")

        pin = self.strongroom("up --crypto-user app")["crypto_users"][0]["pin"]
        self.assertRegex(pin, "^app:[0-9A-Za-z]{20}$")
        self.assertEqual(secrets.read_text(), before.replace(PIN, pin.removeprefix("app:")))

    def test_new_cluster_of_the_same_name_has_no_old_public_files(self):
        self.shell("strongroom cluster delete --cluster default --yes")
        self.write_seed(ENTRIES[0])
        self.up()
        self.assertEqual(self.shell("ls home/public/default").split(), ["web.crt", "web.pem"])


class NewClusters(ProjectCase):
    def test_tokens_have_the_slots_of_the_file_and_share_the_options(self):
        (self.root / "hsm.toml").write_text(TOKENS)
        described = self.up(f"--nodes 3 --crypto-user app:- <<< {PASSWORD}")

        tokens = [
            (token["slot"], token["cluster"], token["token_label"], len(token["nodes"]))
            for token in [described, *described["other_tokens"]]
        ]
        self.assertEqual(tokens, [(0, "default", "middle", 3), (1, "z-last", "z last", 3), (2, "a", "a", 3)])
        for slot, label in enumerate(["first", "second", "third"]):
            self.assertEqual([found for _, found, _ in self.objects(slot, PASSWORD)], [label])

    def test_refusal_of_a_node_leaves_nothing_in_the_way(self):
        self.write_seed(*ENTRIES)
        self.assertRegex(self.up("--profile cloudhsm --nodes 1", ok=False), "^hsm.toml: line 5: ")
        self.assertFalse((self.home / "client.toml").exists())

        self.up("--profile cloudhsm")
        before = self.objects()
        self.write_seed('label = "new", file = "other.key"', 'label = "short", type = "rsa:1024"')
        self.assertRegex(self.up(ok=False), "^hsm.toml: line 6: ")
        self.assertEqual(self.objects(), before)

    def test_keys_of_another_user_are_not_taken_for_those_of_the_seed(self):
        self.write_seed()
        self.up("--crypto-user app --crypto-user bob")
        self.strongroom("key import file --login-username bob --label web --path other.key")

        self.write_seed(ENTRIES[0])
        self.up()
        self.assertEqual(self.classes("web"), ["certificate", "private", "public"])
        self.shell("openssl pkey -in web.key -pubout | cmp - home/public/default/web.pem")

    def test_loading_meets_no_fault_and_is_no_use_of_the_cluster(self):
        self.write_seed(*ENTRIES)
        (self.root / "plan.toml").write_text('[[fault]]\nstop = "all"\n')
        said = self.shell("cd /; strongroom run --seed $HOME/hsm.toml --faults $HOME/plan.toml true")
        self.assertIn("no program has used the cluster", said)

    def test_explore_starts_each_run_with_the_keys(self):
        self.write_seed(*ENTRIES)
        sign = f"pkcs11-tool --module {MODULE} --pin {PIN} --sign --id 01 -m SHA256-RSA-PKCS -i hsm.toml -o signature"
        listed = self.shell(f"strongroom explore --seed hsm.toml --in-place --list --setup '{sign}' -- {sign}")
        self.assertIn("C_Sign", listed)

    def test_health_check_passes_only_with_all_keys(self):
        self.write_seed(*(f'label = "{number}", type = "ec:secp256r1"' for number in range(100)))
        line = ["strongroom", "up", "--seed", "hsm.toml", "--insecure-fast-password-hashes"]
        up = subprocess.Popen(line, cwd=self.root, env=self.env, stdout=subprocess.DEVNULL)
        self.addCleanup(end, up)

        def is_healthy():
            check = ["strongroom", "cluster", "hsm-info"]
            return subprocess.run(check, env=self.env, capture_output=True, timeout=LIMIT, check=False).returncode == 0

        wait_until(is_healthy, lambda: "the cluster never became healthy")
        self.assertEqual(self.strongroom("key list --max-items 1")["total_key_count"], 200)


class Kills(ProjectCase):
    def test_repeating_a_killed_up_gives_the_complete_tokens(self):
        signers = [f'label = "s{number}", type = "ec:P-256", self_signed = "CN=s"' for number in range(8)]
        self.write_seed(*ENTRIES, *signers, 'label = "slow", type = "rsa:2048"', header=f'pin = "{PIN}"')
        with (self.root / "hsm.toml").open("a") as file:
            file.write(TOKENS)

        began = time.monotonic()
        expected = self.summary(self.up())
        duration = time.monotonic() - began

        kills = 60 if FULL else 6
        for number in range(kills):
            self.remove_home()
            self.kill_up_after(duration * (number + 0.5) / kills)
            self.assertEqual(self.summary(self.up()), expected, f"after kill {number}")
            self.shell("""
                cd home/public/default
                for file in *.crt; do openssl x509 -in $file -pubkey -noout | cmp - ${file%.crt}.pem; done
            """)

    def test_up_takes_over_the_cluster_that_a_killed_one_has_requested(self):
        # With a PIN in the seed, the officer's password is still generated.
        self.write_seed(ENTRIES[1])
        secrets = self.home / "secrets.json"

        # Secure password hashes keep the daemon busy with the first request while the second one arrives.
        with self.start_up("--officer", "second", "--quorum", "2") as up:
            wait_until(secrets.exists, lambda: "no passwords were saved")
            time.sleep(0.01)
            up.kill()
        saved = secrets.read_text()

        self.assertEqual(self.strongroom("up --seed hsm.toml --officer second --quorum 2")["warnings"], [])
        self.assertEqual(secrets.read_text(), saved)
        self.assertEqual(self.strongroom("key list")["total_key_count"], 2)

    def test_up_waits_for_the_daemon_that_a_killed_one_has_started(self):
        self.write_seed(ENTRIES[1])

        # The first daemon locks the data directory, and gets its root keys only after the second has given up.
        script = f"""cd {self.root}; touch locked
            until grep -q 'another daemon serves' home/daemon.log; do sleep 0.02; done; echo {"12" * 32} {"34" * 32}"""
        self.home.mkdir(mode=0o700)
        config = self.home / "config.toml"
        config.touch(mode=0o600)
        config.write_text(f"[root_keys]\ncommand = {json.dumps(['sh', '-c', script])}\n")

        with self.start_up(FAST_HASHES) as up:
            wait_until((self.root / "locked").exists, lambda: "the daemon didn't ask for its root keys")
            up.kill()

        self.assertEqual(self.up()["warnings"], [])
        self.assertEqual(self.strongroom("key list")["total_key_count"], 2)

    def start_up(self, *options):
        line = ["strongroom", "up", "--seed", "hsm.toml", *options]
        return subprocess.Popen(line, cwd=self.root, env=self.env, stdout=subprocess.DEVNULL)

    def kill_up_after(self, seconds):
        with self.start_up(FAST_HASHES) as up:
            time.sleep(seconds)
            up.kill()

    def summary(self, described):
        """Returns the slots, the number of objects in each cluster, and the first cluster's objects."""
        self.assertEqual(described["warnings"], [])
        slots = [(token["slot"], token["cluster"]) for token in [described, *described["other_tokens"]]]
        status = json.loads(self.shell("strongroom status"))["data"]
        counts = {cluster["name"]: cluster["objects"] for cluster in status["clusters"]}
        return slots, counts, [found[:2] for found in self.objects()]


if __name__ == "__main__":
    main()
