"""The calls of cert-manager's issuer and of SPIRE's plugin `aws_pca`, in their order, and what they do with the answers."""

import hashlib
import re
import time

from common import OWNER, Case, csr, main, new_key, root, subordinate, template_arn
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID as Usage

DAY = 24 * 3600
# Go's decoder needs a block at the start of a line, and takes one line feed after it.
BLOCK = re.compile(r"^-----BEGIN CERTIFICATE-----\n[^-]+\n-----END CERTIFICATE-----(?:\n|\Z)", re.MULTILINE)
# The issuer chooses these templates by the usages of a request.
USAGES = {
    "EndEntityCertificate": {Usage.SERVER_AUTH, Usage.CLIENT_AUTH},
    "EndEntityServerAuthCertificate": {Usage.SERVER_AUTH},
    "EndEntityClientAuthCertificate": {Usage.CLIENT_AUTH},
    "CodeSigningCertificate": {Usage.CODE_SIGNING},
    "OCSPSigningCertificate": {Usage.OCSP_SIGNING},
}
# cert-manager's default usages: digital signature and key encipherment.
KEY_USAGE = x509.KeyUsage(True, False, True, False, False, False, False, False, False)


def certificates(text):
    """Parses a text that must have only PEM blocks. The issuer fails a request for good if anything follows them."""
    blocks = BLOCK.findall(text)
    assert blocks and "".join(blocks) == text, repr(text)
    return [x509.load_pem_x509_certificate(block.encode()) for block in blocks]


def extension(certificate, kind):
    return certificate.extensions.get_extension_for_class(kind).value


class Issuers(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.root = root(cls.pca, key="RSA_2048", signing="SHA512WITHRSA")
        cls.authority = subordinate(cls.root, path_length=1)

    def order(self, authority, request, template, seconds, **more):
        """Makes the calls that both programs begin with. Returns the members of `GetCertificate`."""
        signing = authority.describe()["CertificateAuthorityConfiguration"]["SigningAlgorithm"]
        self.end = int(time.time()) + seconds
        members = {"Csr": request, "SigningAlgorithm": signing, "TemplateArn": template_arn(template)}
        answer = authority.call(
            "issue_certificate", **members, Validity={"Type": "ABSOLUTE", "Value": self.end}, **more
        )
        return {"CertificateAuthorityArn": authority.arn, "CertificateArn": answer["CertificateArn"]}

    def cert_manager(self, authority, name, request, template, seconds=30 * DAY):
        """Returns the certificates in `tls.crt`, after it has checked them against `ca.crt`."""
        self.assertEqual(self.service.client(service="sts").get_caller_identity()["Account"], OWNER)
        token = hashlib.sha256(f"default/{name}".encode()).hexdigest()[:36]
        answer = self.pca.get_certificate(**self.order(authority, request, template, seconds, IdempotencyToken=token))
        *between, anchor = certificates(answer["CertificateChain"])
        # The issuer adds this line feed.
        chain = certificates(answer["Certificate"] + "\n") + between
        self.expect_path(chain, anchor)
        return chain

    def expect_path(self, chain, anchor):
        self.assertEqual(anchor, self.root.certificate)
        for certificate, issuer in zip(chain, [*chain[1:], anchor]):
            certificate.verify_directly_issued_by(issuer)
        self.assertEqual(chain[0].not_valid_after_utc.timestamp(), self.end)

    def test_cert_manager_gets_the_usages_that_it_asks_for(self):
        for template, usages in USAGES.items():
            with self.subTest(template):
                leaf, issuer = self.cert_manager(self.authority, template, csr(), template)
                self.assertEqual(set(extension(leaf, x509.ExtendedKeyUsage)), usages)
                self.assertEqual(issuer, self.authority.certificate)

    def test_cert_manager_gets_a_default_certificate_with_names_and_no_subject_from_a_root(self):
        key, names = new_key(), x509.SubjectAlternativeName([x509.DNSName("shop.default.svc")])
        request = csr("", key, [names, KEY_USAGE], critical=True)
        [leaf] = self.cert_manager(self.root, "shop", request, "BlankEndEntityCertificate_APICSRPassthrough", 3600)
        self.assertEqual(leaf.public_key(), key.public_key())
        self.assertEqual(extension(leaf, x509.SubjectAlternativeName), names)
        self.assertEqual(extension(leaf, x509.KeyUsage), KEY_USAGE)

    def test_cert_manager_gets_an_authority(self):
        request = csr("Mesh", extensions=[x509.BasicConstraints(True, None), KEY_USAGE])
        made, _ = self.cert_manager(self.authority, "mesh", request, "SubordinateCACertificate_PathLen0")
        self.assertEqual(extension(made, x509.BasicConstraints), x509.BasicConstraints(True, 0))

    def test_cert_manager_repeats_a_request_and_gets_the_same_certificate(self):
        request, token = csr(), {"IdempotencyToken": hashlib.sha256(b"default/again").hexdigest()[:36]}
        # The issuer computes the end of the validity again for each attempt.
        first, second = (self.order(self.root, request, "EndEntityCertificate", DAY + late, **token) for late in (0, 5))
        self.assertEqual(first, second)

    def test_spire_gets_an_authority_for_its_trust_domain(self):
        names = x509.SubjectAlternativeName([x509.UniformResourceIdentifier("spiffe://example.org")])
        wanted = self.order(self.authority, csr("SPIRE", extensions=[names]), "SubordinateCACertificate_PathLen0", DAY)
        self.pca.get_waiter("certificate_issued").wait(**wanted)
        answer = self.pca.get_certificate(**wanted)
        [made], (*between, anchor) = certificates(answer["Certificate"]), certificates(answer["CertificateChain"])
        self.expect_path([made, *between], anchor)
        self.assertEqual(extension(made, x509.SubjectAlternativeName), names)
        self.assertTrue(extension(made, x509.KeyUsage).key_cert_sign)


if __name__ == "__main__":
    main()
