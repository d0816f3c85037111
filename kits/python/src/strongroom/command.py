"""Finds and runs the command ``strongroom``."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Sequence
from itertools import takewhile
from pathlib import Path
from typing import Any

from strongroom.system import PROGRAM_SUFFIX

NAME = "strongroom"

#: Seconds that a command may take.
TIMEOUT = 120.0

#: Variables that would make the command or the module use another cluster or user.
FOREIGN = frozenset(
    {
        "STRONGROOM_HOME",
        "STRONGROOM_CONFIG",
        "STRONGROOM_ROLE",
        "STRONGROOM_PIN",
        "CLOUDHSM_ROLE",
        "CLOUDHSM_PIN",
    }
)


class StrongroomError(Exception):
    """A failure of a cluster or of the command ``strongroom``."""


def find() -> str:
    """Returns the command's path: in STRONGROOM_BIN_DIR, beside the interpreter, or in PATH.

    Raises StrongroomError if it isn't there.
    """
    named = os.environ.get("STRONGROOM_BIN_DIR")
    if named:
        path = Path(named, NAME + PROGRAM_SUFFIX)
        if path.is_file():
            return str(path.absolute())
        raise StrongroomError(f"STRONGROOM_BIN_DIR is {named}, and there is no {NAME} in it: fix or unset the variable")
    folders = [
        str(Path(sys.executable).parent),
        sysconfig.get_path("scripts"),
        sysconfig.get_path("scripts", f"{os.name}_user"),
    ]
    found = shutil.which(NAME, path=os.pathsep.join(folders)) or shutil.which(NAME)
    if found is None:
        raise StrongroomError(
            f"the command {NAME} is neither beside {sys.executable} nor in PATH: install Strongroom, or set "
            "STRONGROOM_BIN_DIR to the directory that contains it"
        )
    return found


def is_explored() -> bool:
    """Returns whether ``strongroom explore`` runs this process."""
    return bool(os.environ.get("STRONGROOM_EXPLORE"))


def clean_environment() -> dict[str, str]:
    """Returns this process's environment without the variables that name another cluster."""
    return {name: value for name, value in os.environ.items() if name not in FOREIGN}


def run(arguments: Sequence[str], timeout: float = TIMEOUT, text: str = "") -> Any:
    """Runs the command with ``text`` as its standard input, and returns the member ``data`` of its output.

    Raises StrongroomError if it fails or takes longer than ``timeout`` seconds.
    """
    # Options can have passwords.
    words = takewhile(lambda argument: not argument.startswith("-"), arguments)
    shown = " ".join([NAME, *words])
    try:
        finished = subprocess.run(
            [find(), *arguments],
            env=clean_environment(),
            input=text.encode(),
            capture_output=True,
            timeout=timeout,
        )
    except subprocess.TimeoutExpired:
        raise StrongroomError(f"`{shown}` took longer than {timeout:g} s, so it was stopped") from None
    return parse(shown, finished.stdout, finished.stderr, finished.returncode)


def parse(shown: str, stdout: bytes, stderr: bytes, exit_code: int | None) -> Any:
    """Returns the member ``data`` of a command's output. Raises StrongroomError if the command failed."""
    try:
        printed = json.loads(stdout)
        failed, data = printed["error_code"] != 0, printed["data"]
    except (ValueError, KeyError, TypeError):
        output = (stdout + stderr).decode(errors="replace").strip()
        ended = "" if exit_code is None else f" exited with code {exit_code}, and"
        raise StrongroomError(f"`{shown}`{ended} printed no JSON response: {output or 'nothing'}") from None
    if failed:
        remedy = f"\n{printed['remedy']}" if "remedy" in printed else ""
        raise StrongroomError(f"`{shown}` failed: {data}{remedy}")
    return data
