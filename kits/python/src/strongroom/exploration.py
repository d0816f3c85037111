"""The runs of an exploring test: the first is recorded, and each later one has a failure."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from strongroom.cluster import Cluster
from strongroom.command import StrongroomError, is_explored
from strongroom.process import Process


@dataclass(frozen=True)
class Failure:
    """The way in which the HSM fails in one run of an exploring test."""

    #: The call and the kind, such as ``C_Sign #2: logout``.
    name: str
    #: The kind, such as ``logout``.
    kind: str
    #: The function whose call fails, such as ``C_Sign``.
    function: str
    #: The fault plan in TOML, as `Cluster.load_plan` takes it.
    plan: str


class Trial:
    """One run of an exploring test. Without a failure, it records the test's calls."""

    def __init__(self, failure: Failure | None, arguments: list[str]) -> None:
        """Takes the arguments for ``strongroom trace plans``."""
        self.failure = failure
        #: The failures for the recorded calls.
        self.failures: list[Failure] = []
        #: Whether the fault of `failure` has happened.
        self.happened = False
        self._arguments = arguments
        self._recording: Process | None = None
        self._error: StrongroomError | None = None

    @contextmanager
    def applied_to(self, cluster: Cluster) -> Iterator[None]:
        """Records calls or makes one fail, until the block ends or the test changes the plan.

        Raises StrongroomError if that fails, or if the recording gives no plan. An exception of the block comes first.
        """
        if self.failure is None:
            place = ["--home", cluster.home, "--cluster", cluster._data["cluster"]]
            self._recording = Process(["trace", "plans"], [*place, *self._arguments])
        else:
            cluster.load_plan(self.failure.plan)
            cluster._has_own_plan = False
        before = cluster._before_plan_changes

        def end() -> None:
            cluster._before_plan_changes = before
            try:
                self._end(cluster)
            except StrongroomError as error:
                # The test may be running, and could catch it.
                self._error = error

        cluster._before_plan_changes = end
        cluster._is_in_trial = True
        try:
            yield
        finally:
            cluster._is_in_trial = False
            if cluster._before_plan_changes is end:
                end()
                if self.failure is not None and cluster.running:
                    cluster.clear_plan()
        if self._error is not None:
            raise self._error

    def _end(self, cluster: Cluster) -> None:
        if self._recording is None:
            self.happened = any(fault.happened for fault in cluster.plan)
            return
        try:
            recorded = self._recording.finish()
        except StrongroomError as error:
            raise StrongroomError(
                f"no failure was tried, because {error}. The trace contains only the calls that the test function "
                "makes on its cluster before `clear_plan`"
            ) from None
        plans = recorded["plans"]
        self.failures = [Failure(plan["name"], plan["failure"], plan["function"], plan["plan"]) for plan in plans]
        if not plans:
            raise StrongroomError(
                f"no failure was tried, because none applies to the test's {recorded['calls']} calls: "
                "change `failures` or `calls`"
            )


def announce(test: str) -> None:
    """Tells ``strongroom explore``, if it runs this process, which test makes the next calls."""
    recording = os.environ.get("STRONGROOM_TRACE")
    if recording and is_explored():
        # Other processes append to the file, too, so the line needs a single write.
        with open(recording, "ab", buffering=0) as file:
            file.write(json.dumps({"test": test}, separators=(",", ":")).encode() + b"\n")
