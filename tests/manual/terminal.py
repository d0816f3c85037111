"""A shell on a pseudo-terminal, in a network that has only a loopback."""

import contextlib
import os
import re
import select
import subprocess
import termios
import time
from collections.abc import Callable, Sequence
from pathlib import Path

# The seconds that one command may take.
LIMIT = 180
# What waits for the next line: the shell, with the last exit code; an unfinished command; `strongroom interactive`.
# A job in the background can print behind the first of these.
PROMPT = r"\[exit (?P<code>\d+)\]\$ |^(?:\[more\]|strongroom)> \Z"
CONTROL = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|\x1b[=>]|\r")
PASSWORD = r"^(?:Enter|Confirm) (?:.*password.*|the same again): "

# The pattern of each question, with the answer or a function that returns it.
Answers = Sequence[tuple[str, str | Callable[[], str]]]


class Unseen(str):
    """An answer that the terminal must not show, neither while it's typed nor afterwards."""


class Terminal:
    """Types commands as a person does: each line after its prompt, and each answer after its question."""

    def __init__(self, folder: Path, environment: dict[str, str], *, as_root: bool = True) -> None:
        self.received = b""
        # The answer whenever `strongroom` asks for a password.
        self.password: str | None = None
        self.master, slave = os.openpty()
        # The shell is the first process of its PID namespace, so all daemons and servers end with it.
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
        unshare += ["--map-root-user"] if os.geteuid() else []
        shell = "setsid --ctty bash --norc --noediting -o nounset -o pipefail -i"
        if not as_root:
            # Every system has an account with this number, which some clients look up.
            shell = f"unshare --map-user=1 --map-group=1 {shell}"
        self.process = subprocess.Popen(
            [*unshare, "sh", "-c", f"ip link set lo up && stty rows 50 cols 120 && exec {shell}"],
            cwd=folder,
            env=environment | {"TERM": "xterm", "PS1": "[exit $?]$ ", "PS2": "[more]> ", "HISTFILE": ""},
            stdin=slave,
            stdout=slave,
            stderr=slave,
        )
        os.close(slave)
        self._wait(PROMPT, 0)

    def close(self) -> None:
        """Hangs up, and waits until all processes have ended."""
        os.close(self.master)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(10)
        self.process.kill()
        self.process.wait()

    def type(self, command: str, answers: Answers = ()) -> tuple[bool, str]:
        """Returns whether a command succeeded, and what it printed."""
        *first, last = command.split("\n")
        for line in first:
            self._wait(PROMPT, self._enter(line))
        start = position = self._enter(last)
        left, given = list(answers), []
        while True:
            question = rf"|(?P<question>^.*(?i:{left[0][0]}).*[:>)] ?\Z)" if left else ""
            found = self._wait(rf"{PROMPT}{question}|(?P<password>{PASSWORD}\Z)", position)
            if found.lastgroup == "question":
                answer = left.pop(0)[1]
                given.append(answer() if callable(answer) else answer)
            elif found.lastgroup == "password":
                assert self.password, f"no password is known:\n{self.screen()}"
                given.append(Unseen(self.password))
            else:
                break
            position = self._enter(given[-1])
        assert not left, f"nothing asks for {left[0][0]!r}:\n{self.screen()}"
        printed = self._text(start).rpartition(found[0])[0]
        shown = [answer for answer in given if isinstance(answer, Unseen) and answer in printed]
        assert not shown, f"{command} prints what was typed unseen:\n{printed}"
        # A command of `strongroom interactive` has no exit code.
        return found["code"] == "0" if found["code"] else not re.search(r"(?m)^error:", printed), printed

    def screen(self) -> str:
        """Returns the last lines, for the message of a failure."""
        return "\n".join(self._text(0).splitlines()[-50:])

    def _enter(self, line: str) -> int:
        """Returns the position after the line's echo."""
        deadline = time.monotonic() + LIMIT
        # Some programs ask first, and turn the echo off then.
        while isinstance(line, Unseen) and termios.tcgetattr(self.master)[3] & termios.ECHO:
            assert time.monotonic() < deadline, f"the answer would be visible:\n{self.screen()}"
            time.sleep(0.01)
        start = len(self.received)
        os.write(self.master, line.encode() + b"\r")
        self._wait("\n", start)
        return self.received.index(b"\n", start) + 1

    def _text(self, start: int) -> str:
        return CONTROL.sub("", self.received[start:].decode(errors="replace"))

    def _wait(self, pattern: str, start: int) -> re.Match[str]:
        deadline = time.monotonic() + LIMIT
        while not (found := re.search(pattern, self._text(start), re.MULTILINE)):
            left = deadline - time.monotonic()
            assert left > 0 and select.select([self.master], [], [], left)[0], f"no prompt follows:\n{self.screen()}"
            try:
                self.received += os.read(self.master, 65536)
            except OSError as error:
                raise AssertionError(f"the shell has ended:\n{self.screen()}") from error
        return found
