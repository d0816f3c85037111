"""Root keys are replaced, and come from a command or from systemd's credentials."""

import time

from installation import NO_SCHEDULE, PIN, Case, files_of, flip, main, wait_until


def command(script, more=""):
    return f"[root_keys]\ncommand = ['sh', '-c', '{script}']\n{more}"


class RootKeys(Case):
    def test_former_keys_open_nothing_new_after_a_rotation(self):
        home = self.home(config=NO_SCHEDULE)
        home.fill()
        before = home.describe_all()
        home.store_elsewhere("old")
        home.store_elsewhere("new", home.run("root-keys rotate")["backup"])
        self.assertEqual(home.describe_all(), before)
        self.assertIn("another root.key", home.refusal("backup verify --file new/image --keys old"))
        self.assertIn("earlier keys", home.refusal("root-keys rotate --keys old"))
        home.run("backup restore --file old/image --cluster default --name clone")
        home.run("backup delete --id " + home.run("backup create")["id"])
        home.down()
        home.run("audit verify")
        records = home.shell("strongroom audit show --format json --cluster another")
        for opcode in ("SR_CREATE_BACKUP", "SR_EXPORT_BACKUP", "SR_DELETE_BACKUP", "SR_ROTATE_ROOT_KEYS"):
            self.assertIn(opcode, records)

        home.shell(f"cp old/*.key {home.path} && rm {home.path}/keyring.*")
        self.assertIn("another root key", home.refusal("up"))
        self.assertEqual(home.run("status")["clusters"], [])
        self.assertIn("customerCA.key", home.troubles())

        # A backup has the key ring, too.
        home.lose()
        home.run("backup restore --file new/image --keys new")
        home.run("backup verify --file old/image")

    def test_changed_maker_key_stops_backups_until_it_is_back(self):
        home = self.home()
        home.up()
        home.store_elsewhere()
        for repair in (f"cp safe/maker.key {home.path}", "strongroom root-keys rotate"):
            home.down()
            flip(home.path / "maker.key")
            home.up()
            self.assertIn("maker.key", home.refusal("backup create"))
            self.assertNotEqual(home.execute(["strongroom", "status", "--check"]).returncode, 0)
            home.shell(repair)
            wait_until(lambda: home.attempt("backup create")[0], home.troubles)

    def test_home_without_key_ring_can_be_copied_over_a_new_one(self):
        old, new = self.home("old"), self.home("new", NO_SCHEDULE)
        for home in (old, new):
            home.up()
            home.down()
        new.shell("rm -r old/keyring.* new/clusters new/audit && cp -a old/. new")
        new.up()
        self.assertEqual(new.troubles(), "")
        new.run(f"backup verify --id {new.run('backup create')['id']} --keys old")

    def test_restore_takes_over_both_keys_if_only_one_was_copied(self):
        home = self.home()
        home.up()
        image = home.store_elsewhere()
        home.lose()
        home.shell("mkdir --mode 711 home && cp safe/root.key home")
        home.run(f"backup restore {image}")
        home.run(f"backup verify --id {home.run('backup create')['id']} --keys safe")

    def check_external_keys(self, home, prepare):
        """Uses, rotates and restores keys that come from the folder `vault`. No file of the home may have them."""

        def check_files():
            keys = [*files_of(self.folder / "vault").values(), *files_of(self.folder / "next").values()]
            for name, content in files_of(home.path).items():
                self.assertFalse(any(key in content or key.hex().encode() in content for key in keys), name)

        for folder in ("vault", "next"):
            home.run(f"root-keys generate --to {folder}")
        self.assertIn("exists", home.refusal("root-keys generate --to vault"))
        home.shell("chmod 440 vault/* next/*")
        prepare()
        home.up(f"--crypto-user {PIN}")
        home.create_key("kept")
        home.create_kms_key()
        self.assertIn("--keys DIR", home.refusal("root-keys rotate"))
        backup = home.run("root-keys rotate --keys next")["backup"]
        home.run(f"backup copy --id {backup} --to image")
        home.run("audit verify")
        home.down()
        home.refusal("up")
        self.assertIn("provide the newest keys", home.troubles())
        home.down()
        home.shell(f"mv vault former && mv next vault && mv former next && rm {home.path}/clusters/default/db")
        self.assertTrue(home.run("backup restore --file image")["set_aside"])
        check_files()

        home.lose()
        prepare()
        home.run("backup restore --file image")
        self.assertEqual((home.labels(), home.troubles()), ({"kept"}, ""))
        home.check_ciphertexts()
        check_files()

    def test_keys_from_a_command_are_never_written(self):
        home = self.home()
        script = f"cd {self.folder}/vault && cat root.key maker.key | od -An -v -tx1"
        self.check_external_keys(home, lambda: home.configure(command(script)))

    def test_keys_from_credentials_are_never_written(self):
        home = self.home()
        home.env["CREDENTIALS_DIRECTORY"] = str(self.folder / "vault")
        self.check_external_keys(home, lambda: home.configure(""))
        home.down()
        self.assertIn("kept elsewhere", home.refusal("up", CREDENTIALS_DIRECTORY=""))
        self.assertFalse((home.path / "root.key").exists())

    def test_failing_key_command_changes_nothing(self):
        home = self.home()
        for script, words in (
            ("exit 3", "exit status: 3"),
            ("echo half-a-secret", "must print root.key"),
            ("sleep 50; true", "timeout of 1 s"),
        ):
            home.configure(command(script, "timeout_seconds = 1\n" if "sleep" in script else ""))
            began, message = time.monotonic(), home.refusal("up")
            self.assertLess(time.monotonic() - began, 40)
            self.assertIn(words, message)
            self.assertNotIn("half-a-secret", message)
            self.assertEqual(set(files_of(home.path)), {"config.toml", "daemon.log", "lock", "up.lock"})


if __name__ == "__main__":
    main()
