"""Tokens that the real SoftHSM has written keep their files and the protection of their PINs."""

import sys

import PyKCS11
from project import Project, main

LISTING = "sha256sum tokens/*/*"
GENERATE_KEYS = """import PyKCS11, sys
module = PyKCS11.PyKCS11Lib().load(sys.argv[1])
session = module.openSession(module.getSlotList()[0], PyKCS11.CKF_RW_SESSION)
session.login("1234")
for _ in range(3):
    session.generateKey([(PyKCS11.CKA_VALUE_LEN, 16), (PyKCS11.CKA_TOKEN, sys.argv[2] == "token")])"""


class OfSoftHsm(Project):
    def test_token_works_with_its_pins_and_its_files_stay(self):
        self.sh("openssl genpkey -algorithm EC -pkeyopt group:P-256 -out key.pem")
        self.sh("LIB=$SOFTHSM; init a; util --import key.pem --token a --label k --id 01 --pin 1234")
        slots = self.sh("LIB=$SOFTHSM util --show-slots")
        self.sh("sha256sum tokens/*/* >sums; LIB=$SOFTHSM public a -O | grep EC_POINT >point")
        self.assertEqual(self.sh("util --show-slots"), slots)
        self.sh("public a -O | grep EC_POINT | cmp point")
        self.assertIn("CKR_PIN_INCORRECT", self.sh("public a --pin 4321 -O", ok=False))
        self.sh("user a --sign -m ECDSA-SHA256 -f openssl -d 01 -i sums -o signature; keygen a 02")
        self.sh("openssl dgst -sha256 -prverify key.pem -signature signature sums")
        self.stop_daemons()
        self.assertEqual(self.keys(), ["01", "02"])
        self.sh("user a --change-pin --new-pin 5678; sha256sum --check sums")
        self.assertIn("CKR_PIN_INCORRECT", self.sh("sign a", ok=False))

    def test_so_resets_the_user_pin_and_keeps_the_keys(self):
        self.sh("LIB=$SOFTHSM; init a; keygen a 01; user a --change-pin --new-pin forgotten")
        self.sh("public a --login --login-type so --so-pin 123456 --init-pin --new-pin 1234; sign a")
        self.sh("public a --pin forgotten -O", ok=False)
        self.assertEqual(self.keys(), ["01"])

    def test_reading_and_undone_changes_leave_no_file(self):
        self.sh("LIB=$SOFTHSM; init a; keygen a 01")
        real = self.sh("LIB=$SOFTHSM user a -O --type privkey")
        before = self.sh(LISTING)

        self.assertEqual(self.sh("user a -O --type privkey"), real)
        self.assertNotIn("Problems", self.sh("strongroom softhsm with a status --human"))
        self.sh("public a --pin wrong -O", ok=False)
        self.sh("keygen a 02; for t in privkey pubkey; do user a -b -y $t -d 02; done")
        self.assertEqual(self.sh(LISTING), before)

    def test_only_a_program_that_changes_the_token_is_told_once(self):
        self.sh("LIB=$SOFTHSM; init a; keygen a 01")
        for change in ("keygen a 02", "user a -b -y pubkey -d 01", "user a --change-pin --new-pin 1234"):
            self.assertEqual(self.sh(change).count("SoftHSM won't see"), 1, change)

        (self.folder / "keys.py").write_text(GENERATE_KEYS)
        self.assertEqual(self.sh(f"{sys.executable} keys.py $LIB token").count("SoftHSM won't see"), 1)
        self.assertNotIn("strongroom", self.sh(f"{sys.executable} keys.py $LIB session; sign a; init b; keygen b 01"))

    def test_login_with_softhsm_is_no_change_of_the_token(self):
        self.sh("(LIB=$SOFTHSM; init a; keygen a 01); cp -a tokens fixture; user a --change-pin --new-pin 5678")
        self.assertNotIn("strongroom", self.sh("sleep 0.02; LIB=$SOFTHSM sign a; public a --pin 5678 -O"))
        self.assertIn("were restored", self.complaint("cp -a fixture/. tokens; sign a"))

    def test_no_file_gives_a_private_key_without_the_pin(self):
        secrets = {"01": "key-from-softhsm", "02": "key-from-the-mod"}
        write = "printf %s >key; user a --write-object key -y secrkey --key-type AES:16 --private --extractable -d %s"
        self.env["LIB"] = str(self.folder / "libsofthsm2.so")
        self.sh(f"cp $SOFTHSM $LIB; init a; {write % (secrets['01'], '01')}; chmod 755 tokens/*")
        own = {path.name for path in self.tokens.glob("*/*")}

        self.sh(f"strongroom softhsm on --force --path $LIB; {write % (secrets['02'], '02')}")
        with self.logged_in(self.env["LIB"]):
            self.sh("user a -y secrkey -d 01 --set-id 03; user a --change-pin --new-pin 5678")
            [home] = set(self.daemons().values())
            self.assertEqual(list((home / "clusters").glob("*/*")), [])
            found = self.sh(f"grep -rlsF -D skip -e key-from -e {b'key-from'.hex()} tokens {home} || true")
            self.assertEqual(found, "")
        warning = self.sh("strongroom softhsm off --path $LIB >/dev/null")
        self.assertIn("1 new object, 1 changed object, 1 changed PIN", warning)

        [added] = [path for path in self.tokens.glob("*/*") if path.name not in own]
        self.assertEqual(added.stat().st_mode, (added.parent / "token.object").stat().st_mode)
        self.stop_daemons()
        self.env["LIB"] = str(self.library)
        self.assertEqual(self.sh("public a -p 5678 -r -y secrkey -d 03"), secrets["01"])
        self.stop_daemons()

        # A thief replaces the header with one of a known PIN, and keeps the serial number.
        self.sh("mv tokens stolen; mkdir tokens; LIB=$SOFTHSM init a")
        [header] = self.tokens.glob("*/token.object")
        serials = [path.parent.name.replace("-", "")[16:].encode() for path in (header, added)]
        header.write_bytes(header.read_bytes().replace(*serials))
        listed = self.sh(f"cp stolen/*/{added.name} {header.parent}; user a -O")
        self.assertIn("2 of its objects can't be read", listed)
        self.assertNotIn("Key Object", listed)

    def test_login_and_handles_survive_a_killed_daemon(self):
        self.sh("(LIB=$SOFTHSM; init a; keygen a 01); keygen a 02")
        with self.logged_in() as session:
            keys = session.findObjects([(PyKCS11.CKA_CLASS, PyKCS11.CKO_PRIVATE_KEY)])
            for change in (lambda: None, lambda: session.setPin("1234", "5678")):
                change()
                self.kill(self.daemons())
                signatures = [session.sign(key, b"data", PyKCS11.Mechanism(PyKCS11.CKM_ECDSA)) for key in keys]
                self.assertEqual([len(signature) for signature in signatures], [64, 64])

    def test_changes_by_softhsm_appear_at_once(self):
        self.sh("(LIB=$SOFTHSM; init a; keygen a 01); sign a")
        self.sh("LIB=$SOFTHSM; keygen a 02; user a -b -y privkey -d 01")
        self.assertEqual(self.keys(), ["02"])

        self.sh("LIB=$SOFTHSM user a --change-pin --new-pin 9999")
        self.assertNotIn("strongroom", self.sh("public a --pin 9999 -O"))
        self.assertIn("CKR_PIN_INCORRECT", self.sh("sign a 02", ok=False))

    def test_changes_by_both_libraries_are_kept_and_reported(self):
        self.sh("(LIB=$SOFTHSM; init a; keygen a 01); keygen a 02; user a -y privkey -d 01 --set-id 04")
        self.assertNotIn("strongroom", self.sh("sign a 04"))
        self.sh("LIB=$SOFTHSM; keygen a 03; user a -y privkey -d 01 --set-id 05")
        self.assertEqual(self.keys(), ["02", "03", "04", "05"])
        self.assertEqual(self.sh("sign a 02").count("move that file away"), 1)

        self.sh("mv tokens/*/strongroom.changes .")
        self.assertEqual(self.keys(), ["03", "05"])

    def test_restored_fixture_is_reported(self):
        self.sh("(LIB=$SOFTHSM; init a; keygen a 01); cp -a tokens fixture; user a -b -y privkey -d 01")
        self.assertIn("were restored", self.complaint("sleep 0.02; cp -a fixture/. tokens; sign a"))

    def test_init_token_deletes_the_private_objects_too(self):
        self.sh("(LIB=$SOFTHSM; init a; keygen a 01); keygen a 02")
        self.stop_daemons()
        self.sh("util --init-token --token a --label b --pin 1234 --so-pin 123456; keygen b 03")
        self.stop_daemons()
        self.assertEqual(self.keys("b"), ["03"])
        self.assertEqual(self.keys(before="LIB=$SOFTHSM"), ["01"])

    def test_damaged_overlay_is_no_reason_to_delete_the_token(self):
        self.sh("(LIB=$SOFTHSM; init a); keygen a 01; echo garbage >tokens/*/strongroom.changes")
        self.assertRegex(self.complaint("sign a"), "strongroom.changes.*the state in which SoftHSM left it$")

    def test_import_names_the_changes_that_it_lacks(self):
        self.sh("(LIB=$SOFTHSM; init a; keygen a 01); keygen a 02")
        self.env["STRONGROOM_HOME"] = str(self.folder / "home")
        self.addCleanup(self.sh, "strongroom down")
        [warning] = self.data("import softhsm --pin 1234")["warnings"]
        self.assertRegex(warning, "2 new objects.*Only what SoftHSM sees")


if __name__ == "__main__":
    main()
