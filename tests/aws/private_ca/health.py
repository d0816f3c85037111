"""What `status`, the metrics and the trail say about Private CA and KMS."""

import json
import shutil
import time
import unittest
from pathlib import Path

from botocore.exceptions import ClientError
from common import BIN, CLUSTER, OWNER, REVOCATION, Service, main, root, wait_until
from cryptography import x509
from plain_http import crl


class Health(unittest.TestCase):
    def setUp(self):
        self.service = Service()
        self.addCleanup(self.service.close)
        self.pca, self.kms = self.service.client(), self.service.client(service="kms")
        self.wait_for_commands()

    def wait_for_commands(self):
        wait_until(lambda: self.status("--json", ok=None).count('"pid"'), lambda: "the daemon takes no commands")

    def status(self, *options, ok=True):
        return self.service.run(
            BIN / "strongroom", "status", "--home", self.service.home, *options, ok=ok
        ).stdout.decode()

    def trouble(self, part):
        """Returns the daemon's only trouble with a part in its text."""
        troubles = self.service.strongroom("status")["troubles"]
        found = [trouble for trouble in troubles if part in trouble["text"] and trouble["cluster"] is None]
        self.assertEqual(len(found), 1, troubles)
        return found[0]

    def restart(self, days=0):
        """Starts the daemon again, with the system's clock so many days ahead."""
        self.service.stop()
        plain = self.service.plain
        if days:
            library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
            self.service.plain = plain | {
                "LD_PRELOAD": str(library),
                "FAKETIME": f"+{days}d",
                "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            }
        self.service.start()
        self.service.plain = plain
        self.wait_for_commands()

    def new_key(self, **more):
        return self.kms.create_key(**more)["KeyMetadata"]["Arn"]

    def miss_alias(self, times):
        for _ in range(times):
            self.assertRaises(ClientError, self.kms.encrypt, KeyId="alias/missing", Plaintext=b"x")

    def test_many_refused_calls_are_a_trouble_without_any_cluster(self):
        self.miss_alias(50)
        self.assertIn("alias/missing", self.trouble("50 calls of kms:Encrypt failed with NotFoundException")["cause"])
        self.assertRegex(self.status("--human", "--check"), "^Problems in the daemon")
        metrics = self.service.metrics()
        self.assertIn(
            'strongroom_aws_calls_total{service="kms",operation="Encrypt",error="NotFoundException"} 50', metrics
        )
        self.assertIn('strongroom_troubles{severity="warning"} 1', metrics)
        self.assertRegex(metrics, r"\nstrongroom_disk_free_bytes\S* [1-9]")

    def test_check_passes_with_injected_faults_and_fails_with_an_expired_authority(self):
        root(self.pca)
        self.kms.rotate_key_on_demand(KeyId=self.new_key())
        self.new_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")
        self.new_key(Origin="EXTERNAL")
        self.miss_alias(5)
        self.assertRegex(self.status("--human"), "^No problems")
        ending = root(self.pca, days=5)
        self.assertEqual(self.trouble(f"{ending.arn} expires within")["severity"], "warning")
        for node in "01":
            self.service.strongroom("fault", "node", "stop", node, "--cluster", CLUSTER)
        self.assertRaises(ClientError, ending.order)
        self.assertEqual(self.trouble("acm-pca:IssueCertificate failed with InternalFailure")["severity"], "bad")
        self.status("--check")
        self.restart(days=6)
        self.assertIn(f"{ending.arn} has expired", self.status("--check", ok=False))

    def test_trail_says_who_revoked_what_and_its_removal_is_a_trouble(self):
        issuer, trail = root(self.pca), self.service.home / "cloudtrail.jsonl"
        earlier = len(trail.read_text().splitlines())
        trail.unlink()
        leaf = issuer.issue()
        issuer.revoke(leaf)
        issued, _, revoked = map(json.loads, trail.read_text().splitlines())
        self.assertEqual(issued["responseElements"], {"certificateArn": leaf.arn})
        self.assertEqual((revoked["eventSource"], revoked["eventName"]), ("acm-pca.amazonaws.com", "RevokeCertificate"))
        self.assertEqual(
            (revoked["userIdentity"]["accountId"], revoked["requestParameters"]["certificateSerial"]),
            (OWNER, leaf.serial),
        )
        self.assertIn("was removed", self.trouble(f"has lost {earlier} records")["cause"])

    def test_records_and_clusters_that_differ_are_a_trouble_and_lose_nothing(self):
        home, older, newer = self.service.home, self.service.root / "older", self.service.root / "newer"
        kept, rotated, issuer = self.new_key(), self.new_key(), root(self.pca)
        self.service.stop()
        shutil.copytree(home / "clusters", older)
        self.restart()
        self.kms.rotate_key_on_demand(KeyId=rotated)
        younger = root(self.pca)
        self.service.stop()
        (home / "clusters").rename(newer)
        older.rename(home / "clusters")
        self.restart()
        for cluster in "aws-kms", CLUSTER:
            self.service.strongroom("store", "accept", "--cluster", cluster)
        for words, whole, lacking in [
            ("aws-kms is missing the newest", kept, rotated),
            (f"{CLUSTER} is missing the", issuer.arn, younger.arn),
        ]:
            cause = self.trouble(f"{words} key material of 1 key")["cause"]
            self.assertTrue(lacking in cause and whole not in cause, cause)
        self.status("--check", ok=False)
        self.service.stop()
        shutil.rmtree(home / "private-ca")
        (home / "private-ca.witness").unlink()
        self.restart()
        self.assertIn(f"no records of the keys in the cluster {CLUSTER}", self.trouble("serve Private CA")["cause"])
        self.service.strongroom("store", "accept", "--api", "private-ca")
        self.trouble(f"no records of the keys in the cluster {CLUSTER}")
        self.assertEqual(self.service.objects(), 2)

    def test_dates_from_a_clock_that_was_ahead_do_not_last(self):
        key, issuer = self.new_key(MultiRegion=True), root(self.pca, RevocationConfiguration=REVOCATION)
        leaf = issuer.issue(days=3000)
        self.restart(days=1826)
        self.kms.enable_key_rotation(KeyId=key)
        replica = self.kms.replicate_key(KeyId=key, ReplicaRegion="eu-west-1")["ReplicaKeyMetadata"]["Arn"]
        issuer.revoke(leaf)
        self.restart()
        described = self.service.client(service="kms", region="eu-west-1").describe_key(KeyId=replica)
        self.assertEqual(described["KeyMetadata"]["KeyState"], "Enabled")
        self.assertLessEqual(crl(leaf.crl_url, issuer)[0].revocation_date_utc.timestamp(), time.time())

        def days_to_rotation():
            return round(
                (self.kms.get_key_rotation_status(KeyId=key)["NextRotationDate"].timestamp() - time.time()) / 86400
            )

        wait_until(lambda: days_to_rotation() == 365, days_to_rotation)

    def test_start_with_a_clock_years_ahead_makes_nothing_final(self):
        doomed, rotating = self.new_key(), self.new_key()
        self.kms.schedule_key_deletion(KeyId=doomed)
        self.kms.enable_key_rotation(KeyId=rotating)
        deleted, issuer = root(self.pca), root(self.pca, RevocationConfiguration=REVOCATION)
        deleted.set_status("DISABLED")
        deleted.call("delete_certificate_authority")
        url, numbers = issuer.issue().crl_url, []
        # The workers begin with a round, and the daemon's end waits for that.
        for days in [1826, 0]:
            self.restart(days)
            numbers.append(crl(url, issuer).extensions.get_extension_for_class(x509.CRLNumber).value.crl_number)
        # They are milliseconds, and the confirmed time is exact to a second.
        self.assertLess(numbers[0], numbers[1] + 1000)
        self.kms.cancel_key_deletion(KeyId=doomed)
        self.assertEqual(self.kms.list_key_rotations(KeyId=rotating)["Rotations"], [])
        deleted.call("restore_certificate_authority")


if __name__ == "__main__":
    main()
