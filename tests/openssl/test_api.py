"""However a program reads and uses a reference PEM under the provider, it gets a right result or an error."""

import sys

import api_calls
import keys
from cluster import DEBIAN, INSTALLATIONS, PROVIDER, V1_1_1, V3_5, Case, configuration, main
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from ways import MESSAGE, verify

VERSIONS = [version for version in INSTALLATIONS if version != V1_1_1]
# The actions in which the provider's decoders don't get the file.
BYPASSES = ["d2i", "ecdsa_sign", "own_context", "late_base"]


class Api(Case):
    profile = "standard"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.rsa, cls.ec, cls.p521 = (keys.generate(cls.cluster, kind) for kind in ("rsa", "secp256r1", "secp521r1"))
        cls.software = keys.software(cls.cluster, "secp256r1")
        sec1 = cls.software.private.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
        cls.software.path = cls.cluster.file(sec1)

    def results(self, versions, action, paths, setup="provider-last", **changes):
        """Returns what `api_calls` prints, with `None` for an error, and the text of the whole run."""
        line = [sys.executable, "-IS", api_calls.__file__, ",".join(version.libcrypto for version in versions), action]
        ended = self.cluster.run(*line, MESSAGE.decode(), *paths, env=self.cluster.environment(setup, **changes))
        lines = ended.stdout.decode().splitlines()
        return [None if line == "refused" else bytes.fromhex(line) for line in lines], ended.said

    def expect_signatures(self, versions, action, signers, **options):
        with self.subTest(action, versions=[version.version for version in versions], **options):
            signatures, said = self.results(versions, action, [key.path for key in signers], **options)
            self.assertNotIn(None, signatures, said)
            for key, signature in zip(signers * len(versions), signatures, strict=True):
                verify(key, signature)

    def test_ec_key_that_bypasses_the_decoders_signs_in_the_cluster(self):
        for version in VERSIONS:
            for action in BYPASSES:
                self.expect_signatures([version], action, [self.ec, self.p521, self.software])

    def test_ec_key_signs_in_the_cluster_if_base_is_preferred(self):
        text = configuration([PROVIDER, "alg_section = algorithms"], ["default", "base", "cloudhsm"])
        text += "[base_provider]\nactivate = 1\n[algorithms]\ndefault_properties = ?provider=base\n"
        self.cluster.file(text, "base.cnf")
        for version in VERSIONS:
            self.expect_signatures([version], "pem", [self.ec, self.software], setup="base")

    def test_two_copies_of_openssl_in_one_process_both_sign(self):
        self.expect_signatures([DEBIAN, V3_5], "own_context", [self.ec, self.software])

    def test_without_a_pin_only_the_software_key_signs(self):
        for version in VERSIONS:
            paths = [self.ec.path, self.software.path]
            (refused, signature), said = self.results([version], "d2i", paths, CLOUDHSM_PIN=None)
            self.assertIsNone(refused, said)
            self.assertIn("CLOUDHSM_PIN isn't set", said)
            verify(self.software, signature)

    def test_other_files_that_bypass_the_decoders_are_refused(self):
        paths = [self.rsa.path, self.ec.generate_file("provider-reference-pem")]
        for version in VERSIONS:
            for action in ("d2i", "own_context"):
                results, said = self.results([version], action, paths)
                self.assertEqual(results, [None, None], said)

    def test_ecdh_never_uses_the_filler(self):
        secret = self.software.private.exchange(ec.ECDH(), self.software.public)
        for version in VERSIONS:
            results, said = self.results([version], "ecdh", [self.ec.path, self.software.path])
            self.assertEqual(results, [None, secret], said)

    def test_print_params_shows_a_curve_and_fails_for_rsa(self):
        for version in VERSIONS:
            (of_ec, of_rsa), said = self.results([version], "print_params", [self.ec.path, self.rsa.path])
            self.assertIn(b"prime256v1", of_ec)
            self.assertIsNone(of_rsa, said)

    def test_each_type_of_key_survives_each_selection(self):
        ed25519, ml_dsa = (keys.generate(self.cluster, kind) for kind in ("ed25519", "ml-dsa-44"))
        for version in VERSIONS:
            signers = [self.rsa, self.ec, ed25519] + ([ml_dsa] if version >= V3_5 else [])
            self.expect_signatures([version], "each_selection", signers)


if __name__ == "__main__":
    main()
