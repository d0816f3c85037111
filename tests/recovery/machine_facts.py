"""All machines agree on the slots, names and deletions of an installation, or `status` says why they don't."""

import re
import time

import tomllib
from etcd_server import EtcdCase
from installation import LIMIT, NO_SCHEDULE, PIN, ROOT, advised, encode, main, wait_until


class TwoMachines(EtcdCase):
    def setUp(self):
        super().setUp()
        self.first, self.second = self.home("first", NO_SCHEDULE), self.home("second", NO_SCHEDULE)

    def create(self, home, name="default", options=""):
        return home.run(f"up --cluster {name} --nodes 1 --crypto-user {PIN} {options}")

    def install(self, options=""):
        self.create(self.first, options=f"--store etcd://{self.etcd} {options}")
        self.join(self.second)

    def join(self, home):
        home.run(f"join {self.first.run('invite')['invitation']}")

    def cause(self, home, text):
        """Waits for a trouble whose text has these words, and returns its cause."""
        deadline = time.monotonic() + LIMIT
        while not (found := [cause for trouble, cause in home.causes().items() if text in trouble]):
            self.assertLess(time.monotonic(), deadline, home.troubles())
            time.sleep(0.1)
        return found[0]

    def wait_until_calm(self, *homes):
        for home in homes:
            wait_until(lambda home=home: not home.causes(), home.troubles)


class Snapshots(TwoMachines):
    def accept(self, advice):
        for line in advised(advice)[:3]:
            for home in (self.first, self.second):
                home.run(line)

    def lose_staging(self):
        """Restores a snapshot that lacks a cluster of both machines, and returns that cluster's backup."""
        self.install()
        self.save_snapshot()
        self.create(self.first, "staging")
        self.second.run("node add --cluster staging")
        self.first.create_key("payments", "staging")
        backup = self.first.run("backup create")["id"]

        self.restore_snapshot()
        for home in (self.first, self.second):
            cause = self.cause(home, "cluster staging")
            self.assertIn("restored from a snapshot", cause)
        self.accept(cause)
        return backup

    def test_running_machine_names_the_snapshot_and_saves_its_changes(self):
        self.install()
        self.save_snapshot()
        self.first.create_key("payments")
        self.restore_snapshot()

        cause = self.cause(self.second, "cluster default")
        self.assertIn("restored from a snapshot", cause)
        self.assertNotIn("reach etcd", self.second.troubles())
        self.assertIn("restored from a snapshot", self.second.refusal("status --check"))
        backup = self.second.run("backup create")["id"]

        self.accept(cause)
        self.assertEqual(self.first.labels(), set())
        self.first.run(f"backup restore --id {backup} --cluster default --name newer")
        self.assertEqual(self.first.labels("newer"), {"payments"})

    def test_cluster_that_the_snapshot_lacks_is_restored_for_all(self):
        backup = self.lose_staging()
        for home in (self.second, self.first):
            restore, _ = advised(self.cause(home, "can't serve"))
            self.assertIn(backup, restore)

        self.first.run(restore)
        self.second.run(advised(self.cause(self.second, "on one machine"))[0])
        self.wait_until_calm(self.first, self.second)
        self.assertEqual(self.second.labels("staging"), {"payments"})

    def test_cluster_that_the_snapshot_lacks_is_given_up_for_all(self):
        self.lose_staging()
        self.first.run(f"{advised(self.cause(self.first, 'serve'))[1]} --yes")
        self.wait_until_calm(self.first, self.second)

    def test_new_cluster_of_that_name_does_not_hide_a_lost_cluster(self):
        self.install()
        self.second.down()
        self.save_snapshot()
        self.create(self.first, "staging")
        self.first.create_key("payments", "staging")
        self.first.run("backup create")
        self.first.down()

        self.restore_snapshot()
        self.create(self.second, "staging")
        refusal = self.first.refusal("up")
        self.assertIn("cluster staging", refusal)
        self.accept(refusal)

        restore, accept = advised(self.cause(self.first, "can't serve"))
        self.first.run(restore.replace("NAME", "former"))
        self.first.run(accept)
        self.assertEqual((self.first.labels("former"), self.first.labels("staging")), ({"payments"}, set()))

    def test_only_a_recorded_deletion_counts(self):
        self.install()
        for name in ("deleted", "erased"):
            self.create(self.first, name)
            self.second.run(f"node add --cluster {name}")
        self.second.down()
        self.first.run("cluster delete --cluster deleted --yes")

        names = {"key": encode("/strongroom/n/"), "range_end": encode("/strongroom/n0")}
        newest = max(self.kv("range", **names)["kvs"], key=lambda record: int(record["mod_revision"]))
        self.kv("deleterange", key=newest["key"])
        self.second.run("up")
        for home in (self.first, self.second):
            self.assertIn("nor a record of its deletion", self.cause(home, "can't serve"))
            self.assertEqual([cluster["name"] for cluster in home.run("status")["unserved"]], ["erased"])


class Facts(TwoMachines):
    def test_new_clusters_get_slots_that_no_machine_uses(self):
        for name in ("default", "local", "deleted"):
            self.create(self.first, name)
        self.first.run("cluster delete --cluster deleted --yes")
        self.first.run(f"store move --to etcd://{self.etcd}")
        self.join(self.second)

        # No machine has the time to learn of the other's last cluster.
        for home, name in ((self.second, "c"), (self.first, "b"), (self.second, "a"), (self.second, "deleted")):
            self.create(home, name)
        for name in ("a", "deleted", "c"):
            self.first.run(f"node add --cluster {name}")
        self.assertEqual(slots(self.first), ["default", "local", "deleted", "c", "b", "a"])
        self.second.run("node add --cluster b")
        self.assertEqual(slots(self.second), ["default", "unused.1", "deleted", "c", "b", "a"])

    def test_one_name_for_two_clusters_is_reported_on_both_machines(self):
        for name in ("default", "staging"):
            self.create(self.first, name)
        self.first.run(f"store move --to etcd://{self.etcd}")
        self.join(self.second)

        self.assertIn("means different clusters", str(self.create(self.second, "staging")["warnings"]))
        self.assertIn("etcd contains a different cluster", self.cause(self.first, "The name staging"))
        self.first.run("cluster delete --cluster staging --yes")
        for home in (self.first, self.second):
            wait_until(lambda home=home: "The name staging" not in home.troubles(), home.troubles)

    def test_rollback_says_that_all_nodes_are_on_one_machine(self):
        self.install()
        backup = self.first.run("backup create")["id"]
        self.first.run("cluster delete --cluster default --yes")
        restored = self.first.run(f"backup restore --id {backup} --name default --nodes 2")

        self.assertIn("node add", str(restored["warnings"]))
        self.second.run(advised(self.cause(self.second, "on one machine"))[0])
        self.wait_until_calm(self.first, self.second)

    def test_backup_of_a_lost_machine_is_reported(self):
        self.install()
        third = self.home("third", NO_SCHEDULE)
        self.join(third)
        for home in (self.second, third):
            wait_until(lambda home=home: has_all_images(home), home.troubles)
            home.down()
        backup = self.first.run("backup create")["id"]
        self.first.lose()

        self.second.run("up")
        self.assertIn(backup, self.cause(self.second, "No running machine has the backup file"))
        third.run("up")
        self.second.run("node remove 0")
        for line in advised(self.cause(third, "No running machine has the backup file")):
            third.run(line)
        self.wait_until_calm(self.second, third)

    def test_replaced_approval_key_is_not_used(self):
        self.install("--officer olga:olga-password --officer peter --quorum 2")
        self.second.shell("openssl genrsa -out olga.pem 2048")
        self.second.as_user("quorum register --private-key olga.pem", "olga:olga-password", "admin")

        advice = self.first.shell("strongroom quorum request bob.json --human")
        self.assertIn("no longer", self.first.refusal("quorum approve bob.json --approver olga"))
        for line in re.findall("strongroom (quorum approve .*)", advice):
            self.first.run(line)
        self.first.run("user create --username bob --role crypto-user --password bob-password --approval bob.json")

    def test_saved_passwords_come_back_from_a_backup_of_their_machine(self):
        self.install()
        backup = self.first.run("backup create")["id"]
        wait_until(lambda: has_all_images(self.second), self.second.troubles)
        self.first.lose()
        self.second.run("node remove 0")

        self.second.run(f"backup restore --id {backup} --only files")
        self.second.run("user create --username bob --role crypto-user --password bob-password")
        self.assertEqual(self.second.labels(), set())
        self.wait_until_calm(self.second)


class Upgrade(TwoMachines):
    def test_installation_of_version_0_5_opens_whole_with_its_slots(self):
        first, second = self.first, self.second
        first.shell(f"tar --no-same-owner -xzf {ROOT}/tests/released/etcd-1/installation.tar.gz")
        first.shell(
            f"sed -i 's|FOLDER|{self.folder}|; s|etcd://[0-9.:]*|etcd://{self.etcd}|' */client.toml */store.json"
        )
        first.ciphertexts = [(self.folder / "ciphertext").read_text()]
        self.restore_snapshot()

        first.up()
        second.run("up --cluster default")
        first.check_ciphertexts()
        self.assertEqual(slots(first), ["default", "billing", "gone"])
        self.assertEqual(slots(second), ["billing", "default", "gone"])
        for home in (first, second):
            self.assertEqual((home.labels(), home.labels("billing")), ({"first", "last"}, {"second"}))
            self.assertEqual(home.labels("copy"), {"first", "last"})
            self.assertEqual(home.run("status")["unserved"], [])
            self.assertIn("same order on all machines", self.cause(home, "Cluster billing has slot"))

        # The warning ends when the machines agree, on either order.
        file = first.path / "client.toml"
        _, default, billing, gone = file.read_text().split("[[cluster]]")
        file.write_text(f"[[cluster]]{billing}[[cluster]]{default}[[cluster]]{gone}")
        first.run("up --cluster default")
        self.wait_until_calm(first, second)


def slots(home):
    return [table["name"] for table in tomllib.loads((home.path / "client.toml").read_text())["cluster"]]


def has_all_images(home):
    return all((home.path / f"backups/{backup['id']}.image").exists() for backup in home.backups())


if __name__ == "__main__":
    main()
