"""Random histories of an installation. `SEED` chooses another history.

Whatever was created and not deleted is served, or `status` names it and its newest backup still exists. Following the
advice loses no key that a healthy part or the named backup had.
"""

import contextlib
import copy
import os
import random

from api_clusters import add_hsm, create_active_cluster, delete_hsms, described
from clocks import later
from installation import FULL, NO_SCHEDULE, PIN, ApiError, Case, advised, encode, main, wait_until

SEEDS = [int(os.environ["SEED"])] if "SEED" in os.environ else range(12 if FULL else 1)
STEPS = 60 if FULL else 24
# The part with the key material, and that with the records, as a restore names them.
KMS = ("cluster aws-kms", "the records of KMS")
PRIVATE_CA = ("cluster aws-private-ca", "the records of Private CA")
# Each API's title, its service, and the operation that lists its resources.
APIS = {
    "kms": ("KMS", "kms", "ListKeys"),
    "private-ca": ("Private CA", "acm-pca", "ListCertificateAuthorities"),
    "cloudhsm": ("the CloudHSM API", "cloudhsm", "DescribeClusters"),
}
# No certificate of a history comes near its end in so many days.
MAX_DAYS = 2000
SIGNING = {"SigningAlgorithm": "SHA256WITHECDSA"}


class History:
    """An installation, and a model of the keys that each of its parts and backups has."""

    def __init__(self, case, seed):
        self.case, self.random = case, random.Random(seed)
        self.home = home = case.home(f"home{seed}", NO_SCHEDULE)
        self.parts = {part: set() for part in (*KMS, *PRIVATE_CA, "cluster default")}
        # What each backup has, and the tests of the keys of KMS and Private CA.
        self.backups, self.uses = {}, {}
        # The newest backup of each cluster and API, and the serial numbers before the last damage.
        self.newest, self.serials = {}, {}
        self.count, self.days, self.taken = 0, 0, []
        home.up(f"--crypto-user {PIN}")
        self.managed = create_active_cluster(home)
        self.parts[f"cluster {self.managed}"] = set()
        self.has_hsms = True
        for step in (self.delete_or_create, self.create_kms_key, self.create_authority, self.back_up_whole):
            self.take(step)
        self.first_resources = dict(zip(APIS, [*self.uses, self.managed], strict=True))

    def take(self, step, *arguments):
        before = copy.deepcopy(self.parts)
        self.taken.append(step.__name__)
        step(*arguments)
        # No step both changes keys and makes a backup.
        for backup in self.home.backups():
            if backup["id"] not in self.backups:
                self.backups[backup["id"]] = before
                self.newest |= dict.fromkeys(backup["clusters"] + backup["apis"], backup["id"])

    def play(self):
        steps = [self.create_key] * 3 + [self.damage] * 4 + [self.restore_in_part] * 2
        steps += [self.delete_key, self.create_kms_key, self.create_authority, self.back_up_whole, self.back_up_one]
        steps += [self.delete_or_create, self.change_hsms, self.rotate]
        for _ in range(STEPS):
            step = self.random.choice(steps)
            try:
                self.take(step)
                self.case.assertEqual(self.home.causes(), {})
                if step in (self.damage, self.restore_in_part, self.change_hsms):
                    self.check_keys()
            except (AssertionError, ApiError) as error:
                raise AssertionError(f"after {' '.join(self.taken)}: {error}") from error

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
            self.newest.pop("pay", None)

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
            # An old backup must not expire between the dry run and the restore, which are compared.
            self.home.attempt(f"backup keep --id {backup}")
            self.follow(line)
            # It may be an earlier cluster of that name.
            self.take(self.back_up_whole)
        else:
            self.home.attempt(line)

    def damage(self):
        stores = [f"clusters/{name}" for name in (*self.clusters(), "aws-kms", "aws-private-ca")]
        stores = self.random.sample([*stores, "kms", "private-ca", "aws"], self.random.choice([1, 1, 2]))
        self.serials = {cluster["name"]: cluster["serial"] for cluster in self.home.run("status")["clusters"]}
        harm = self.random.choice(["data", "marker", "all", "all"])
        self.taken.append(f"({harm} of {stores})")
        self.home.damage(*stores, harm=harm)
        self.case.assertTrue(self.home.causes(), f"status doesn't notice {stores}")

        # Clients, scripts and time come before the operator, and must not make it worse.
        routine = [self.create_in_services, self.back_up_routinely, self.bring_up, self.pass_months]
        for step in self.random.sample(routine, 2):
            self.take(step)
            self.check_nothing_is_hidden()

        for _ in range(8):
            causes = self.home.causes()
            if not causes:
                return
            self.take(self.follow_advice, causes)
        self.case.fail(f"the advice doesn't help: {causes}")

    def create_in_services(self):
        for create in (self.create_kms_key, self.create_authority):
            with contextlib.suppress(ApiError):
                create()

    def back_up_routinely(self):
        return self.home.back_up_what_works()[0]["id"]

    def bring_up(self):
        for cluster in self.clusters():
            self.home.attempt(f"up --cluster {cluster}")

    def restart(self, **variables):
        self.home.down()
        self.home.attempt(f"up --aws {self.home.address}", **variables)

    def pass_months(self):
        if self.days == MAX_DAYS:
            return
        needless, _ = self.back_up_routinely(), self.back_up_routinely()
        self.days += 100
        self.home.env |= later(self.days)
        self.restart()
        self.home.run("clock confirm")
        wait_until(lambda: needless not in self.ready_backups(), self.home.backups)

    def kill_in_restore(self, line):
        plan = self.home.run(f"{line} --dry-run")
        self.restart(**self.home.kill_at(self.random.randint(1, 30)))
        (self.home.folder / "armed").touch()
        self.home.attempt(line)
        (self.home.folder / "armed").unlink()
        self.restart()
        self.check_nothing_is_hidden()

        succeeded, message = self.home.attempt(line)
        self.case.assertTrue(succeeded or "SR-CLUSTER-EXISTS" in message, message)
        self.note_restore(line, plan)

    def ready_backups(self):
        return [backup["id"] for backup in self.home.backups() if backup["state"] == "READY"]

    def check_nothing_is_hidden(self):
        status, ready = self.home.run("status"), self.ready_backups()
        served = {cluster["serial"] for cluster in status["clusters"]}
        missing = {name: f"cluster {name}" for name, serial in self.serials.items() if serial not in served}
        for api, (title, service, operation) in APIS.items():
            with contextlib.suppress(ApiError):
                if self.first_resources[api] in str(self.home.api(service, operation)):
                    continue
            missing[api] = title

        troubles = str(status["troubles"]).lower()
        for part, words in missing.items():
            self.case.assertIn(words.lower(), troubles, "status hides a loss")
            if part in self.newest:
                self.case.assertIn(self.newest[part], ready, f"the newest backup of {part} has expired")

    def follow_advice(self, causes):
        lines = [line for cause in causes.values() for line in advised(cause)[:1]]
        # A backup is complete only when all else works.
        lines.sort(key=lambda line: line == "backup create")
        if not lines:
            # Only the loss of key material is left, which `status` must name exactly.
            for material, records in (KMS, PRIVATE_CA):
                for key in self.parts[records] - self.parts[material]:
                    self.case.assertIn(key, str(causes))
                    self.uses[key][1]()
                    self.parts[records].remove(key)
        elif "--file FILE --keys DIR --name pay" in lines[0]:
            self.case.assertNotIn("pay", self.newest)
            self.home.run("cluster delete --cluster pay --yes")
            del self.serials["pay"]
            del self.parts["cluster pay"]
        elif lines[0].startswith("backup restore"):
            self.take(self.random.choice([self.follow, self.kill_in_restore]), lines[0])
        else:
            self.home.run(lines[0])

    def follow(self, line):
        self.note_restore(line, self.home.restore(line))

    def note_restore(self, line, done):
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
    def test_no_loss_is_hidden_and_advice_adds_none(self):
        for seed in SEEDS:
            with self.subTest(seed=seed):
                history = History(self, seed)
                history.play()
                history.home.down()


if __name__ == "__main__":
    main()
