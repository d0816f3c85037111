"""The keys are in a cluster: its nodes stop, the daemon crashes, and a backup replaces the cluster."""

import contextlib
import json
import shutil

from botocore.exceptions import ClientError
from common import CLUSTER, REVOCATION, Authority, Case, main, root, subordinate, wait_until
from cryptography.x509.ocsp import OCSPResponseStatus
from plain_http import GOOD, REVOKED, crl, fetch, numbers, serials, status


class Outages(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.root = root(cls.pca)

    def setUp(self):
        self.issuer = subordinate(self.root, RevocationConfiguration=REVOCATION)

    def nodes(self, command, *nodes):
        for node in nodes:
            self.service.strongroom("fault", "node", command, node, "--cluster", CLUSTER)

    def check_that_it_issues(self, issuer):
        issuer.issue().certificate.verify_directly_issued_by(issuer.certificate)

    def test_the_cluster_generates_the_key_and_signs_and_nobody_else_can_log_in(self):
        with self.service.expect(generate_key_pair=1):
            root(self.pca)
        with self.service.expect(sign=1):
            self.issuer.issue()
        users = self.service.strongroom("user", "list", "--cluster", CLUSTER)["users"]
        self.assertEqual([user["username"] for user in users if user["role"] == "crypto-user"], ["causer"])
        self.assertIn("SR-LOGIN", self.service.strongroom("key", "list", "--cluster", CLUSTER, ok=False))

    def test_one_node_is_enough(self):
        for node in (0, 1):
            self.nodes("stop", node)
            try:
                self.check_that_it_issues(self.issuer)
            finally:
                self.nodes("start", node)

    def test_lost_answers_leave_no_key_without_an_authority(self):
        expected = self.service.objects()
        for node in (0, 1):
            self.service.strongroom("fault", "node", "drop", node, 60, "--cluster", CLUSTER)
        try:
            for _ in range(8):
                with contextlib.suppress(ClientError):
                    Authority(self.pca)
                    expected += 2
        finally:
            self.nodes("clear", 0, 1)
        wait_until(lambda: self.service.objects() == expected, lambda: f"{self.service.objects()}, not {expected}")

    def test_without_nodes_issuing_fails_in_a_way_that_sdks_repeat(self):
        issuer = self.issuer
        asked, unasked = issuer.issue(), issuer.issue()
        self.assertEqual((len(crl(asked.crl_url, issuer)), status(asked, issuer)), (0, GOOD))
        listed = self.pca.list_certificate_authorities()["CertificateAuthorities"]
        self.nodes("stop", 0, 1)
        try:
            self.assertEqual((len(crl(asked.crl_url, issuer)), status(asked, issuer)), (0, GOOD))
            self.assertEqual(status(unasked, issuer), OCSPResponseStatus.TRY_LATER)
            self.refused("InternalFailure", CLUSTER, Authority, self.pca)
            self.assertEqual(self.pca.list_certificate_authorities()["CertificateAuthorities"], listed)
            # A revocation needs no key, and the answers from before it must not be served.
            issuer.revoke(asked)
            self.assertEqual((fetch(asked.crl_url).status, status(asked, issuer)), (503, OCSPResponseStatus.TRY_LATER))
        except BaseException:
            self.nodes("start", 0, 1)
            raise

        answers = []

        def start_nodes_after_the_first(response, **_):
            answers.append((response[0].status_code, response[1].get("Error", {}).get("Code")))
            if len(answers) == 1:
                self.nodes("start", 0, 1)

        patient = self.service.client(retries={"mode": "standard"})
        patient.meta.events.register_first("needs-retry.acm-pca.IssueCertificate", start_nodes_after_the_first)
        repeated = issuer.through(patient).issue(IdempotencyToken="repeated")
        self.assertEqual(answers, [(500, "InternalFailure"), (200, None)])
        self.assertEqual((serials(crl(asked.crl_url, issuer)), status(asked, issuer)), (numbers(asked), REVOKED))
        report = self.service.client(service="s3").get_object(Bucket="reports", Key=issuer.report()["S3Key"])
        arns = [entry["certificateArn"] for entry in json.load(report["Body"])]
        self.assertCountEqual(arns, [asked.arn, unasked.arn, repeated.arn])

    def test_what_the_daemon_has_answered_outlives_a_crash(self):
        issuer, tags = self.issuer, [{"Key": "team", "Value": "web"}]
        issuer.call("tag_certificate_authority", Tags=tags)
        revoked, last = issuer.issue(), issuer.issue(IdempotencyToken="before the crash")
        report, described = issuer.report(), issuer.describe()
        issuer.revoke(revoked)
        self.service.daemon.kill()
        self.service.stop()
        self.service.start()
        self.assertEqual((issuer.describe(), issuer.call("list_tags")["Tags"]), (described, tags))
        self.assertEqual(issuer.issue(IdempotencyToken="before the crash").pem, last.pem)
        self.assertEqual(serials(crl(last.crl_url, issuer)), numbers(revoked))
        written = self.service.client(service="s3").get_object(Bucket="reports", Key=report["S3Key"])
        self.assertEqual([entry.get("revokedAt") for entry in json.load(written["Body"])], [None, None])
        self.check_that_it_issues(issuer)

    def test_a_backup_of_the_cluster_brings_the_keys_back(self):
        backup = self.service.strongroom("backup", "create", "--cluster", CLUSTER)["id"]
        leaf, younger = self.issuer.issue(), root(self.pca)
        self.issuer.revoke(leaf)
        self.service.stop()
        shutil.rmtree(self.service.home / "clusters" / CLUSTER)
        (self.service.home / "clusters" / f"{CLUSTER}.witness").unlink()
        self.service.start()
        self.refused("RequestFailedException", "backup", self.issuer.order)
        self.service.strongroom("backup", "restore", "--id", backup, "--name", CLUSTER, "--replace")
        self.check_that_it_issues(self.issuer)
        self.assertEqual(serials(crl(leaf.crl_url, self.issuer)), numbers(leaf))
        # New keys can get the handles of the lost ones.
        self.check_that_it_issues(root(self.pca))
        self.refused("RequestFailedException", "backup", younger.order)


if __name__ == "__main__":
    main()
