"""Writes fault plans."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any, Union

#: A fault: its members by name, or a text in TOML.
Fault = Union[str, Mapping[str, Any]]


def plan_text(fault: Fault) -> str:
    """Returns a fault in TOML. A text is in TOML already. Raises TypeError for anything else."""
    if isinstance(fault, str):
        return fault
    if isinstance(fault, Mapping):
        return "\n".join(["[[fault]]", *(f"{name} = {_value(name, value)}" for name, value in fault.items())])
    remedy = "write load_plan(*faults) for a list" if isinstance(fault, (list, tuple)) else "use a dictionary"
    raise TypeError(f"a fault is a dictionary or a TOML string, not {fault!r}: {remedy}")


def without_numbers(message: str, plan: str) -> str:
    """Puts the lines of a plan into a message in place of their numbers, if the caller hasn't written the lines."""
    lines = plan.splitlines()

    def line(found: re.Match[str]) -> str:
        number = int(found[1])
        return f"`{lines[number - 1]}`" if number <= len(lines) else found[0]

    return re.sub(r"line (\d+), column \d+", line, message)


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
