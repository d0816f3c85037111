"""A data directory in a container image's layer, whose directories overlayfs can't rename. It needs its own mounts."""

import errno

from installation import NO_SCHEDULE, PIN, Case, files_of, main


class ImageLayer(Case):
    def setUp(self):
        super().setUp()
        machine = self.home("unused", None)
        # The folder may itself be on overlayfs, which can't be an upper layer.
        machine.shell("mkdir layers root && mount -t tmpfs none layers && mkdir layers/{image,upper,work}")
        self.addCleanup(machine.shell, "umount --lazy layers root")
        machine.shell("mount --bind layers/image root")

        self.layered = home = self.home("root/home", NO_SCHEDULE)
        home.up(f"--crypto-user {PIN}")
        home.create_key("of-the-image")
        home.create_kms_key()
        self.backup = home.store_elsewhere()
        home.down()

        layers = "lowerdir=layers/image,upperdir=layers/upper,workdir=layers/work,userxattr"
        machine.shell(f"umount --lazy root && mount -t overlay none -o {layers} root")
        with self.assertRaises(OSError) as refused:
            (home.path / "audit").rename(home.path / "renamed")
        self.assertEqual(refused.exception.errno, errno.EXDEV)

    def test_deleted_cluster_is_created_again_and_keeps_its_audit_log(self):
        home = self.layered
        home.up()
        home.run("cluster delete --cluster default --yes")

        home.up(f"--crypto-user {PIN}")

        self.assertEqual(home.labels(), set())
        self.assertTrue(files_of(home.path / "audit/default.deleted-1/0"))
        home.run("audit verify")

    def test_restore_sets_damaged_stores_aside(self):
        home = self.layered
        home.damage("clusters/default", "kms")
        damaged = files_of(home.path / "clusters/default")

        home.run(f"backup restore {self.backup}")

        self.assertEqual(home.labels(), {"of-the-image"})
        home.check_ciphertexts()
        self.assertEqual([files_of(kept) for kept in home.path.glob("replaced/*/clusters/default")], [damaged])

    def test_deleted_home_is_restored(self):
        home = self.layered
        home.lose()

        home.run(f"backup restore {self.backup}")

        home.up()
        self.assertEqual(home.labels(), {"of-the-image"})
        home.check_ciphertexts()


if __name__ == "__main__":
    main()
