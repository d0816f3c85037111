"""A data directory with the modes that Kubernetes gives a volume for `fsGroup`."""

from pathlib import Path

from installation import NO_SCHEDULE, PIN, Case, main

IN_POD = {"KUBERNETES_SERVICE_HOST": "127.0.0.1"}
MOUNT = "chmod -R g+rw home && find home -type d -exec chmod g+xs {} +"


def modes(folder: Path) -> dict[Path, int]:
    return {path: path.lstat().st_mode for path in [folder, *folder.rglob("*")]}


class Volumes(Case):
    def test_modes_are_restored_before_a_start_and_under_a_daemon(self) -> None:
        home = self.home(config=NO_SCHEDULE)
        home.env |= IN_POD
        home.shell(MOUNT)
        home.run(f"up --crypto-user {PIN}")
        home.shell(MOUNT)
        home.create_key("kept")
        home.down()

        home.shell("touch outside && chmod 660 outside && ln -s ../outside home/link")
        before = modes(self.folder)
        home.shell(MOUNT)
        home.run("audit verify")
        self.assertEqual(modes(self.folder), before)

        home.shell(MOUNT)
        home.run("up")
        self.assertEqual(home.labels(), {"kept"})

    def test_directory_with_other_files_is_refused_and_unchanged(self) -> None:
        home = self.home()
        home.shell(f"touch home/notes.txt && {MOUNT}")
        before = modes(home.path)
        self.assertIn("other users can read", home.refusal("up", **IN_POD))
        self.assertEqual(modes(home.path), before)


if __name__ == "__main__":
    main()
