"""Backups, restores and new root keys of an installation whose state is in etcd."""

import contextlib
import subprocess

from installation import LIMIT, OPENER, Case, end, free_port, main, wait_until


class WithEtcd(Case):
    def setUp(self):
        super().setUp()
        self.etcd, peer = f"127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}"
        line = ["etcd", f"--data-dir={self.folder}/etcd", f"--initial-cluster=default={peer}"]
        line += [f"--{name}-client-urls=http://{self.etcd}" for name in ("listen", "advertise")]
        line += [f"--{name}-peer-urls={peer}" for name in ("listen", "initial-advertise")]
        log = self.folder / "etcd.log"
        with log.open("w") as output:
            self.addCleanup(end, subprocess.Popen(line, stdout=output, stderr=output))

        def is_healthy():
            with contextlib.suppress(OSError), OPENER.open(f"http://{self.etcd}/health", timeout=LIMIT) as answer:
                return b"true" in answer.read()

        wait_until(is_healthy, log.read_text)

    def test_machine_without_apis_backs_up_everything(self):
        first, second = self.home("first"), self.home("second")
        first.fill(f"--store etcd://{self.etcd}")
        second.run(f"join {first.run('invite')['invitation']}")
        wait_until(lambda: any(one["installation"] for one in second.backups()), second.backups)

        first.store_elsewhere("keys", first.run("root-keys rotate")["backup"])
        second.create_key("during-rotation")
        second.run("root-keys rotate --keys keys")
        second.down()
        second.run("up")
        first.create_kms_key()
        before, image = first.describe_all(), second.store_elsewhere()
        first.api("kms", "CreateKey")
        self.assertEqual(first.run("backup create")["missing"], [])
        second.lose()
        first.lose()

        first.run(f"backup restore {image}")
        first.down()
        first.up()
        self.assertEqual(first.describe_all(), before)
        first.run(f"store move --to etcd://{self.etcd}/again")
        first.down()
        first.up()
        self.assertEqual(first.describe_all(), before)


if __name__ == "__main__":
    main()
