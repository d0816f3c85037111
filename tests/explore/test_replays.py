"""A replay never calls an untried finding corrected, and opens a finding in gdb or a shell."""

import fcntl
import os
import shutil
import termios

from planted import PLANTED
from sandbox import Case, main, shell
from test_interruptions import read_until
from twelve import BY_NAME, ONE_PLAN, api_token, build


class Replays(Case):
    def test_other_command_keeps_the_setup_and_the_check(self):
        arguments = BY_NAME["sign_stream"].arguments("mistaken")
        self.explore("--calls", "C_SignFinal", "--failures", "error", *arguments, code=2)
        wrapped = ["--", "env", *build("sign_stream.c"), "mistaken"]
        self.explore("--failed", *wrapped, code=2)
        self.assertIn("--check fails", self.explore("--replay", "F1", *wrapped, code=2)["reason"])

    def test_fault_that_does_not_fire_leaves_the_finding_open(self):
        self.explore(*ONE_PLAN, *shell(api_token("mistaken")), code=2)
        other = ["--", *build("ensure_key.c"), "correct"]
        self.assertIn("wasn't tried", self.explore("--replay", "F1", *other, code=1))
        self.assertIn("wasn't tried", self.explore("--failed", *other, code=1))
        self.explore("--failed", *shell(api_token("mistaken")), code=2)

    def test_fault_that_hits_a_new_caller_is_no_correction(self):
        self.explore(*ONE_PLAN, *shell(api_token("mistaken")), code=2)
        earlier = "pkcs11-tool --module $PKCS11_MODULE --generate-random 8 > /dev/null"
        command = shell(f"{earlier}; {api_token('mistaken')}")
        self.assertIn("wasn't tried", self.explore("--replay", "F1", *command, code=1))

    def test_missing_debugger_program_and_files_are_named(self):
        self.explore(*ONE_PLAN, *shell(api_token("mistaken")), code=2)
        under = ["--replay", "F1", "--under"]
        self.assertIn("no program no-such-gdb", self.explore(*under, "no-such-gdb --args", code=1))
        self.assertIn("no program ./gone", self.explore(*under, "env", "--", "./gone", code=1))
        self.assertIn("wasn't tried", self.explore(*under, "true", code=1))
        (self.box.out / "exploration.json").unlink()
        self.assertIn("no longer contains the command", self.explore(*under, "env", code=1))
        shutil.rmtree(self.box.out)
        self.assertIn("has no report", self.explore(*under, "env", code=1))


class Debugger(Case):
    def open(self, program, *options):
        """Finds the mistake of a program, and opens it on a terminal."""
        plan = ["--quick", "--calls", program.function, "--failures", program.failure]
        self.explore(*plan, *program.arguments("mistaken"), code=2)
        self.terminal, device = os.openpty()
        self.addCleanup(os.close, self.terminal)
        self.addCleanup(os.close, device)
        self.box.environment |= {"TERM": "dumb", "SHELL": "/bin/sh", "PS1": "prompt> "}
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), device)
        self.process = self.box.start(
            "--replay", "F1", *options, **streams, preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0)
        )

    def type(self, keys, prompt="(gdb) "):
        os.write(self.terminal, keys.encode())
        return read_until(self.terminal, prompt)

    def leave(self, keys):
        self.type(keys, "isn't judged")
        self.assertEqual(self.process.wait(timeout=60), 0)
        self.box.expect_nothing_left()

    def test_gdb_stops_in_the_caller_and_continues_to_the_crash(self):
        self.open(BY_NAME["show_key"], "--under", "gdb")
        self.assertRegex(self.type(""), "(?s)C_GetAttributeValue, which returns CKR_DEVICE_ERROR.*SIGTRAP")
        self.type("\x03")
        self.assertIn("= 256", self.type("print wanted.ulValueLen\n"))
        self.assertRegex(self.type("continue\n"), r"(?s)SIGSEGV.*show_key\.c")
        self.leave("with confirm off -- quit\n")

    def test_gdb_stops_in_the_worker_of_a_server(self):
        self.open(next(one for one in PLANTED if one.name == "prefork"), "--under", "gdb")
        self.assertRegex(self.type(""), r"(?s)SIGTRAP.* C_Sign .* handle .*prefork\.c")
        self.assertIn('"a request"', self.type("print text\n"))
        self.leave("with confirm off -- quit\n")

    def test_shell_has_the_keys_and_the_fault_but_no_time_limit(self):
        self.open(BY_NAME["show_key"], "--shell", "--timeout", "1s")
        self.assertIn("show_key mistaken", self.type("", "prompt> "))
        line = f"(setsid sleep 600 &); sleep 1.5; {build('show_key.c')[0]} correct\n"
        self.assertIn("can't read the key", self.type(line, "prompt> "))
        self.leave("exit\n")


if __name__ == "__main__":
    main()
