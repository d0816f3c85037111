"""What the workers of a forking server see under each action of a plan, and what the commands say about it."""

from __future__ import annotations

import json
import re
import select
import subprocess
import sys
import time
import unittest
from collections import Counter
from pathlib import Path
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import BIN, LIMIT, PIN, Daemon, main

BUSY, IDLE = 0, 1
SIGN = 'function = "C_Sign"\n'
REMOVAL = "[[fault]]\nremove_token = true\n"
NO_SESSION = "C_SignInit SESSION_HANDLE_INVALID"
# C_SignInit succeeds if the module still has the key in its cache.
NO_KEY = "C_Sign(Init)? KEY_HANDLE_INVALID"


class Row(NamedTuple):
    """A fault, and the steps of the workers with patterns for their results. Without one, a step succeeds."""

    fault: str
    # The busy worker's steps under the plan.
    busy: list
    # The idle worker's first steps, after the plan has been cleared.
    idle: list = ("sign", "mac")
    # How often the fault fires; None if that depends on the time that the client retries.
    fired: int | None = 1
    # A part of each failed call's reason.
    reason: str = "(fault plan)"
    # The least time of the first step.
    seconds: float = 0


# fmt: off
ROWS = [
    Row(SIGN + 'return = "CKR_DEVICE_ERROR"\nnth = 2', ["sign", "sign: C_Sign DEVICE_ERROR", "sign"]),
    Row(SIGN + 'delay = "30ms"', ["sign"], seconds=0.03),
    Row(SIGN + 'hang = "30ms"', ["sign"], seconds=0.03),
    # The client repeats a signature, so no call fails.
    Row(SIGN + 'drop = "before"\ntimes = 1', ["sign"]),
    Row('function = "C_GenerateKey"\ndrop = "after"\ntimes = 1', ["generate: C_GenerateKey DEVICE_ERROR", "generate"],
        reason="broke before the response"),
    Row(SIGN + "rate = 0.001", ["sign", "sign", "sign: C_Sign FUNCTION_FAILED"], fired=None, reason="overloaded"),
    Row(SIGN + 'key = "id:01ab"\nforget = "key"', ["sign: C_Sign KEY_HANDLE_INVALID", "mac"]),
    Row('function = "C_SignInit"\nforget = "handles"\ntimes = 1',
        ["sign: C_SignInit KEY_HANDLE_INVALID", "sign: C_SignInit KEY_HANDLE_INVALID", "mac", "search", "sign"],
        reason="has changed the handles"),
    Row('forget = "user"\ntimes = 1', ["log_out", "log_in: C_Login PIN_INCORRECT", "log_in"]),
    Row(SIGN + 'forget = "login"\ntimes = 1', ["sign: C_Sign USER_NOT_LOGGED_IN"], idle=["sign"],
        reason="log"),
    Row(SIGN + 'forget = "session-keys"\ntimes = 1', [f"mac: {NO_KEY}", "sign"],
        idle=["sign", f"mac: {NO_KEY}"], reason="has lost its session keys"),
    # These two spare a process that has made no call under the plan.
    Row(SIGN + 'forget = "sessions"\ntimes = 1',
        ["sign: C_Sign SESSION_HANDLE_INVALID", f"sign: {NO_SESSION}", "recover", "sign"], idle=["sign"],
        reason="when the HSM restarted"),
    Row(SIGN + 'forget = "clients"\ntimes = 1', ["sign: C_Sign DEVICE_ERROR", "sign: C_SignInit DEVICE_ERROR"]),
    Row('full = "sessions"', ["open: C_OpenSession SESSION_COUNT", "sign"]),
    Row('full = "keys"', ["generate: C_GenerateKey DEVICE_MEMORY", "sign"]),
    Row('full = "disk"', ["generate: C_GenerateKey DEVICE_MEMORY", "sign"], reason="no space"),
    Row('full = "audit-log"', ["generate: C_GenerateKey DEVICE_MEMORY", "sign"], reason="audit log"),
    Row('answer = "leading-zero"', ["sign_rarely"]),
    Row("stop = 0", ["sign", "sign"], idle=["sign"]),
    Row('stop = "all"', ["sign: C_Sign DEVICE_ERROR"], idle=["sign"], reason="can be reached"),
    Row("disconnect = 1", ["sign", "generate", "generate"]),
    Row('clock = "+1h"', ["sign"]),
    Row('damage = "backup"', ["sign"]),
    Row("remove_token = true",
        ["sign: C_SignInit DEVICE_REMOVED", f"sign: {NO_SESSION}", "open: C_OpenSession TOKEN_NOT_PRESENT"],
        idle=["check: C_GetSessionInfo SESSION_HANDLE_INVALID", f"sign: {NO_SESSION}", "recover", "sign"],
        reason="the token was removed"),
]
# fmt: on


class Server:
    """`forking_server.py`. It counts the calls that have failed for its workers."""

    def __init__(self, case, config, **variables):
        self.case = case
        self.failed = Counter()
        self.processes = {}
        self.earlier_processes = {call["process"] for call in case.failed_calls()}
        line = [sys.executable, Path(__file__).parent / "forking_server.py", BIN / "libstrongroom_pkcs11.so", PIN]
        env = case.cluster.plain | {"STRONGROOM_CONFIG": str(config)} | variables
        self.process = subprocess.Popen(line, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with self.process:
            self.process.stdin.close()
            try:
                self.process.wait(LIMIT)
            finally:
                self.process.kill()

    def run(self, worker, *steps):
        """Checks the results of steps, and returns the duration of the first."""
        seconds = []
        for step in steps:
            name, _, expected = step.partition(": ")
            print(worker, name, file=self.process.stdin, flush=True)
            self.case.assertTrue(select.select([self.process.stdout], [], [], LIMIT)[0], f"{name} hangs")
            response = json.loads(self.process.stdout.readline())

            self.case.assertRegex(response["result"], f"^{expected or 'OK'}$", f"step {name} of worker {worker}")
            self.processes[worker] = response["process"]
            if expected:
                self.failed[response["process"], response["result"]] += 1
            seconds.append(response["seconds"])
        return seconds[0]

    def listed(self):
        """Checks that `trace errors` lists exactly the failed calls of the workers, and returns its list."""
        calls = [call for call in self.case.failed_calls() if call["process"] not in self.earlier_processes]

        listed = Counter()
        for call in calls:
            listed[call["process"], f"{call['function']} {call['result'].removeprefix('CKR_')}"] += call["count"]
            self.case.assertIn("python", call["program"])
        self.case.assertEqual(listed, self.failed)
        return calls


class Case(unittest.TestCase):
    options = ()

    def setUp(self):
        self.cluster = self.enterContext(Daemon(*self.options, profile="standard"))
        self.config = self.cluster.config
        self.config.write_text(self.config.read_text() + "reconnect_ms = 50\n")

    def failed_calls(self):
        return self.cluster.strongroom("trace", "errors", "--last", 100)["calls"]

    def remove_token(self):
        with self.cluster.plan(REMOVAL):
            pass


class Actions(Case):
    def test_workers_and_commands_agree_on_each_action(self):
        self.cluster.strongroom("backup", "create")
        for row in ROWS:
            with self.subTest(row.fault), Server(self, self.config) as server:
                for worker in BUSY, IDLE:
                    server.run(worker, "start", "sign", "mac")

                with self.cluster.plan(f"[[fault]]\n{row.fault}\n"):
                    self.assertGreaterEqual(server.run(BUSY, *row.busy), row.seconds)
                    [fault] = self.cluster.strongroom("fault", "list")["faults"]
                self.assertGreater(fault["happened"], 0)
                self.assertIn(row.fired, (None, fault["happened"]))

                server.run(IDLE, *row.idle)
                if "all" in row.fault:
                    # The report of a call that found no node follows the next request.
                    server.run(BUSY, "sign")
                for call in server.listed():
                    self.assertIn(row.reason, call["reason"])

        # The daemon names all actions when a fault has none.
        refusal = self.cluster.strongroom("fault", "load", self.cluster.file("[[fault]]\nnth = 1"), ok=False)
        tested = {name for row in ROWS for name in re.findall(r"^(\w+) =", row.fault, re.MULTILINE)}
        actions = set(re.findall(r"`(\w+)`", refusal))
        self.assertGreater(len(actions), 10)
        self.assertEqual(actions - tested, set())


class FailedCalls(Case):
    def test_failed_calls_have_their_node_key_and_user(self):
        with Server(self, self.config) as server:
            server.run(BUSY, "misuse: C_SignInit KEY_TYPE_INCONSISTENT")
            with self.cluster.plan(f'[[fault]]\n{SIGN}node = 1\nreturn = "CKR_DEVICE_ERROR"\n'):
                self.cluster.stop_node(0)
                server.run(BUSY, "sign: C_Sign DEVICE_ERROR")

        calls = self.failed_calls()
        members = ("function", "mechanism", "key", "user", "process", "node", "fault")
        self.assertEqual(
            [tuple(call[member] for member in members) for call in calls],
            [
                ("C_SignInit", "CKM_AES_CMAC", "id:01ab", "web", server.processes[BUSY], None, None),
                ("C_Sign", "CKM_ECDSA", "id:01ab", "web", server.processes[BUSY], 1, 1),
            ],
        )

    def test_session_key_of_a_restarted_node_is_explained(self):
        with Server(self, self.config) as server:
            server.run(BUSY, "start")
            for node in 0, 1:
                self.cluster.stop_node(node)
                self.cluster.start_node(node)

            server.run(BUSY, "sign", f"mac: {NO_KEY}")
            [call] = server.listed()
        self.assertIn(f"the session key was on node {call['node']}, which has lost", call["reason"])

    def test_only_the_idle_session_ends(self):
        with Server(self, self.config) as server:
            server.run(IDLE, "sign")
            with self.cluster.plan('[[fault]]\nidle = "1s"\nforget = "sessions"\n'):
                # The busy worker opens a session for each signature, so a slow machine can't make it idle.
                deadline = time.monotonic() + 1
                while time.monotonic() < deadline:
                    server.run(BUSY, "open", "sign")
                    time.sleep(0.1)

                server.run(IDLE, f"sign: {NO_SESSION}", f"sign: {NO_SESSION}", "recover", "sign")
                server.run(BUSY, "open", "sign")
                self.assertEqual(self.cluster.strongroom("fault", "list")["faults"][0]["happened"], 1)

            for call in server.listed():
                self.assertIn("it was idle", call["reason"])


class Recordings(Case):
    def test_summary_names_a_worker_that_collects_session_keys(self):
        recording = self.cluster.file()
        with Server(self, self.config, STRONGROOM_TRACE=str(recording)) as server:
            server.run(IDLE, *["start"] * 5)
            server.run(BUSY, *["start"] * 100)

        advice = self.cluster.strongroom("trace", "summary", recording)["advice"]
        findings = {piece["code"]: piece["finding"] for piece in advice}
        self.assertIn("holds 100 session objects", findings["many-session-objects"])


class Removals(Case):
    options = ("--listen",)

    def remote_config(self):
        config = self.cluster.file()
        addresses = [node["address"] for node in self.cluster.up["nodes"]]
        certificate = self.cluster.up["hsm_ca_cert"]
        self.cluster.strongroom("configure", "--config", config, "-a", *addresses, "--hsm-ca-cert", certificate)
        return config

    def test_removal_ends_the_sessions_of_idle_workers_over_tcp(self):
        with Server(self, self.remote_config()) as server:
            server.run(BUSY, "sign")
            self.remove_token()

            server.run(BUSY, "generate: C_GenerateKey DEVICE_REMOVED", f"sign: {NO_SESSION}", "recover", "sign")
            # This worker has made no call since the fork.
            server.run(IDLE, f"sign: {NO_SESSION}", "recover", "sign")
            server.listed()

    def test_removal_spares_sessions_that_begin_later(self):
        self.remove_token()
        for config in self.config, self.remote_config():
            with Server(self, config) as server:
                server.run(BUSY, "sign", "close")
                self.remove_token()
                server.run(BUSY, "recover", "sign", "sign")

    def test_only_a_removal_of_its_own_token_ends_a_session(self):
        self.cluster.strongroom("up", "--cluster", "other", "--nodes", "1")
        self.remove_token()
        with Server(self, self.config) as server:
            server.run(BUSY, "sign")
            self.cluster.strongroom("fault", "load", self.cluster.file(REMOVAL), "--cluster", "other")
            server.run(BUSY, "sign")

            self.cluster.stop()
            self.cluster.start()
            server.run(BUSY, "sign")

            # The idle worker sleeps through a restart of the daemon, and the new daemon's first removal.
            self.remove_token()
            for worker in BUSY, IDLE:
                server.run(worker, f"sign: {NO_SESSION}")


if __name__ == "__main__":
    main()
