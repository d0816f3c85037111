"""CRLs and OCSP answer at the URLs in the certificates, and show a revocation at once."""

import base64
from datetime import UTC, datetime, timedelta
from urllib.parse import quote

from common import OPENSSL, REVOCATION, Authority, Case, main, root, subordinate
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from outsider import AUTHORITY, Outsider
from plain_http import GOOD, REVOKED, UNAUTHORIZED, ask, crl, fetch, numbers, question, read_ocsp, serials, status

CRL = REVOCATION["CrlConfiguration"]
REASONS = {
    "UNSPECIFIED": None,
    "KEY_COMPROMISE": x509.ReasonFlags.key_compromise,
    "CERTIFICATE_AUTHORITY_COMPROMISE": x509.ReasonFlags.ca_compromise,
    "AFFILIATION_CHANGED": x509.ReasonFlags.affiliation_changed,
    "SUPERSEDED": x509.ReasonFlags.superseded,
    "CESSATION_OF_OPERATION": x509.ReasonFlags.cessation_of_operation,
    "PRIVILEGE_WITHDRAWN": x509.ReasonFlags.privilege_withdrawn,
    "A_A_COMPROMISE": x509.ReasonFlags.aa_compromise,
}


def extension(holder, kind):
    return holder.extensions.get_extension_for_class(kind)


class Revocation(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.root = root(cls.pca, RevocationConfiguration=REVOCATION)

    def issuer(self, ocsp=None, **more):
        """Returns a new authority with CRLs and OCSP. `more` are members of its `CrlConfiguration`."""
        configuration = {"CrlConfiguration": CRL | more, "OcspConfiguration": {"Enabled": True} | (ocsp or {})}
        return subordinate(self.root, RevocationConfiguration=configuration)

    def check_with_openssl(self, leaf, issuer, is_revoked):
        """Asks at the URLs in the certificate: with curl for the CRL, and with OpenSSL for OCSP."""
        file, run = self.service.file, self.service.run
        anchor, middle, own, listed = file(self.root.pem), file(issuer.pem), file(leaf.pem), file()
        run("curl", "--silent", "--show-error", "--fail", "--output", listed, leaf.crl_url)
        for source in [("-CRLfile", listed), ("-crl_download",)]:
            line = ["verify", "-crl_check", *source, "-CAfile", anchor, "-untrusted", middle, own]
            ended = run(OPENSSL, *line, ok=not is_revoked)
            self.assertEqual("certificate revoked" in ended.stderr, is_revoked, ended.said)
        ended = run(OPENSSL, "ocsp", "-CAfile", anchor, "-issuer", middle, "-cert", own, "-url", leaf.ocsp_url)
        self.assertIn("Response verify OK", ended.stderr)
        self.assertIn(f"{own}: {'revoked' if is_revoked else 'good'}", ended.stdout.decode())

    def test_openssl_refuses_a_revoked_certificate_at_once_and_after_a_restart(self):
        issuer = self.issuer()
        leaf, other = issuer.issue(), issuer.issue()
        self.assertEqual(leaf.crl_url, f"{self.service.endpoint}/crl/{issuer.id}.crl")
        self.assertEqual(leaf.ocsp_url, f"{self.service.endpoint}/ocsp/{issuer.id}")
        self.check_with_openssl(leaf, issuer, is_revoked=False)
        issuer.revoke(leaf)
        self.check_with_openssl(leaf, issuer, is_revoked=True)
        before = extension(crl(leaf.crl_url, issuer), x509.CRLNumber).value.crl_number
        self.service.stop()
        self.service.start()
        self.check_with_openssl(leaf, issuer, is_revoked=True)
        self.check_with_openssl(other, issuer, is_revoked=False)
        issuer.revoke(other)
        self.assertGreater(extension(crl(leaf.crl_url, issuer), x509.CRLNumber).value.crl_number, before)

    def test_each_revocation_is_in_a_crl_with_a_higher_number_and_has_its_reason_and_time(self):
        issuer, last = self.issuer(), 0
        for reason, flag in REASONS.items():
            leaf = issuer.issue()
            issuer.revoke(leaf, reason)
            found, answer = crl(leaf.crl_url, issuer), ask(leaf, issuer)
            entry = found.get_revoked_certificate_by_serial_number(leaf.certificate.serial_number)
            self.assertEqual([one.value.reason for one in entry.extensions], [flag] if flag else [])
            self.assertAlmostEqual(entry.revocation_date_utc, datetime.now(UTC), delta=timedelta(minutes=1))
            self.assertEqual((answer.revocation_reason, answer.revocation_time_utc), (flag, entry.revocation_date_utc))
            number = extension(found, x509.CRLNumber).value.crl_number
            self.assertGreater(number, last)
            last = number
        self.assertEqual(len(found), len(REASONS))

    def test_a_crl_names_the_key_of_its_authority_and_lasts_as_configured(self):
        for more, days in [({}, 7), ({"ExpirationInDays": 2}, 2)]:
            issuer = self.issuer(**more)
            found, now = crl(issuer.issue().crl_url, issuer), datetime.now(UTC)
            key = extension(issuer.certificate, x509.SubjectKeyIdentifier).value.digest
            self.assertEqual(extension(found, x509.AuthorityKeyIdentifier).value.key_identifier, key)
            self.assertLessEqual(found.last_update_utc, now)
            self.assertAlmostEqual(found.next_update_utc, now + timedelta(days=days), delta=timedelta(minutes=1))

    def test_a_serial_number_can_have_colons_and_capitals(self):
        issuer = self.issuer()
        first, second = issuer.issue(), issuer.issue()
        for serial in [bytes.fromhex(first.serial).hex(":"), f"00{second.serial.upper()}"]:
            issuer.call("revoke_certificate", CertificateSerial=serial, RevocationReason="SUPERSEDED")
        self.assertEqual(serials(crl(first.crl_url, issuer)), numbers(first, second))

    def test_a_revocation_is_final_and_only_for_the_authoritys_own_certificates(self):
        issuer = self.issuer()
        leaf = issuer.issue()
        self.refused("ResourceNotFoundException", "CertificateSerial", self.root.revoke, leaf)
        issuer.revoke(leaf)
        self.refused("RequestAlreadyProcessedException", "revoked", issuer.revoke, leaf, "SUPERSEDED")
        self.assertEqual(ask(leaf, issuer).revocation_reason, x509.ReasonFlags.key_compromise)
        self.assertEqual(issuer.call("get_certificate", CertificateArn=leaf.arn)["Certificate"], leaf.pem)
        own = self.root.issue(self.root.csr(), "RootCACertificate")
        self.assertIsNone(own.extension(x509.CRLDistributionPoints))
        # Terraform looks for these words.
        self.refused("InvalidRequestException", "Self-signed certificate can not be revoked", self.root.revoke, own)

    def test_a_revoked_authority_breaks_the_chains_below_it(self):
        issuer = self.issuer()
        leaf, file = issuer.issue(), self.service.file
        line = [OPENSSL, "verify", "-crl_check_all", "-crl_download", "-CAfile", file(self.root.pem)]
        line += ["-CRLfile", None, "-untrusted", file(leaf.chain), file(leaf.pem)]
        url, serial = f"{self.service.endpoint}/crl/{self.root.id}.crl", f"{issuer.certificate.serial_number:x}"
        self.service.run(*[word or file(fetch(url).body) for word in line])
        self.root.call("revoke_certificate", CertificateSerial=serial, RevocationReason="KEY_COMPROMISE")
        ended = self.service.run(*[word or file(fetch(url).body) for word in line], ok=False)
        self.assertIn("1 depth lookup: certificate revoked", ended.stderr)

    def test_ocsp_answers_get_and_post_in_the_hash_algorithm_of_the_request(self):
        issuer = self.issuer()
        leaf = issuer.issue()
        for expected in (GOOD, REVOKED):
            for digest in (hashes.SHA1, hashes.SHA256, hashes.SHA384, hashes.SHA512):
                text = base64.b64encode(question(leaf, issuer, digest)).decode()
                # Some clients don't escape the slashes and plus signs of Base64.
                urls = [f"{leaf.ocsp_url}/{path}" for path in (quote(text, safe=""), text)]
                for answer in [ask(leaf, issuer, digest=digest), *(read_ocsp(fetch(url), issuer) for url in urls)]:
                    self.assertEqual((answer.certificate_status, answer.hash_algorithm.name), (expected, digest.name))
                    self.assertEqual(answer.serial_number, leaf.certificate.serial_number)
                    self.assertTrue(answer.this_update_utc <= datetime.now(UTC) < answer.next_update_utc)
            if expected == GOOD:
                issuer.revoke(leaf)

    def test_custom_names_and_paths_are_in_the_certificates_and_the_daemon_answers_there(self):
        host = f"localhost:{self.service.port}"
        issuer = self.issuer({"OcspCustomCname": f"{host}/status"}, CustomCname=host, CustomPath="lists/of/ours")
        leaf = issuer.issue()
        self.assertEqual(leaf.crl_url, f"http://{host}/lists/of/ours/{issuer.id}.crl")
        self.assertEqual(leaf.ocsp_url, f"http://{host}/status")
        issuer.revoke(leaf)
        self.check_with_openssl(leaf, issuer, is_revoked=True)

    def test_the_daemon_answers_for_a_name_that_leads_to_it(self):
        issuer = self.issuer({"OcspCustomCname": "ocsp.example.test"}, CustomCname="crl.example.test", CustomPath="/")
        leaf, endpoint = issuer.issue(), self.service.endpoint
        self.assertEqual(leaf.crl_url, f"http://crl.example.test/{issuer.id}.crl")
        self.assertEqual(leaf.ocsp_url, "http://ocsp.example.test")
        crl(f"{endpoint}/{issuer.id}.crl", issuer, {"Host": "crl.example.test"})
        headers = {"Host": "ocsp.example.test", "Content-Type": "application/ocsp-request"}
        request = question(leaf, issuer)
        path = quote(base64.b64encode(request), safe="")
        for answer in [fetch(endpoint, request, headers), fetch(f"{endpoint}/{path}", None, {"Host": headers["Host"]})]:
            self.assertEqual(read_ocsp(answer, issuer).certificate_status, GOOD)

    def test_a_crl_exists_although_certificates_omit_its_url(self):
        issuer = self.issuer(CrlDistributionPointExtensionConfiguration={"OmitExtension": True})
        leaf = issuer.issue()
        self.assertIsNone(leaf.extension(x509.CRLDistributionPoints))
        issuer.revoke(leaf)
        self.assertEqual(serials(crl(f"{self.service.endpoint}/crl/{issuer.id}.crl", issuer)), numbers(leaf))

    def test_a_partition_names_its_url_and_earlier_certificates_keep_their_crl(self):
        issuer = self.issuer()
        early = issuer.issue()
        partitioned = REVOCATION | {"CrlConfiguration": CRL | {"CrlType": "PARTITIONED"}}
        issuer.call("update_certificate_authority", RevocationConfiguration=partitioned)
        leaf = issuer.issue()
        self.assertRegex(leaf.crl_url, f"^{self.service.endpoint}/crl/{issuer.id}/[0-9a-f-]{{36}}\\.crl$")
        point = extension(crl(leaf.crl_url, issuer), x509.IssuingDistributionPoint)
        self.assertEqual((point.critical, [name.value for name in point.value.full_name]), (True, [leaf.crl_url]))
        self.check_with_openssl(leaf, issuer, is_revoked=False)
        for one in (leaf, early):
            issuer.revoke(one)
            self.check_with_openssl(one, issuer, is_revoked=True)
        # The complete CRL doesn't name a scope, so a program can use it for any certificate of the authority.
        self.assertEqual(serials(crl(early.crl_url, issuer)), numbers(early, leaf))
        issuer.call("update_certificate_authority", RevocationConfiguration=REVOCATION)
        self.check_with_openssl(leaf, issuer, is_revoked=True)

    def test_a_renewed_authority_answers_for_its_earlier_certificates(self):
        issuer = self.issuer()
        revoked, valid = issuer.issue(), issuer.issue()
        issuer.revoke(revoked)
        renewed = self.root.issue(issuer.csr(), "SubordinateCACertificate_PathLen0", 2000)
        issuer.install(renewed.pem, renewed.chain)
        self.assertEqual(issuer.describe()["NotAfter"], renewed.certificate.not_valid_after_utc)
        later = issuer.issue(days=1500)
        self.assertEqual((later.crl_url, later.chain), (valid.crl_url, f"{renewed.pem}\n{self.root.pem}"))
        for leaf in (revoked, valid, later):
            self.check_with_openssl(leaf, issuer, is_revoked=leaf is revoked)

    def test_certificates_keep_a_crl_after_a_renewal_with_another_subject_or_key_identifier(self):
        outsider, file, leaves = Outsider(), self.service.file, []
        for kind in ("COMPLETE", "PARTITIONED"):
            configuration = {"CrlConfiguration": CRL | {"CrlType": kind}}
            issuer, urls = Authority(self.pca, "SUBORDINATE", RevocationConfiguration=configuration), []
            for subject, key_id in [("CN=A", b"1"), ("CN=B", b"1"), ("CN=B", b"2"), ("CN=B", b"2"), ("CN=A", b"1")]:
                extensions = (AUTHORITY, True), (x509.SubjectKeyIdentifier(key_id), False)
                name = x509.Name.from_rfc4514_string(subject)
                leaf = issuer.install(outsider.certify(issuer, *extensions, name=name), outsider.pem).issue()
                leaves.append((issuer, leaf))
                urls.append(leaf.crl_url)
            self.assertEqual([urls.index(url) for url in urls], [0, 1, 2, 2, 0])
            issuer.install(outsider.certify(issuer), outsider.pem)

        def verify(leaf, ok):
            line = ["verify", "-crl_check", "-crl_download", "-CAfile", file(leaf.chain), file(leaf.pem)]
            return self.service.run(OPENSSL, *line, ok=ok).stderr

        for issuer, leaf in leaves:
            verify(leaf, ok=True)
            issuer.revoke(leaf)
        self.service.stop()
        self.service.start()
        for _, leaf in leaves:
            self.assertIn("certificate revoked", verify(leaf, ok=False))

    def test_answers_follow_the_configuration_and_the_state(self):
        issuer = subordinate(self.root)
        leaf = issuer.issue()
        self.assertIsNone(leaf.extension(x509.CRLDistributionPoints))
        self.assertIsNone(leaf.extension(x509.AuthorityInformationAccess))
        issuer.revoke(leaf)

        def answers():
            endpoint = self.service.endpoint
            return fetch(f"{endpoint}/crl/{issuer.id}.crl").status, status(leaf, issuer, f"{endpoint}/ocsp/{issuer.id}")

        self.assertEqual(answers(), (404, UNAUTHORIZED))
        off = {"Enabled": False}
        for change, expected in [
            ({"RevocationConfiguration": REVOCATION}, (200, REVOKED)),
            ({"RevocationConfiguration": REVOCATION | {"CrlConfiguration": off}}, (404, REVOKED)),
            ({"RevocationConfiguration": REVOCATION | {"OcspConfiguration": off}}, (200, UNAUTHORIZED)),
            ({"RevocationConfiguration": REVOCATION, "Status": "DISABLED"}, (200, REVOKED)),
        ]:
            issuer.call("update_certificate_authority", **change)
            self.assertEqual(answers(), expected, change)
        issuer.call("delete_certificate_authority")
        self.assertEqual(answers(), (404, UNAUTHORIZED))
        issuer.call("restore_certificate_authority")
        self.assertEqual(answers(), (200, REVOKED))


if __name__ == "__main__":
    main()
