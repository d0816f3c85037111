"""The files that a seed or `key import file` reads, and the mistakes that they refuse."""

import shlex

from project import MODULE, PASSWORD, PIN, SECRET, ProjectCase, main

PAIR = ["private", "public"]
WITH_CERTIFICATE = ["certificate", *PAIR]
WITH_PASSWORD = f'password = "{PASSWORD}"'


class Formats(ProjectCase):
    def test_each_form_of_a_key_gives_the_same_public_key(self):
        export = "openssl pkcs12 -export -inkey client.key -in client.crt"
        forms = {
            "sec1.pem": ("openssl ec -in client.key 2> /dev/null", PAIR),
            "key.der": ("openssl pkcs8 -topk8 -nocrypt -in client.key -outform DER; echo", PAIR),
            "locked.pem": (f"openssl pkcs8 -topk8 -in client.key -passout pass:{PASSWORD}", PAIR),
            "locked.der": (f"openssl pkcs8 -topk8 -in client.key -outform DER -passout pass:{PASSWORD}", PAIR),
            "modern.p12": (f"{export} -passout pass:{PASSWORD}", WITH_CERTIFICATE),
            "legacy.p12": (f"{export} -legacy -passout pass:{PASSWORD}", WITH_CERTIFICATE),
            "windows.pem": (r"printf '\357\273\277'; cat client.crt client.key | sed 's/$/\r/'", WITH_CERTIFICATE),
            "wide.pem": (r"printf '\377\376'; iconv -t UTF-16LE client.key", PAIR),
            "public.pem": ("openssl pkey -in client.key -pubout", ["public"]),
            "lone.der": ("openssl x509 -in client.crt -outform DER", ["certificate"]),
        }
        self.shell("\n".join(f"{{ {how}; }} > {name}" for name, (how, _) in forms.items()))
        self.shell(f"{export} -passout pass: -out open.p12")
        entries = [f'label = "{name}", file = "{name}", {WITH_PASSWORD}' for name in forms]
        self.write_seed(*entries, 'label = "open", file = "open.p12"')
        self.shell(r"{ printf '\357\273\277'; sed 's/$/\r/' hsm.toml; } > saved.toml; mv saved.toml hsm.toml")

        public = self.root / self.up()["public_files"]
        objects = self.objects()
        for name, (_, classes) in forms.items():
            self.assertEqual([kind for kind, label, _ in objects if label == name], classes, name)
            self.assertEqual(len({key_id for _, label, key_id in objects if label == name}), 1, name)
            self.assertEqual((public / f"{name}.pem").read_text(), (self.root / "public.pem").read_text(), name)

        # Java refuses a token on which two private keys or two certificates have the same ID.
        self.assertEqual(len({(kind, key_id) for kind, _, key_id in objects}), len(objects))

    def test_each_form_of_a_secret_key_encrypts_like_openssl(self):
        digits = SECRET.hex()
        forms = [SECRET, SECRET + b"\n", f"{digits}\n", f"\ufeff0x{digits.upper()}\r\n", digits.encode("utf-16")]
        for number, form in enumerate(forms):
            (self.root / f"secret{number}").write_bytes(form.encode() if isinstance(form, str) else form)
        self.write_seed(
            *(f'label = "{n}", id = "0{n}", type = "aes:32", file = "secret{n}"' for n in range(len(forms)))
        )
        self.up()

        self.shell(f"printf %016d 7 > block; openssl enc -aes-256-ecb -nopad -K {digits} -in block -out expected")
        for number in range(len(forms)):
            encrypt = f"--pin {PIN} --encrypt --id 0{number} -m AES-ECB -i block -o found"
            self.shell(f"pkcs11-tool --module {MODULE} {encrypt}; cmp expected found")

    def test_issuers_are_stored_once_and_flags_go_to_their_halves(self):
        self.write_seed(
            'label = "web", file = ["web.key", "web.crt", "issuers.crt"], private = true, decrypt = false',
            f'label = "a/b c", id = "0x02", file = "client.p12", {WITH_PASSWORD}, public_key = false',
            'label = "", id = "03", file = "root.crt"',
            'label = "ed", type = "ec:ed25519", modifiable = false, extractable = true',
        )
        self.up()

        certificates = [label for kind, label, _ in self.objects() if kind == "certificate"]
        self.assertEqual(certificates, ["", "CN=issuer", "a/b c", "web"])
        keys = self.keys()
        flags = {
            name: {flag for flag in ("sign", "decrypt", "derive", "encrypt", "private", "extractable") if key[flag]}
            for name, key in keys.items()
        }
        self.assertEqual(flags["web", "private-key"], {"sign", "private"})
        self.assertEqual(flags["web", "public-key"], {"encrypt", "private"})
        self.assertEqual(flags["a/b c", "private-key"], {"sign", "derive", "private"})
        self.assertEqual(flags["ed", "private-key"], {"sign", "private", "extractable"})
        self.assertNotIn(("a/b c", "public-key"), keys)
        self.assertTrue(keys["ed", "private-key"]["local"])

        chain = self.home / "public/default/a%2Fb%20c.crt"
        self.assertEqual(chain.read_text(), self.shell("cat client.crt issuers.crt"))
        self.assertEqual([path.stat().st_mode & 0o777 for path in (chain, *chain.parents[:2])], [0o644, 0o755, 0o755])


class Mistakes(ProjectCase):
    def refusal(self, options=""):
        message = self.up(options, ok=False)
        self.assertFalse(self.home.exists(), message)
        return message

    def test_wrong_entry_is_named_with_its_line_before_anything_exists(self):
        self.shell(f"""
            head -n 3 web.crt | cat issuer.crt - > cut.crt
            openssl req -new -key web.key -subj /CN=web -out web.csr
            openssl req -x509 -key web.key -subj /CN=renewed -out renewed.crt
            openssl pkcs8 -topk8 -in web.key -passout pass:{PASSWORD} -out locked.pem
            head -c 1100000 /dev/zero > large
        """)
        for entry, words in [
            ('file = "none.pem"', "there is no file none.pem"),
            ('file = "large"', "1 MiB"),
            ("file = []", "empty list"),
            (f'file = "-----BEGIN {PASSWORD}"', "must be a path"),
            (f'type = "aes:32", file = "{SECRET.hex()}"', "must be a path"),
            ('id = "01"', "needs a file, or the type"),
            ('type = "aes:256"', "aes:16, aes:24 or aes:32"),
            ('type = "ec:p256"', "known curve"),
            ('type = "rsa:4096", file = "web.key"', "no key of this type"),
            ('type = "aes:16", file = "aes.bin"', "aes.bin has 32 bytes"),
            ('file = "aes.bin"', "give its type"),
            ('type = "aes:32", id = "1"', "pairs of hexadecimal digits"),
            ('type = "aes:32", id = 10', "in quotes"),
            ('type = "aes:32", extractible = true', "unknown field `extractible`"),
            ('type = "aes:32", sign = "true"', "without quotes"),
            ('type = "aes:32", self_signed = "CN=a"', "RSA or ECDSA"),
            ('type = "rsa:2048", self_signed = "signer"', "must look like CN="),
            ('type = "rsa:2048", public_key = false', "only an imported private key"),
            ('file = "web.crt", sign = true', "sign is for a private or a secret key"),
            ('file = ["web.key", "client.crt"]', "no certificate matches the key"),
            ('file = ["web.key", "web.crt", "renewed.crt"]', "several certificates"),
            ('file = ["web.key", "client.key"]', "different keys"),
            ('file = ["web.crt", "client.crt"]', "don't form one chain"),
            ('file = "cut.crt"', "cut.crt is truncated"),
            ('file = ["web.key", "web.csr"]', "web.csr contains a certificate request"),
            ('file = "client.p12"', "give its password"),
            (f'file = "client.p12", password = "{PASSWORD}x"', "password of client.p12 is wrong"),
            (f'file = "locked.pem", password = "{PASSWORD}x"', "the password is wrong"),
            (f'file = "client.p12", password = {PASSWORD}', "TOML parse error"),
        ]:
            self.write_seed('label = "good", type = "aes:16"', f'label = "bad", {entry}')
            message = self.refusal()
            self.assertRegex(message, r"^hsm.toml: .*line 6\b")
            self.assertIn(words, message)

    def test_wrong_token_is_named_with_its_line_before_anything_exists(self):
        many = ",".join(f'{{label="{number}",type="aes:16"}}' for number in range(5001))
        for text, options, words in [
            ("", "", "has no token"),
            ('[token]\nlabel = "a"', "", "line 1"),
            ('[[token]]\nslot = "a"', "", "line 2"),
            ("[[token]]\npin = 1234", "", "line 2.*expected a string"),
            ('[[token]]\npin = "123"', "", "line 1: pin must have 4 to 255 bytes"),
            ('[[token]]\npin = "1234"', "--profile cloudhsm", "line 1: pin must have 8 to 32 bytes.*--crypto-user"),
            (f'[[token]]\nlabel = "{"x" * 33}"', "", "line 1: .*1 to 32 bytes"),
            ('[[token]]\nlabel = "a"\n[[token]]\nlabel = "a"', "", "line 3: an earlier token has the same label"),
            ('[[token]]\n[[token]]\nlabel = "aws-kms"', "", "line 2: .*which is taken"),
            ("[[token]]\n" * 65, "", "line 65: .*the limit is 64"),
            (f"[[token]]\nkeys = [{many}]", "", "line 2: .*the limit is 5000"),
            ('[[token]]\n[[token.keys]]\ntype = "aes:16"', "", "line 2: the entry has no label"),
            ('[[token]]\nkeys = [{ label = "", type = "aes:16" }]', "", "line 2: .*needs an ID"),
            ("[[token]]\n" + '[[token.keys]]\nlabel = "a"\ntype = "aes:16"\n' * 2, "", "line 5: the entry in line 2"),
        ]:
            (self.root / "hsm.toml").write_text(text)
            self.assertRegex(self.refusal(options), f"^hsm.toml: .*{words}")

    def test_key_store_with_several_keys_gets_a_command_that_works(self):
        store = f"-keystore several.p12 -storepass {PASSWORD} -J-XX:TieredStopAtLevel=1"
        self.shell(f"cp client.p12 several.p12; keytool -genseckey -alias secret -keyalg AES -keysize 128 {store}")
        self.write_seed(f'label = "a", file = "several.p12", {WITH_PASSWORD}')

        advice = self.refusal().split("`")[1].replace("ALIAS", "1")
        self.shell(f"{advice} -srcstorepass {PASSWORD} -deststorepass {PASSWORD}")
        self.write_seed(f'label = "a", file = "new.p12", {WITH_PASSWORD}')
        self.up()
        self.assertEqual(self.classes("a"), WITH_CERTIFICATE)


class JavaKeystore(ProjectCase):
    def test_java_keystore_gets_a_command_that_works(self):
        passwords = f"-srcstorepass {PASSWORD} -deststorepass {PASSWORD} -J-XX:TieredStopAtLevel=1"
        self.shell(
            f"keytool -importkeystore -srckeystore client.p12 -destkeystore a.jks -deststoretype JKS {passwords}"
        )
        self.write_seed(f'label = "a", file = "a.jks", {WITH_PASSWORD}')

        advice = self.up(ok=False).split("`")[1]
        self.shell(f"{advice} {passwords}")
        self.write_seed(f'label = "a", file = "new.p12", {WITH_PASSWORD}')
        self.up()
        self.assertEqual(self.classes("a"), WITH_CERTIFICATE)


class Commands(ProjectCase):
    def setUp(self):
        super().setUp()
        self.write_seed()

    def test_import_creates_what_is_missing_and_replaces_nothing(self):
        self.up("--profile cloudhsm")
        pair = "key import file --label client --id 0a --path client.key"
        whole = f"key import file --label client --path client.p12 --password - <<< {PASSWORD}"

        created = [self.strongroom(command)["created"] for command in (pair, whole, whole)]
        self.assertEqual([len(objects) for objects in created], [2, 3, 0])
        self.assertEqual(
            [(kind, key_id) for kind, label, key_id in self.objects() if label == "client"],
            [(kind, "0a") for kind in WITH_CERTIFICATE],
        )

        self.assertIn("has another key", self.strongroom("key import file --label client --path other.key", ok=False))
        self.strongroom("key import file --label data --path aes.bin --type aes:32 --attributes id=0x0b wrap=true")
        key = self.keys()["data", "secret-key"]
        self.assertEqual((key["id"], key["wrap"], key["encrypt"]), ("0x0b", True, True))

        again = self.strongroom("key import file --label data --path aes.bin --type aes:32 --attributes wrap=false")
        self.assertEqual(
            again,
            {
                "created": [],
                "warnings": ['"data" already exists with different values for wrap, which weren\'t changed'],
            },
        )

    def test_import_pem_sends_a_secret_key_to_import_file(self):
        self.up()
        self.assertNotIn("aes,", self.shell("strongroom key import pem --help"))
        message = self.strongroom("key import pem --label a --path aes.bin --key-type-class aes", ok=False)
        self.assertIn("key import file", message)
        self.assertNotIn("UTF-8", self.strongroom("key import pem --label a --path aes.bin", ok=False))

    def test_key_without_its_usages_gets_the_options_that_add_them(self):
        self.up()
        for command, count in [
            ("key import pem --path web.key --label web", 1),
            ("key generate-symmetric aes --key-length-bytes 16 --label aes", 1),
            ("key generate-asymmetric-pair ec --curve secp256r1 --public-label ec --private-label ec", 2),
            ("key generate-symmetric generic-secret --key-length-bytes 16 --label mac", 0),
        ]:
            warnings = self.strongroom(command).get("warnings", [])
            self.assertEqual(len(warnings), count, command)
            advised = self.strongroom(" ".join([command, *(warning.split("`")[1] for warning in warnings)]))
            self.assertNotIn("warnings", advised)

        self.assertIn(
            "sign=true decrypt=true", self.shell("strongroom key import pem --path web.key --label a --human")
        )

    def test_list_has_all_keys_and_changes_name_the_label(self):
        self.write_seed(*(f'label = "key {number}", type = "aes:16"' for number in range(12)))
        self.up()

        self.assertEqual(self.strongroom("key list")["returned_key_count"], 12)
        self.assertEqual(self.strongroom("key list --max-items 5")["returned_key_count"], 5)
        deleted = self.shell(f"strongroom key delete --human --filter {shlex.quote('attr.label=key 3')}")
        self.assertRegex(deleted, r'Deleted the key "key 3" \(0x')


if __name__ == "__main__":
    main()
