"""What the report of a test says about its clusters."""

from __future__ import annotations

from dataclasses import dataclass, field

from strongroom.cluster import Cluster, FaultStatus
from strongroom.command import StrongroomError

#: The number of lines of the log that the report of a failed test has.
_LOG_LINES = 40

#: A title, and the lines below it.
Section = tuple[str, list[str]]


@dataclass
class _Entry:
    cluster: Cluster
    name: str
    #: The length of the log after the start, which is the same in all tests.
    log_start: int
    #: The sections that need the daemon, from just before it ended.
    last_state: list[Section] = field(default_factory=list)


class Reporter:
    """The clusters that run, and those that have ended during the current test."""

    def __init__(self) -> None:
        self._entries: list[_Entry] = []
        #: Whether a test's body runs. It can still fail after it has stopped a cluster.
        self.is_in_test = False

    def started(self, cluster: Cluster) -> None:
        """Adds a cluster. One that has started again replaces its earlier entry."""
        self._entries = [entry for entry in self._entries if entry.cluster is not cluster]
        self._entries.append(_Entry(cluster, cluster.name, len(cluster.log)))

    def stopping(self, cluster: Cluster, *, has_failed: bool) -> None:
        """Keeps a cluster's state if a report may need it, which costs two commands."""
        for entry in self._entries:
            if entry.cluster is cluster and (has_failed or self.is_in_test):
                entry.last_state = _state(cluster)

    def sections(self) -> list[Section]:
        """Returns the failed calls, the plan and the last lines of the log of each cluster."""
        sections = []
        for entry, label in self._labeled():
            state = _state(entry.cluster) if entry.cluster.running else entry.last_state
            log = entry.cluster.log[entry.log_start :].splitlines()[-_LOG_LINES:]
            for title, lines in (*state, ("Last lines of Strongroom's log", log)):
                if lines:
                    sections.append((title + label, lines))
        return sections

    def take_unmet(self) -> list[str]:
        """Returns why ``fail_on_unfired`` fails the test. A plan that the test's body has left is judged now."""
        unmet = []
        for entry, label in self._labeled():
            cluster = entry.cluster
            if cluster.running and cluster._fails_on_unfired and cluster._is_plan_of_test:
                cluster._note_missed()
            unmet += [reason + label for reason in cluster._take_unmet()]
        return unmet

    def end_test(self) -> list[str]:
        """Returns the faults that never fired, each only once, and forgets the clusters that have ended."""
        unfired = []
        for entry, label in self._labeled():
            unfired += [_describe(fault) + label for fault in entry.cluster._missed]
            entry.cluster._missed.clear()
        self._entries = [entry for entry in self._entries if entry.cluster.running]
        return unfired

    def _labeled(self) -> list[tuple[_Entry, str]]:
        return list(zip(self._entries, labels([entry.name for entry in self._entries])))


def labels(names: list[str]) -> list[str]:
    """Returns the suffixes that tell clusters apart. Equal names are numbered in the order of the list."""
    if len(names) == 1:
        return [""]
    return [
        f" (cluster {name} #{names[:index].count(name) + 1})" if names.count(name) > 1 else f" (cluster {name})"
        for index, name in enumerate(names)
    ]


def _state(cluster: Cluster) -> list[Section]:
    """Returns the sections that need a running cluster."""
    try:
        plan = [_describe(fault) for fault in cluster.plan]
        return [("Strongroom's last failed calls", cluster.failed_calls), ("Strongroom's fault plan", plan)]
    except StrongroomError as error:
        return [("Strongroom's fault plan", [str(error)])]


def _describe(fault: FaultStatus) -> str:
    return f"{fault.text}: fired {fault.happened} times in {fault.matched} calls"
