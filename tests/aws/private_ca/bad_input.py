"""Damaged and contradictory input gets AWS's exception, with a message that names the member."""

import base64
import time

from common import OPENSSL, REVOCATION, Authority, Case, csr, main, new_key, root, subordinate, template_arn
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from outsider import AUTHORITY, Outsider

SUBORDINATE = "SubordinateCACertificate_PathLen0"


def der(pem):
    return base64.b64decode(b"".join(pem.splitlines()[1:-1]))


def pem(content):
    return b"-----BEGIN CERTIFICATE REQUEST-----\n%s-----END CERTIFICATE REQUEST-----\n" % base64.encodebytes(content)


def element(tag, content):
    size = len(content).to_bytes(1 + (len(content) > 255), "big")
    return bytes([tag]) + (bytes([0x80 + len(size)]) if len(content) > 127 else b"") + size + content


def raw_extension(oid, value):
    return x509.UnrecognizedExtension(x509.ObjectIdentifier(oid), value)


def csr_with_two_lists_of_names():
    """`cryptography` refuses to write that, so an IssuerAlternativeName gets another OID, and the key signs again."""
    key, names = new_key(), [x509.DNSName("a.test")]
    request = csr(key=key, extensions=[x509.SubjectAlternativeName(names), x509.IssuerAlternativeName(names * 2)])
    signed = x509.load_pem_x509_csr(request).tbs_certrequest_bytes.replace(b"\6\3\x55\x1d\x12", b"\6\3\x55\x1d\x11")
    signature = element(3, b"\0" + key.sign(signed, ec.ECDSA(hashes.SHA256())))
    return pem(element(0x30, signed + bytes.fromhex("300a06082a8648ce3d040302") + signature))


class BadInput(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.root = root(cls.pca)
        cls.middle = subordinate(cls.root, "Middle", 2000, path_length=1)
        cls.issuer = subordinate(cls.middle, days=100)

    def refuse_orders(self, exception, member, orders, issuer=None):
        with self.service.expect(sign=0):
            for order in orders:
                with self.subTest(str(order)[:200]):
                    self.refused(exception, member, (issuer or self.issuer).order, **order)

    def test_a_damaged_request_is_refused(self):
        good = csr()
        requests = [b"nonsense", good[:-40], pem(der(good)[:-10]), pem(der(good) + b"\0"), self.root.pem, good + csr()]
        requests += [pem(der(good).replace(b"localhost", b"localhast")), csr_with_two_lists_of_names()]
        requests += [csr(None, extensions=[]), csr(extensions=[raw_extension("2.5.29.17", b"junk")])]
        self.refuse_orders("MalformedCSRException", "Csr", [{"Csr": request} for request in requests])

    def test_a_request_can_have_text_around_it_or_only_a_critical_alternative_name(self):
        self.issuer.issue(b"Certificate Request:\n  Data: ...\n" + csr().replace(b"\n", b"\r\n") + b"\nRegards\n")
        names = [x509.SubjectAlternativeName([x509.DNSName("a.test")])]
        self.refuse_orders("MalformedCSRException", "critical", [{"Csr": csr(None, extensions=names)}])
        issued = self.issuer.issue(csr(None, extensions=names, critical=True))
        self.assertTrue(issued.certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).critical)

    def test_a_validity_in_the_past_or_beyond_the_authority_is_refused(self):
        now, last = int(time.time()), int(self.issuer.certificate.not_valid_after_utc.timestamp())
        ends = [("ABSOLUTE", now - 10), ("END_DATE", 991231235959), ("END_DATE", 20200101000000)]
        ends += [("ABSOLUTE", last + 1), ("DAYS", 101), ("MONTHS", 4), ("YEARS", 1), ("END_DATE", 99991231235959)]
        ends += [(kind, 2**63 - 1) for kind in ("ABSOLUTE", "DAYS", "MONTHS", "YEARS", "END_DATE")]
        ends += [("END_DATE", 20990230000000), ("END_DATE", 1)]
        orders = [{"Validity": {"Type": kind, "Value": value}} for kind, value in ends]
        self.refuse_orders("ValidationException", "Validity", orders)
        beginnings = [("ABSOLUTE", now + 2 * 86400), ("DAYS", 1)]
        orders = [{"ValidityNotBefore": {"Type": kind, "Value": value}} for kind, value in beginnings]
        self.refuse_orders("ValidationException", "ValidityNotBefore", orders)
        self.issuer.issue(Validity={"Type": "ABSOLUTE", "Value": last})

    def test_a_short_lived_certificate_lasts_at_most_seven_days(self):
        issuer = root(self.pca, UsageMode="SHORT_LIVED_CERTIFICATE")
        issuer.issue(days=7)
        self.refuse_orders("ValidationException", "Validity", [{"days": 8}], issuer)

    def test_an_order_must_fit_the_authority(self):
        algorithms = [{"SigningAlgorithm": name} for name in ("SHA256WITHRSA", "ML_DSA_44", "SM3WITHSM2")]
        self.refuse_orders("InvalidArgsException", "SigningAlgorithm", algorithms)
        unknown = [template_arn("Nonsense"), template_arn("EndEntityCertificate")[:-1] + "2", self.root.arn]
        self.refuse_orders("InvalidArgsException", "TemplateArn", [{"TemplateArn": arn} for arn in unknown])
        own = {"request": self.issuer.csr(), "template": "RootCACertificate"}
        self.refuse_orders("InvalidArgsException", "TemplateArn", [own])
        self.refuse_orders("InvalidArgsException", "Csr", [own], self.root)

    def test_a_path_length_must_be_below_that_of_the_issuer(self):
        self.refuse_orders("ValidationException", "path length", [{"template": SUBORDINATE}])
        self.refuse_orders("ValidationException", "path length", [{"template": SUBORDINATE[:-1] + "1"}], self.middle)

    def test_wrong_passthrough_is_refused(self):
        custom = {"ObjectIdentifier": "1.3.6.1.4.1.32473.1", "Value": "BQA="}
        attributes = [{"ObjectIdentifier": "2.5.4.3", "Value": "b"}]
        for member, passthrough in [
            ("CustomAttributes", {"Subject": {"CommonName": "a", "CustomAttributes": attributes}}),
            ("IpAddress", {"Extensions": {"SubjectAlternativeNames": [{"IpAddress": "1.2.3"}]}}),
            ("SubjectAlternativeNames", {"Extensions": {"SubjectAlternativeNames": [{}]}}),
            ("ExtendedKeyUsage", {"Extensions": {"ExtendedKeyUsage": [{}]}}),
            ("CustomExtensions", {"Extensions": {"CustomExtensions": [custom, custom]}}),
        ]:
            order = {"template": "BlankEndEntityCertificate_APIPassthrough", "ApiPassthrough": passthrough}
            self.refuse_orders("InvalidArgsException", member, [order])

    def test_name_constraints_hold_for_all_authorities_below(self):
        permitted = x509.NameConstraints([x509.DNSName("example.test")], [x509.DNSName("secret.example.test")])
        value = base64.b64encode(permitted.public_bytes()).decode()
        custom = {"CustomExtensions": [{"ObjectIdentifier": "2.5.29.30", "Value": value, "Critical": True}]}
        limited = Authority(self.pca, "SUBORDINATE", "Limited")
        template = "SubordinateCACertificate_PathLen1_APIPassthrough"
        issued = self.root.issue(limited.csr(), template, 2000, ApiPassthrough={"Extensions": custom})
        limited.install(issued.pem, issued.chain)
        for issuer in (limited, subordinate(limited)):
            issuer.issue(csr("www.example.test"))
            for name in ("www.other.test", "anexample.test", "a.secret.example.test"):
                self.refuse_orders("ValidationException", name, [{"request": csr(name)}], issuer)

    def test_a_wrong_import_is_refused_and_changes_nothing(self):
        made, top, middle = Authority(self.pca, "SUBORDINATE", "New"), self.root.pem, self.middle.pem
        own = self.middle.issue(made.csr(), SUBORDINATE)
        good, chain = own.pem, own.chain
        malformed, mismatch = "MalformedCertificateException", "CertificateMismatchException"
        for exception, member, certificate, above in [
            (mismatch, "Certificate", self.issuer.pem, chain),
            (malformed, "Certificate", "nonsense", chain),
            (malformed, "Certificate", good[:200] + good[265:], chain),
            (malformed, "Certificate", made.csr(), chain),
            (malformed, "Certificate", f"{good}\n{chain}", chain),
            (malformed, "CertificateChain", good, "nonsense"),
            (mismatch, "CertificateChain", good, f"{top}\n{middle}"),
            (mismatch, "CertificateChain", good, top),
            (mismatch, "CertificateChain", good, middle),
            (mismatch, "CertificateChain", good, f"{middle}\n{root(self.pca).pem}"),
            ("InvalidRequestException", "CertificateChain", good, None),
            ("ValidationException", "Certificate", self.middle.issue(made.csr()).pem, chain),
        ]:
            with self.subTest(member, certificate=certificate[:30], chain=above and len(above)):
                self.refused(exception, member, made.install, certificate, above)
        self.assertEqual(made.describe()["Status"], "PENDING_CERTIFICATE")
        self.refused(mismatch, "Certificate", self.issuer.install, good, chain)
        self.issuer.issue().certificate.verify_directly_issued_by(self.issuer.certificate)

    def test_a_certificate_of_an_outside_root_must_suit_an_authority(self):
        made, outsider = Authority(self.pca, "SUBORDINATE", "New"), Outsider()
        unknown = raw_extension("1.3.6.1.4.1.32473.1", b"\5\0")
        for exception, part, certificate in [
            ("ValidationException", "BasicConstraints", outsider.certify(made, (AUTHORITY, False))),
            ("ValidationException", "expired", outsider.certify(made, days=(-9, -1))),
            ("MalformedCertificateException", "32473.1", outsider.certify(made, (AUTHORITY, True), (unknown, True))),
        ]:
            self.refused(exception, part, made.install, certificate, outsider.pem)
        last = Outsider((x509.BasicConstraints(ca=True, path_length=0), True))
        self.refused("ValidationException", "path length", made.install, last.certify(made), last.pem)

    def test_an_import_keeps_its_text_and_the_name_that_an_outside_root_has_chosen(self):
        made, outsider = Authority(self.pca, "SUBORDINATE", "New"), Outsider()
        name = x509.Name.from_rfc4514_string("CN=Renamed,O=Outside")
        certificate = outsider.certify(made, name=name)
        texts = [certificate.replace("\n", "\r\n"), f"\n{outsider.pem}\n"]
        found = made.install(*texts).call("get_certificate_authority_certificate")
        self.assertEqual([found["Certificate"], found["CertificateChain"]], texts)
        made.install(certificate.encode("utf-16"), outsider.pem.encode("utf-8-sig"))
        leaf = made.issue()
        self.assertEqual((leaf.certificate.issuer, leaf.chain), (name, certificate + outsider.pem.strip()))

    def test_openssl_reads_the_returned_chain_after_an_import_of_irregular_pem(self):
        made, file = Authority(self.pca, "SUBORDINATE", "New"), self.service.file
        own = self.middle.issue(made.csr(), SUBORDINATE)
        for chain in (self.middle.pem + self.root.pem, f"{self.middle.pem}\nThe root:\n{self.root.pem}\nRegards"):
            found = made.install(f"subject=CN = New\n{own.pem}", chain).call("get_certificate_authority_certificate")
            self.assertEqual((found["Certificate"], found["CertificateChain"]), (own.pem, own.chain))
            self.service.run(OPENSSL, "verify", "-CAfile", file(found["CertificateChain"]), file(found["Certificate"]))

    def test_a_contradictory_configuration_is_refused_before_a_key_is_generated(self):
        crl = REVOCATION["CrlConfiguration"]
        omitted = {"CrlDistributionPointExtensionConfiguration": {"OmitExtension": True}}
        with self.service.expect(generate_key_pair=0):
            self.refused("InvalidArgsException", "SigningAlgorithm", Authority, self.pca, signing="SHA256WITHRSA")
            for member, part, value in [
                ("S3BucketName", "CrlConfiguration", {"Enabled": True}),
                ("CrlConfiguration", "CrlConfiguration", crl | {"Enabled": False}),
                ("CustomCname", "CrlConfiguration", crl | omitted | {"CustomCname": "a.test"}),
                ("CustomCname", "CrlConfiguration", crl | {"CustomCname": "http://a.test"}),
                ("OcspCustomCname", "OcspConfiguration", {"Enabled": False, "OcspCustomCname": "a.test"}),
            ]:
                with self.subTest(value):
                    wrong = {"RevocationConfiguration": {part: value}}
                    self.refused("ValidationException", member, Authority, self.pca, **wrong)
                    self.refused("ValidationException", member, self.root.call, "update_certificate_authority", **wrong)

    def test_an_arn_must_name_a_resource_of_this_authority_and_region(self):
        leaf, arn, describe = self.issuer.issue(), self.issuer.arn, self.pca.describe_certificate_authority
        for wrong in (leaf.arn, template_arn(SUBORDINATE), arn.rpartition("/")[0]):
            self.refused("InvalidArnException", "CertificateAuthorityArn", describe, CertificateAuthorityArn=wrong)
        for part, unknown in [("0" * 12, arn[:-12] + "0" * 12), ("eu-west-1", arn.replace("us-east-1", "eu-west-1"))]:
            self.refused("ResourceNotFoundException", part, describe, CertificateAuthorityArn=unknown)
        elsewhere = self.issuer.through(self.service.client(region="eu-west-1"))
        self.refused("ResourceNotFoundException", "us-east-1", elsewhere.describe)
        for exception, authority, certificate in [
            ("InvalidArnException", self.issuer, arn),
            ("InvalidArnException", self.root, leaf.arn),
            ("ResourceNotFoundException", self.issuer, f"{arn}/certificate/{'1' * 32}"),
            ("ResourceNotFoundException", self.root, f"{self.root.arn}/certificate/{leaf.serial}"),
        ]:
            self.refused(exception, "certificate", authority.call, "get_certificate", CertificateArn=certificate)
        wrong = {"CertificateSerial": "not a number", "RevocationReason": "SUPERSEDED"}
        self.refused("InvalidRequestException", "CertificateSerial", self.issuer.call, "revoke_certificate", **wrong)


if __name__ == "__main__":
    main()
