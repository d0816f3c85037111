"""Each version of OpenSSL uses keys in a cluster: by the engine, by the provider in both orders, and by both."""

import keys
from cluster import DEBIAN, INSTALLATIONS, PROVIDERS, V3_5, V4_0, Case, main
from ways import EVERY_WAY, Way, fetch


class Versions(Case):
    # The default mode of CloudHSM allows the fewest mechanisms.
    options = ("--mode", "FIPS")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.rsa, cls.ec = keys.generate(cls.cluster), keys.generate(cls.cluster, "secp256r1")

    def test_the_node_makes_each_signature(self):
        for way in EVERY_WAY:
            for key in (self.rsa, self.ec):
                with self.subTest(way=way, key=key):
                    way.expect_signature(key)

    def test_no_query_for_properties_makes_openssl_sign_with_the_filler(self):
        for version in {DEBIAN, V3_5, V4_0}.intersection(INSTALLATIONS):
            for setup in PROVIDERS:
                with self.subTest(version=version.version, setup=setup):
                    for preference in ("?provider=default", "?provider=cloudhsm", "?fips=yes"):
                        Way(version, setup, ("-propquery", preference)).expect_signature(self.ec)
                    excluded = Way(version, setup, ("-propquery", "provider=default"))
                    self.assertEqual(excluded.sign(self.ec, ok=False).stdout, b"")

    def test_each_handshake_takes_one_operation_of_the_node(self):
        cluster, authority = self.cluster, keys.authority(self.cluster)
        both = ["-cert", self.rsa.certificate, "-key", self.rsa.path, "-dcert", self.ec.certificate]
        # Of these algorithms, TLS 1.3 takes the first.
        both += ["-dkey", self.ec.path, "-serverpref", "-sigalgs", "rsa_pss_rsae_sha256:ECDSA+SHA256"]
        for way in EVERY_WAY:
            with self.subTest(way=way), cluster.expect(login=1), way.server(cluster, 4, *both) as port:
                for cipher in (None, "ECDHE-RSA-AES128-GCM-SHA256", "ECDHE-ECDSA-AES128-GCM-SHA256"):
                    with cluster.expect(sign=1, decrypt=0):
                        fetch(port, authority, cipher)
                with cluster.expect(sign=0, decrypt=1):
                    fetch(port, authority, "AES128-GCM-SHA256")


if __name__ == "__main__":
    main()
