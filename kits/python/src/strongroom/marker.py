"""The arguments of the markers ``strongroom`` and ``strongroom_explore``."""

from __future__ import annotations

import difflib
import inspect
from pathlib import Path
from typing import Any, Literal, NamedTuple

import pytest

from strongroom.cluster import Cluster
from strongroom.settings import FAIL_ON_UNFIRED, arguments, plan_arguments

Scope = Literal["function", "class", "module", "package", "session"]

SCOPES: tuple[Scope, ...] = ("function", "class", "module", "package", "session")


class Wanted(NamedTuple):
    """The cluster that a test wants. Tests with equal ones share a cluster within their scope."""

    scope: Scope
    #: The arguments for ``strongroom run``.
    arguments: tuple[str, ...] = ()


def read(marker: pytest.Mark, default: Wanted, test_file: Path) -> Wanted:
    """Returns what a marker says. Raises TypeError if it's wrong."""
    settings = dict(inspect.signature(Cluster).parameters)
    _check_names(marker, ["scope", *settings], "nodes=3")
    scope = check_scope(marker.kwargs.get("scope", default.scope))
    given = {name: marker.kwargs.get(name, setting.default) for name, setting in settings.items()}
    given["fail_on_unfired"] = marker.kwargs.get("fail_on_unfired", FAIL_ON_UNFIRED in default.arguments)
    if isinstance(given["profile"], (str, Path)) and Path(given["profile"]).suffix:
        given["profile"] = _find_file(given["profile"], test_file)
    if isinstance(given["seed"], (str, Path)):
        given["seed"] = _find_file(given["seed"], test_file)
    return Wanted(scope, tuple(arguments(**given)))


def read_exploration(marker: pytest.Mark) -> list[str]:
    """Returns the arguments for ``strongroom trace plans``. Raises TypeError if the marker is wrong."""
    _check_names(marker, list(inspect.signature(plan_arguments).parameters), 'failures=["error"]')
    return plan_arguments(**marker.kwargs)


def refusal(name: str, test: pytest.Item, why: str) -> BaseException:
    """Returns the exception that fails a test because of its marker."""
    return pytest.fail.Exception(f"the {name} marker of {test.nodeid} is wrong: {why}", pytrace=False)


def check_scope(scope: Any) -> Scope:
    """Returns a valid scope. Raises TypeError for another value."""
    for known in SCOPES:
        if scope == known:
            return known
    raise TypeError(f"scope={scope!r} isn't valid: use {', '.join(SCOPES)}")


def _find_file(name: str | Path, test_file: Path) -> str | Path:
    """Looks for a file in the working directory, and then in the test's directory and those above it."""
    if Path(name).exists():
        return name
    return next((folder / name for folder in test_file.parents if (folder / name).is_file()), name)


def _check_names(marker: pytest.Mark, known: list[str], example: str) -> None:
    if marker.args:
        raise TypeError(f"{marker.args[0]!r} has no name: write, for example, {example}")
    for name in marker.kwargs:
        if name not in known:
            similar = difflib.get_close_matches(name, known, n=1)
            hint = f"did you mean {similar[0]}?" if similar else f"use {', '.join(known)}"
            raise TypeError(f"there is no setting {name}: {hint}")
