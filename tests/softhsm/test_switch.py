"""`strongroom softhsm on`, `off` and `status`, with `--path`."""

from project import BIN, Project, main

LISTING = "find lib -type f -exec sha256sum {} + | sort; find lib ! -type d -printf '%p %m %T@ %l\\n' | sort"


class Switch(Project):
    def setUp(self):
        super().setUp()
        self.env["LIB"] = "./lib/libsofthsm2.so"

    def answers(self):
        return self.sh("pkcs11-tool --module $LIB -I 2>&1 | grep ^Library")

    def test_off_restores_a_file_or_a_link(self):
        for install in ("cp $SOFTHSM $LIB", "cp $SOFTHSM lib/real; ln -sf real $LIB"):
            before = self.sh(f"mkdir -p lib; {install}; {LISTING}")
            self.sh("strongroom softhsm on --force --path $LIB; strongroom softhsm on --path $LIB")
            self.assertIn("Strongroom in place of SoftHSM", self.answers())
            self.assertEqual(self.sh("find lib -type f -name '*softhsm*'"), "lib/libsofthsm2.so\n")
            self.assertTrue(self.data("softhsm status --path $LIB")["on"])
            self.sh("strongroom softhsm off --path $LIB; strongroom softhsm off --path $LIB")
            self.assertEqual(self.sh(LISTING), before)
            self.assertFalse(self.data("softhsm status --path $LIB")["on"])

    def test_off_removes_what_on_has_created(self):
        self.sh("strongroom softhsm on --force --path $LIB; strongroom softhsm off --path $LIB; test ! -e lib")

    def test_library_that_was_installed_meanwhile_is_reported_and_kept(self):
        self.sh("mkdir lib; echo old >$LIB; strongroom softhsm on --force --path $LIB; echo new >$LIB")
        status = self.data("softhsm status --path $LIB")
        self.assertFalse(status["on"])
        self.assertIn("was replaced", status["problem"])
        self.assertEqual(self.sh("strongroom softhsm off --path $LIB >/dev/null; cat $LIB"), "new\n")
        self.assertEqual(self.sh("ls -A lib"), "libsofthsm2.so\n")

    def test_on_refuses_beside_real_tokens(self):
        self.sh("LIB=$SOFTHSM init real; mkdir -p .config/softhsm2; cp softhsm2.conf .config/softhsm2")
        self.assertRegex(self.data("softhsm on --path $LIB", ok=False), 'token "real".*--force')
        self.sh("test ! -e lib")

    def test_copied_or_linked_module_stays_itself(self):
        for install in (f"cp {self.library} $LIB", f"ln -sf {BIN}/libstrongroom_pkcs11.so $LIB"):
            self.sh(f"mkdir -p lib; {install}")
            self.assertIn("Strongroom software HSM cluster", self.answers())
            self.sh("STRONGROOM_CONFIG=absent init a", ok=False)
            self.assertEqual((self.daemons(), list(self.tokens.iterdir())), ({}, []))


if __name__ == "__main__":
    main()
