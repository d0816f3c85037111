"""What a process holds, how it loads the library, and how it meets a restart. The programs are in programs/."""

import json
import os
import select
import shutil
import subprocess

import suite
from jvm import JDKS, LIMIT, PASSWORD, end, main, wait_until

STEPS = b"connect\ngenerate\nsign\n"


class Process(suite.Case):
    folder = "programs"
    options = ("--listen",)

    def setUp(self):
        def connections():
            return sum(node["connections"] for node in self.cluster.strongroom("status")["clusters"][0]["nodes"])

        wait_until(lambda: connections() == 0, lambda: "the nodes keep connections of programs that have ended")

    def steps(self, *options, steps=STEPS, **variables):
        """Returns the lines that Steps.java prints."""
        ended = self.java(*options, "Steps", stdin=steps, env=self.cluster.environment(**variables))
        return ended.stdout.decode().splitlines()

    def test_100000_ciphers_and_signatures_leave_nothing(self):
        # The heap has a fixed size and is touched at once, so the resident size shows the native memory.
        heap = ("-Xms32m", "-Xmx32m", "-XX:+AlwaysPreTouch")
        before, after = map(json.loads, self.java(*heap, "Churn", 100_000).stdout.splitlines())
        print(f"before: {before}\nafter:  {after}")
        # A leak of 16 bytes for each object would be 1,600 kB.
        for name, most in {"heap_kb": 300, "resident_kb": 1500}.items():
            self.assertLess(after.pop(name) - before.pop(name), most, name)
        self.assertEqual(after, before)

    def test_class_loaders_work_side_by_side_and_can_be_collected(self):
        for jdk in JDKS:
            with self.subTest(java=jdk.version):
                self.java("Loaders", jdk=jdk)

    def test_both_kinds_of_login_outlast_a_restart_of_the_daemon(self):
        def ask(program, step):
            program.stdin.write(f"{step}\n".encode())
            self.assertTrue(select.select([program.stdout], [], [], LIMIT)[0], f"{step} has no answer")
            return program.stdout.readline().decode().strip()

        def start(*steps, **variables):
            line = self.cluster.java_line("Steps", path=self.path)
            streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
            program = subprocess.Popen(line, env=self.cluster.environment(**variables), **streams)
            self.addCleanup(end, program)
            self.assertEqual([ask(program, step) for step in steps], ["ok"] * len(steps))
            return program

        programs = [
            start("connect", "generate"),
            start("connect", "login", "generate", HSM_USER=None, HSM_PASSWORD=None),
        ]
        self.cluster.stop()
        self.cluster.start()
        for program in programs:
            self.assertEqual(ask(program, "sign"), "ok")
            self.assertIn("session key", ask(program, "use the session key"))
            self.assertEqual(ask(program, "generate"), "ok")

    def test_properties_come_before_variables_and_no_log_has_the_password(self):
        log = self.cluster.file()
        variables = {"STRONGROOM_LOG": "trace", "STRONGROOM_LOG_FILE": log, "HSM_USER": "nobody"}
        variables |= {"STRONGROOM_CONFIG": None, "STRONGROOM_HOME": self.cluster.home}
        self.assertEqual(self.steps("-DHSM_USER=web", f"-DHSM_PASSWORD={PASSWORD}", **variables), ["ok"] * 3)
        self.assertNotEqual(log.read_text(), "")
        self.assertNotIn(PASSWORD, log.read_text())

    def test_a_missing_configuration_is_one_sentence(self):
        empty = self.cluster.file()
        empty.mkdir()
        (said,) = self.steps(steps=b"connect\n", STRONGROOM_CONFIG=None, STRONGROOM_HOME=empty)
        self.assertRegex(said, "^InternalException: .*strongroom up")

    def test_an_unsupported_platform_is_one_sentence_each_time(self):
        for option, name in (("-Dos.arch", "riscv64"), ("-Dos.name", "Windows 11")):
            with self.subTest(option):
                first, second = self.steps(f"{option}={name}", steps=b"connect\nconnect\n")
                self.assertRegex(first, f"^InternalException: .*{name}")
                self.assertIn("Linux", first)
                self.assertEqual(second, first)

    def test_the_library_goes_to_another_folder_if_the_temporary_one_is_noexec_and_leaves_no_file(self):
        temporary, usable = self.cluster.file(), self.cluster.file()
        temporary.mkdir()
        usable.mkdir()
        unshare = [shutil.which("unshare"), "--mount", *(["--map-root-user"] if os.geteuid() else [])]

        def run(home, steps):
            java = self.cluster.java_line(
                f"-Djava.io.tmpdir={temporary}", f"-Duser.home={home}", "Steps", path=self.path
            )
            line = [*unshare, "sh", "-c", 'mount -t tmpfs -o noexec none "$0" && exec "$@"', temporary, *java]
            return self.cluster.run(*line, env=self.cluster.environment(), stdin=steps).stdout.decode().splitlines()

        self.assertEqual(run(usable, STEPS), ["ok"] * 3)
        self.assertEqual(list(usable.iterdir()), [])
        (said,) = run(temporary, b"connect\n")
        self.assertRegex(said, f"^InternalException: .*{temporary}.*-Djava.io.tmpdir.*noexec")


if __name__ == "__main__":
    main()
