"""Commands that run until their standard input ends, such as ``strongroom run``, which keeps a temporary cluster."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
import weakref
from typing import Any

from strongroom import command, system
from strongroom.command import StrongroomError

#: Seconds that a command may take to answer, and to end.
START_TIMEOUT = 60.0
STOP_TIMEOUT = 60.0


#: The processes whose pipes a forked child has to close.
_running: weakref.WeakSet[Process] = weakref.WeakSet()


class Process:
    """A running command. It ends when its standard input does, so nothing remains if this process dies."""

    def __init__(self, words: list[str], arguments: list[str]) -> None:
        """Starts the command, and waits for its first answer. Raises StrongroomError if that fails."""
        program = command.find()
        # Messages leave out the arguments, which can have passwords.
        self._shown = " ".join([command.NAME, *words])
        self._errors = tempfile.TemporaryFile()
        try:
            self._process = subprocess.Popen(
                [program, *words, *arguments],
                env=command.clean_environment(),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=self._errors,
                bufsize=0,
                # Ctrl-C ends the tests, which then end this process. Sent to both, it would end the cluster first.
                **system.OWN_GROUP,
            )
        except OSError as error:
            self._errors.close()
            raise StrongroomError(f"{program} can't be run: {error.strerror}. Install Strongroom again") from None
        _running.add(self)
        try:
            #: The member ``data`` of the first line that the command printed.
            self.started: Any = self._answer()
        except BaseException:
            self._end()
            self._errors.close()
            raise

    def finish(self) -> Any:
        """Ends the command's input, and returns its last answer. Raises StrongroomError if the command fails."""
        assert self._process.stdin is not None
        self._process.stdin.close()
        try:
            return self._answer()
        finally:
            self._end()
            self._errors.close()

    def _answer(self) -> Any:
        line = self._line()
        exit_code = None if line.endswith(b"\n") else self._process.wait(STOP_TIMEOUT)
        return command.parse(self._shown, line, self._stderr(), exit_code)

    def _line(self) -> bytes:
        """Returns the next line of the output, without a newline if the output ended before."""
        assert self._process.stdout is not None
        output = self._process.stdout.fileno()
        line = b""
        deadline = time.monotonic() + START_TIMEOUT
        while not line.endswith(b"\n"):
            if not system.wait_readable(output, max(0.0, deadline - time.monotonic())):
                raise StrongroomError(f"`{self._shown}` didn't respond within {START_TIMEOUT:g} s")
            more = os.read(output, 65536)
            if not more:
                break
            line += more
        return line

    def _end(self) -> int:
        """Ends the process and returns its exit code."""
        self._release()
        try:
            return self._process.wait(STOP_TIMEOUT)
        except subprocess.TimeoutExpired:
            self._process.kill()
            return self._process.wait()

    def _release(self) -> None:
        """Closes the pipes. The process ends when nobody holds its standard input open."""
        for pipe in (self._process.stdin, self._process.stdout):
            if pipe is not None:
                pipe.close()

    def _stderr(self) -> bytes:
        self._errors.seek(0)
        return self._errors.read()


class Run(Process):
    """A running ``strongroom run``, which removes its cluster when it ends."""

    def __init__(self, arguments: list[str]) -> None:
        """Starts the process, and waits for its cluster. Raises StrongroomError if that fails."""
        super().__init__(["run"], arguments)

        # The command warns of what it ignores in a file. pytest shows these lines if the test fails.
        for line in self._stderr().decode(errors="replace").splitlines():
            if line.startswith("warning: "):
                print(f"Strongroom: {line}", file=sys.stderr)

    def stop(self) -> None:
        """Removes the cluster. Raises StrongroomError if that fails."""
        exit_code = self._end()
        with self._errors:
            errors = self._stderr().decode(errors="replace").strip()
        if exit_code != 0:
            raise StrongroomError(
                f"`{self._shown}` exited with code {exit_code}, so the cluster's files may remain in "
                f"{self.started['home']}: {errors or 'it printed no reason'}"
            )


def _release_in_child() -> None:
    """Closes the pipes that a forked child has inherited, so that clusters don't live as long as it."""
    for run in _running:
        run._release()


system.after_fork(_release_in_child)
