"""Everybody may ask for CRLs and OCSP answers. Such requests reveal nothing else, and cost little."""

import uuid

from common import OWNER, REVOCATION, Authority, Case, main, root
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509 import ocsp
from plain_http import GOOD, OCSP_REQUEST, UNAUTHORIZED, ask, crl, fetch, question, read_ocsp, status

SECRET = "secret of the owner"


class Unsigned(Case):
    settings = f"""revocation_url = "http://pki.example.test:8080"
        [[aws.credentials]]
        access_key = "{OWNER}"
        secret_key = "{SECRET}"
        account = "{OWNER}"
        """

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.pca = cls.service.client(secret=SECRET)
        cls.root = root(cls.pca, RevocationConfiguration=REVOCATION)
        cls.leaf = cls.root.issue()
        cls.crl_url = f"{cls.service.endpoint}/crl/{cls.root.id}.crl"
        cls.ocsp_url = f"{cls.service.endpoint}/ocsp/{cls.root.id}"

    def post(self, request):
        return read_ocsp(fetch(self.ocsp_url, request, OCSP_REQUEST), self.root)

    def test_certificates_name_the_configured_url(self):
        self.assertEqual(self.leaf.crl_url, f"http://pki.example.test:8080/crl/{self.root.id}.crl")
        self.assertEqual(self.leaf.ocsp_url, f"http://pki.example.test:8080/ocsp/{self.root.id}")

    def test_only_crls_and_ocsp_need_no_signature(self):
        crl(self.crl_url, self.root, {"Host": "pki.example.test:8080"})
        self.assertEqual(status(self.leaf, self.root, self.ocsp_url), GOOD)
        target = {"X-Amz-Target": "ACMPrivateCA.ListCertificateAuthorities"}
        for url in (self.service.endpoint, self.crl_url, self.ocsp_url):
            for kind in ("application/x-amz-json-1.1", "application/ocsp-request"):
                answer = fetch(url, b"{}", target | {"Content-Type": kind})
                self.assertNotIn(OWNER.encode(), answer.body)
                self.assertTrue(answer.status >= 400 or len(answer.body) == 5, answer)

    def test_a_repeated_request_costs_no_signature(self):
        leaf = self.root.issue()
        self.root.revoke(leaf)
        with self.service.expect(sign=2):
            for number in range(5):
                crl(f"{self.service.endpoint}/path-{number}/{self.root.id}.crl", self.root)
                answer = ask(leaf, self.root, f"{self.ocsp_url}{number}", nonce=bytes([number]) * 16)
                self.assertEqual(len(answer.extensions), 0)
        # A new certificate changes neither answer.
        self.root.issue()
        with self.service.expect(sign=0):
            crl(self.crl_url, self.root)
            ask(leaf, self.root, self.ocsp_url)

    def test_unknown_certificates_and_issuers_get_one_answer_without_a_signature(self):
        known = ocsp.load_der_ocsp_request(question(self.leaf, self.root))
        name, key, serial = known.issuer_name_hash, known.issuer_key_hash, known.serial_number
        stranger = root(self.pca, RevocationConfiguration=REVOCATION).issue().certificate.serial_number
        unknown = [(name, key, other) for other in (serial ^ 1, 1, 2**158, stranger)]
        with self.service.expect(sign=0):
            for parts in [*unknown, (bytes(20), key, serial), (name, bytes(20), serial)]:
                request = ocsp.OCSPRequestBuilder().add_certificate_by_hash(*parts, hashes.SHA1()).build()
                self.assertEqual(self.post(request.public_bytes(Encoding.DER)).response_status, UNAUTHORIZED)

    def test_garbage_is_a_malformed_request(self):
        good = question(self.leaf, self.root)
        cut = [good[:length] for length in range(0, len(good), 7)]
        with self.service.expect(sign=0):
            for request in [*cut, good + b"\0", b"\x30\x84\xff\xff\xff\xff", b"\x30\x80" * 500, self.leaf.pem.encode()]:
                self.assertEqual(self.post(request).response_status, ocsp.OCSPResponseStatus.MALFORMED_REQUEST, request)
            for path in ("%", "%ff%00", "AAAA", "MEIw", "M" * 5000):
                answer = fetch(f"{self.ocsp_url}/{path}")
                is_malformed = answer.body == b"\x30\x03\x0a\x01\x01"
                self.assertTrue(is_malformed or 400 <= answer.status < 500, answer)

    def test_a_missing_crl_says_nothing_about_its_authority(self):
        without, pending = root(self.pca), Authority(self.pca, RevocationConfiguration=REVOCATION)
        unknown = str(uuid.uuid4())
        with self.service.expect(sign=0):
            answers = set()
            for name in (unknown, without.id, pending.id, f"{self.root.id}/{unknown}"):
                answer = fetch(f"{self.service.endpoint}/crl/{name}.crl")
                answers.add((answer.status, answer.body.replace(name.encode(), b"")))
            self.assertEqual([code for code, _ in answers], [404], answers)
            for path in ("", "crl", "crl/", "crl/.crl", "crl/../root.key", "ocsp", f"crl/{self.root.id}"):
                answer = fetch(f"{self.service.endpoint}/{path}")
                self.assertTrue(400 <= answer.status < 500 or len(answer.body) == 5, answer)
                self.assertNotIn(OWNER.encode(), answer.body)

    def test_a_crl_can_only_be_read(self):
        whole, head = fetch(self.crl_url), fetch(self.crl_url, method="HEAD")
        self.assertEqual((head.status, head.headers["Content-Length"]), (200, str(len(whole.body))))
        for method in ("PUT", "DELETE", "POST"):
            self.assertIn(fetch(self.crl_url, b"x", method=method).status, range(400, 500))
        self.assertEqual(fetch(self.crl_url).body, whole.body)


if __name__ == "__main__":
    main()
