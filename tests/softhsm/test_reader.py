"""The mode and the import read whatever SoftHSM reads, also while SoftHSM writes."""

import subprocess
import sys
from pathlib import Path

from project import LIMIT, SOFTHSM, Project, main

# Debian builds SoftHSM without databases. Version 2.6.1 with that backend wrote this one: it generated, listed and
# used keys, changed the PIN to 1234 and the ID 01 to 05, and deleted the pair 02. The key 06 has a wrap template.
DATABASE = Path(__file__).resolve().with_name("used-database.tar.gz")
# Logs in until standard input ends. SoftHSM rewrites token.object each time.
LOGINS = """import PyKCS11, select, sys
module = PyKCS11.PyKCS11Lib().load(sys.argv[1])
session = module.openSession(module.getSlotList()[0])
print("started", flush=True)
while not select.select([sys.stdin], [], [], 0)[0]:
    session.login("1234")
    session.logout()"""


class Reader(Project):
    def import_token(self):
        self.env["STRONGROOM_HOME"] = str(self.folder / "home")
        self.addCleanup(self.sh, "strongroom down")
        [cluster] = self.data("import softhsm --pin 1234")["clusters"]
        return cluster

    def test_used_database_works_and_is_imported(self):
        self.sh(f"tar --no-same-owner -xzf {DATABASE}; sha256sum tokens/*/* >sums")
        self.assertEqual(self.keys(), ["03", "05"])
        printed = self.sh("""
            user a --sign -m SHA256-RSA-PKCS --id 03 -i message -o now && cmp now rsa.sig
            user a --decrypt -m AES-ECB --id 04 -i aes.bin -o now && cmp now message
            user a --read-object --type data --label note -o now && cmp now message
            sign a 05; user a -O --type secrkey
        """)
        self.assertIn("wrapper", printed)
        self.assertNotIn("strongroom", printed)

        cluster = self.import_token()
        self.assertEqual((cluster["imported"], cluster["refused"]), (7, []))
        self.sh("keygen a 07; sha256sum --check sums")
        self.assertEqual(self.keys(), ["03", "05", "07"])

    def test_damaged_object_is_named_and_the_others_work(self):
        self.sh("LIB=$SOFTHSM; init a; keygen a 01")
        whole = set(self.tokens.glob("*/*.object"))
        self.sh("LIB=$SOFTHSM user a --keygen --key-type AES:16")
        [cut] = set(self.tokens.glob("*/*.object")) - whole
        self.sh(f"truncate -s -1 {cut}; touch -d yesterday {cut}; LIB=$SOFTHSM sign a")

        self.assertIn(f"1 of its objects can't be read, such as {cut.name}", self.sh("sign a"))
        cluster = self.import_token()
        self.assertEqual(cluster["imported"], 2)
        self.assertEqual([refused["object"] for refused in cluster["refused"]], [cut.name])

    def test_program_waits_while_softhsm_creates_objects(self):
        self.sh("LIB=$SOFTHSM; init a; keygen a 01")
        printed = self.sh("""
            for _ in $(seq 60); do LIB=$SOFTHSM user a --keygen --key-type AES:16; done >/dev/null 2>&1 &
            sign a || failed=yes; wait $!; test -z "$failed"
        """)
        self.assertNotIn("strongroom", printed)

    def test_token_works_while_softhsm_rewrites_its_header(self):
        self.sh("LIB=$SOFTHSM; init a; keygen a 01")
        [header] = self.tokens.glob("*/token.object")
        line = [sys.executable, "-c", LOGINS, SOFTHSM]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}

        with subprocess.Popen(line, cwd=self.folder, env=self.env, **pipes) as softhsm:
            self.assertEqual(softhsm.stdout.readline(), b"started\n")
            for _ in range(100):
                with self.logged_in() as session:
                    session.logout()
                    self.assertRaisesRegex(Exception, "CKR_PIN_INCORRECT", session.login, "9999")
                    session.login("1234")
            softhsm.communicate(timeout=LIMIT)

        self.assertEqual(softhsm.returncode, 0)
        self.assertEqual(list(header.parent.glob("strongroom.*")), [])
        self.sh("LIB=$SOFTHSM sign a")


if __name__ == "__main__":
    main()
