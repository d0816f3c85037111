"""Changes, cuts and removes each kind of file of a data directory, and follows the advice."""

import re
import shutil
from pathlib import Path

from installation import FULL, NO_SCHEDULE, Case, cut, files_of, flip, main, wait_until

PARTS = {"default", "another", "kms", "private-ca", "cloudhsm"}
STORES = {
    "clusters/default": "default",
    "clusters/aws-kms": "kms",
    "kms": "kms",
    "private-ca": "private-ca",
    "aws": "cloudhsm",
}
# These are of the same kinds as others.
REPEATED = r"clusters/(another|aws-private-ca)|audit/(?!default/0)"
QUICK = {
    ("clusters/default/db", "cut"),
    ("clusters/default.witness", "remove"),
    ("clusters/aws-kms/db", "remove"),
    ("kms/db", "change"),
    ("private-ca/conf", "change"),
    ("aws.witness", "remove"),
    ("authorities/customerCA.key", "change"),
    ("addresses.json", "cut"),
    ("client.toml", "remove"),
    ("format.json", "cut"),
    ("inventory.json", "cut"),
    ("keyring.json", "change"),
    ("maker.key", "change"),
    ("root.key", "change"),
    ("secrets.json", "cut"),
}


def remove(path):
    shutil.rmtree(path) if path.is_dir() else path.unlink()


HARMS = {"change": flip, "cut": cut, "remove": remove}


class Damage(Case):
    def setUp(self):
        super().setUp()
        self.damaged = home = self.home(config=NO_SCHEDULE)
        home.fill()
        self.backup = home.run("root-keys rotate")["backup"]
        self.at_backup = home.describe_all()
        for cluster in ("default", "another"):
            home.create_key("late", cluster)
        home.api("kms", "CreateAlias", AliasName="alias/late", TargetKeyId=[*self.at_backup["kms"]][-1])
        root = home.certificates[0]["CertificateAuthorityArn"]
        home.api("acm-pca", "TagCertificateAuthority", CertificateAuthorityArn=root, Tags=[{"Key": "late"}])
        home.create_cloudhsm_cluster()
        self.latest = home.describe_all()
        wait_until((home.path / "clock.json").exists, home.troubles)
        home.down()
        self.intact = self.folder / "intact"
        home.shell(f"cp -a {home.path} {self.intact}")

    def test_each_file_of_a_home_has_a_way_back(self):
        files = {name: content for name, content in files_of(self.intact).items() if not re.match(REPEATED, name)}
        trials = [(name, harm) for name in files for harm in HARMS if files[name] or harm == "remove"]
        trials += [(folder, "remove") for folder in (*STORES, "audit", "backups", "s")]
        self.assertLessEqual(QUICK, set(trials))
        for name, harm in trials:
            if FULL or (name, harm) in QUICK:
                with self.subTest(name=name, harm=harm):
                    self.damaged.reset_to(self.intact)
                    HARMS[harm](self.damaged.path / name)
                    self.recover(name)

    def test_store_that_is_newer_than_the_backup_is_accepted(self):
        home = self.damaged
        home.up()
        lost = home.create_key("lost")
        home.down()
        home.shell(f"rm -r {home.path}/clusters/default && cp -a {self.intact}/clusters/default {home.path}/clusters")
        [advice] = re.findall("`strongroom (.*?)`", home.refusal("up"))
        home.run(advice)
        self.assertEqual(home.labels(), {"early", "late"})
        self.assertGreater(int(home.create_key("new"), 16), int(lost, 16))

    def test_cluster_without_any_file_is_missed_unless_it_was_deleted(self):
        home = self.damaged
        home.shell(f"rm -r {home.path}/clusters/another*")
        home.up()
        home.run(re.search("`strongroom (.*?)`", home.troubles())[1])
        self.assertEqual(home.describe("another"), self.at_backup["another"])
        home.run("cluster delete --cluster another --yes")
        self.assertEqual(home.troubles(), "")

    def test_deletion_of_a_damaged_cluster_keeps_its_files(self):
        home = self.damaged
        for name in ("another", "aws-kms"):
            cut(home.path / f"clusters/{name}/db")
        found = files_of(home.path / "clusters/another")
        home.up()
        home.run(re.search("`strongroom (.*?)`", home.refusal("cluster delete --cluster aws-kms --yes"))[1])
        self.assertIn("add --yes", home.refusal("cluster delete --cluster another"))
        aside = Path(home.run("cluster delete --cluster another --yes")["set_aside"])
        self.assertEqual((files_of(aside / "clusters/another"), home.troubles()), (found, ""))
        home.run("up --cluster another")
        self.assertEqual(home.labels("another"), set())

    def recover(self, name):
        home, path = self.damaged, self.damaged.path / name
        store = next((store for store in STORES if re.match(rf"{store}($|/|\.witness)", name)), None)
        has_lost_data = store and name in (store, f"{store}/db")
        found = path.read_bytes() if path.is_file() else None
        started, message = home.attempt(f"up --aws {home.address}")
        if name.endswith(".image"):
            wait_until(lambda: path.stem in home.troubles(), home.troubles)
        said = ("" if started else message) + home.troubles()

        # Nothing can be decrypted without root.key, and a configuration that can't be read may restrict access.
        if name in ("root.key", "config.toml"):
            affected = PARTS
        elif name in ("client.toml", "secrets.json"):
            # The command needs these files, but the daemon doesn't.
            affected = {"default", "another"}
            self.assertEqual(home.run("status")["unserved"], [])
        else:
            affected = {STORES.get(store)}
        for part in PARTS - affected:
            self.assertEqual(home.describe(part), self.latest[part], said)
        if name.endswith(".key") or not all(map(home.serves, affected & PARTS)):
            self.assertIn(str(home.path / store) if has_lost_data else str(path), said)

        if "your copy" in said or "your newest copy" in said or name == "config.toml":
            shutil.copy(self.intact / name, path)
            home.down()
            home.up()
        elif advice := re.search("`strongroom ((?:backup restore|store accept) .*?)`", said):
            home.run(advice[1].replace("--id ID", f"--id {self.backup}"))
        for part in PARTS:
            allowed = [self.latest[part], *([self.at_backup[part]] if has_lost_data and part in affected else [])]
            self.assertIn(home.describe(part), allowed, said)
        if has_lost_data and found and said:
            self.assertIn(found, files_of(home.path).values(), "the damaged file is gone")
        self.assertEqual(home.run("backup create")["missing"], [])
        anchor = "authorities/customerCA.crt"
        self.assertEqual((home.path / anchor).read_bytes(), (self.intact / anchor).read_bytes())
        home.run("status --check")


if __name__ == "__main__":
    main()
