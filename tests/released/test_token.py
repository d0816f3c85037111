"""A token that a released build wrote in SoftHSM's place. Users commit such tokens as fixtures."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "softhsm"))
import project
from pin_records import opened_keys

ARCHIVE = Path(__file__).resolve().with_name("token-log-1") / "token.tar.gz"


class Token(project.Project):
    def test_released_token_is_whole_and_takes_changes(self):
        self.sh(f"tar --no-same-owner -xzf {ARCHIVE}")
        self.assertEqual(self.keys(), ["01", "02"])
        self.sh("""
            user a --sign -m SHA256-RSA-PKCS --id 02 -i message -o now && cmp now rsa.sig
            user a --sign -m ECDSA --id 01 -f openssl -i message -o now
            openssl pkeyutl -verify -pubin -keyform DER -inkey ec.der -in message -sigfile now
            user a --decrypt -m AES-ECB --id 03 -i aes.bin -o now && cmp now message
            user a --read-object --type data --label note -o now && cmp now message
            keygen a 05
        """)

        self.stop_daemons()
        self.assertEqual(self.keys(), ["01", "02", "05"])

    def test_released_changes_to_a_token_of_softhsm_apply(self):
        self.sh(f"tar --no-same-owner -xzf {ARCHIVE.parents[1]}/token-changes-1/token.tar.gz")
        self.assertEqual(self.keys(), ["03", "04", "05"])
        self.sh("sign a 03; sign a 04; sign a 05; ! public a --pin 9999 -O")

    def test_first_login_erases_the_retired_pins_of_format_1(self):
        self.sh(f"tar --no-same-owner -xzf {ARCHIVE.parents[1]}/token-changes-1/retired-pins.tar.gz")
        tokens = list(self.tokens.iterdir())
        self.assertTrue(all(opened_keys(token, "0000") for token in tokens))
        self.assertEqual(self.sh("strongroom softhsm status --path $LIB").count("keeps old PINs"), 2)

        self.check_changed_tokens()
        self.assertFalse(any(opened_keys(token, "0000") for token in tokens))
        self.assertNotIn("keeps old PINs", self.sh("strongroom softhsm status --path $LIB"))
        self.check_changed_tokens()

        # The records that are still valid have been sealed, too.
        self.sh("LIB=$SOFTHSM user twice --change-pin --new-pin other")
        self.assertFalse(any(opened_keys(token, "5678") for token in tokens))

    def test_released_changes_of_format_2_apply(self):
        self.sh(f"tar --no-same-owner -xzf {ARCHIVE.parents[1]}/token-changes-2/token.tar.gz")
        self.check_changed_tokens()

    def check_changed_tokens(self):
        for token in ("twice", "outdated"):
            tool = f"public {token} --pin 5678"
            self.sh(f"{tool} --decrypt -m AES-ECB --id 03 -i {token}.bin -o now && cmp now message")
            self.sh(f"{tool} --sign -m ECDSA --id 01 -i message -o now")
            self.assertNotIn("key-02", self.sh(f"{tool} -O --type privkey"))
        self.sh("public twice --session-rw --login --login-type so --so-pin 654321 -O")
        self.stop_daemons()

    def test_copies_in_tokens_of_softhsm_get_the_protection_of_the_pin(self):
        self.sh(f"tar --no-same-owner -xzf {ARCHIVE.with_name('copies.tar.gz')}")
        self.assertEqual(self.sh("strongroom softhsm status --path $LIB").count("read without the PIN"), 3)
        self.assertIn("key-03", self.sh("public changed -O"))
        self.sh("public changed --pin wrong -O", ok=False)

        # The second round reads what the first has left.
        for _ in range(2):
            for token, pin, keys in [("listed", 1234, "1 2"), ("read", 1234, "1 2 3"), ("changed", 5678, "2 3")]:
                tool = f"public {token} --pin {pin}"
                self.sh(f"{tool} --sign -m SHA256-RSA-PKCS --id 02 -i message -o now && cmp now {token}.sig")
                listed = self.sh(f"{tool} -O --type privkey | sed -n 's/^ *label: *key-0//p' | sort | xargs")
                self.assertEqual(listed, f"{keys}\n")
            self.assertEqual([path.name for path in self.tokens.glob("*/strongroom.*")], ["strongroom.changes"])
            self.assertIn("CKR_PIN_INCORRECT", self.sh("user changed -O", ok=False))
            self.stop_daemons()

    def test_so_can_migrate_a_copy_with_a_changed_user_pin(self):
        self.sh(f"tar --no-same-owner -xzf {ARCHIVE.with_name('copies.tar.gz')}")
        officer = "public changed --session-rw --login --login-type so --so-pin 123456"
        for step in (f"{officer} -O", "public changed --pin 5678 -O", f"{officer} --init-pin --new-pin 1234"):
            self.sh(step)
            self.stop_daemons()
        self.assertEqual(self.keys("changed"), ["02", "03"])


if __name__ == "__main__":
    project.main()
