"""When something is wrong, the program names it, and nothing is signed with the filler numbers of a key file.

`Cluster.run` also checks that no output has the password.
"""

import ssl

import keys
from cluster import DEBIAN, PASSWORD, USER, V1_1_1, V3_5, V4_0, Case, main
from ways import ENGINE, EVERY_WAY, PROVIDER, Way, at_this_level, fetch

NO_KEY = "has no private key for the reference PEM"
# `openssl` goes on after the engine's init has failed, whether an option or openssl.cnf has named it.
WAYS = [ENGINE, Way(DEBIAN, "engine"), PROVIDER, Way(DEBIAN, "provider-first")]


class BadInput(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        # In software, the filler of an EC key makes a signature without any error.
        cls.ec, cls.rsa = keys.generate(cls.cluster, "secp256r1"), keys.generate(cls.cluster)

    def refuse(self, words, key=None, ways=WAYS, **options):
        for way in ways:
            with self.subTest(way=way, words=words):
                ended = way.sign(key or self.ec, ok=False, **options)
                self.assertEqual(ended.stdout, b"", ended.said)
                self.assertIn(words, ended.stderr, ended.said)

    def test_a_missing_pin(self):
        options = [Way(version, "engine-option") for version in (V1_1_1, DEBIAN, V3_5)]
        options += [Way(version, "provider-option") for version in (DEBIAN, V4_0)]
        for key in (self.ec, self.rsa):
            self.refuse("CLOUDHSM_PIN isn't set", key, EVERY_WAY + at_this_level(*options), CLOUDHSM_PIN=None)

    def test_a_pin_without_a_user(self):
        self.refuse("CLOUDHSM_PIN", CLOUDHSM_PIN=PASSWORD)
        self.refuse("CLOUDHSM_PIN", CLOUDHSM_PIN="")

    def test_a_wrong_pin(self):
        for way in WAYS:
            self.refuse("the cluster rejects the PIN in CLOUDHSM_PIN", ways=[way], CLOUDHSM_PIN=f"{USER}:{PASSWORD}!")
        old = {"CLOUDHSM_PIN": None, "n3fips_password": f"nobody:{PASSWORD}"}
        self.refuse("the cluster rejects the PIN in n3fips_password", ways=[ENGINE], **old)
        # Each process has tried once, so the user isn't locked.
        ENGINE.expect_signature(self.ec)

    def test_a_configuration_that_is_missing_or_damaged(self):
        missing, damaged = self.cluster.file(), self.cluster.file('{"clusters": [')
        self.refuse(f"can't read {missing}", STRONGROOM_CONFIG=missing)
        self.refuse(f"can't read {missing}", STRONGROOM_CONFIG=None, CLOUDHSM_CONFIG_FILENAME=missing)
        self.refuse(str(damaged), STRONGROOM_CONFIG=None, CLOUDHSM_CONFIG_FILENAME=damaged)

    def test_a_cluster_that_is_away(self):
        self.cluster.stop()
        self.addCleanup(self.cluster.start)
        self.refuse("can be reached")

    def test_a_key_that_the_cluster_does_not_have(self):
        for other in (self.ec, self.rsa):
            # The handle is that of a key which could sign.
            path = self.cluster.file(keys.build_reference(keys.software(self.cluster, other.kind).public, other.handle))
            self.refuse(NO_KEY, ways=[ENGINE, PROVIDER, Way(V3_5, "provider-first")], path=path)
            self.assertIn(NO_KEY, PROVIDER.run(self.cluster, "pkey", "-check", "-noout", "-in", path, ok=False).stderr)

    def test_a_file_without_its_public_point(self):
        # OpenSSL computes a point from the filler.
        path = self.cluster.file(self.cluster.openssl("ec", "-no_public", "-in", self.ec.path).stdout)
        self.refuse(NO_KEY, ways=[PROVIDER, Way(DEBIAN, "provider-first")], path=path)
        self.refuse("is missing a named prime curve or its public key", ways=[ENGINE], path=path)

    def test_a_file_that_is_cut_short(self):
        for key, label in ((self.ec, "EC PRIVATE KEY"), (self.rsa, "RSA PRIVATE KEY")):
            body = keys.build_reference(key.public, key.handle, as_der=True)
            for content in (key.path.read_bytes()[:-40], keys.pem(label, body[:-1])):
                path = self.cluster.file(content)
                self.refuse(str(path), ways=[ENGINE, PROVIDER] if key is self.ec else [PROVIDER], path=path)

    def test_a_key_that_may_not_sign(self):
        key = keys.generate(self.cluster, "secp256r1", uses=["derive"])
        self.refuse("CKR_KEY_FUNCTION_NOT_PERMITTED", key, [ENGINE, PROVIDER])

    def test_no_secret_is_derived_from_the_filler(self):
        for way in WAYS:
            options = ["-derive", "-inkey", self.ec.path, "-peerkey", self.ec.public_path]
            self.assertEqual(way.run(self.cluster, "pkeyutl", *options, ok=False).stdout, b"")

    def test_the_engine_generates_no_software_key_after_its_init_has_failed(self):
        for way in at_this_level(ENGINE, Way(V1_1_1, "engine-option")):
            self.assertEqual(way.run(self.cluster, "genrsa", "2048", ok=False, CLOUDHSM_PIN=None).stdout, b"")

    def test_a_key_that_is_deleted_under_a_server(self):
        authority = keys.authority(self.cluster)
        for way in (ENGINE, PROVIDER):
            key = keys.generate(self.cluster, "secp256r1")
            files = ["-cert", key.certificate, "-key", key.path]
            with self.subTest(way=way), self.cluster.expect(sign=1), way.server(self.cluster, 2, *files) as port:
                fetch(port, authority)
                key.delete()
                # A wrong signature would make the client complain, not the server.
                with self.assertRaisesRegex(ssl.SSLError, "ALERT_INTERNAL_ERROR"):
                    fetch(port, authority)

    def test_with_the_provider_a_server_does_not_start_without_its_key(self):
        key = keys.software(self.cluster, "secp256r1")
        path = self.cluster.file(keys.build_reference(key.public, 262169))
        for way in (PROVIDER, Way(V3_5, "provider-first")):
            options = ["-accept", "127.0.0.1:0", "-naccept", "1", "-cert", key.certificate, "-key", path]
            self.assertIn(NO_KEY, way.run(self.cluster, "s_server", *options, ok=False).stderr)


if __name__ == "__main__":
    main()
