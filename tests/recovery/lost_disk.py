"""One backup and two keys bring back a whole installation."""

import fnmatch
import json
import os
import re

from api_clusters import add_hsm, clone_cluster, connect_key_store, create_active_cluster
from installation import NO_SCHEDULE, PIN, Case, files_of, flip, main, section, wait_until


def typed(home, heading):
    """Types the commands of a section of docs/guides/backups.md, which the README links to."""
    script = "".join(re.findall(r"```sh\n(.*?)```", section("docs/guides/backups.md", heading), re.DOTALL))
    home.shell(script)


def create_key_store(home):
    """Creates a key of KMS in a cluster of the CloudHSM API. Returns a clone of the cluster that has no HSMs."""
    name = create_active_cluster(home)
    home.create_key("cloned", name)
    connect_key_store(home, name)
    backup = home.run(f"backup create --cluster {name}")["id"]
    home.api("cloudhsm", "ModifyBackupAttributes", BackupId=backup, NeverExpires=True)
    # The first one is then part of the installation's backup only because it never expires.
    home.run(f"backup create --cluster {name}")
    return clone_cluster(home, backup)


def layout(home):
    def nodes(cluster):
        return [(node["node"], node["address"]) for node in home.run(f"node list --cluster {cluster['name']}")["nodes"]]

    return [(one["name"], one["profile"], nodes(one)) for one in home.run("status")["clusters"]]


def listed_parts(content):
    """Returns an inventory without the revisions and the backup, which a restore changes."""
    inventory = json.loads(content)["inventory"]
    for cluster in inventory["clusters"].values():
        cluster.pop("revision", None)
    return {name: value for name, value in inventory.items() if name not in ("api_revisions", "newest_backup")}


class LostDisk(Case):
    def test_documented_steps_restore_everything(self):
        home = self.home(config=NO_SCHEDULE)
        home.fill()
        # The passwords of key stores are then sealed under a key that only the key ring has.
        home.run("root-keys rotate")
        clone = create_key_store(home)
        # This adds the second HSM to client.toml.
        home.up()
        backups = home.api("cloudhsm", "DescribeBackups")["Backups"]
        newest = backups[0]
        [kept] = [backup for backup in backups if backup["NeverExpires"]]
        before = home.describe_all(), layout(home), home.run("user list")
        typed(home, "What to store elsewhere")
        lost = home.create_key("late")
        home.down()
        files = files_of(home.path)
        home.lose()

        typed(home, "If you have lost the disk")
        wait_until(lambda: home.serves("kms"), home.describe_kms)
        self.assertEqual((home.describe_all(), layout(home), home.run("user list")), before)
        self.assertIn(newest, home.api("cloudhsm", "DescribeBackups")["Backups"])
        self.assertIn(kept, home.api("cloudhsm", "DescribeBackups")["Backups"])
        self.assertEqual(home.troubles(), "")
        self.check_files(files, files_of(home.path))
        self.assertGreater(int(home.create_key("new"), 16), int(lost, 16))
        add_hsm(home, clone, "a")
        self.assertEqual(home.labels(clone), {"cloned"})
        self.assertIn("nothing was restored", home.refusal("backup restore --file safe/monday.image"))
        home.run("audit verify")

    def check_files(self, before, after):
        """Each file is listed in docs/internals/storage.md, and is back unless the list calls it expendable."""
        patterns = {}
        for names, fate in re.findall(
            r"^\| (`.*?) \| (.*?) \|", section("docs/internals/storage.md", "Files"), re.MULTILINE
        ):
            for name in re.findall("`(.*?)`", names):
                patterns[re.sub(r"NAME|TIME|\bN\b|(?<=/)$", "*", name)] = fate
        for name, content in before.items():
            fates = {fate for pattern, fate in patterns.items() if fnmatch.fnmatch(name, pattern)}
            self.assertTrue(fates, f"docs/internals/storage.md doesn't list {name}")
            if "expendable" in fates or re.search(r"/(snap\.|blobs/)", name):
                continue
            self.assertIn(name, set(after))
            if name == "inventory.json":
                self.assertEqual(listed_parts(after[name]), listed_parts(content))
            elif "/" not in name and not name.endswith(".witness") or name.endswith(".crt"):
                self.assertEqual(after[name], content, name)

    def test_schedule_writes_whole_backups_and_replaces_damaged_ones(self):
        home = self.home()
        home.fill()
        wait_until(lambda: any(one["installation"] for one in home.backups()), home.backups)
        [first] = [one["id"] for one in home.backups() if one["installation"]]
        flip(home.path / f"backups/{first}.image")

        def states():
            return [one["state"] for one in home.backups() if one["installation"]]

        wait_until(lambda: states() == ["DAMAGED", "READY"], home.backups)
        self.assertIn(first, home.troubles())
        newest = [one["id"] for one in home.backups() if one["installation"]][-1]
        content = home.run(f"backup verify --id {newest}")
        self.assertEqual((content["apis"]["kms"]["aliases"], content["apis"]["private-ca"]["certificates"]), (1, 2))

        # The image of a service's cluster has the service's records, and gives the cluster no slot.
        before = home.describe("kms")
        image = home.store_elsewhere(backup=home.run("backup create --cluster aws-kms")["id"])
        home.lose()
        self.assertIsNone(home.run(f"backup restore {image} --name aws-kms")["slot"])
        home.down()
        home.up()
        self.assertEqual(home.describe("kms"), before)

    def test_image_that_returns_is_ready_at_once(self):
        home = self.home()
        home.up()
        wait_until(home.backups, home.troubles)
        before = home.backups()
        # The schedule then pauses for a minute, so no new check can clear the state.
        home.shell(f"mv {home.path}/backups away && touch {home.path}/backups")
        wait_until(lambda: "Backups fail" in home.troubles(), home.troubles)
        self.assertEqual([one["state"] for one in home.backups()], ["DAMAGED"])
        home.shell(f"rm {home.path}/backups && mv away {home.path}/backups")
        self.assertEqual(home.backups(), before)

    def test_bad_input_changes_nothing(self):
        source = self.home("source", NO_SCHEDULE)
        source.fill()
        options = source.store_elsewhere()
        safe = self.folder / "safe"
        good = files_of(safe)
        home = self.home(config=NO_SCHEDULE)
        home.up(f"--crypto-user {PIN}")

        def state():
            files = files_of(home.path)
            return {name: files[name] for name in files if name.endswith((".key", ".witness", ".toml"))}

        before = state()
        for changes, words in (
            ({"root.key": os.urandom(32)}, "another root.key."),
            ({"maker.key": os.urandom(32)}, "with another maker.key."),
            ({"root.key": good["maker.key"], "maker.key": good["root.key"]}, "swapped"),
            ({"maker.key": b"short"}, "maker.key is damaged"),
            ({"image": good["image"][:-1]}, "truncated"),
            ({"image": good["image"][:16] + b"\xff\x009.1.0" + good["image"][23:]}, "use Strongroom 9.1.0"),
        ):
            for name, content in (good | changes).items():
                (safe / name).write_bytes(content)
            # The source has the right keys, and must not use them.
            self.assertIn(words, source.refusal(f"backup verify {options}"))
            self.assertIn(words, home.refusal(f"backup restore {options} --replace"))
        (safe / "image").write_bytes(good["image"])
        self.assertIn("root.key", home.refusal("backup restore --file safe/image --keys nowhere"))
        self.assertIn("add --replace", home.refusal(f"backup restore {options}"))
        self.assertEqual(state(), before)

        for create in (home.create_cloudhsm_cluster, home.create_kms_key, lambda: home.create_key("own")):
            create()
            self.assertIn("never overwrites", home.refusal(f"backup restore {options} --replace"))
        home.check_ciphertexts()
        self.assertEqual((home.labels(), state()["root.key"]), ({"own"}, before["root.key"]))

        nowhere = self.home("nowhere", None)
        self.assertTrue(nowhere.run(f"backup verify {options}")["installation"])
        self.assertFalse(nowhere.path.exists())

    def test_restore_replaces_an_unused_installation_that_runs(self):
        home = self.home()
        home.fill()
        before, options = home.describe_all(), home.store_elsewhere()
        home.lose()
        home.up("--cluster unused")
        home.run(f"backup restore {options} --replace")
        self.assertEqual(home.describe_all(), before)
        self.assertEqual([home.run(f"up --cluster {name}")["slot"] for name in ("default", "another")], [0, 1])


if __name__ == "__main__":
    main()
