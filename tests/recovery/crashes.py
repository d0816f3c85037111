"""Kills the daemon at each step of a backup, a restore and a change of keys, while clients create keys."""

import contextlib
import http.client
import itertools
import subprocess
import threading

from installation import FULL, LIMIT, NO_SCHEDULE, ApiError, Case, end, main, wait_until


class Crashes(Case):
    def setUp(self):
        super().setUp()
        self.killed = home = self.home(config=NO_SCHEDULE)
        home.fill()
        self.before, self.image = home.describe_all(), home.store_elsewhere()
        home.down()
        home.shell(f"cp -a {home.path} intact")

    def crashes(self, line, stride, prepare=lambda: None, load=()):
        """Yields after each crash of a command, with a new daemon. The default level skips steps by `stride`."""
        home, armed = self.killed, self.folder / "armed"
        for step in itertools.count(1 if FULL else stride, 1 if FULL else stride):
            home.reset_to("intact")
            del home.ciphertexts[1:]
            self.acknowledged = {"early"}
            prepare()
            with self.daemon(home.kill_at(step)) as daemon, self.clients(load):
                armed.touch()
                succeeded, message = home.attempt(line)
                if not succeeded:
                    self.assertEqual(daemon.wait(10), -9, message)
            if succeeded:
                print(f"{line}: fewer than {step} steps")
                self.assertGreater(step, stride)
                return
            with self.daemon({}):
                yield step

    @contextlib.contextmanager
    def daemon(self, variables):
        home, log = self.killed, self.folder / "log"
        with log.open("w") as output:
            line = ["strongroom", "serve", "--aws", home.address, "--insecure-fast-password-hashes"]
            daemon = subprocess.Popen(line, env=home.env | variables, stdout=output, stderr=output)
        try:
            wait_until(lambda: daemon.poll() is not None or f"serving {home.path}" in log.read_text(), log.read_text)
            self.assertIsNone(daemon.poll(), log.read_text())
            yield daemon
        finally:
            end(daemon)

    @contextlib.contextmanager
    def clients(self, load):
        """Repeats each function in a thread, from its first success until the daemon dies."""
        done, started = threading.Event(), threading.Barrier(len(load) + 1)

        def repeat(create):
            create()
            started.wait(LIMIT)
            with contextlib.suppress(AssertionError, ApiError, OSError, http.client.HTTPException):
                while not done.is_set():
                    create()

        threads = [threading.Thread(target=repeat, args=[create]) for create in load]
        for thread in threads:
            thread.start()
        try:
            started.wait(LIMIT)
            yield
        finally:
            done.set()
            for thread in threads:
                thread.join()

    def create_key(self):
        label = f"key-{len(self.acknowledged)}"
        self.killed.create_key(label)
        self.acknowledged.add(label)

    def check_nothing_is_lost(self, line, stride):
        home = self.killed
        for step in self.crashes(line, stride, load=(self.create_key, home.create_kms_key)):
            with self.subTest(step=step):
                self.assertLessEqual(self.acknowledged, home.labels())
                home.check_ciphertexts()
                for backup in home.backups():
                    home.run(f"backup verify --id {backup['id']}")
                home.run(line)
                home.run(f"backup verify --id {home.run('backup create')['id']} --keys {home.path}")
                self.assertEqual(home.troubles(), "")

    def check_restore_continues(self, line, stride, prepare, load=()):
        home = self.killed
        for step in self.crashes(line, stride, prepare, load):
            with self.subTest(step=step):
                succeeded, message = home.attempt(line)
                self.assertTrue(succeeded or "nothing was restored" in message, message)
                self.assertLessEqual(self.acknowledged, home.labels())
                for part in self.before.keys() - {"default"}:
                    self.assertEqual(home.describe(part), self.before[part])
                self.assertEqual(home.troubles(), "")

    def test_backup_survives_a_crash(self):
        self.check_nothing_is_lost("backup create", 3)

    def test_root_key_rotation_survives_a_crash(self):
        self.check_nothing_is_lost("root-keys rotate", 10)

    def test_masking_key_rotation_survives_a_crash(self):
        self.check_nothing_is_lost("cluster rotate-masking-key --cluster default", 4)

    def test_restore_on_a_new_machine_continues_after_a_crash(self):
        self.check_restore_continues(f"backup restore {self.image}", 43, self.killed.lose)

    def test_restore_of_damaged_parts_continues_after_a_crash(self):
        def damage():
            for store in ("kms", "clusters/another"):
                (self.killed.path / store / "db").write_bytes(b"")

        self.check_restore_continues(f"backup restore {self.image}", 23, damage, (self.create_key,))

    def test_restore_of_a_named_cluster_is_complete_or_missed_after_a_crash(self):
        home, line = self.killed, f"backup restore {self.image} --name another --nodes 1"
        for step in self.crashes(line, 20, lambda: (home.path / "clusters/another/db").write_bytes(b"")):
            with self.subTest(step=step):
                if home.troubles():
                    home.run(line)
                self.assertEqual((home.describe("another"), home.troubles()), (self.before["another"], ""))


if __name__ == "__main__":
    main()
