"""A PIN that was set in the mode decrypts nothing once either library has replaced it."""

from pin_records import opened_keys
from project import Project, main

OFFICER = "public a --login --login-type so --so-pin"


class RetiredPins(Project):
    def opening(self, *pins):
        """Returns those of the PINs that decrypt any record."""
        [token] = self.tokens.iterdir()
        return [pin for pin in pins if opened_keys(token, pin)]

    def test_pins_that_the_mode_replaces_open_nothing(self):
        self.sh("LIB=$SOFTHSM init a")
        pins = ["first", "second", "third", "first-so", "second-so"]

        for step, valid in [
            ("user a --change-pin --new-pin first", ["first"]),
            ("public a --pin first --change-pin --new-pin second", ["second"]),
            (f"{OFFICER} 123456 --change-pin --new-pin first-so", ["second", "first-so"]),
            (f"{OFFICER} first-so --change-pin --new-pin second-so", ["second", "second-so"]),
            (f"{OFFICER} second-so --init-pin --new-pin third", ["third", "second-so"]),
            ("public a --init-token --label a --so-pin second-so", ["second-so"]),
        ]:
            self.sh(step)
            self.assertEqual(self.opening(*pins), valid, step)

    def test_pins_that_softhsm_replaces_open_nothing(self):
        self.sh("LIB=$SOFTHSM init a; user a --change-pin --new-pin user-pin")
        self.sh(f"{OFFICER} 123456 --change-pin --new-pin so-pin; cp -a tokens changed")

        for step, valid in [
            ("keygen a 01; ! public a --pin wrong -O", ["user-pin", "so-pin"]),
            ("user a --change-pin --new-pin 1234", ["so-pin"]),
            (f"{OFFICER} 123456 --init-pin --new-pin other", ["so-pin"]),
            ("public a --init-token --label a --so-pin 123456", ["so-pin"]),
            (f"{OFFICER} 123456 --change-pin --new-pin other", ["user-pin"]),
        ]:
            self.sh(f"rm -r tokens; cp -a changed tokens; LIB=$SOFTHSM; {step}")
            self.assertEqual(self.opening("user-pin", "so-pin"), valid, step)

    def test_first_user_pin_never_opens_softhsms_key(self):
        self.sh("pkcs11-tool --module $SOFTHSM --slot-index 0 --init-token --label a --so-pin 123456")
        self.sh(
            f"{OFFICER} 123456 --init-pin --new-pin first; public a --pin first --keygen --key-type AES:16 --private"
        )
        [token] = self.tokens.iterdir()
        self.assertEqual([len(keys) for keys in opened_keys(token, "first")], [32])

        self.sh(f"LIB=$SOFTHSM {OFFICER} 123456 --init-pin --new-pin 1234")
        self.assertIn("Secret Key Object", self.sh("user a -O"))
        self.assertEqual(self.opening("first"), [])


if __name__ == "__main__":
    main()
