"""The pages that a newcomer reads work one after the other, in one account and one shell."""

import unittest

import test_applications
import test_install
import test_readme
import test_team
import test_tutorial
import test_users
from reader import new_folder

READERS = [
    test_readme.Readme,
    test_install.Install,
    test_tutorial.Tutorial,
    test_applications.FirstKey,
    test_team.Team,
    test_applications.Testing,
    test_applications.Clients,
    test_users.UsersAndQuorum,
    test_users.KeysAndSharing,
]


class InOrder(unittest.TestCase):
    def test_no_page_breaks_a_later_one(self):
        folder = self.enterContext(new_folder())
        terminal = None
        for page in READERS:
            reader = page()
            reader.as_root = False
            self.addCleanup(reader.doCleanups)
            # Without STRONGROOM_HOME, the README creates its cluster in the account's default directory.
            reader.read(folder, {}, terminal)
            terminal = reader.terminal

        self.assertTrue((folder / ".local/share/strongroom/client.toml").is_file())


if __name__ == "__main__":
    unittest.main(defaultTest="InOrder", verbosity=2)
