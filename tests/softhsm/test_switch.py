"""`strongroom softhsm on`, `off` and `status`, with `--path`."""

from project import BIN, SOFTHSM, Project, main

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

    def test_off_lists_a_directory_that_has_other_files(self):
        self.sh("strongroom softhsm on --force --path $LIB; touch lib/other")
        self.assertEqual(self.data("softhsm off --path $LIB")["left"], [str(self.folder / "lib")])
        self.assertEqual(self.sh("ls -A lib"), "other\n")

    def test_on_keeps_the_original_library_if_the_journal_is_lost(self):
        self.sh("install -D $SOFTHSM $LIB; strongroom softhsm on --force --path $LIB; rm lib/.strongroom-*.json")
        self.assertIn("move it back", self.data("softhsm on --force --path $LIB", ok=False))
        self.sh("cmp $SOFTHSM lib/.strongroom-*.original")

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

    def test_build_keeps_its_own_default_configuration(self):
        config = self.root / "softhsm2.conf"
        config.write_text(f"directories.tokendir = {self.tokens}\n")
        build = SOFTHSM.read_bytes().replace(b"/etc/softhsm/softhsm2.conf", bytes(26)) + b"\0%s\0" % bytes(config)
        self.sh("mkdir lib; LIB=$SOFTHSM init mine")
        (self.folder / self.env["LIB"]).write_bytes(build)

        del self.env["SOFTHSM2_CONF"]
        self.assertIn('token "mine"', self.data("softhsm on --path $LIB", ok=False))
        self.sh("strongroom softhsm on --force --path $LIB; keygen mine 01")
        self.assertIn("2 new objects", self.sh("strongroom softhsm off --path $LIB >/dev/null"))

    def test_off_names_a_token_that_softhsm_cannot_use(self):
        self.sh("strongroom softhsm on --force --path $LIB; init a")
        self.assertRegex(self.sh("strongroom softhsm off --path $LIB >/dev/null"), 'token "a" .*can\'t log in')

    def test_status_notices_another_version_of_the_module(self):
        self.sh(f"(cat {self.library}; echo) >old")
        self.sh("STRONGROOM_MODULE=$PWD/old strongroom softhsm on --force --path $LIB")
        self.assertIn("another version", self.data("softhsm status --path $LIB")["problem"])

    def test_copy_of_the_switched_library_says_why_it_has_no_tokens(self):
        self.sh(f"install -D {self.library} $LIB")
        self.assertIn("is a copy of Strongroom's module", self.complaint("STRONGROOM_CONFIG=absent init a"))

    def test_copied_or_linked_module_stays_itself(self):
        for install in (f"cp {self.library} $LIB", f"ln -sf {BIN}/libstrongroom_pkcs11.so $LIB"):
            self.sh(f"mkdir -p lib; {install}")
            self.assertIn("Strongroom software HSM cluster", self.answers())
            self.sh("STRONGROOM_CONFIG=absent init a", ok=False)
            self.assertEqual((self.daemons(), list(self.tokens.iterdir())), ({}, []))


if __name__ == "__main__":
    main()
