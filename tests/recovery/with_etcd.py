"""Backups, restores and new root keys of an installation whose state is in etcd."""

import re
from pathlib import Path

from etcd_server import EtcdCase
from installation import PIN, advised, encode, end, main, wait_until


class WithEtcd(EtcdCase):
    def record_of(self, store):
        """Returns the key of a store's largest record, in Base64."""
        found = self.kv("range", key=encode(f"/own/r/{store}/r"), range_end=encode(f"/own/r/{store}/s"))["kvs"]
        return max(found, key=lambda record: len(record["value"]))["key"]

    def test_damaged_records_are_restored_while_another_machine_runs(self):
        first, second = self.home("first"), self.home("second")
        first.fill(f"--store etcd://{self.etcd}/own")
        second.run(f"join {first.run('invite')['invitation']}")
        second.down()
        second.up()
        before, backup = first.describe_all(), first.run("backup create")["id"]
        wait_until((second.path / f"backups/{backup}.image").exists, second.backups)
        first.down()
        self.kv("put", key=self.record_of("kms"), value=encode("changed"))
        self.kv("put", key=encode("/own/r/cloudhsm/radded"), value=encode("added"))
        for store in ("private-ca", "backups"):
            self.kv("deleterange", key=self.record_of(store))

        first.up()
        self.assertEqual(first.describe("default"), before["default"])
        found = re.findall("`strongroom (backup restore .*? --only (.*?))`", first.troubles())
        advice = {api: line for line, api in found}
        second.ciphertexts, second.certificates = first.ciphertexts, first.certificates
        for api, create in (("private-ca", second.create_authority), ("kms", second.create_kms_key)):
            aside = Path(first.run(advice[api])["set_aside"])
            self.assertEqual(first.describe(api), before[api])
            create()
            self.assertEqual(second.describe(api), first.describe(api))
        self.assertIn(encode("changed"), (aside / "kms.api.etcd.jsonl").read_text())

        # Both machines now give the same advice, and following it twice must undo nothing.
        second.down()
        second.up()
        first.run(advice["cloudhsm"])
        self.assertEqual(first.describe("cloudhsm"), before["cloudhsm"])
        late = first.create_cloudhsm_cluster()
        self.assertIn("nothing was restored", second.refusal(advice["cloudhsm"]))
        self.assertIn(late, str(second.describe("cloudhsm")))
        newest = second.run("backup create")
        self.assertEqual(newest["missing"], [])
        self.assertLessEqual({backup, newest["id"]}, {one["id"] for one in first.backups()})
        self.assertTrue((second.path / f"backups/{backup}.image").exists())

    def test_backup_is_restored_into_an_empty_etcd(self):
        home = self.home()
        home.fill()
        before, image = home.describe_all(), home.store_elsewhere()
        home.lose()
        home.configure("")
        home.shell(f"cp safe/*.key {home.path}")
        home.up(f"--cluster unused --store etcd://{self.etcd}/own")
        home.run(f"backup restore {image}")
        self.assertEqual(home.describe_all(), before)
        self.assertEqual(list(home.path.glob("**/db")), [])

    def test_machine_without_apis_backs_up_everything(self):
        first, second = self.home("first"), self.home("second")
        first.fill(f"--store etcd://{self.etcd}")
        second.run(f"join {first.run('invite')['invitation']}")
        wait_until(lambda: any(one["installation"] for one in second.backups()), second.backups)

        first.store_elsewhere("keys", first.run("root-keys rotate")["backup"])
        second.create_key("during-rotation")
        second.run("root-keys rotate --keys keys")
        second.down()
        second.run("up")
        first.create_kms_key()
        before, image = first.describe_all(), second.store_elsewhere()
        first.api("kms", "CreateKey")
        self.assertEqual(first.run("backup create")["missing"], [])
        second.lose()
        first.lose()

        first.run(f"backup restore {image}")
        first.down()
        first.up()
        self.assertEqual(first.describe_all(), before)
        first.run(f"store move --to etcd://{self.etcd}/again")
        first.down()
        first.up()
        self.assertEqual(first.describe_all(), before)


class Machines(EtcdCase):
    def setUp(self):
        super().setUp()
        self.first, self.second = self.home("first"), self.home("second")
        self.first.up(f"--store etcd://{self.etcd} --nodes 1 --crypto-user {PIN}")
        self.first.run(f"up --cluster staging --nodes 1 --crypto-user {PIN}")
        self.first.create_kms_key()
        self.second.run(f"join {self.first.run('invite')['invitation']}")

    def test_machine_with_outdated_root_keys_seals_nothing(self):
        first, second = self.first, self.second
        missed = first.run("root-keys rotate")["backup"]
        first.store_elsewhere("keys", first.run("root-keys rotate")["backup"])
        for line in ("backup create", "up --cluster new", "cluster rotate-masking-key", "root-keys rotate", "invite"):
            self.assertIn("another machine has rotated", second.refusal(line))
        second.create_key("served")
        [line] = advised(second.causes()["This machine's root keys are outdated"])
        second.run(line.replace("DIR", "keys"))
        second.run(f"backup verify --id {missed}")
        second.run(f"backup verify --id {second.run('backup create')['id']} --keys keys")

        # Keys that are copied into a stopped machine are enough.
        second.down()
        first.run("root-keys rotate")
        first.shell(f"cp {first.path}/*.key {second.path}")
        second.run("up")
        self.assertEqual((second.labels(), second.causes()), ({"served"}, {}))

        first.run("root-keys rotate")
        first.lose()
        self.assertIn("--force", second.refusal("backup create"))
        second.run("root-keys rotate --force")
        second.down()
        second.run("up")
        self.assertEqual(second.labels(), {"served"})

    def test_machine_follows_a_cluster_that_was_created_again(self):
        first, second = self.first, self.second
        for is_running in (False, True):
            second.run("node add --cluster staging")
            for label in "abc":
                second.create_key(label, "staging")
            second.run("status" if is_running else "down")
            first.run("cluster delete --cluster staging --yes")
            first.run(f"up --cluster staging --nodes 1 --crypto-user {PIN}")
            second.run("up")

            def serials(home):
                return {cluster["name"]: cluster["serial"] for cluster in home.run("status")["clusters"]}

            wait_until(lambda: serials(second) == serials(first), second.troubles)
            first.create_key("new", "staging")

    def test_one_command_accepts_all_clusters_of_an_older_etcd(self):
        homes = self.first, self.second
        for step in ("cp -a etcd snapshot", "rm -r etcd && mv snapshot etcd"):
            for home in homes:
                home.down()
            end(self.process)
            self.first.shell(step)
            self.start_etcd()
            if step.startswith("cp"):
                self.first.up()
                self.first.create_key("lost", "staging")
                self.first.api("kms", "CreateKey")
        self.assertIn("restored from a snapshot", self.first.refusal("up"))
        for home in homes:
            self.assertEqual(home.run("store accept")["clusters"], ["aws-kms", "default", "staging"])
            home.up()
        self.first.check_ciphertexts()
        self.assertEqual(self.first.labels("staging"), set())


if __name__ == "__main__":
    main()
