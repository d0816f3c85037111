"""Writes fault plans."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Union

#: A fault: its members by name, a text in TOML, or the file of a whole plan.
Fault = Union[str, Mapping[str, Any], Path]


class FaultPlanWarning(UserWarning):
    """A fault of a plan that was loaded can't fire, for example because an earlier one hides it."""


def plan_source(faults: Sequence[Fault], seed: int) -> tuple[str, str]:
    """Returns the file and the standard input for ``strongroom fault load``. Raises TypeError for wrong faults."""
    file = next((fault for fault in faults if isinstance(fault, Path)), None)
    if file is None:
        # Without a line for the default seed, the lines of a TOML string keep their numbers.
        first = [f"seed = {seed}"] if seed else []
        return "-", "\n".join([*first, *map(_plan_text, faults)])

    if len(faults) > 1 or seed:
        raise TypeError(f"{file} is a whole plan: write the other faults and the seed into that file")
    # A relative name could begin with a dash.
    return str(file.absolute()), ""


def problems(status: Mapping[str, Any]) -> list[str]:
    """Returns what keeps faults from firing, from the output of ``strongroom fault list`` or ``load``.

    The faults are quoted, because a test that builds its plan from dictionaries knows no lines.
    """
    texts = {fault["line"]: fault["text"] for fault in status["faults"]}

    def quoted(found: re.Match[str]) -> str:
        text = texts.get(int(found[1]))
        return found[0] if text is None else f"{found[0]} ({text})"

    return [re.sub(r"the fault in line (\d+)", quoted, problem) for problem in status["problems"]]


def without_numbers(message: str, plan: str) -> str:
    """Puts the lines of a plan into a message in place of their numbers, if the caller hasn't written the lines."""
    lines = plan.splitlines()

    def line(found: re.Match[str]) -> str:
        number = int(found[1])
        return f"`{lines[number - 1]}`" if number <= len(lines) else found[0]

    return re.sub(r"line (\d+), column \d+", line, message)


def _plan_text(fault: Fault) -> str:
    """Returns a fault in TOML. A text is in TOML already. Raises TypeError for anything else."""
    if isinstance(fault, str):
        return fault
    if isinstance(fault, Mapping):
        return "\n".join(["[[fault]]", *(f"{name} = {_value(name, value)}" for name, value in fault.items())])
    remedy = "write load_plan(*faults) for a list" if isinstance(fault, (list, tuple)) else "use a dictionary"
    raise TypeError(f"a fault is a dictionary, a TOML string or a Path, not {fault!r}: {remedy}")


def _value(name: str, value: Any) -> str:
    """Returns a value in TOML, which writes texts, numbers and truth values as JSON does."""
    if isinstance(value, Mapping):
        members = ", ".join(f"{member} = {_value(name, inner)}" for member, inner in value.items())
        return f"{{ {members} }}"
    if isinstance(value, (list, tuple)):
        return f"[{', '.join(_value(name, inner) for inner in value)}]"
    if isinstance(value, (str, int, float)):
        return json.dumps(value)
    raise TypeError(f"{name}={value!r} isn't valid: use a string, a number, or a list or dictionary of these")
