"""Mistakes that HSM clients have had, mostly without a failed call. Each is flagged once, and its correction isn't."""

import shlex
import subprocess
from dataclasses import dataclass

from planted import KMS_KEYS, REQUEST
from sandbox import FULL, Case, main, shell
from twelve import EC_KEY, build, expect_no_finding

# A server that exits or stays down after an error is another mistake, which test_causes.py has.
LOADS = "repeated,parallel"


@dataclass(frozen=True)
class Mistake:
    source: str
    name: str
    # The plans that show it. The full level tries all failures on a command that changes nothing.
    calls: str
    failures: str
    # A pattern of its finding's headline, or else of its hint.
    finding: str = ""
    hint: str = ""

    def arguments(self, variant):
        is_server, is_aws = "server" in self.source, "kms" in self.source
        tries_all = FULL and not is_server and self.name != "tags"
        plans = [] if tries_all else ["--calls", self.calls, "--failures", self.failures]
        setup = ["--aws", "--setup", KMS_KEYS] if is_aws else ["--setup", EC_KEY]
        words = [*build(self.source), variant, self.name]
        if is_server:
            return ["--quick", *plans, *setup, "--recovery", "2s", "--server", shlex.join(words), "--", *REQUEST]
        return ["--quick", *plans, *setup, *(["--timeout", "5s"] if self.name == "deadlock" else []), "--", *words]


MISTAKES = [
    Mistake("history.c", "deadlock", "C_Get*,C_OpenSession", "outage", "hangs after a failed C_OpenSession"),
    Mistake("history.c", "crash", "C_Get*,C_GenerateRandom", "error", "crashes after a failed"),
    Mistake("history.c", "one-batch", "C_FindObjects", "short-page", "reads only one page of C_FindObjects"),
    Mistake("history.c", "first-token", "C_GetSlotList", "other-slot", hint="other slots come first"),
    Mistake("history.c", "no-locking", "C_Sign", "parallel", hint=r"no locking, in sign .*hsm\.h:\d+.*6\.6\.2"),
    Mistake("history.c", "fork", "C_Sign", "error", hint=r"forked child calls C_SignInit.*hsm\.h:\d+.*6\.6\.1"),
    Mistake("history_server.c", "session-leak", "C_Sign", LOADS, "leaks sessions from C_OpenSession"),
    Mistake("history_server.c", "key-leak", "C_GenerateKey", LOADS, "leaks session objects from C_GenerateKey"),
    Mistake("history_server.c", "shared-session", "C_Sign", LOADS, "isn't thread-safe.*CKR_OPERATION_"),
    Mistake("history_server.c", "ignored-error", "C_GenerateRandom", "error,outage", "mishandles a failed C_Generate"),
    Mistake("history_server.c", "old-handle", "C_Sign", "restart,removed,reinitialize", "keeps an old handle"),
    Mistake("kms_history.py", "tags", "kms:ListResourceTags", "stale", hint="new AWS resource isn't visible yet"),
    Mistake("kms_history.py", "padding", "kms:Sign", "leading-zero", "leading zero in the result of kms:Sign"),
    Mistake("kms_history.py", "aliases", "kms:ListAliases", "short-page", "reads only one page of kms:ListAliases"),
]


class History(Case):
    def tell_apart(self, mistake):
        report = self.explore(*mistake.arguments("mistaken"), code=2 if mistake.finding else 0)
        headlines = [finding["headline"] for finding in report["findings"]]
        remarks = headlines or [hint for hint in report["hints"] if "happened once" not in hint]
        self.assertEqual(len(remarks), 1, remarks)
        self.assertRegex(remarks[0], mistake.finding or mistake.hint)

        report = self.explore(*mistake.arguments("correct"))
        expect_no_finding(report)
        self.assertEqual(report["hints"], [])


# The test runner's timeout applies to a whole class, and all mistakes together can exceed it on a busy machine.
class HistoryOfCommands(History):
    """The mistakes in history.c."""


class HistoryOfServers(History):
    """The mistakes in history_server.c."""


class HistoryOfKmsClients(History):
    """The mistakes in kms_history.py."""


CLASSES = {"history.c": HistoryOfCommands, "history_server.c": HistoryOfServers, "kms_history.py": HistoryOfKmsClients}

for one in MISTAKES:
    name = f"test_{one.name.replace('-', '_')}_is_flagged_once"
    setattr(CLASSES[one.source], name, lambda self, mistake=one: self.tell_apart(mistake))


class Servers(Case):
    def serve(self, name, request, code=0):
        server = shlex.join([*build("history_server.c"), "correct", name])
        return self.explore("--failures", LOADS, "--setup", EC_KEY, "--server", server, *shell(request), code=code)

    def test_request_that_cannot_run_twice_gives_a_note(self):
        report = self.serve("shared-session", f"mkdir lock; trap 'rmdir lock' EXIT; sleep 0.02; {shlex.join(REQUEST)}")
        self.assertEqual([run["result"] for run in report["runs"]], ["survived", "not-reached"])
        self.assertRegex("\n".join(report["notes"]), "unable to run twice at once")

    def test_ignored_error_of_a_health_check_is_no_finding(self):
        server = shlex.join([*build("history_server.c"), "correct", "health-check"])
        plans = ["--quick", "--calls", "C_GenerateRandom", "--failures", "error"]
        report = self.explore(*plans, "--setup", EC_KEY, "--server", server, "--", *REQUEST)
        self.assertIn("survived", report["counts"]["results"])

    def test_finding_of_a_load_is_replayed(self):
        self.explore(*MISTAKES[8].arguments("mistaken"), code=2)
        self.assertTrue(self.explore("--replay", "F1", code=2)["same"])


class Crashes(Case):
    def test_crashes_of_an_interpreter_are_told_apart_by_their_lines(self):
        (self.box.work / "crash.py").write_text(
            "import ctypes, os\n"
            "p11, count = ctypes.CDLL(os.environ['PKCS11_MODULE']), ctypes.c_ulong()\n"
            "failed = p11.C_Initialize(None)\n"
            "failed = failed or p11.C_GetInfo(ctypes.create_string_buffer(200))\n"
            "if failed: ctypes.string_at(0)\n"
            "if p11.C_GetSlotList(0, (ctypes.c_ulong * 8)(), ctypes.byref(ctypes.c_ulong(8))): ctypes.string_at(0)\n"
        )
        report = self.explore("--failures", "error", "--", build("hsm.py")[0], "-S", "crash.py", code=2)
        self.assertEqual([len(finding["runs"]) for finding in report["findings"]], [2, 1])


class Answers(Case):
    """`run` has the same answers and rules as `explore`."""

    def run_with(self, answer, script):
        (self.box.work / "plan.toml").write_text(f'[[fault]]\nanswer = "{answer}"\n' if answer else "")
        line = ["strongroom", "run", "--faults", "plan.toml", *shell(f"{EC_KEY} >&2; {script}")]
        options = {"cwd": self.box.work, "env": self.box.environment, "text": True, "timeout": 60}
        return subprocess.run(line, stdout=subprocess.PIPE, check=True, **options).stdout

    def test_signature_has_the_zero_that_the_plan_asks_for(self):
        for answer, offset in [("leading-zero", 0), ("leading-zero-s", 64)]:
            printed = self.run_with(answer, f"{build('history.c')[0]} correct signature")
            self.assertRegex(printed, f"signature: .{{{offset}}}00[0-7]")

    def test_slots_and_pages_change_without_a_recording(self):
        program = build("history.c")[0]
        for answer, name in [("other-slot", "first-token"), ("short-page", "one-batch")]:
            script = f"{program} correct {name}; {program} mistaken {name} || echo fails"
            self.assertIn("fails", self.run_with(answer, script))

    def test_summary_names_the_broken_rule(self):
        script = f"STRONGROOM_TRACE=calls {build('history.c')[0]} mistaken fork; strongroom trace summary calls"
        self.assertIn('"fork-without-initialize"', self.run_with("", script))


if __name__ == "__main__":
    main()
