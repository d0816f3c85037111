"""Random histories of an installation. After each step it's consistent or `status` says why not, and following
the advice loses no key that a healthy part or the named backup had. `SEED` chooses another history."""

import contextlib
import copy
import json
import os
import random

from api_clusters import add_hsm, create_active_cluster, delete_hsms, described
from installation import FULL, NO_SCHEDULE, PIN, ApiError, Case, advised, encode, main

SEEDS = [int(os.environ["SEED"])] if "SEED" in os.environ else range(12 if FULL else 1)
STEPS = 60 if FULL else 24
# The part with the key material, and that with the records, as a restore names them.
KMS = ("cluster aws-kms", "the records of KMS")
PRIVATE_CA = ("cluster aws-private-ca", "the records of Private CA")
SIGNING = {"SigningAlgorithm": "SHA256WITHECDSA"}


class History:
    """An installation, and a model of the keys that each of its parts and backups has."""

    def __init__(self, case, seed):
        self.case, self.random = case, random.Random(seed)
        self.home = home = case.home(f"home{seed}", NO_SCHEDULE)
        self.parts = {part: set() for part in (*KMS, *PRIVATE_CA, "cluster default")}
        # What each backup has, and the tests of the keys of KMS and Private CA.
        self.backups, self.uses = {}, {}
        self.count = 0
        home.up(f"--crypto-user {PIN}")
        self.managed = create_active_cluster(home)
        self.parts[f"cluster {self.managed}"] = set()
        self.has_hsms = True
        for step in (self.delete_or_create, self.create_kms_key, self.create_authority, self.back_up_whole):
            self.take(step)

    def take(self, step):
        before = copy.deepcopy(self.parts)
        step()
        # No step both changes keys and makes a backup.
        for backup in self.home.backups():
            self.backups.setdefault(backup["id"], before)

    def play(self):
        steps = [self.create_key] * 3 + [self.damage] * 4 + [self.restore_in_part] * 2
        steps += [self.delete_key, self.create_kms_key, self.create_authority, self.back_up_whole, self.back_up_one]
        steps += [self.delete_or_create, self.change_hsms, self.rotate]
        taken = []
        for _ in range(STEPS):
            step = self.random.choice(steps)
            taken.append(step.__name__)
            try:
                self.take(step)
                self.case.assertEqual(self.home.causes(), {})
                if step in (self.damage, self.restore_in_part, self.change_hsms):
                    self.check_keys()
            except (AssertionError, ApiError) as error:
                raise AssertionError(f"after {' '.join(taken)}: {error}") from error

    def clusters(self):
        """Returns the clusters that applications can use."""
        names = [part.removeprefix("cluster ") for part in self.parts if part not in KMS + PRIVATE_CA]
        return sorted(name for name in names if self.has_hsms or name != self.managed)

    def name(self):
        self.count += 1
        return f"key{self.count}"

    def create_key(self):
        cluster, label = self.random.choice(self.clusters()), self.name()
        self.home.create_key(label, cluster)
        self.parts[f"cluster {cluster}"].add(label)

    def delete_key(self):
        cluster = self.random.choice(self.clusters())
        for label in sorted(self.parts[f"cluster {cluster}"])[:1]:
            self.home.as_user(f"key delete --filter attr.label={label} --cluster {cluster}")
            self.parts[f"cluster {cluster}"].remove(label)

    def create_kms_key(self):
        key = self.home.create_kms_key()
        ciphertext = self.home.ciphertexts.pop()
        self.add(
            KMS,
            key,
            lambda: self.home.api("kms", "Decrypt", CiphertextBlob=ciphertext),
            lambda: self.home.api("kms", "ScheduleKeyDeletion", KeyId=key),
        )

    def create_authority(self):
        configuration = {"KeyAlgorithm": "EC_prime256v1", "Subject": {"CommonName": self.name()}} | SIGNING
        members = {"CertificateAuthorityType": "ROOT", "CertificateAuthorityConfiguration": configuration}
        root = self.home.api("acm-pca", "CreateCertificateAuthority", **members)
        order = root | SIGNING | {"Csr": encode(self.home.api("acm-pca", "GetCertificateAuthorityCsr", **root)["Csr"])}
        order["TemplateArn"] = "arn:aws:acm-pca:::template/RootCACertificate/V1"
        self.add(
            PRIVATE_CA,
            root["CertificateAuthorityArn"],
            lambda: self.home.api("acm-pca", "IssueCertificate", **order, Validity={"Type": "DAYS", "Value": 1}),
            lambda: self.home.api("acm-pca", "DeleteCertificateAuthority", **root),
        )

    def add(self, service, key, use, delete):
        self.uses[key] = use, delete
        for part in service:
            self.parts[part].add(key)

    def back_up_whole(self):
        self.home.run("backup create")

    def back_up_one(self):
        self.home.run(f"backup create --cluster {self.random.choice([*self.clusters(), 'aws-kms'])}")

    def rotate(self):
        self.home.run("root-keys rotate")

    def delete_or_create(self):
        if self.parts.pop("cluster pay", None) is not None:
            self.home.run("cluster delete --cluster pay --yes")
        else:
            self.home.run(f"up --cluster pay --nodes {self.random.randint(1, 3)} --crypto-user {PIN}")
            self.parts["cluster pay"] = set()

    def change_hsms(self):
        if self.has_hsms:
            delete_hsms(self.home, self.managed)
        else:
            add_hsm(self.home, self.managed, "a")
            add_hsm(self.home, self.managed, "b")
        self.has_hsms = not self.has_hsms

    def restore_in_part(self):
        """Restores from any backup while everything works. That may only revive a deleted cluster."""
        backup = self.random.choice(list(self.backups))
        selection = self.random.choice(
            ["", "--only kms", "--only cloudhsm", "--only files", "--name pay --cluster pay"]
        )
        line = f"backup restore --id {backup} {selection}"
        is_planned, plan = self.home.attempt(f"{line} --dry-run")
        if is_planned and plan["restored"]:
            self.case.assertEqual((plan["restored"], "cluster pay" in self.parts), (["cluster pay"], False))
            self.follow(line, plan)
        else:
            self.home.attempt(line)

    def damage(self):
        stores = [f"clusters/{name}" for name in (*self.clusters(), "aws-kms", "aws-private-ca")]
        stores = self.random.sample([*stores, "kms", "private-ca", "aws"], self.random.choice([1, 1, 2]))
        # Without any file of KMS's two stores, nothing is left.
        may_vanish = len(stores) == 1 and (stores != ["aws"] or self.has_hsms)
        self.home.damage(*stores, harm=self.random.choice(["data", "data", "marker", *["all"] * may_vanish]))
        # A client that comes before the operator must not make it worse.
        for create in (self.create_kms_key, self.create_authority):
            with contextlib.suppress(ApiError):
                create()
        self.case.assertTrue(self.home.causes(), f"status doesn't notice {stores}")
        for _ in range(6):
            causes = self.home.causes()
            if not causes:
                return
            self.follow_advice(causes)
        self.case.fail(f"the advice doesn't help: {causes}")

    def follow_advice(self, causes):
        lines = [line for cause in causes.values() for line in advised(cause)[:1]]
        if not lines:
            # Only the loss of key material is left, which `status` must name exactly.
            for material, records in (KMS, PRIVATE_CA):
                for key in self.parts[records] - self.parts[material]:
                    self.case.assertIn(key, str(causes))
                    self.uses[key][1]()
                    self.parts[records].remove(key)
        elif "--file FILE --keys FOLDER --name pay" in lines[0]:
            serials = {backup["cluster-serial"] for backup in self.home.backups()}
            self.case.assertNotIn(json.loads((self.home.path / "clusters.json").read_text())["pay"]["serial"], serials)
            is_damaged = self.home.run("status")["unserved"]
            self.home.run("cluster delete --cluster pay --yes" if is_damaged else "backup create")
            del self.parts["cluster pay"]
        elif lines[0].startswith("backup restore"):
            self.follow(lines[0], self.home.run(f"{lines[0]} --dry-run"))
        else:
            self.home.run(lines[0])

    def follow(self, line, plan):
        done = self.home.run(line)
        for member in ("restored", "unchanged", "skipped", "lost", "revived"):
            self.case.assertEqual(done[member], plan[member])
        backup = self.backups[line.split()[3]]
        self.parts |= {part: set(backup[part]) for part in done["restored"] if part in backup}

    def check_keys(self):
        self.case.assertEqual(len(described(self.home, self.managed)["Hsms"]), 2 * self.has_hsms)
        for cluster in self.clusters():
            self.case.assertEqual(self.home.labels(cluster), self.parts[f"cluster {cluster}"], cluster)
        for material, records in (KMS, PRIVATE_CA):
            for key in self.parts[material] & self.parts[records]:
                self.uses[key][0]()


class Histories(Case):
    def test_advice_loses_no_key_of_a_healthy_part_or_its_backup(self):
        for seed in SEEDS:
            with self.subTest(seed=seed):
                history = History(self, seed)
                history.play()
                history.home.down()


if __name__ == "__main__":
    main()
