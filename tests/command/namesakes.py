"""Two crypto users whose keys have the same label or ID, through the command and real clients."""

import json

from team import MODULE, PAIR, PIN, Case, main

BOB = "--login-username bob"


class TwoUsers(Case):
    options = ("--crypto-user", "bob:bobs-secret")

    def command(self, line):
        """Returns the data of a command that succeeds, and its warnings."""
        ended = self.cluster.run("sh", "-c", f"strongroom {line}", env=self.env)
        return json.loads(ended.stdout)["data"], ended.stderr

    def pair(self, label, more=""):
        data, warnings = self.command(f"{PAIR} --public-label {label} --private-label {label} {more}")
        return data["public_key"]["key-reference"], warnings

    def troubles(self):
        return [trouble["text"] for trouble in self.strongroom("status --check")["data"]["troubles"]]

    def test_hidden_key_is_named_and_found_by_its_reference(self):
        webs, _ = self.pair("tls")
        self.pair("tls", BOB)

        listed, warnings = self.command(f"key list --filter attr.label=tls {BOB}")
        self.assertEqual(listed["total_key_count"], 2)
        self.assertIn(f"{webs} (public key of web)", warnings)

        listed, warnings = self.command(f"key list --filter key-reference={webs} {BOB}")
        self.assertEqual(([key["key-reference"] for key in listed["matched_keys"]], warnings), ([webs], ""))

    def test_export_refuses_a_public_key_that_only_has_the_label_of_the_private_key(self):
        webs, _ = self.pair("tls")
        self.shell("openssl genpkey -algorithm EC -pkeyopt group:P-256 -out bob.key")
        _, warnings = self.command(f"key import pem --path bob.key --label tls {BOB}")
        self.assertIn(webs, warnings)

        export = f"key generate-file --encoding pem --path bob.pub --filter attr.label=tls {BOB}"
        self.assertIn(f"{webs} (public key of web)", self.strongroom(export, ok=False)["data"])
        self.assertFalse((self.cluster.root / "bob.pub").exists())

    def test_collision_is_reported_until_a_key_is_renamed(self):
        webs, warnings = self.pair("tls")
        self.assertEqual((warnings, self.troubles()), ("", []))

        bobs, warnings = self.pair("tls", BOB)
        self.assertIn(f"{webs} (public key of web)", warnings)
        self.assertEqual(self.troubles(), ['bob and web have different public keys with the label "tls"'])

        _, warnings = self.command("key share --filter attr.label=tls --username bob")
        self.assertIn(f"{bobs} (public key of bob)", warnings)

        rename = f"key set-attribute --filter key-reference={bobs} --name label {BOB} --value"
        self.assertIn(webs, self.command(f"{rename} tls")[1])
        self.assertEqual(self.command(f"{rename} bobs")[1], "")
        self.assertEqual(self.troubles(), ['bob and web have different private keys with the label "tls"'])

    def test_status_reports_a_shared_secret_key_with_the_label_of_an_own_one(self):
        for login in "", BOB:
            self.command(f"key generate-symmetric aes --key-length-bytes 32 --label pay {login}")
        self.assertEqual(self.troubles(), [])

        self.command("key share --filter attr.label=pay --username bob")
        self.assertEqual(self.troubles(), ['bob and web have different secret keys with the label "pay"'])

    def test_p11tool_gets_the_own_public_key_or_none(self):
        self.pair("tls")
        self.pair("tls", BOB)
        export = f"p11tool --provider {MODULE} --export 'pkcs11:object=tls;type=public'"

        self.shell(export, ok=False, GNUTLS_PIN=PIN)
        self.assertIn("log in before the search", self.strongroom("trace errors")["data"]["lines"][-1])

        self.command(f"key generate-file --encoding pem --path bob.pub --filter attr.label=tls {BOB}")
        exported = self.shell(f"{export} --login", GNUTLS_PIN="bob:bobs-secret")
        self.assertEqual(exported.strip(), (self.cluster.root / "bob.pub").read_text().strip())


if __name__ == "__main__":
    main()
