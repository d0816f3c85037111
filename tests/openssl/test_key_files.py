"""The library reads each form of a reference PEM, and finds the key by its public part."""

import keys
from cluster import DEBIAN, INSTALLATIONS, Case, main
from ways import ENGINE, EVERY_WAY, PROVIDER, Way, fetch

# OpenSSL gives the file to the provider's decoder in one order, and the decoded numbers in the other.
WAYS = [ENGINE, PROVIDER, Way(DEBIAN, "provider-first")]


class KeyFiles(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.keys = [keys.generate(cls.cluster, kind) for kind in ("rsa", *keys.CURVES)]
        cls.rsa, cls.ec = cls.keys[:2]

    def expect_signatures(self, key, content, *options, ways=WAYS, **changes):
        path = self.cluster.file(content)
        for way in ways:
            with self.subTest(way=way, key=key):
                way.expect_signature(key, *options, path=path, **changes)

    def test_the_command_writes_the_form_of_aws(self):
        for key in self.keys:
            self.assertEqual(key.generate_file().read_text(), keys.build_reference(key.public, key.handle).decode())
        self.assertEqual(self.ec.generate_file("cloudhsm-reference-pem").read_text(), self.ec.path.read_text())

    def test_without_the_library_openssl_calls_the_files_invalid(self):
        for key in self.keys:
            checked = self.cluster.openssl("pkey", "-check", "-noout", "-in", key.path, ok=False)
            self.assertIn("Key is invalid", checked.said)

    def test_with_the_provider_openssl_calls_the_files_valid(self):
        for key in (self.rsa, self.ec):
            checked = PROVIDER.run(self.cluster, "pkey", "-check", "-pubout", "-in", key.path)
            self.assertEqual(checked.stdout, b"Key is valid\n" + key.public_path.read_bytes())

    def test_provider_reference_pem_signs_with_the_provider(self):
        with_provider = [way for way in EVERY_WAY if way.setup != "engine"]
        for key in self.keys:
            content = key.generate_file("provider-reference-pem").read_bytes()
            self.expect_signatures(key, content, ways=with_provider if key is self.ec else [PROVIDER])

    def test_provider_reference_pem_serves_tls(self):
        options = ["-cert", self.ec.certificate, "-key", self.ec.generate_file("provider-reference-pem")]
        with self.cluster.expect(sign=1), PROVIDER.server(self.cluster, 1, *options) as port:
            fetch(port, keys.authority(self.cluster))

    def test_provider_reference_pem_is_refused_without_the_provider(self):
        for key in (self.rsa, self.ec):
            path = key.generate_file("provider-reference-pem")
            for way in [ENGINE, *(Way(version, "plain") for version in INSTALLATIONS)]:
                with self.subTest(way=way, key=key):
                    way.run(self.cluster, "pkey", "-noout", "-in", path, ok=False)

    def test_no_reference_pem_is_imported_as_a_key(self):
        for key, kind in ((self.rsa, "rsa-private"), (self.ec, "ec-private")):
            options = ["--key-type-class", kind, "--label", "filler", "--wrapping-filter", keys.gate(self.cluster)]
            for path in (key.path, key.generate_file("provider-reference-pem")):
                refused = self.cluster.strongroom("key", "import", "pem", "--path", path, *options, ok=False)
                self.assertIn("only refers to a key in a cluster", refused)

    def test_each_curve_signs_from_pkcs8(self):
        for key in self.keys:
            self.expect_signatures(key, keys.build_reference(key.public, key.handle, pkcs8=True))

    def test_the_handle_of_another_key_is_ignored(self):
        for key in (self.rsa, self.ec):
            other = keys.generate(self.cluster, key.kind)
            self.expect_signatures(key, keys.build_reference(key.public, other.handle), ways=[ENGINE, PROVIDER])

    def test_a_handle_that_no_key_has_is_ignored(self):
        for key, handle in zip(self.keys, [2**64 - 1, 262169, 0, 2**63, int.from_bytes(keys.FILLER * 2, "little")]):
            self.expect_signatures(key, keys.build_reference(key.public, handle), ways=[ENGINE, PROVIDER])

    def test_a_file_in_der_signs(self):
        for key, pkcs8 in ((self.rsa, False), (self.ec, True)):
            self.expect_signatures(key, keys.build_reference(key.public, 31, pkcs8, as_der=True), "-keyform", "DER")

    def test_a_file_with_a_passphrase_signs(self):
        for key, form in ((self.rsa, []), (self.ec, []), (self.ec, ["-traditional"])):
            encrypted = self.cluster.openssl("pkey", "-in", key.path, "-aes128", "-passout", "pass:open", *form).stdout
            self.assertIn(b"ENCRYPTED", encrypted)
            self.expect_signatures(key, encrypted, "-passin", "pass:open")

    def test_a_compressed_point_finds_its_key(self):
        self.expect_signatures(self.ec, keys.build_reference(self.ec.public, 262169, compressed=True))

    def test_a_file_from_windows_signs(self):
        self.expect_signatures(self.ec, b"\xef\xbb\xbf" + self.ec.path.read_bytes().replace(b"\n", b"\r\n"))

    def test_a_key_after_a_certificate_signs(self):
        self.expect_signatures(self.rsa, self.rsa.certificate.read_bytes() + self.rsa.path.read_bytes())

    def test_an_old_file_works_once_its_key_is_imported_without_a_public_key(self):
        for kind in ("rsa", "secp256r1"):
            key = keys.import_key(keys.software(self.cluster, kind))
            self.expect_signatures(key, keys.build_reference(key.public, 262169), ways=[ENGINE, PROVIDER])
            self.assertEqual(key.generate_file().read_text(), key.path.read_text())

    def test_a_key_works_for_another_user_while_it_is_shared(self):
        # Only the first colon ends the name.
        name, password = "guest", "a:b $HOME %s ü"
        self.cluster.strongroom("user", "create", "--username", name, "--role", "crypto-user", "--password", password)
        other = {"CLOUDHSM_PIN": f"{name}:{password}"}
        for way, key in ((ENGINE, self.ec), (PROVIDER, self.rsa)):
            self.assertIn("has no private key for the reference PEM", way.sign(key, ok=False, **other).stderr)
            self.cluster.strongroom("key", "share", *key.filter, "--username", name)
            way.expect_signature(key, **other)


if __name__ == "__main__":
    main()
