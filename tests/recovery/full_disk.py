"""A data directory on a small disk that fills up. The test needs mounts of its own."""

import os
import subprocess

from installation import NO_SCHEDULE, Case, main, wait_until


class FullDisk(Case):
    def setUp(self):
        super().setUp()
        self.disk = self.folder / "disk"
        self.disk.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=96m", "tmpfs", self.disk], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", self.disk], check=True)

    def fill(self, left):
        space = os.statvfs(self.disk)
        with (self.disk / "filler").open("wb", buffering=0) as filler:
            filler.write(bytes(space.f_bavail * space.f_frsize - left))
        return self.disk / "filler"

    def test_everything_continues_when_space_returns(self):
        home = self.home("disk/home", NO_SCHEDULE)
        home.fill()
        before, backup = home.describe_all(), home.run("backup create")["id"]
        filler = self.fill(0)
        image = home.store_elsewhere(backup=backup)
        home.refusal("backup create")
        self.assertNotEqual(home.execute(["strongroom", "status", "--check"]).returncode, 0)
        self.assertIn("Nothing was changed", home.refusal("root-keys rotate"))
        home.down()

        for left in (6 << 20, 64 << 10):
            filler.unlink(missing_ok=True)
            self.fill(left)
            message = home.refusal(f"up --aws {home.address}")
            self.assertIn("space", message)
            self.assertNotIn("restore", message + home.troubles())
            filler.unlink()
            wait_until(lambda: all(map(home.serves, before)), home.troubles)
            self.assertEqual(home.describe_all(), before)
            home.down()

        home.lose()
        self.fill(12 << 20)
        self.assertIn("Nothing was changed", home.refusal(f"backup restore {image}"))
        filler.unlink()
        home.run(f"backup restore {image}")
        self.assertEqual(home.describe_all(), before)


if __name__ == "__main__":
    main()
