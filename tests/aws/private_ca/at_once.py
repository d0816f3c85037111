"""Calls that are repeated, or made at the same moment."""

import threading
from concurrent.futures import ThreadPoolExecutor

from botocore.exceptions import ClientError
from common import LIMIT, REVOCATION, Authority, Case, csr, main, root
from plain_http import GOOD, REVOKED, crl, numbers, serials, status

THREADS = 8


def together(call):
    """Calls a function in several threads at once. Returns the result of each, or the name of its exception."""
    start = threading.Barrier(THREADS)

    def make(number):
        start.wait(LIMIT)
        try:
            return call(number)
        except ClientError as error:
            return error.response["Error"]["Code"]

    with ThreadPoolExecutor(THREADS) as threads:
        return list(threads.map(make, range(THREADS)))


class AtOnce(Case):
    def test_a_first_authority_in_each_thread_finds_one_new_cluster(self):
        """By its name, this test runs first, when the daemon has no cluster."""
        made = together(lambda _: root(self.pca).describe()["Status"])
        self.assertEqual(made, ["ACTIVE"] * THREADS)

    def test_a_token_makes_one_authority_with_one_key_for_each_account_and_region(self):
        Authority(self.pca)
        pca, before = self.service.client("222222222222"), self.service.objects()
        other = Authority(self.pca, IdempotencyToken="once")
        each = self.service.objects() - before
        arns = together(lambda _: Authority(pca, IdempotencyToken="once").arn)
        [listed] = pca.list_certificate_authorities()["CertificateAuthorities"]
        self.assertEqual(arns, [listed["Arn"]] * THREADS)
        self.assertEqual(self.service.objects(), before + 2 * each)
        elsewhere = Authority(self.service.client(region="eu-west-1"), IdempotencyToken="once")
        self.assertEqual(len({other.arn, elsewhere.arn, listed["Arn"]}), 3)

    def test_a_token_makes_another_authority_for_another_configuration(self):
        changes = [{}, {"kind": "SUBORDINATE"}, {"name": "Other"}, {"key": "EC_secp384r1"}]
        changes += [{"UsageMode": "SHORT_LIVED_CERTIFICATE"}, {"RevocationConfiguration": REVOCATION}]
        changes += [{"KeyStorageSecurityStandard": "FIPS_140_2_LEVEL_2_OR_HIGHER"}]

        def create_all():
            return [Authority(self.pca, IdempotencyToken="1234", **change).arn for change in changes]

        arns = create_all()
        self.assertEqual(len(set(arns)), len(changes))
        self.pca.update_certificate_authority(CertificateAuthorityArn=arns[0], RevocationConfiguration=REVOCATION)
        self.assertEqual(create_all(), arns)

    def test_a_token_makes_one_certificate_for_each_authority(self):
        first, second = root(self.pca), root(self.pca)
        [arn] = set(together(lambda _: first.order(IdempotencyToken="once")["CertificateArn"]))
        again = first.order(days=2, IdempotencyToken="once", ReturnValues="CERTIFICATE")
        self.assertEqual(again["CertificateArn"], arn)
        self.assertEqual(again["Certificate"], first.call("get_certificate", CertificateArn=arn)["Certificate"])
        self.assertNotEqual(first.issue(IdempotencyToken="twice").arn, arn)
        self.assertTrue(second.issue(IdempotencyToken="once").arn.startswith(second.arn))

    def test_a_refused_call_does_not_use_up_its_token(self):
        issuer = root(self.pca)
        self.refused("MalformedCSRException", "Csr", issuer.order, b"nonsense", IdempotencyToken="once")
        issuer.issue(IdempotencyToken="once")

    def test_each_thread_sees_its_revocation_while_others_issue_and_ask(self):
        issuer, request = root(self.pca, RevocationConfiguration=REVOCATION), csr()

        def work(_):
            leaves = [issuer.issue(request) for _ in range(4)]
            for leaf in leaves:
                self.assertEqual(status(leaf, issuer), GOOD)
                issuer.revoke(leaf)
                self.assertIn(leaf.certificate.serial_number, serials(crl(leaf.crl_url, issuer)))
                self.assertEqual(status(leaf, issuer), REVOKED)
            return leaves

        leaves = [leaf for some in together(work) for leaf in some]
        self.assertEqual(serials(crl(leaves[0].crl_url, issuer)), numbers(*leaves))

    def test_one_of_several_revocations_of_a_certificate_wins(self):
        issuer = root(self.pca, RevocationConfiguration=REVOCATION)
        leaf = issuer.issue()
        outcomes = together(lambda _: issuer.revoke(leaf))
        self.assertCountEqual(outcomes, [None] + ["RequestAlreadyProcessedException"] * (THREADS - 1))
        with self.service.expect(sign=1):
            self.assertEqual(together(lambda _: serials(crl(leaf.crl_url, issuer))), [numbers(leaf)] * THREADS)

    def test_no_change_of_an_authority_undoes_another(self):
        made = root(self.pca)

        def change(number):
            if number == 0:
                made.set_status("DISABLED")
            made.call("tag_certificate_authority", Tags=[{"Key": str(number)}])

        self.assertEqual(together(change), [None] * THREADS)
        self.assertEqual((len(made.call("list_tags")["Tags"]), made.describe()["Status"]), (THREADS, "DISABLED"))


if __name__ == "__main__":
    main()
