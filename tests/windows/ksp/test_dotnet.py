""".NET uses keys through the key storage provider, and OpenSSL judges its certificate requests."""

from installed import Case, main

NAME, OLD_NAME = "CloudHSM Key Storage Provider", "Cavium Key Storage Provider"
NTE_EXISTS, NTE_FAIL = "0x8009000f", "0x80090020"
# The algorithm, the length, and the ways to sign, each with the name that OpenSSL prints.
KEYS = [
    ("RSA", 2048, {"SHA256 pkcs1": "sha256WithRSAEncryption", "SHA256 pss": "rsassaPss"}),
    ("RSA", 3072, {"SHA512 pkcs1": "sha512WithRSAEncryption", "SHA384 pss": "rsassaPss"}),
    ("ECDSA_P256", 256, {"SHA256": "ecdsa-with-SHA256", "SHA512": "ecdsa-with-SHA512"}),
    ("ECDSA_P384", 384, {"SHA384": "ecdsa-with-SHA384"}),
    ("ECDSA_P521", 521, {"SHA512": "ecdsa-with-SHA512"}),
]


class Dotnet(Case):
    def check_signatures(self, cluster, ask, name, ways):
        """Checks each way to sign, and returns what OpenSSL prints about the last request."""
        for way, signature in ways.items():
            verdicts, request = ask(f"sign {name} {way}", f"request {name} {way}")
            self.assertEqual(verdicts, "True False", way)
            file = cluster.file(bytes.fromhex(request))
            ended = cluster.run(
                "openssl", "req", "-inform", "DER", "-in", file, "-verify", "-noout", "-text", "-pubkey"
            )
            self.assertIn("verify OK", ended.stderr)
            self.assertIn(f"Signature Algorithm: {signature}", ended.stdout.decode())
        return ended.stdout.decode()

    def test_keys_are_created_opened_by_another_process_and_deleted(self):
        cluster = self.new_cluster("--mode", "FIPS", profile="cloudhsm")
        names = [f"key-{bits}" for _, bits, _ in KEYS]
        with cluster.dotnet() as ask:
            for name, (algorithm, bits, _) in zip(names, KEYS, strict=True):
                self.assertEqual(
                    ask(f"create {name} {algorithm} {bits}"), [f"{name} {algorithm} {bits} Signing, {NAME}"]
                )
            self.assertEqual(ask(f"create {names[0]} RSA"), [NTE_EXISTS])
        self.assertEqual(cluster.labels(), sorted(names * 2))
        with cluster.dotnet(PROVIDER=OLD_NAME) as ask:
            for name, (algorithm, bits, ways) in zip(names, KEYS, strict=True):
                self.assertEqual(ask(f"open {name}"), [f"{name} {algorithm} {bits} Signing, {OLD_NAME}"])
                self.assertIn(f"({bits} bit)", self.check_signatures(cluster, ask, name, ways))
                self.assertEqual(ask(f"exists {name}", f"delete {name}", f"exists {name}"), ["True", "ok", "False"])
        self.assertEqual(cluster.labels(), [])

    def test_ephemeral_keys_sign_and_are_no_token_keys(self):
        cluster = self.new_cluster()
        with cluster.dotnet() as ask:
            for algorithm, bits, ways in (KEYS[0], KEYS[2]):
                self.assertEqual(ask(f"create - {algorithm}"), [f"None {algorithm} {bits} Signing, {NAME}"])
                self.check_signatures(cluster, ask, "-", ways)
            self.assertEqual(cluster.labels(), [])

    def test_imported_key_of_a_ca_is_opened_by_its_label(self):
        for profile, options in (("standard", []), ("cloudhsm", ["--quirk", "vendor-cli=off"])):
            with self.subTest(profile):
                self.check_imports(self.new_cluster(*options, profile=profile))

    def check_imports(self, cluster):
        kinds = {"rsa-ca": (["RSA"], KEYS[0]), "ec-ca": (["EC", "-pkeyopt", "ec_paramgen_curve:P-384"], KEYS[3])}
        with cluster.dotnet() as ask:
            for name, (options, (algorithm, bits, ways)) in kinds.items():
                file = cluster.file(cluster.run("openssl", "genpkey", "-algorithm", *options).stdout)
                cluster.strongroom("key", "import", "pem", "--path", file, "--label", name, "--attributes", "sign=true")
                self.assertRegex(ask(f"open {name}")[0], f"^{name} {algorithm} {bits} .*Signing")
                public = cluster.run("openssl", "pkey", "-in", file, "-pubout").stdout.decode()
                self.assertIn(public, self.check_signatures(cluster, ask, name, ways))

    def test_fault_plan_fails_only_the_second_signature(self):
        cluster = self.new_cluster()
        plan = '[[fault]]\nfunction = "C_Sign"\nnth = 2\nreturn = "CKR_DEVICE_ERROR"\n'
        with cluster.plan(plan), cluster.dotnet() as ask:
            ask("create web ECDSA_P256")
            self.assertEqual(ask(*["sign web SHA256"] * 3), ["True False", NTE_FAIL, "True False"])


if __name__ == "__main__":
    main()
