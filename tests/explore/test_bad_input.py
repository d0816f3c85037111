"""`explore` says what is wrong with a command, and what to change, before it runs it many times."""

import fcntl
import os
import socket
import sys
import termios
import time

from sandbox import MAX_BASELINES, Case, main, shell
from twelve import ONE_PLAN, api_token, expect_no_finding


class BadInput(Case):
    def refuse(self, script, *options, **streams):
        """Returns why `explore` refuses a script."""
        message = self.explore(*options, *shell(f"echo ran >> $ROOT/log; {script}"), code=1, **streams)
        self.assertLessEqual(len(self.box.lines("log")), MAX_BASELINES, "only the baseline may run")
        return message

    def test_a_command_that_fails_by_itself(self):
        message = self.refuse(f"{api_token('correct')}; echo the disk is full >&2; exit 7")
        self.assertRegex(message, r"(?s)exit code 7.*the disk is full")

    def test_a_command_that_fails_only_the_second_time(self):
        self.assertIn("only once", self.refuse(f"{api_token('correct')}; mkdir $ROOT/once"))

    def test_a_command_that_does_not_exist(self):
        self.assertIn("./no-such-program", self.explore("--", "./no-such-program", code=1))

    def test_a_setup_that_fails(self):
        message = self.refuse(api_token("correct"), "--setup", "echo no keys today >&2; false; true")
        self.assertRegex(message, r"(?s)--setup.*no keys today")

    def test_a_check_that_fails_without_a_fault(self):
        self.assertIn("--check", self.refuse(api_token("correct"), "--check", "test -e no-such-file"))

    def test_a_command_that_uses_no_hsm(self):
        self.assertRegex(self.refuse("echo hello"), r"(?s)no PKCS#11 call.*PKCS11_MODULE.*--aws")

    def test_a_command_that_uses_another_endpoint(self):
        self.assertIn("AWS_ENDPOINT_URL", self.refuse("echo hello", "--aws"))

    def test_a_test_that_fails_alone_leaves_the_report_incomplete(self):
        suite = f"""for test in a b; do
            echo '{{"test":"'$test'"}}' >> $STRONGROOM_TRACE; {api_token("correct")}
        done"""
        alone = f"[ {{}} = a ]; {api_token('correct')}"
        report = self.explore(*ONE_PLAN, "--thorough", "--test", alone, *shell(suite))
        self.assertEqual((report["complete"], report["tests_left"], len(report["runs"])), (False, 1, 1))
        self.assertIn("the test b fails", "\n".join(report["notes"]))

    def test_options_that_choose_no_call_of_the_command(self):
        self.assertIn("--calls", self.refuse(api_token("correct"), "--calls", "C_Decrypt"))

    def test_a_command_whose_output_and_files_differ_each_time(self):
        words = "shuf -r -n 30 -e red green blue yellow white | xargs"
        script = f'{words}; {words} > "$({words})"; mktemp -p .; {api_token("correct")}'
        report = self.explore("--calls", "C_Logout,C_CloseSession", "--failures", "error", *shell(script))
        expect_no_finding(report)
        self.assertRegex("\n".join(report["notes"]), "output")

    def test_a_server_on_a_fixed_port(self):
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        server = f"""
import os, socket, sys, time
first, collided = (os.path.join(os.environ["ROOT"], name) for name in ("first", "collided"))
try:
    server = socket.create_server(("127.0.0.1", {port}))
except OSError:
    open(collided, "w").close()
    raise
with server:
    # The first run is alone, and so is its repetition, which finds its token. The next keeps the port until another has tried.
    while os.path.exists(first) and not os.path.exists("token.bin") and not os.path.exists(collided):
        time.sleep(0.01)
    open(first, "w").close()
    sys.exit(os.system("{api_token("correct")}") != 0)
"""
        options = ["--jobs", "3", "--calls", "C_GenerateRandom,C_Log*", "--failures", "error"]
        report = self.explore(*options, "--", sys.executable, "-ISc", server)
        expect_no_finding(report)
        self.assertNotIn("not-reached", report["counts"]["results"])
        self.assertRegex("\n".join(report["notes"]), "STRONGROOM_PORT")

    def test_a_command_that_takes_longer_than_the_timeout(self):
        self.assertIn("--timeout", self.refuse("sleep 600", "--timeout", "1s"))

    def test_a_command_that_needs_a_terminal(self):
        terminal, device = os.openpty()
        self.addCleanup(os.close, terminal)
        self.addCleanup(os.close, device)
        # `explore` has a terminal, but nobody would type an answer for each run.
        streams = {"stdin": device, "preexec_fn": lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0), "limit": 60}
        self.assertIn("terminal", self.refuse(f"read pin < /dev/tty; {api_token('correct')}", **streams))

    def test_a_command_that_writes_without_end(self):
        message = self.refuse(f"{api_token('correct')}; yes")
        self.assertIn("GiB", message)
        self.assertLess(len(message), 10_000)
        self.assertLess(sum(path.stat().st_size for path in self.box.out.rglob("*")), 20 << 20)

    def test_long_output_is_kept_up_to_a_limit(self):
        self.explore(*ONE_PLAN, *shell(f"{api_token('mistaken')}; head -c 30000000 /dev/zero >&2"), code=2)
        self.assertLess(sum(path.stat().st_size for path in self.box.out.rglob("*")), 20 << 20)

    def test_a_server_or_a_command_that_takes_longer_than_the_budget(self):
        began = time.monotonic()
        message = self.refuse(f"{api_token('correct')}; sleep 3600", "--budget", "15s")
        self.assertRegex(message, r"would take more than .*--budget.*server")
        # The baseline gets a third of the budget.
        self.assertLess(time.monotonic() - began, 15)


if __name__ == "__main__":
    main()
