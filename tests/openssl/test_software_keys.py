"""Software keys work as before in a process that has loaded the library."""

import keys
from cluster import DEBIAN, V1_1_1, V3_2, V3_5, V4_0, Case, main
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, x25519
from ways import ENGINE, MESSAGE, Way, at_this_level, fetch, pkeyopts

PREFER = ("-propquery", "?provider=cloudhsm")
PROVIDERS = at_this_level(
    Way(DEBIAN, "provider-first"),
    Way(DEBIAN, "provider-last"),
    Way(DEBIAN, "provider-last", PREFER),
    Way(V3_2, "provider-first"),
    Way(V3_5, "provider-first"),
    Way(V3_5, "provider-last"),
    Way(V3_5, "provider-first", PREFER),
    Way(V4_0, "provider-first", PREFER),
)
ENGINES = at_this_level(ENGINE, Way(V1_1_1, "engine"), Way(V3_5, "both"))


class SoftwareKeys(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.rsa, cls.ec = keys.software(cls.cluster), keys.software(cls.cluster, "secp256r1")

    def each(self, ways, check):
        """Checks each way. The provider needs no login for software keys."""
        for way in ways:
            counts = {"login": 0} if way in PROVIDERS else {}
            with self.subTest(way=way), self.cluster.expect(sign=0, decrypt=0, generate_key_pair=0, **counts):
                check(way)

    def test_rsa_and_ec_keys_sign_and_decrypt(self):
        def check(way):
            way.expect_signature(self.rsa)
            way.expect_signature(self.ec)
            ciphertext = self.rsa.public.encrypt(MESSAGE, padding.PKCS1v15())
            self.assertEqual(way.decrypt(self.rsa, ciphertext).stdout, MESSAGE)

        self.each(PROVIDERS + ENGINES, check)

    def test_an_ed25519_key_signs(self):
        key = keys.from_private(self.cluster, "ed25519", ed25519.Ed25519PrivateKey.generate())
        self.each(PROVIDERS, lambda way: way.expect_signature(key))

    def test_keys_agree_on_a_secret(self):
        peer = keys.software(self.cluster, "secp256r1")
        ours, theirs = (keys.from_private(self.cluster, "x25519", x25519.X25519PrivateKey.generate()) for _ in "ab")
        cases = [
            (self.ec, peer, peer.private.exchange(ec.ECDH(), self.ec.public)),
            (ours, theirs, theirs.private.exchange(ours.public)),
        ]

        def check(way):
            for key, other, secret in cases:
                derived = way.run(self.cluster, "pkeyutl", "-derive", "-inkey", key.path, "-peerkey", other.public_path)
                self.assertEqual(derived.stdout, secret)

        self.each([*PROVIDERS, ENGINE], check)

    def test_the_provider_leaves_the_generation_of_keys_to_openssl(self):
        def check(way):
            kinds = {"RSA": ["rsa_keygen_bits:1024"], "EC": ["ec_paramgen_curve:P-256"], "ED25519": []}
            kinds |= {"ML-DSA-44": []} if way.version in (V3_5, V4_0) else {}
            for kind, settings in kinds.items():
                made = way.run(self.cluster, "genpkey", "-algorithm", kind, *pkeyopts(*settings)).stdout
                self.assertEqual(way.run(self.cluster, "pkey", "-check", stdin=made).stdout, b"Key is valid\n" + made)

        self.each(PROVIDERS, check)

    def test_tls_works_with_each_group_on_both_sides(self):
        authority = keys.authority(self.cluster)
        both = ["-cert", self.rsa.certificate, "-key", self.rsa.path, "-dcert", self.ec.certificate]
        both += ["-dkey", self.ec.path, "-CAfile", authority, "-verify", "1", "-verify_return_error"]
        client = ["-CAfile", authority, "-verify_return_error", "-cert", self.rsa.certificate, "-key", self.rsa.path]

        def check(way):
            groups = ["P-256", "X25519"] + (["X25519MLKEM768"] if way.version in (V3_5, V4_0) else [])
            with way.server(self.cluster, len(groups) + 2, *both) as port:
                fetch(port, authority, "AES128-GCM-SHA256")
                fetch(port, authority, "ECDHE-RSA-AES128-GCM-SHA256")
                for group in groups:
                    options = ["-connect", f"127.0.0.1:{port}", "-groups", group, "-quiet", *client]
                    page = way.run(self.cluster, "s_client", *options, stdin=b"GET / HTTP/1.0\r\n\r\n").stdout
                    self.assertIn(b"Client certificate", page)

        self.each([*PROVIDERS, ENGINE], check)

    def test_one_server_has_a_software_key_and_a_key_in_the_cluster(self):
        key, authority = keys.generate(self.cluster, "secp256r1"), keys.authority(self.cluster)
        both = ["-cert", key.certificate, "-key", key.path, "-dcert", self.rsa.certificate, "-dkey", self.rsa.path]
        for way in [ENGINE, *PROVIDERS[:3]]:
            with self.subTest(way=way), way.server(self.cluster, 2, *both) as port:
                for kind, signatures in (("ECDSA", 1), ("RSA", 0)):
                    with self.cluster.expect(sign=signatures):
                        fetch(port, authority, f"ECDHE-{kind}-AES128-GCM-SHA256")


if __name__ == "__main__":
    main()
