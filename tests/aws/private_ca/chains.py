"""Authorities with each kind of key issue certificates that OpenSSL and `cryptography` accept."""

import base64
import ipaddress
import subprocess
from datetime import UTC, datetime, timedelta

from common import OPENSSL, OWNER, REVOCATION, Authority, Case, csr, end, main, root, subordinate, wait_until
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID as Usage
from plain_http import fetch

P256 = "ec -pkeyopt ec_paramgen_curve:P-256"
# The keys of the root and the subordinate authority, their signatures, and OpenSSL's words for the key of the leaf.
# Large RSA keys take seconds to generate, so they share a chain.
CHAINS = [
    ("RSA_2048", "RSA_2048", "SHA256WITHRSA", "rsa:2048"),
    ("RSA_4096", "RSA_3072", "SHA384WITHRSA_PSS", P256),
    ("EC_prime256v1", "EC_prime256v1", "SHA256WITHECDSA", P256),
    ("EC_secp384r1", "EC_secp384r1", "SHA384WITHECDSA", "ec -pkeyopt ec_paramgen_curve:P-384"),
    ("EC_secp521r1", "EC_secp521r1", "SHA512WITHECDSA", "ed25519"),
    ("ML_DSA_44", "ML_DSA_44", "ML_DSA_44", "ML-DSA-44"),
    ("ML_DSA_65", "ML_DSA_65", "ML_DSA_65", "ML-DSA-65"),
    ("ML_DSA_87", "ML_DSA_87", "ML_DSA_87", "ML-DSA-87"),
]
# How OpenSSL describes a public key.
DESCRIPTIONS = {f"RSA_{bits}": f"({bits} bit)" for bits in (2048, 3072, 4096)}
DESCRIPTIONS |= {f"EC_{curve}": f"OID: {curve}" for curve in ("prime256v1", "secp384r1", "secp521r1")}
DESCRIPTIONS |= {f"ML_DSA_{size}": f"ML-DSA-{size} Public-Key" for size in (44, 65, 87)}

PASSTHROUGHS = ["_CSRPassthrough", "_APIPassthrough", "_APICSRPassthrough"]
LEAVES = ["EndEntity", "EndEntityClientAuth", "EndEntityServerAuth", "CodeSigning", "OCSPSigning"]
SUBORDINATES = [f"SubordinateCACertificate_PathLen{length}" for length in range(4)]
FAMILIES = [f"{leaf}Certificate" for leaf in LEAVES] + SUBORDINATES
BLANKS = ["EndEntityCertificate", "EndEntityCertificate_CriticalBasicConstraints", *SUBORDINATES]
TEMPLATES = [family + variant for family in FAMILIES for variant in ["", *PASSTHROUGHS]]
TEMPLATES += [f"Blank{family}{variant}" for family in BLANKS for variant in PASSTHROUGHS]
TEMPLATES += ["RootCACertificate", "RootCACertificate_APIPassthrough", "BlankRootCACertificate_APIPassthrough"]
TEMPLATES += [f"BlankRootCACertificate_PathLen{length}_APIPassthrough" for length in range(4)]


class Chains(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.root = root(cls.pca)
        cls.issuer = subordinate(cls.root)

    def openssl(self, *arguments, **more):
        ended = self.service.run(OPENSSL, *arguments, **more)
        return ended.stdout.decode() + ended.stderr

    def test_openssl_verifies_a_chain_of_each_kind_of_key_and_uses_it_for_mutual_tls(self):
        file = self.service.file
        for root_key, key, signing, leaf_key in CHAINS:
            with self.subTest(root_key):
                top = root(self.pca, key=root_key, signing=signing, RevocationConfiguration=REVOCATION)
                issuer = subordinate(top, key=key, signing=signing, RevocationConfiguration=REVOCATION)
                for authority, kind in [(top, root_key), (issuer, key)]:
                    shown = self.openssl("req", "-verify", "-text", "-noout", stdin=authority.csr().encode())
                    self.assertIn("verify OK", shown)
                    self.assertIn(DESCRIPTIONS[kind], shown)
                secret, request = file(), file()
                options = ["-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost", "-noenc"]
                self.openssl("req", "-newkey", *leaf_key.split(), *options, "-keyout", secret, "-out", request)
                leaf = issuer.issue(request.read_bytes())

                anchor, middle, own = file(top.pem), file(issuer.pem), file(leaf.pem)
                urls = [leaf.crl_url, f"{self.service.endpoint}/crl/{top.id}.crl"]
                crls = [word for url in urls for word in ("-CRLfile", file(fetch(url).body))]
                strictly = ["-x509_strict", "-check_ss_sig", "-crl_check_all", *crls]
                self.openssl("verify", *strictly, "-CAfile", anchor, "-untrusted", middle, own)
                said = self.openssl("ocsp", "-CAfile", anchor, "-issuer", middle, "-cert", own, "-url", leaf.ocsp_url)
                self.assertIn("Response verify OK", said)
                self.assertIn(f"{own}: good", said)
                self.handshake(["-cert", own, "-key", secret, "-cert_chain", file(leaf.chain), "-CAfile", anchor])

    def handshake(self, options):
        options = [*options, "-verify_return_error", "-unix", self.service.file()]
        log = self.service.file()
        with log.open("w") as output:
            line = [OPENSSL, "s_server", "-www", "-Verify", "2", *options]
            server = subprocess.Popen(line, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        try:
            wait_until(lambda: "ACCEPT" in log.read_text(), log.read_text)
            request = b"GET / HTTP/1.0\r\n\r\n"
            page = self.openssl("s_client", "-quiet", "-verify_hostname", "localhost", *options, stdin=request)
        finally:
            end(server)
        self.assertIn("Subject: CN=localhost", page.partition("Client certificate")[2])

    def test_a_certificate_has_the_signature_that_its_order_names(self):
        rsa = root(self.pca, key="RSA_2048", signing="SHA256WITHRSA")
        for authority, family in [(rsa, "RSA"), (rsa, "RSA_PSS"), (self.issuer, "ECDSA")]:
            for bits in (256, 384, 512):
                with self.subTest(family=family, bits=bits):
                    certificate = authority.issue(SigningAlgorithm=f"SHA{bits}WITH{family}").certificate
                    certificate.verify_directly_issued_by(authority.certificate)
                    self.assertEqual(certificate.signature_hash_algorithm.name, f"sha{bits}")
                    is_pss = certificate.signature_algorithm_oid == x509.SignatureAlgorithmOID.RSASSA_PSS
                    self.assertEqual(is_pss, family == "RSA_PSS")

    def test_each_template_issues(self):
        """The tests of `crates/aws-pki` look at each extension."""
        self.assertEqual(len(set(TEMPLATES)), 61)
        request, own, passthrough = csr(), self.root.csr(), {"Subject": {"CommonName": "from the API"}}
        for template in TEMPLATES:
            with self.subTest(template):
                is_root = "Root" in template
                issued = self.root.issue(own if is_root else request, template, ApiPassthrough=passthrough)
                constraints = issued.extension(x509.BasicConstraints)
                length = template.partition("PathLen")[2][:1]
                self.assertEqual(constraints.ca, "CACertificate" in template)
                self.assertEqual(constraints.path_length, int(length) if length else None)
                self.assertEqual(issued.certificate.subject.rfc4514_string() == "CN=from the API", "_API" in template)

    def test_what_the_api_passes_through_is_in_the_certificate(self):
        names = [{"DnsName": "*.example.test"}, {"IpAddress": "2001:db8::1"}, {"Rfc822Name": "ann@example.test"}]
        qualifier = {"PolicyQualifierId": "CPS", "Qualifier": {"CpsUri": "https://example.test/cps"}}
        custom = {"ObjectIdentifier": "1.3.6.1.4.1.32473.1", "Value": base64.b64encode(b"\x05\x00").decode()}
        extensions = {
            "SubjectAlternativeNames": names,
            "KeyUsage": {"KeyAgreement": True},
            "ExtendedKeyUsage": [{"ExtendedKeyUsageType": "EMAIL_PROTECTION"}],
            "CertificatePolicies": [{"CertPolicyId": "2.23.140.1.2.1", "PolicyQualifiers": [qualifier]}],
            "CustomExtensions": [custom | {"Critical": True}],
        }
        subject = {"CommonName": "Zoë", "Country": "DE", "Organization": "Müller, Söhne"}
        passthrough = {"Subject": subject, "Extensions": extensions}
        issued = self.issuer.issue(csr(), "BlankEndEntityCertificate_APIPassthrough", ApiPassthrough=passthrough)
        self.assertEqual(issued.certificate.subject.rfc4514_string(), "CN=Zoë,O=Müller\\, Söhne,C=DE")
        found = [name.value for name in issued.extension(x509.SubjectAlternativeName)]
        self.assertEqual(found, ["*.example.test", ipaddress.ip_address("2001:db8::1"), "ann@example.test"])
        self.assertTrue(issued.extension(x509.KeyUsage).key_agreement)
        self.assertEqual(list(issued.extension(x509.ExtendedKeyUsage)), [Usage.EMAIL_PROTECTION])
        self.assertEqual(issued.extension(x509.CertificatePolicies)[0].policy_qualifiers, ["https://example.test/cps"])
        found = issued.certificate.extensions.get_extension_for_oid(x509.ObjectIdentifier(custom["ObjectIdentifier"]))
        self.assertEqual((found.critical, found.value.value), (True, b"\x05\x00"))

    def test_texts_have_the_line_feeds_that_clients_rely_on(self):
        leaf = self.issuer.issue()
        self.assertEqual(leaf.chain, f"{self.issuer.pem}\n{self.root.pem}")
        self.assertTrue(leaf.pem.endswith("-----END CERTIFICATE-----"))
        self.assertRegex(leaf.arn, f"^{self.issuer.arn}/certificate/[0-9a-f]{{32}}$")
        self.assertEqual(int(leaf.serial, 16), leaf.certificate.serial_number)
        self.assertIsNone(self.root.issue(self.root.csr(), "RootCACertificate").chain)
        for authority, chain in [(self.root, None), (self.issuer, self.root.pem)]:
            found = authority.call("get_certificate_authority_certificate")
            self.assertEqual((found["Certificate"], found.get("CertificateChain")), (authority.pem, chain))

    def test_an_order_returns_the_certificate_only_on_request(self):
        self.assertNotIn("Certificate", self.issuer.order())
        answer = self.issuer.order(ReturnValues="CERTIFICATE")
        later = self.issuer.call("get_certificate", CertificateArn=answer["CertificateArn"])
        for member in ("Certificate", "CertificateChain"):
            self.assertEqual(answer[member], later[member])

    def test_a_validity_begins_an_hour_early_and_ends_as_ordered(self):
        now = datetime.now(UTC).replace(microsecond=0)
        end_date, minute = now + timedelta(days=40), timedelta(minutes=1)
        ends = [("DAYS", 40), ("ABSOLUTE", end_date.timestamp())]
        ends += [("END_DATE", end_date.strftime(f"{year}%m%d%H%M%S")) for year in ("%y", "%Y")]
        for kind, value in ends:
            certificate = self.issuer.issue(Validity={"Type": kind, "Value": int(value)}).certificate
            self.assertAlmostEqual(certificate.not_valid_before_utc, now - timedelta(hours=1), delta=minute)
            self.assertAlmostEqual(certificate.not_valid_after_utc, end_date, delta=minute * (kind == "DAYS"))
        later = {"Type": "ABSOLUTE", "Value": int(now.timestamp()) + 600}
        certificate = self.issuer.issue(days=40, ValidityNotBefore=later).certificate
        self.assertEqual(certificate.not_valid_before_utc, now + 10 * minute)
        self.assertAlmostEqual(certificate.not_valid_after_utc, end_date, delta=minute)

    def test_a_description_has_the_defaults_and_the_dates_of_the_certificate(self):
        made = Authority(self.pca)
        found = made.describe()
        for member in ("CreatedAt", "LastStateChangeAt"):
            self.assertAlmostEqual(found.pop(member), datetime.now(UTC), delta=timedelta(minutes=1))
        algorithms = {"KeyAlgorithm": "EC_prime256v1", "SigningAlgorithm": "SHA256WITHECDSA"}
        off = {"Enabled": False}
        expected = {
            "Arn": f"arn:aws:acm-pca:us-east-1:{OWNER}:certificate-authority/{made.id}",
            "OwnerAccount": OWNER,
            "Type": "ROOT",
            "Status": "PENDING_CERTIFICATE",
            "CertificateAuthorityConfiguration": algorithms | {"Subject": {"CommonName": "Root"}},
            "RevocationConfiguration": {"CrlConfiguration": off, "OcspConfiguration": off},
            "KeyStorageSecurityStandard": "FIPS_140_2_LEVEL_3_OR_HIGHER",
            "UsageMode": "GENERAL_PURPOSE",
        }
        self.assertEqual(found, expected)
        found, certificate = self.issuer.describe(), self.issuer.certificate
        self.assertEqual(found["NotBefore"], certificate.not_valid_before_utc)
        self.assertEqual(found["NotAfter"], certificate.not_valid_after_utc)
        self.assertEqual(found["Serial"], str(certificate.serial_number))


if __name__ == "__main__":
    main()
