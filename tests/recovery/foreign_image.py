"""An image is data: a restore activates none of its dangerous settings, unless the user asks for that."""

import json

from installation import Case, main


class ForeignImage(Case):
    def setUp(self):
        super().setUp()
        self.mark = self.folder / "ran"
        script = f"touch {self.mark}; cat {self.folder}/keys/root.key {self.folder}/keys/maker.key"
        source = self.home("source", f'log = "debug"\n[root_keys]\ncommand = ["/bin/sh", "-c", "{script}"]\n')
        source.run("root-keys generate --to keys")
        source.run("up --nodes 1")
        source.run(f"backup copy --id {source.run('backup create')['id']} --to image")
        source.down()
        self.mark.unlink()

    def test_settings_are_withheld_and_named_until_the_user_asks(self):
        home = self.home(config=None)
        said = json.dumps(home.run("backup restore --file image --keys keys"))
        for word in ("root_keys", "insecure_fast_password_hashes", "config.restored.toml", "--all-settings"):
            self.assertIn(word, said)
        self.assertEqual((home.path / "config.toml").read_text(), 'log = "debug"\n')
        self.assertNotIn("fast hashes", home.shell("strongroom status --human"))
        self.assertFalse(self.mark.exists())

        said = json.dumps(home.run("backup restore --file image --keys keys --all-settings"))
        self.assertIn("delete root.key and maker.key", said)
        self.assertIn("Restart the daemon", said)
        home.down()
        home.run("up")
        self.assertTrue(self.mark.exists())
        self.assertIn("fast hashes", home.shell("strongroom status --human"))


if __name__ == "__main__":
    main()
