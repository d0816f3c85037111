"""Progress on a terminal, Ctrl-C, `kill -9`, and the start after them."""

import contextlib
import fcntl
import os
import select
import signal
import struct
import termios
import time

from sandbox import Case, main, names, results, shell, wait_until
from twelve import api_token

# Four runs, one after the other. The first has the finding.
PLANS = ["--jobs", "1", "--calls", "C_GenerateRandom,C_Log*,C_OpenSession", "--failures", "error"]
# A child in a session of its own, whose parent has ended.
DAEMON = "(setsid sleep 600 > /dev/null 2>&1 &)"
PLACES = ["setup", "baseline", "run", "check"]


def hold(place, condition="true"):
    """Returns a line of a script that waits there while $ROOT/hold-PLACE exists."""
    return f"while [ -e $ROOT/hold-{place} ] && {condition}; do touch $ROOT/held; sleep 0.1; done"


def arguments():
    has_finding = "grep -qs silent $ROOT/out/runs.jsonl"
    has_error = """grep -qs '"result":"error"' $ROOT/out/runs.jsonl"""
    command = f"{DAEMON}; {hold('baseline')}; {hold('run', has_error)}; {api_token('mistaken')}"
    return [*PLANS, "--setup", f"{DAEMON}; {hold('setup')}", "--check", hold("check", has_finding), *shell(command)]


@contextlib.contextmanager
def held(box, place, **streams):
    """Starts an exploration, and returns its process when it has come to a place."""
    (box.root / "held").unlink(missing_ok=True)
    (box.root / f"hold-{place}").touch()
    process = box.start(*arguments(), **streams)
    wait_until(lambda: (box.root / "held").exists() or process.poll() is not None, lambda: f"no {place} began")
    assert process.poll() is None, process.communicate()
    yield process
    (box.root / f"hold-{place}").unlink()


def kill(box, process, with_group):
    (os.killpg if with_group else os.kill)(process.pid, signal.SIGKILL)
    process.communicate(timeout=20)
    box.expect_nothing_left()


def expect_kills_to_leave_nothing(box, delays):
    """Kills an exploration after each delay and at each place, and lets the last start finish it."""
    for number, delay in enumerate(delays):
        process = box.start(*arguments())
        time.sleep(delay)
        kill(box, process, with_group=number % 2)
    # One of these starts can have completed the exploration, and the places need an incomplete one.
    (box.out / "runs.jsonl").unlink(missing_ok=True)
    for number, place in enumerate(PLACES):
        with held(box, place) as process:
            kill(box, process, with_group=number % 2)

    journal = box.out / "runs.jsonl"
    finished = journal.read_text()
    # A process can be killed in the middle of a line.
    journal.write_text(finished + '{"name":"C_Log')
    report = box.explore(*arguments(), code=2)
    assert "continues" in box.stderr and any("continues" in note for note in report["notes"]), box.stderr
    assert journal.read_text().startswith(finished), "the finished runs must stay"
    assert report["complete"] and len(set(names(report["runs"]))) == len(report["runs"]) == 4, report["counts"]
    assert results(report) == ["silent"], report["findings"]


def read_until(terminal, text, seen=""):
    end = time.monotonic() + 60
    while text not in seen:
        assert select.select([terminal], [], [], max(0, end - time.monotonic()))[0], f"no `{text}` in {seen!r}"
        seen += os.read(terminal, 65536).decode(errors="replace")
    return seen


class Interruptions(Case):
    def test_kill_9_leaves_nothing_and_the_next_start_continues(self):
        expect_kills_to_leave_nothing(self.box, delays=[0.01, 0.03, 0.08, 0.15])

    def test_ctrl_c_prints_the_findings_so_far_and_the_next_start_continues(self):
        with held(self.box, "run") as process:
            os.killpg(process.pid, signal.SIGINT)
            first = self.box.finish(process, code=130, limit=20)
        self.assertEqual((first["complete"], results(first)), (False, ["silent"]))
        self.assertEqual((first["counts"]["runs"], first["counts"]["left"]), (2, 2))

        second = self.explore(*arguments(), code=2)
        self.assertIn("continues", self.box.stderr)
        self.assertEqual((second["complete"], results(second), second["counts"]["runs"]), (True, ["silent"], 4))
        self.assertEqual(second["runs"][1], first["runs"][1], "a finished run isn't repeated")

    def test_a_terminal_shows_progress_and_findings_as_they_come(self):
        terminal, device = os.openpty()
        self.addCleanup(os.close, terminal)
        self.addCleanup(os.close, device)
        fcntl.ioctl(device, termios.TIOCSWINSZ, struct.pack("4H", 24, 120, 0, 0))
        self.box.environment["TERM"] = "xterm"
        with held(self.box, "run", stdout=device, stderr=device) as process:
            seen = read_until(terminal, "C_GenerateRandom never succeeded")
            seen = read_until(terminal, "2 left", seen)
            self.assertRegex(seen, r"C_\w+ #1: error")
        seen = read_until(terminal, "--replay F1", seen)
        self.assertEqual(process.wait(timeout=60), 2)
        self.assertRegex(seen, r"F1\S* +\S*SILENT")
        self.assertNotIn("error_code", seen)
        self.box.expect_nothing_left()


if __name__ == "__main__":
    main()
