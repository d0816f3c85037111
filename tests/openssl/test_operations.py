"""Paddings, hashes and types of keys: the node does the private operation, and another OpenSSL accepts the result."""

import hashlib

import keys
from cluster import DEBIAN, NEWEST, V3_5, Case, main
from cryptography.hazmat.primitives.asymmetric import ed25519, padding
from ways import ENGINE, MESSAGE, PROVIDER, Way, algorithm, fetch, pkeyopts, verify

NEW_PROVIDER = Way(V3_5, "provider-first")
WAYS = [ENGINE, PROVIDER]
OAEP = "rsa_padding_mode:oaep"


def oaep(digest, mask, label=None):
    return padding.OAEP(padding.MGF1(algorithm(mask)), algorithm(digest), label)


def expect_plaintext(way, key, scheme, *settings):
    with key.cluster.expect(decrypt=1):
        decrypted = way.decrypt(key, key.public.encrypt(MESSAGE, scheme), *pkeyopts(*settings))
    assert decrypted.stdout == MESSAGE, decrypted.said


class FipsMode(Case):
    options = ("--mode", "FIPS")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.rsa, cls.ec = keys.generate(cls.cluster), keys.generate(cls.cluster, "secp256r1")

    def test_hashes_that_are_shorter_and_longer_than_the_curve(self):
        for way in WAYS:
            for key, digest in [(self.rsa, "sha1"), (self.rsa, "sha512"), (self.ec, "sha224"), (self.ec, "sha512")]:
                with self.subTest(way=way, key=key, digest=digest):
                    way.expect_signature(key, digest=digest)

    def test_a_ready_hash_is_signed(self):
        for way in [*WAYS, NEW_PROVIDER]:
            for key in (self.rsa, self.ec):
                with self.subTest(way=way, key=key), self.cluster.expect(sign=1):
                    options = ["-sign", "-inkey", key.path, *pkeyopts("digest:sha384")]
                    signed = way.run(self.cluster, "pkeyutl", *options, stdin=hashlib.sha384(MESSAGE).digest())
                    verify(key, signed.stdout, "sha384")

    def test_pss_has_the_salt_and_the_hashes_that_were_asked_for(self):
        cases = [("sha256", "sha256", "digest", 32), ("sha384", "sha384", "0", 0), ("sha512", "sha512", "max", 190)]
        cases += [("sha256", "sha1", "11", 11)]
        for way in WAYS:
            for digest, mask, salt, length in cases:
                with self.subTest(way=way, digest=digest, mask=mask, salt=salt), self.cluster.expect(sign=1):
                    options = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", f"rsa_pss_saltlen:{salt}"]
                    signed = way.sign(self.rsa, *options, "-sigopt", f"rsa_mgf1_md:{mask}", digest=digest)
                    scheme = padding.PSS(padding.MGF1(algorithm(mask)), length)
                    self.rsa.public.verify(signed.stdout, MESSAGE, scheme, algorithm(digest))

    def test_oaep_has_the_hash_and_the_label_that_were_asked_for(self):
        labelled = ["rsa_oaep_md:sha256", "rsa_oaep_label:746f"]
        for way in [*WAYS, NEW_PROVIDER]:
            with self.subTest(way=way):
                expect_plaintext(way, self.rsa, oaep("sha1", "sha1"), OAEP)
                expect_plaintext(way, self.rsa, oaep("sha256", "sha256", b"to"), OAEP, *labelled)
                ciphertext = self.rsa.public.encrypt(MESSAGE, oaep("sha256", "sha256", b"from"))
                self.assertEqual(way.decrypt(self.rsa, ciphertext, *pkeyopts(OAEP, *labelled), ok=False).stdout, b"")

    def test_the_rules_of_the_profile_hold(self):
        ciphertext = self.rsa.public.encrypt(MESSAGE, padding.PKCS1v15())
        for way in WAYS:
            self.assertIn("the `cloudhsm` profile doesn't allow it", way.decrypt(self.rsa, ciphertext, ok=False).stderr)

    def test_a_reference_key_also_verifies_and_encrypts(self):
        for way in [PROVIDER, NEW_PROVIDER]:
            for key in (self.rsa, self.ec):
                with self.subTest(way=way, key=key):
                    options = ["-sha256", "-prverify", key.path, "-signature", self.cluster.file(way.sign(key).stdout)]
                    way.run(self.cluster, "dgst", *options, stdin=MESSAGE)
                    way.run(self.cluster, "dgst", *options, stdin=b"another message", ok=False)
            with self.subTest(way=way):
                scheme = pkeyopts(OAEP, "rsa_oaep_md:sha256")
                encrypted = way.run(
                    self.cluster, "pkeyutl", "-encrypt", "-inkey", self.rsa.path, *scheme, stdin=MESSAGE
                )
                self.assertEqual(ENGINE.decrypt(self.rsa, encrypted.stdout, *scheme).stdout, MESSAGE)


class StandardProfile(Case):
    """What CloudHSM's FIPS mode lacks."""

    profile = "standard"

    def certify(self, way, key):
        """Returns a certificate that the key has signed itself."""
        path = self.cluster.file()
        with self.cluster.expect(sign=1):
            way.run(self.cluster, "req", "-new", "-x509", "-subj", "/CN=localhost", "-key", key.path, "-out", path)
        self.cluster.openssl("verify", "-check_ss_sig", "-CAfile", path, path, version=V3_5)
        return path

    def expect_refusal_in_software(self, key):
        options = ["-sign", "-rawin", "-inkey", key.path, "-in", key.public_path]
        self.assertEqual(self.cluster.openssl("pkeyutl", *options, version=V3_5, ok=False).stdout, b"")

    def test_rsa_has_more_paddings_and_hashes(self):
        key = keys.generate(self.cluster)
        for way in [*WAYS, NEW_PROVIDER]:
            with self.subTest(way=way):
                way.expect_signature(key, digest="sha3-384")
                expect_plaintext(way, key, padding.PKCS1v15())
                expect_plaintext(way, key, oaep("sha512", "sha1"), OAEP, "rsa_oaep_md:sha512", "rsa_mgf1_md:sha1")

    def test_input_of_the_wrong_length_is_not_signed(self):
        rsa, ec = keys.generate(self.cluster), keys.generate(self.cluster, "secp256r1")
        cases = [(ec, 32, ["digest:sha256"]), (rsa, 32, ["digest:sha256"]), (rsa, 36, ["digest:md5-sha1"])]
        cases += [(rsa, 32, ["digest:sha256", "rsa_padding_mode:pss"])]
        for way in [*WAYS, Way(NEWEST, "provider-first")]:
            for key, length, settings in cases:
                with self.subTest(way=way, key=key, settings=settings), self.cluster.expect(sign=1):
                    line = ["pkeyutl", "-sign", "-inkey", key.path, *pkeyopts(*settings)]
                    for given in (length - 1, length, length + 1):
                        way.run(self.cluster, *line, stdin=b"a" * given, ok=given == length)
            with self.subTest(way=way), self.cluster.expect(sign=2):
                # Without a hash, ECDSA takes any length.
                way.run(self.cluster, "pkeyutl", "-sign", "-inkey", ec.path, stdin=b"a" * 31)
                line = ["rsautl", "-sign", "-raw", "-inkey", rsa.path]
                for given in (255, 256):
                    way.run(self.cluster, *line, stdin=b"a" * given, ok=given == 256)

    def test_ed25519_takes_a_context_where_a_software_key_does(self):
        key = keys.generate(self.cluster, "ed25519")
        software = keys.from_private(self.cluster, "ed25519", ed25519.Ed25519PrivateKey.generate())
        check = ["pkeyutl", "-verify", "-rawin", "-pubin", "-inkey", key.public_path, "-in", self.cluster.file(MESSAGE)]
        for instance in ("Ed25519", "Ed25519ctx", "Ed25519ph"):
            for context in ([], ["context-string:mail"]):
                with self.subTest(instance, context=context):
                    options = pkeyopts(f"instance:{instance}", *context)
                    is_valid = NEW_PROVIDER.sign(software, *options, ok=None).returncode == 0
                    signature = self.cluster.file(NEW_PROVIDER.sign(key, *options, ok=is_valid).stdout)
                    self.cluster.openssl(*check, "-sigfile", signature, *options, version=V3_5, ok=is_valid)

    def test_x25519_key_has_no_provider_reference_pem(self):
        key, path = keys.generate(self.cluster, "x25519", uses=["derive"]), self.cluster.file()
        line = ["key", "generate-file", "--path", path, *key.filter, "--encoding"]
        self.assertIn("--encoding pkcs11-uri-pem", self.cluster.strongroom(*line, "provider-reference-pem", ok=False))
        self.cluster.strongroom(*line, "pkcs11-uri-pem")

    def test_ed25519_signs_messages_certificates_and_handshakes(self):
        key = keys.generate(self.cluster, "ed25519")
        self.expect_refusal_in_software(key)
        for way in [PROVIDER, Way(DEBIAN, "provider-first"), NEW_PROVIDER, Way(NEWEST, "provider-last")]:
            with self.subTest(way=way):
                way.expect_signature(key)
                certificate = self.certify(way, key)
                server = way.server(self.cluster, 2, "-cert", certificate, "-key", key.path)
                with self.cluster.expect(sign=2), server as port:
                    fetch(port, certificate)
                    fetch(port, certificate, "ECDHE-ECDSA-AES128-GCM-SHA256")

    def test_ml_dsa_signs_messages_certificates_and_handshakes(self):
        ways = {"44": NEW_PROVIDER, "65": Way(V3_5, "provider-last"), "87": Way(NEWEST, "provider-first")}
        for size, way in ways.items():
            with self.subTest(way=way, size=size):
                key = keys.generate(self.cluster, f"ml-dsa-{size}")
                self.expect_refusal_in_software(key)
                way.expect_signature(key)
                key.public.verify(way.sign(key, *pkeyopts("context-string:mail")).stdout, MESSAGE, b"mail")
                certificate = self.certify(way, key)
                server = way.server(self.cluster, 1, "-cert", certificate, "-key", key.path)
                with self.cluster.expect(sign=1), server as port:
                    options = ["-connect", f"127.0.0.1:{port}", "-CAfile", certificate, "-verify_return_error"]
                    client = self.cluster.openssl("s_client", *options, version=V3_5)
                    self.assertIn(f"Peer signature type: mldsa{size}".encode(), client.stdout)


if __name__ == "__main__":
    main()
