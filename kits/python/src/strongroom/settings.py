"""The settings of a new cluster, and of an exploration."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Union

#: Names of users, or their passwords by name.
Users = Union[Sequence[str], Mapping[str, str]]

#: The option of ``strongroom run`` for the setting ``fail_on_unfired``.
FAIL_ON_UNFIRED = "--fail-on-unfired"


def arguments(
    nodes: int | None,
    profile: str | Path | None,
    users: Users,
    name: str | None,
    client: Mapping[str, Any] | None,
    options: Sequence[str],
    token_label: str | None = None,
    officers: Users = (),
    quorum: int | None = None,
    fail_on_unfired: bool = False,
    seed: str | Path | None = None,
) -> list[str]:
    """Returns the arguments for ``strongroom run``, which checks the values.

    Raises TypeError for a value of a wrong type, because the message can then name the setting.
    """
    _check("nodes", nodes, int, "a number")
    _check("profile", str(profile) if isinstance(profile, Path) else profile, str, "a string")
    _check("seed", str(seed) if isinstance(seed, Path) else seed, str, "the path of a seed file")
    _check("quorum", quorum, int, "a number")
    _check("name", name, str, "a string")
    _check("token_label", token_label, str, "a string")
    _check_flag("fail_on_unfired", fail_on_unfired)
    rendered = [] if token_label is None else [f"--token-label={token_label}"]
    for option, value in (("--nodes", nodes), ("--profile", profile), ("--cluster", name), ("--quorum", quorum)):
        if value is not None:
            rendered += [option, str(value)]
    if seed is not None:
        rendered.append(f"--seed={seed}")
    rendered += _users("users", users, "--crypto-user") + _users("officers", officers, "--officer")
    if not isinstance(client or {}, Mapping):
        raise TypeError(f'client={client!r} isn\'t valid: use a dictionary, such as {{"retry": "off"}}')
    for setting, value in (client or {}).items():
        rendered += ["--client", f"{setting}={value if isinstance(value, str) else json.dumps(value)}"]
    if fail_on_unfired:
        rendered.append(FAIL_ON_UNFIRED)
    return rendered + _strings("options", options)


def plan_arguments(failures: Sequence[str] = (), calls: Sequence[str] = (), thorough: bool = False) -> list[str]:
    """Returns the arguments for ``strongroom trace plans``, which checks the values. Raises TypeError as above."""
    _check_flag("thorough", thorough)
    lists = {"failures": _strings("failures", failures), "calls": _strings("calls", calls)}
    rendered = [f"--{option}={','.join(values)}" for option, values in lists.items() if values]
    return [*rendered, "--thorough"] if thorough else rendered


def _users(setting: str, users: Users, option: str) -> list[str]:
    if isinstance(users, Mapping):
        users = [f"{user}:{password}" for user, password in users.items()]
    elif any(":" in user for user in _strings(setting, users)):
        raise TypeError(f"{setting} has names with a colon: use a dictionary of names and passwords")
    return [word for user in users for word in (option, user)]


def _check(setting: str, value: Any, wanted: type, called: str) -> None:
    # True is an int for Python.
    if value is not None and (not isinstance(value, wanted) or isinstance(value, bool)):
        raise TypeError(f"{setting}={value!r} isn't valid: use {called}")


def _check_flag(setting: str, value: Any) -> None:
    if not isinstance(value, bool):
        raise TypeError(f"{setting}={value!r} isn't valid: use True or False")


def _strings(setting: str, value: Any) -> list[str]:
    if isinstance(value, (list, tuple)) and all(isinstance(item, str) for item in value):
        return list(value)
    raise TypeError(f"{setting}={value!r} isn't valid: use a list of strings")
