"""The token directory is the truth, and daemons come and go unnoticed."""

import os
import random
import signal
import subprocess
import time
from pathlib import Path

import PyKCS11
from project import LIMIT, Project, main, wait_until


def private_keys(session):
    return session.findObjects([(PyKCS11.CKA_CLASS, PyKCS11.CKO_PRIVATE_KEY)])


def sign(session, key):
    return session.sign(key, b"data", PyKCS11.Mechanism(PyKCS11.CKM_ECDSA))


class Files(Project):
    def setUp(self):
        super().setUp()
        self.sh("init a; keygen a 01")

    def test_live_tokens_are_copied_moved_overwritten_and_deleted(self):
        self.sh("cp -r tokens saved; keygen a 02; tar cf two.tar tokens; cp -r saved/* tokens/")
        self.assertEqual(self.keys(), ["01"])
        self.sh("keygen a 03; mv tokens third; tar xf two.tar")
        self.assertEqual(self.keys(), ["01", "02"])
        self.sh("rm -rf tokens; mkdir tokens; init a")
        self.assertEqual(self.keys(), [])
        long = "long name " * 20
        self.sh(f"mv third '{long}.'; echo 'directories.tokendir = {long}.' >softhsm2.conf; keygen a 04")
        self.stop_daemons()
        self.assertEqual(self.keys(), ["01", "03", "04"])

    def test_running_program_follows_a_replaced_directory(self):
        self.sh("cp -r tokens saved; keygen a 02")
        with self.logged_in() as session:
            self.assertEqual(len(private_keys(session)), 2)
            old = set(self.daemons())
            self.sh("rm -rf tokens; mv saved tokens")
            wait_until(lambda: not old & set(self.daemons()), self.daemons)
            [key] = private_keys(session)
            sign(session, key)

    def test_running_program_reads_a_deleted_token_but_cannot_change_it(self):
        with self.logged_in() as session:
            self.sh("rm -rf tokens")
            sign(session, *private_keys(session))
            with self.assertRaisesRegex(PyKCS11.PyKCS11Error, "CKR_DEVICE_ERROR"):
                session.destroyObject(*private_keys(session))
            session.logout()
        self.wait_for_daemons()
        self.assertFalse(self.tokens.exists())

    def test_login_survives_killed_daemons_also_in_a_forked_child(self):
        with self.logged_in() as session:
            [key] = private_keys(session)
            self.kill(self.daemons())
            sign(session, key)
            self.kill(self.workers())
            self.wait_for_daemons()
            if (child := os.fork()) == 0:
                try:
                    os._exit(len(sign(session, key)))
                finally:
                    os._exit(1)
            self.assertEqual(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), 64)

    def test_signals_interrupt_no_start(self):
        self.stop_daemons()
        signal.signal(signal.SIGALRM, lambda *_: None)
        signal.setitimer(signal.ITIMER_REAL, 0.0002, 0.0002)
        self.addCleanup(signal.setitimer, signal.ITIMER_REAL, 0)
        with self.logged_in() as session:
            self.assertEqual(len(sign(session, *private_keys(session))), 64)

    def test_daemon_inherits_nothing_and_ends_by_itself(self):
        self.stop_daemons()
        self.sh("util --show-slots")
        self.assertEqual(self.daemons(), {})
        self.sh("""AS='env -i --ignore-signal=CHLD --block-signal=TERM SOFTHSM2_CONF=softhsm2.conf'
            user a --sign -m ECDSA -i softhsm2.conf -o signature <&- >&- 2>&- 7>inherited""")
        with self.logged_in():
            [worker] = self.workers()
            self.assertNotIn("inherited", self.sh(f"ls -l /proc/{worker}/fd || true"))
            self.assertEqual(self.sh(f"cat /proc/{worker}/environ"), "")
        self.wait_for_daemons()

    def test_reading_changes_no_file_and_needs_no_space(self):
        self.sh("head -c 4000 /dev/zero >data; for n in $(seq 26); do user a -w data -y data; done")
        self.stop_daemons()
        before = self.sh("sha256sum tokens/*/*")
        self.sh("ulimit -f 100; sign a; user a -O")
        self.assertIn("CKR_DEVICE_MEMORY", self.sh("ulimit -f 100; keygen a 02", ok=False))
        self.stop_daemons()
        self.sh("sign a")
        self.assertEqual(self.sh("sha256sum tokens/*/*"), before)

    def test_cleanup_deletes_only_what_a_daemon_made(self):
        with self.logged_in():
            [home] = set(self.daemons().values())
        self.kill(sorted(self.daemons(), key=self.workers().__contains__))
        wait_until(lambda: not self.daemons(), self.daemons)

        others = [Path(f"/tmp/strongroom-token-{name}-{os.getpid()}") for name in ("backup", "2027-01")]
        for other in others:
            other.mkdir(0o700)
            self.addCleanup(other.rmdir)
        self.sh("strongroom softhsm status --path $LIB")
        wait_until(lambda: not home.exists(), lambda: home)
        self.assertTrue(all(other.exists() for other in others))

    def test_simultaneous_programs_share_one_daemon_for_each_token(self):
        self.stop_daemons()
        self.sh("""for n in 2 3 4 5; do keygen a 0$n & pids="$pids $!"; init b$n & pids="$pids $!"; done
            for pid in $pids; do wait $pid; done""")
        self.assertEqual(self.keys(), ["01", "02", "03", "04", "05"])
        labels = sorted(token["label"] for token in self.data("softhsm status --path $LIB")["tokens"])
        self.assertEqual(labels, ["a", "b2", "b3", "b4", "b5"])


class BadInput(Project):
    def test_missing_configuration_or_directory_is_named(self):
        slots = "pkcs11-tool --module $LIB -L"
        self.assertIn("configuration absent can't be read", self.complaint(f"SOFTHSM2_CONF=absent {slots}"))
        self.assertIn("isn't a regular file", self.complaint(f"mkfifo pipe; SOFTHSM2_CONF=pipe {slots}"))
        self.assertIn("change directories.tokendir", self.complaint(f"rmdir tokens; {slots}"))

    def test_damaged_token_is_named_and_others_work(self):
        self.sh("init a; keygen a 01; cp -r tokens/* whole")
        [token] = self.tokens.iterdir()
        self.sh("init b; keygen b 01")
        for damage, cause in [
            ("echo garbage | dd of=strongroom.store bs=1 seek=99 conv=notrunc", "wrong checksum"),
            ("truncate -s 40 strongroom.store", "truncated"),
            ("rm strongroom.store", "can't read ./strongroom.store"),
            ("openssl rand -out strongroom.key 32", "strongroom.key is damaged"),
            ("truncate -s 40 token.object", "token.object is damaged"),
        ]:
            with self.subTest(damage):
                self.stop_daemons()
                self.sh(f"cp whole/* {token}; cd {token}; {damage}; sha256sum * >../../sums")
                self.assertRegex(self.complaint("sign a"), f"{token}.*{cause}")
                self.sh(f"sign b; cd {token}; sha256sum * | cmp ../../sums")

    def test_later_format_is_not_called_damaged(self):
        self.sh("init a; printf 2 | dd of=$(echo tokens/*/*.store) bs=1 seek=15 conv=notrunc")
        self.stop_daemons()
        self.assertRegex(self.complaint("sign a"), "a later version has written it: upgrade Strongroom$")

    def test_banner_on_standard_error_does_not_fail_the_start(self):
        self.script("wrapper", f'echo "==1== a banner" >&2; exec {self.bin}/strongroom "$@"')
        self.env["LIB"] = str(self.folder / "libsofthsm2.so")
        self.sh("strongroom softhsm on --force --path $LIB; echo $PWD/wrapper >.strongroom-*.command; init a")

    def test_command_that_cannot_run_is_named(self):
        command = self.copy_binaries() / "strongroom"
        self.env["LIB"] = str(self.folder / "libsofthsm2.so")
        self.sh(f"{command} softhsm on --force --path $LIB")
        self.assertIn("a sandbox that forbids exec", self.complaint(f"chmod a-x {command}; init a"))
        self.assertIn("run `strongroom softhsm on` again", self.complaint(f"rm {command}; init a"))
        self.assertEqual(list(self.tokens.iterdir()), [])
        self.assertIn("is gone", self.data("softhsm status --path $LIB")["problem"])
        self.sh("strongroom softhsm on --path $LIB; init a")


class Logs(Project):
    def test_session_keys_do_not_fill_the_temporary_directory(self):
        self.sh("init a")
        sizes = []
        with self.logged_in() as session:
            [home] = set(self.daemons().values())
            for count in (6000, 1000):
                for _ in range(count):
                    session.destroyObject(session.generateKey([(PyKCS11.CKA_VALUE_LEN, 16)]))
                sizes.append(int(self.sh(f"du -bs {home} 2>/dev/null | cut -f1")))
        self.assertLess(sizes[1] - sizes[0], 100_000)


class Kills(Project):
    def test_32_suites_lose_no_acknowledged_key(self):
        self.script(
            "suite",
            """mkdir -p $1/tokens; cp softhsm2.conf $1; cd $1; : >acknowledged
            for try in $(seq 20); do init a && break; rm -rf tokens/*; done
            for id in $(seq 10 39); do if keygen a $id; then echo $id >>acknowledged; fi; done""",
        )
        options = {"cwd": self.folder, "env": self.env, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        suites = [self.enterContext(subprocess.Popen(["./suite", f"s{number}"], **options)) for number in range(32)]
        seeded = random.Random(1)
        homes = set()
        kills = 0
        deadline = time.monotonic() + 5 * LIMIT
        while any(suite.poll() is None for suite in suites) and time.monotonic() < deadline:
            daemons = self.daemons()
            homes.update(daemons.values())
            victims = seeded.sample(sorted(daemons), min(len(daemons), 4))
            self.kill(victims)
            kills += len(victims)
            time.sleep(0.1)
        self.assertEqual([suite.poll() for suite in suites], [0] * 32)
        self.kill(self.daemons())
        count = 0
        for number in range(32):
            acknowledged = (self.folder / f"s{number}/acknowledged").read_text().split()
            self.assertLessEqual(set(acknowledged), set(self.keys(before=f"cd s{number};")))
            count += len(acknowledged)
        print(f"{kills} kills, {count} of {32 * 30} keys acknowledged")
        self.assertGreater(count, 32 * 15)
        self.assertGreater(kills, 32)
        self.wait_for_daemons()
        self.assertEqual([home for home in homes if home.exists()], [])
        names = {path.name for path in self.folder.glob("s*/tokens/*/*")}
        self.assertEqual(names, {"token.object", "strongroom.key", "strongroom.store"})


if __name__ == "__main__":
    main()
