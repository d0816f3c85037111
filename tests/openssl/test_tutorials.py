"""The `openssl` commands with which people set up a web server or a small CA for CloudHSM."""

import keys
from cluster import DEBIAN, INSTALLATIONS, V1_1_1, V3_5, Case, main
from cryptography import x509
from ways import ENGINE, MESSAGE, PROVIDER, Way, at_this_level, fetch

SUBJECT = ["-subj", "/CN=localhost"]


class Tutorials(Case):
    options = ("--mode", "FIPS")

    def test_the_engine_is_available_under_the_name_of_aws(self):
        for version in {V1_1_1, DEBIAN, V3_5}.intersection(INSTALLATIONS):
            listed = self.cluster.openssl("engine", "-t", "cloudhsm", version=version, env=self.cluster.environment())
            self.assertEqual(listed.stdout, b"(cloudhsm) CloudHSM OpenSSL Engine\n     [ available ]\n")

    def test_the_provider_is_active_without_a_pin(self):
        listed = PROVIDER.run(self.cluster, "list", "-providers", CLOUDHSM_PIN=None, STRONGROOM_CONFIG=None)
        self.assertRegex(listed.stdout.decode(), r"  cloudhsm\n    name: .+\n    version: .+\n    status: active")
        self.assertEqual(listed.stderr, "")

    def test_a_new_key_gets_a_certificate_and_serves_https(self):
        cluster = self.cluster
        for way in at_this_level(ENGINE, Way(V1_1_1, "engine-option"), Way(V3_5, "engine-option")):
            with self.subTest(way=way):
                key, request, certificate = cluster.file(), cluster.file(), cluster.file()
                with cluster.expect(generate_key_pair=1):
                    way.run(cluster, "genrsa", "-out", key, "2048")
                with cluster.expect(sign=2):
                    way.run(cluster, "req", "-new", "-key", key, "-out", request, *SUBJECT)
                    way.run(cluster, "x509", "-req", "-days", "1", "-in", request, "-signkey", key, "-out", certificate)
                made = x509.load_pem_x509_certificate(certificate.read_bytes())
                made.verify_directly_issued_by(made)
                self.expect_the_form_of_aws(key, made.public_key(), pkcs8=way.version != V1_1_1)
                server = way.server(cluster, 2, "-cert", certificate, "-key", key)
                with cluster.expect(sign=1, decrypt=1), server as port:
                    fetch(port, certificate)
                    fetch(port, certificate, "AES128-GCM-SHA256")

    def expect_the_form_of_aws(self, path, public, pkcs8):
        modulus = f"attr.modulus={public.public_numbers().n:#x}"
        [key] = self.cluster.strongroom("key", "list", "--filter", modulus, "attr.class=private-key")["matched_keys"]
        self.assertEqual(path.read_text(), keys.build_reference(public, int(key["key-reference"], 16), pkcs8).decode())

    def test_a_size_that_the_cluster_refuses_gives_no_software_key(self):
        self.assertEqual(ENGINE.run(self.cluster, "genrsa", "1024", ok=False).stdout, b"")

    def test_a_ca_signs_certificates_lists_answers_and_messages(self):
        cluster = self.cluster
        leaf = keys.software(cluster, "secp256r1")
        request = cluster.file(cluster.openssl("req", "-new", "-key", leaf.path, *SUBJECT).stdout)
        index = cluster.file("")
        settings = cluster.file(f"[ca]\ndefault_ca = own\n[own]\ndatabase = {index}\ndefault_md = sha256\n")
        for key in (keys.generate(cluster), keys.generate(cluster, "secp384r1")):
            for way in (Way(DEBIAN, "engine"), PROVIDER):
                with self.subTest(way=way, key=key), cluster.expect(sign=5):
                    root, issued, revoked, answer = (cluster.file() for _ in range(4))
                    options = ["-key", key.path, "-subj", "/CN=root", "-addext", "basicConstraints=CA:true"]
                    way.run(cluster, "req", "-new", "-x509", *options, "-out", root)
                    way.run(cluster, "x509", "-req", "-in", request, "-CA", root, "-CAkey", key.path, "-out", issued)
                    options = ["-config", settings, "-cert", root, "-keyfile", key.path, "-crldays", "1"]
                    way.run(cluster, "ca", "-gencrl", *options, "-out", revoked)
                    options = ["-check_ss_sig", "-CAfile", root, "-crl_check", "-CRLfile", revoked]
                    cluster.openssl("verify", *options, issued)
                    # `ocsp` begins to sign before it compares key and certificate.
                    options = ["-index", index, "-CA", root, "-rsigner", root, "-rkey", key.path]
                    way.run(cluster, "ocsp", *options, "-issuer", root, "-cert", issued, "-respout", answer)
                    self.assertIn("verify OK", cluster.openssl("ocsp", "-respin", answer, "-CAfile", root).stderr)
                    signed = way.run(cluster, "cms", "-sign", "-signer", root, "-inkey", key.path, stdin=MESSAGE).stdout
                    self.assertEqual(cluster.openssl("cms", "-verify", "-CAfile", root, stdin=signed).stdout, MESSAGE)


if __name__ == "__main__":
    main()
