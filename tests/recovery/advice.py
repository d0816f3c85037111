"""Types the advice that the product prints about recovery, in an installation with two clusters and all APIs."""

import os
import re
import shutil
import unittest

from api_clusters import (
    OFFICER,
    add_hsm,
    change_connection,
    clone_cluster,
    connect_key_store,
    create_active_cluster,
    delete_hsms,
    described,
)
from clocks import later
from installation import NO_SCHEDULE, PIN, ROOT, SUBNETS, ApiError, Case, advised, cut, encode, flip, main, wait_until

COMMANDS = (
    r"strongroom\s+(backup\s+(restore|create|delete|undelete|keep)|store\s+accept|root-keys\s+rotate|clock\s+confirm)"
)
# The files in `crates/` that give such advice, and the tests in this directory that type it.
TYPED_BY = {
    "daemon-backups/src/error.rs": "damaged_and_incomplete_backups machine_with_outdated_root_keys",
    "daemon/src/manager/unavailable.rs": "damaged_cluster_gets stores_without services_create lost_cluster lost_ca",
    "daemon/src/monitoring/problems/backups.rs": "damaged_and_incomplete_backups",
    "daemon/src/monitoring/problems/clock.rs": "deletions_wait_for_a_confirmed_clock",
    "daemon/src/recovery/consistency/inventory.rs": "lost_inventory store_that_disappears no_loss_of_a_listed_file",
    "daemon/src/recovery/consistency/root_keys.rs": "lost_maker_key lost_key_ring damaged_files",
    "daemon/src/recovery/plan/warnings.rs": "ca_revokes_later_certificates damaged_and_incomplete_backups",
    "daemon/src/recovery/plan/summary.rs": "api_cluster_and_its_records",
    "daemon/src/recovery/rotation.rs": "rotation_is_finished_after_a_failed_backup",
    "node/src/users/reset.rs": "locked_sole_officer",
    "store/src/error.rs": "stores_without_markers",
    "store/src/etcd/history.rs": "running_machine_names_the_snapshot new_cluster_of_that_name",
    "strongroom/src/config/client_toml.rs": "damaged_files",
    "strongroom/src/commands/backup/mod.rs": "new_keys_are_in_the_advised_backup",
    "strongroom/src/commands/backup/text.rs": "damaged_and_incomplete_backups",
    "strongroom/src/commands/cluster.rs": "deleted_cluster_is_restored",
    "strongroom/src/commands/root_keys.rs": "machine_with_outdated_root_keys",
    "strongroom/src/config/secrets.rs": "damaged_files",
}
ELSEWHERE = {
    # The same command again, in crashes.py.
    "daemon/src/manager/restore_marker.rs",
    # Several commands on several machines, in tests/cluster/several_machines/damage.rs.
    "store/src/etcd/discard.rs",
    # These name a command for something else than recovery.
    "aws-cloudhsm/src/resources/creation.rs",
    "faults/src/feasibility.rs",
    "node/src/masked.rs",
}


class Sources(unittest.TestCase):
    def test_each_file_with_advice_has_a_test(self):
        found = set()
        for path in (ROOT / "crates").glob("*/src/**/*.rs"):
            code = re.sub(
                r"\\\n|^\s*//.*", "", path.read_text().partition("#[cfg(test)]\nmod tests {")[0], flags=re.MULTILINE
            )
            if re.search(COMMANDS, code) and "args" not in path.parts:
                found.add(str(path.relative_to(ROOT / "crates")))
        self.assertEqual(found, {*TYPED_BY, *ELSEWHERE})
        tests = "".join(path.read_text() for path in (ROOT / "tests/recovery").glob("*.py"))
        for name in " ".join(TYPED_BY.values()).split():
            self.assertIn(f"def test_{name}", tests)


class Filled(Case):
    def setUp(self):
        super().setUp()
        self.filled = home = self.home(config=NO_SCHEDULE)
        home.fill()
        self.backup = home.run("backup create")["id"]

    def cause(self, part):
        """Waits for the only trouble with a part in its text, and returns its cause."""
        wait_until(lambda: part in str(list(self.filled.causes())), self.filled.causes)
        [cause] = [cause for text, cause in self.filled.causes().items() if part in text]
        return cause

    def follow(self, text, *which):
        """Types commands of a text, by default the first, and returns the result of the last."""
        lines = [advised(text)[index].replace("--id ID", f"--id {self.backup}") for index in which or [0]]
        return [self.type(line) for line in lines][-1]

    def type(self, line):
        if line.startswith("backup restore"):
            return self.filled.restore(line)
        return self.filled.run(line + " --yes" * line.startswith("cluster delete"))

    def assert_whole(self, before):
        self.assertEqual((self.filled.describe_all(), self.filled.causes()), (before, {}))


class Clusters(Filled):
    def test_damaged_cluster_gets_its_nodes_serial_and_passwords_back(self):
        home = self.filled
        home.run("node add")
        backup = home.run("backup create --cluster default")["id"]

        def token():
            nodes = [(node["node"], node["address"]) for node in home.run("node list")["nodes"]]
            return nodes, [cluster["serial"] for cluster in home.run("status")["clusters"]]

        before = token()
        home.run("user change-password --username admin --role admin --password a-later-password")
        home.damage("clusters/default")
        done = self.follow(self.cause("can't serve"))
        self.assertEqual((done["backup"], token(), home.causes()), (backup, before, {}))
        home.run("user create --username bob --role crypto-user --password bobs-secret")

    def test_stores_without_markers_are_accepted(self):
        home = self.filled
        before = home.describe_all()
        home.damage("clusters/another", "kms", harm="marker")
        self.follow(home.refusal(f"backup restore --id {self.backup} --name another"))
        self.follow(self.cause("can't serve KMS"))
        self.assert_whole(before)

    def test_cluster_that_is_accepted_after_a_killed_restore_has_valid_audit_logs(self):
        home = self.filled
        home.down()
        # This is the state before the restored nodes have begun their logs.
        shutil.rmtree(home.path / "audit/another")
        marker = home.path / "clusters/another.restoring"
        marker.touch()

        home.damage("clusters/another", harm="marker")
        self.follow(self.cause("can't serve"))
        home.run("audit verify --cluster another")
        self.assertEqual((home.causes(), marker.exists()), ({}, False))

    def test_lost_cluster_is_restored_or_given_up(self):
        home = self.filled
        for command in (0, 1):
            home.damage("clusters/another", harm="all")
            home.run("root-keys rotate")
            self.assertEqual(advised(home.refusal("up --cluster another")), advised(self.cause("can't serve")))
            self.follow(home.refusal("status --check"), command)
            home.run("backup create")
            self.assertEqual((home.causes(), home.serves("another")), ({}, command == 0))

    def test_clusters_that_are_put_back_are_whole(self):
        home = self.filled
        before = home.describe_all()
        home.down()
        home.shell(f"mv {home.path}/clusters away")
        self.assertIn("restore the directory", home.refusal("up"))
        home.down()
        home.shell(f"mv -T away {home.path}/clusters")
        home.up()
        self.assert_whole(before)
        home.run("audit verify")

    def test_store_that_disappears_under_the_daemon_loses_nothing(self):
        home = self.filled
        home.create_key("late", "another")
        home.shell(f"rm -r {home.path}/clusters/another*")
        self.follow(self.cause("another has disappeared"))
        home.down()
        home.up()
        self.follow(self.cause("can't serve"))
        self.assertEqual(home.labels("another"), {"early", "late"})

    def test_new_machine_misses_what_the_backup_lacks(self):
        home = self.filled
        before, complete = home.describe_all(), home.store_elsewhere("complete")
        home.damage("clusters/another", "clusters/aws-kms", "kms", harm="all")
        partial = home.store_elsewhere("partial", home.back_up_what_works()[0]["id"])
        home.lose()
        self.assertIn("doesn't include cluster another", str(home.restore(f"backup restore {partial}")["warnings"]))
        home.refusal("up --cluster another")
        self.assertRaises(ApiError, home.create_kms_key)
        home.restore(f"backup restore {complete}")
        self.assertEqual(home.describe_all(), before)

    def test_restore_in_two_steps_gives_the_former_slots(self):
        home = self.filled
        line = f"backup restore {home.store_elsewhere()}"
        home.lose()
        self.assertIn("changes from 1 to 2", str(home.restore(f"{line} --name another")["warnings"]))
        self.assertIn("Cluster another moves from slot 0 to slot 1", home.restore(line)["warnings"])
        self.assertEqual([home.run(f"up --cluster {name}")["slot"] for name in ("default", "another")], [0, 1])

    def test_copy_without_a_slot_gets_one_only_from_up(self):
        home = self.filled
        line = f"backup restore --id {self.backup} --cluster default --name copy --no-slot"
        self.assertEqual((home.restore(line)["slot"], home.labels("copy")), (None, {"early"}))
        self.assertEqual([home.run(f"up --cluster {name}")["slot"] for name in ("later", "copy")], [2, 3])
        home.run("cluster delete --cluster copy --yes")
        self.assertIn("already has a slot", home.refusal(line))

    def test_equal_labels_are_named_by_restore_up_and_status(self):
        home = self.filled
        line = f"backup restore --id {self.backup} --cluster default --name copy --token-label default"
        for said in (home.restore(line)["warnings"], home.up()["warnings"], home.causes()):
            self.assertIn('have the same label "default"', str(said))

    def test_deleted_cluster_is_restored_and_never_taken_for_its_namesake(self):
        home = self.filled
        deleted = home.run("cluster delete --cluster another --yes")
        home.run(f"up --cluster another --crypto-user {PIN}")
        self.assertGreater(int(home.create_key("new", "another"), 16), 1 << 32)
        home.damage("clusters/another")
        self.assertIn("--file FILE", self.cause("can't serve"))
        line = deleted["restore"].removeprefix("strongroom ")
        self.assertIn("add --replace", home.refusal(line))
        self.assertIn("the current cluster another", str(home.run(f"{line} --replace")["lost"]))
        self.assertEqual((home.labels("another"), home.causes()), ({"early"}, {}))
        output = home.shell("strongroom cluster delete --cluster another --yes --human")
        self.assertTrue(self.follow(" ".join(output.split()))["never-expires"])

    def test_ambiguous_source_changes_nothing_and_lists_the_choices(self):
        home = self.filled
        home.create_key("own", "another")
        line = f"backup restore --id {home.run('backup create')['id']} --name copy"
        choices = re.findall(r"--cluster \w+", home.refusal(line))
        self.assertEqual((choices, home.serves("copy")), (["--cluster default", "--cluster another"], False))
        self.assertEqual(home.run(f"{line} {choices[1]}")["source"], "another")
        self.assertEqual(home.labels("copy"), {"early", "own"})

    def test_locked_sole_officer_comes_back(self):
        home = self.filled
        line = "user create --cluster another --username bob --role crypto-user --password bobs-secret"
        for _ in range(11):
            refusal = home.refusal(line, STRONGROOM_ROLE="admin", STRONGROOM_PIN="admin:a-wrong-password")
        reset = "user reset-password --cluster another --username admin --role admin --password a-new-password"
        self.assertEqual(advised(home.refusal(reset)), advised(refusal))
        self.follow(refusal, 0, 1)
        home.run(line)

    def test_new_keys_are_in_the_advised_backup(self):
        home = self.filled
        home.run("cluster renew-certificate --new-key")
        renewed = home.run("cluster certificates")
        home.damage("clusters/default")
        self.follow(self.cause("can't serve"))
        self.assertEqual(home.run("cluster certificates"), renewed)

        home.shell(f"mv {home.path}/backups away && touch {home.path}/backups")
        output = home.shell("strongroom cluster rotate-masking-key --human 2>&1")
        home.shell(f"rm {home.path}/backups && mv away {home.path}/backups")
        self.assertTrue(self.follow(" ".join(output.split()), -1)["installation"])


class Services(Filled):
    def test_services_create_nothing_over_lost_clusters_or_records(self):
        home = self.filled
        before = home.describe_all()
        for store, trouble, create in (
            ("clusters/aws-kms", "can't serve the cluster", home.create_kms_key),
            ("clusters/aws-private-ca", "can't serve the cluster", home.create_authority),
            ("kms", "can't serve KMS", home.create_kms_key),
            ("private-ca", "can't serve Private CA", home.create_authority),
        ):
            home.damage(store, harm="all")
            self.assertRaises(ApiError, create)
            self.follow(self.cause(trouble))
            self.assert_whole(before)

        home.damage("kms", harm="all")
        self.follow(self.cause("can't serve KMS"), 1)
        self.follow(self.cause("no records of the keys"))
        self.assert_whole(before)

    def test_service_starts_anew_only_after_both_its_stores_are_given_up(self):
        home = self.filled
        home.damage("kms", "clusters/aws-kms", harm="all")
        for trouble in ("can't serve KMS", "can't serve the cluster"):
            self.assertRaises(ApiError, home.create_kms_key)
            self.follow(self.cause(trouble), 1)
        home.create_kms_key()
        self.assertEqual(home.causes(), {})

    def test_advice_is_not_repeated_by_background_work_that_had_failed(self):
        home = self.filled
        root = {"CertificateAuthorityArn": home.certificates[0]["CertificateAuthorityArn"]}
        home.api("acm-pca", "UpdateCertificateAuthority", **root, Status="DISABLED")
        home.api("acm-pca", "DeleteCertificateAuthority", **root, PermanentDeletionTimeInDays=7)
        home.down()
        home.shell(f"cp -a {home.path} intact")
        home.env |= later(10)

        for harm, command in (("marker", 0), ("all", 0), ("all", 1)):
            with self.subTest(harm=harm, command=command):
                home.reset_to("intact")
                home.damage("clusters/aws-private-ca", harm=harm)
                home.run("clock confirm")
                self.follow(self.cause("background work"), command)
                self.assertEqual(home.causes(), {})

    def test_key_without_its_newest_material_is_rotated_and_not_deleted(self):
        home = self.filled
        [key] = [key["KeyId"] for key in home.api("kms", "ListKeys")["Keys"]]
        home.api("kms", "RotateKeyOnDemand", KeyId=key)
        home.damage("clusters/aws-kms")
        self.follow(self.cause("can't serve"))
        cause = self.cause("is missing the newest key material")
        self.assertTrue("RotateKeyOnDemand" in cause and "delet" not in cause, cause)

        home.api("kms", "RotateKeyOnDemand", KeyId=key)
        home.api("kms", "GenerateDataKey", KeyId=key, KeySpec="AES_256")
        home.check_ciphertexts()
        self.assertEqual(home.causes(), {})

    def test_lost_imported_material_is_imported_again(self):
        home = self.filled
        key = {"KeyId": home.api("kms", "CreateKey", Origin="EXTERNAL")["KeyMetadata"]["KeyId"]}

        def import_material():
            wrapping = {"WrappingAlgorithm": "RSAES_OAEP_SHA_1", "WrappingKeySpec": "RSA_2048"}
            given = home.api("kms", "GetParametersForImport", **key, **wrapping)
            wrapped = home.shell(
                f"base64 -d <<<{given['PublicKey']} >public; printf %032d 7 | openssl pkeyutl -encrypt -pubin"
                " -keyform DER -inkey public -pkeyopt rsa_padding_mode:oaep | base64 -w0"
            )
            members = {"ImportToken": given["ImportToken"], "ExpirationModel": "KEY_MATERIAL_DOES_NOT_EXPIRE"}
            home.api("kms", "ImportKeyMaterial", **key, **members, EncryptedKeyMaterial=wrapped)

        import_material()
        home.ciphertexts.append(home.api("kms", "Encrypt", **key, Plaintext=encode("letter"))["CiphertextBlob"])
        home.damage("clusters/aws-kms")
        self.follow(self.cause("can't serve"))
        self.assertIn("DeleteImportedKeyMaterial", self.cause("is missing imported key material"))

        home.api("kms", "DeleteImportedKeyMaterial", **key)
        import_material()
        home.check_ciphertexts()
        self.assertEqual(home.causes(), {})

    def test_variable_in_the_refusal_allows_hsm1(self):
        home, members = self.filled, {"HsmType": "hsm1.medium", "SubnetIds": SUBNETS}
        with self.assertRaisesRegex(ApiError, "STRONGROOM_ALLOW_HSM1=1"):
            home.api("cloudhsm", "CreateCluster", **members)
        home.down()
        home.up(STRONGROOM_ALLOW_HSM1="1")
        self.assertEqual(home.api("cloudhsm", "CreateCluster", **members)["Cluster"]["HsmType"], "hsm1.medium")

    def test_cluster_goes_on_from_a_later_backup(self):
        home = self.filled
        home.create_kms_key()
        later = home.run("backup create")["id"]
        home.damage("clusters/aws-kms")
        self.assertIn(later, str(home.run(f"backup restore --id {self.backup} --name aws-kms")["lost"]))
        store = re.search(r"move (\S+) and its .witness file away", self.cause("is missing the key material"))[1]
        home.damage(store, harm="all")
        home.run(f"backup restore --id {later} --name aws-kms")
        home.check_ciphertexts()

    def test_api_cluster_and_its_records_agree_after_each_restore(self):
        home = self.filled
        name = create_active_cluster(home)
        self.backup = home.run("backup create")["id"]
        home.create_key("late", name)
        add_hsm(home, name, "a")
        for harm, trouble in (("data", "can't serve"), ("all", "no record of the HSMs")):
            home.damage("aws", harm=harm)
            if harm == "all":
                self.follow(self.cause("can't serve"), 1)
            self.follow(self.cause(trouble))
            self.assertEqual([hsm["State"] for hsm in described(home, name)["Hsms"]], ["ACTIVE"] * 3)
        hsms = described(home, name)["Hsms"]
        home.damage(f"clusters/{name}", harm="all")
        self.follow(self.cause("can't serve"))
        self.assertEqual((described(home, name)["Hsms"], home.labels(name)), (hsms, {"late"}))

        home.damage("aws", f"clusters/{name}")
        self.follow(self.follow(self.cause("can't serve the CloudHSM API"))["skipped"][0])
        self.assertEqual((len(described(home, name)["Hsms"]), home.labels(name)), (3, {"late"}))

        delete_hsms(home, name)
        home.damage("aws")
        self.assertIn("CreateHsm", self.follow(self.cause("can't serve"))["skipped"][0])
        add_hsm(home, name, "a")
        self.assertEqual((home.labels(name), home.causes()), ({"late"}, {}))

        delete_hsms(home, name)
        home.api("cloudhsm", "DeleteCluster", ClusterId=name)
        self.assertIn("has deleted it", home.refusal(f"backup restore --id {self.backup}"))
        [warning] = home.run(f"backup restore --id {self.backup} --name {name}")["warnings"]
        self.follow(warning)
        self.assertEqual(home.causes(), {})

    def test_key_store_gets_its_password_and_moves_to_a_clone(self):
        home = self.filled
        name = create_active_cluster(home)
        store = connect_key_store(home, name)
        home.run("backup create")
        for state in ("DISCONNECTED", "CONNECTED"):
            change_connection(home, store, state)
        home.damage("kms")
        self.assertIn("can't log in", str(self.follow(self.cause("can't serve KMS"))["warnings"]))
        self.assertNotEqual(home.execute(["strongroom", "status", "--check"]).returncode, 0)
        [line] = advised(self.cause("can't log in"))
        change_connection(home, store, "DISCONNECTED")
        home.as_user(f"{line} --password anothersecret", **OFFICER)
        home.api("kms", "UpdateCustomKeyStore", **store, KeyStorePassword="anothersecret")
        change_connection(home, store, "CONNECTED")
        home.check_ciphertexts()

        delete_hsms(home, name)
        self.assertIn("move the key store", self.cause("is missing the key material"))
        clone = clone_cluster(home, home.backups()[-1]["id"])
        for zone in "ab":
            add_hsm(home, clone, zone)
        change_connection(home, store, "DISCONNECTED")
        home.api("kms", "UpdateCustomKeyStore", **store, CloudHsmClusterId=clone)
        change_connection(home, store, "CONNECTED")
        home.check_ciphertexts()


class Files(Filled):
    def test_damaged_files_come_back(self):
        home = self.filled
        for name in ("secrets.json", "client.toml"):
            intact = (home.path / name).read_bytes()
            (home.path / name).write_text("[[{")
            self.follow(home.refusal("up"))
            self.assertEqual((home.path / name).read_bytes(), intact)
        flip(home.path / "authorities/customerCA.key")
        self.follow(self.cause("A CA of the data directory"))
        self.assertEqual(home.causes(), {})

    def test_deleted_files_are_missed(self):
        home = self.filled
        for name in ("secrets.json", "client.toml"):
            intact = (home.path / name).read_bytes()
            (home.path / name).unlink()
            self.assertEqual(home.run("backup create")["missing"], [name])
            self.follow(self.cause("missing"))
            self.assertEqual((home.path / name).read_bytes(), intact)

    def test_lost_ca_is_restored_or_given_up(self):
        home = self.filled
        anchor = home.path / "authorities/customerCA.crt"
        for line in (0, 1, "cluster renew-certificate --new-ca"):
            former = anchor.read_text()
            home.down()
            shutil.rmtree(anchor.parent)
            home.up()
            home.refusal("up --cluster new")
            home.run(line) if isinstance(line, str) else self.follow(self.cause("A CA of the data directory"), line)
            home.run("cluster renew-certificate --new-ca")
            self.assertEqual((anchor.read_text() == former, home.causes()), (line == 0, {}))

    def test_lost_inventory_hides_no_lost_cluster_and_revives_no_deleted_one(self):
        home = self.filled
        home.run("up --cluster gone")
        home.run("cluster delete --cluster gone --yes")
        for harm in (flip, os.unlink):
            home.down()
            harm(home.path / "inventory.json")
            home.damage("clusters/another", harm="all")
            self.assertEqual([one["name"] for one in home.run("status")["unserved"]], ["another"])
            self.assertEqual(home.labels(), {"early"})
            self.follow(self.cause("can't serve"))
            self.follow(self.cause("inventory"))
            self.assertEqual(home.causes(), {})

    def test_image_from_elsewhere_repairs_the_inventory(self):
        home = self.filled
        image = home.store_elsewhere()
        home.down()
        home.shell(f"cd {home.path} && rm -r inventory.json backups clusters/another*")
        home.up()
        home.restore(f"backup restore {image} --only files")
        self.assertEqual(list(home.causes()), ["The daemon can't serve the cluster"])

    def test_outdated_saved_password_is_named_and_restored(self):
        home = self.filled
        intact = (home.path / "secrets.json").read_text()
        (home.path / "secrets.json").write_text(intact.replace(PIN.partition(":")[2], "an-older-password", 1))
        self.assertIn("secrets.json", self.cause("saved password of crypto-user web in cluster another"))
        home.run(f"backup restore --id {self.backup} --only files")
        self.assertEqual(((home.path / "secrets.json").read_text(), home.causes()), (intact, {}))

    def test_lost_key_ring_comes_back_from_a_later_backup(self):
        home = self.filled
        before = home.describe_all()
        image = home.path / f"backups/{home.run('root-keys rotate')['backup']}.image"
        home.down()
        home.shell(f"rm {home.path}/keyring.*")
        home.up()
        home.run(f"backup verify --id {self.backup}")
        self.assert_whole(before)

        # At this start the later backup is elsewhere, as in a bucket.
        home.down()
        home.shell(f"rm {home.path}/keyring.* && mv {image} away")
        home.up()
        home.shell(f"mv away {image}")
        self.assertIn(
            "Restart the daemon", str(self.follow(self.cause("root keys that the daemon doesn't have"))["warnings"])
        )
        self.assertEqual(home.run(f"backup verify --id {self.backup}")["id"], self.backup)

    def test_rotation_is_finished_after_a_failed_backup(self):
        home = self.filled
        home.shell(f"mv {home.path}/backups away && touch {home.path}/backups")
        refusal = home.refusal("root-keys rotate")
        home.shell(f"rm {home.path}/backups && mv away {home.path}/backups")
        home.down()
        home.up()
        home.run(f"backup verify {home.store_elsewhere(backup=self.follow(refusal)['id'])}")

    def test_lost_maker_key_is_replaced(self):
        home = self.filled
        home.down()
        flip(home.path / "maker.key")
        home.up()
        self.follow(self.cause("maker.key is wrong"))
        home.run("backup create")
        self.assertNotIn("maker.key", str(list(home.causes())))

    def test_damaged_and_incomplete_backups_are_replaced(self):
        home = self.filled
        cut(home.path / f"backups/{self.backup}.image")
        self.follow(self.cause("is damaged"), 0, 1)
        self.follow(home.refusal(f"backup keep --id {self.backup}"))
        deleted = home.shell(f"strongroom backup delete --id {self.backup} --human")
        self.follow(" ".join(deleted.split()))
        home.run(f"backup delete --id {self.backup}")
        line = f"backup restore --id {home.run('backup create')['id']} --cluster default --name copy --dry-run"
        home.run(f"backup delete --id {line.split()[3]}")
        self.follow(str(home.run(line)["warnings"]))

        home.damage("clusters/another")
        made, exit_code = home.back_up_what_works()
        self.assertEqual((made["missing"], exit_code), (["cluster another"], 3))
        self.follow(self.cause("can't serve"))
        self.follow(self.cause("doesn't include cluster another"))
        self.assertEqual(home.causes(), {})

    def test_linked_root_keys_stay_outside(self):
        home = self.filled
        home.shell(f"mkdir volume && mv {home.path}/*.key volume && ln -s $PWD/volume/* {home.path}")
        home.damage("clusters/another")
        aside = self.follow(self.cause("can't serve"))["set_aside"]
        self.assertEqual((list(home.path.glob("replaced/*/*.key")), home.causes()), ([], {}))
        shutil.copy(self.folder / "volume/root.key", aside)
        self.assertIn(aside, self.cause("Root keys are still stored"))


if __name__ == "__main__":
    main()
