"""The pytest plugin for exploring tests: the marker ``strongroom_explore`` and the fixture ``failure``.

The number of runs is known only after the first, so pytest can't collect them. All have the test's node id, which
pytest-xdist and ``--last-failed`` need, and their reports carry the failure's name.
"""

from __future__ import annotations

import gc
import os
import sys
from collections.abc import Generator
from typing import Any

import pytest

# pytest has no public function that runs a test again. Plugins that repeat tests use this one, too.
from _pytest.runner import call_and_report

from strongroom.cluster import Cluster
from strongroom.command import StrongroomError, is_explored
from strongroom.exploration import Failure, Trial, announce
from strongroom.marker import read_exploration, refusal

MARKER = "strongroom_explore"

#: The property of a report, and of a test case in JUnit XML, that has the failure's name.
_PROPERTY = "strongroom_failure"

#: The outcome of a run whose fault didn't fire.
_NOT_REACHED = "not reached"

#: The present run of an exploring test.
_TRIAL = pytest.StashKey[Trial]()


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", f"{MARKER}(failures, calls, thorough): run the test again for each way in which its calls can fail"
    )


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Refuses a wrong marker before any test runs."""
    marker = metafunc.definition.get_closest_marker(MARKER)
    if marker is None:
        return
    if "strongroom" not in metafunc.fixturenames:
        raise refusal(MARKER, metafunc.definition, "the test has no cluster: add the strongroom fixture")
    try:
        read_exploration(marker)
    except TypeError as error:
        raise refusal(MARKER, metafunc.definition, str(error)) from None


@pytest.fixture
def failure(request: pytest.FixtureRequest, strongroom: Cluster) -> Failure | None:
    """How the HSM fails in this run of a test with the marker strongroom_explore. It's None in the first run."""
    if request.node.get_closest_marker(MARKER) is None:
        pytest.fail(f"the failure fixture needs a marker: add @pytest.mark.{MARKER} to the test", pytrace=False)
    trial = request.node.stash.get(_TRIAL, None)
    return None if trial is None else trial.failure


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Names each test for ``strongroom explore``, and refuses the marker on a TestCase."""
    if is_explored():
        # A node id is relative to pytest's root directory, and an argument to the working directory.
        _, separator, name = item.nodeid.partition("::")
        announce(os.path.relpath(item.path, item.config.invocation_params.dir) + separator + name)
    if item.get_closest_marker(MARKER) and isinstance(item, pytest.Function) and not hasattr(item, "callspec"):
        raise refusal(MARKER, item, "unittest test cases share one cluster; use a function")


def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> bool | None:
    """Runs an exploring test with all its fixtures: once without a failure, then once with each."""
    marker = item.get_closest_marker(MARKER)
    if marker is None or not isinstance(item, pytest.Function) or not hasattr(item, "callspec"):
        return None
    # Under `strongroom explore`, the command chooses the failures.
    if is_explored() or item.config.getoption("setuponly", False):
        return None
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    arguments = read_exploration(marker)
    properties = list(item.user_properties)
    most_failures = item.config.getoption("maxfail")
    waiting: list[Failure | None] = [None]
    failed: list[list[pytest.TestReport]] = []
    try:
        while waiting:
            trial = item.stash[_TRIAL] = Trial(waiting.pop(0), arguments)
            _reset(item, properties)
            reports = [call_and_report(item, "setup", log=False)]
            if reports[0].passed:
                reports.append(call_and_report(item, "call", log=False))
            if reports[-1].passed:
                waiting += trial.failures
            stops = 0 < (most_failures or 0) <= item.session.testsfailed + len(failed) + reports[-1].failed
            if stops or item.session.shouldfail or item.session.shouldstop:
                waiting, nextitem = [], None
            # With its parent as the next test, a test keeps the fixtures of wider scopes.
            reports.append(call_and_report(item, "teardown", log=False, nextitem=item.parent if waiting else nextitem))
            _forget(item)
            if any(report.failed for report in reports):
                failed.append(reports)
            else:
                _log(item, reports)
    finally:
        # These come last, because a test's last report decides whether `--last-failed` repeats it.
        for reports in failed:
            _log(item, reports)
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True


@pytest.hookimpl(wrapper=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> Generator[None, object, object]:
    """Limits the recording and the fault to the test function, so that fixtures work without faults."""
    trial = pyfuncitem.stash.get(_TRIAL, None)
    if trial is None:
        return (yield)
    cluster = pyfuncitem.funcargs["strongroom"]
    assert isinstance(cluster, Cluster)
    is_in_test = False
    try:
        with trial.applied_to(cluster):
            is_in_test = True
            result = yield
            is_in_test = False
    except StrongroomError as error:
        if is_in_test:
            raise
        raise pytest.fail.Exception(str(error), pytrace=False) from None
    return result


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Adds the failure's name to a run's report, and its plan if the run failed."""
    report = yield
    trial = item.stash.get(_TRIAL, None)
    if trial is None:
        return report
    if trial.failure is None:
        if report.failed and report.when != "teardown":
            _explain(report, "Strongroom", "This run had no HSM failure. No failure is tried until the test passes.")
        return report
    name = trial.failure.name
    path, line, title = report.location
    report.location = path, line, f"{title} [{name}]"
    report.user_properties.append((_PROPERTY, name))
    is_missed = report.when == "call" and not trial.happened
    if report.failed:
        remark = ", whose fault didn't fire" if is_missed else ""
        _explain(report, f"Strongroom's plan for {name}{remark}", trial.failure.plan.strip())
    elif report.passed and is_missed:
        report.outcome = "skipped"
        report.longrepr = str(item.path), (line or 0) + 1, f"{_NOT_REACHED}: the fault {name} didn't fire"
    return report


@pytest.hookimpl(wrapper=True)
def pytest_report_teststatus(report: pytest.CollectReport | pytest.TestReport) -> Generator[None, Any, Any]:
    """Adds the failure's name to words such as PASSED, and counts the runs whose fault didn't fire."""
    status = yield
    name = dict(getattr(report, "user_properties", ())).get(_PROPERTY)
    if name is None or status is None:
        return status
    if report.skipped:
        # The summary would show the word of one skipped test for all of them.
        is_missed = isinstance(report.longrepr, tuple) and report.longrepr[2].startswith(_NOT_REACHED)
        return (_NOT_REACHED, "n", f"NOT REACHED [{name}]") if is_missed else status
    category, letter, word = status
    return (category, letter, f"{word} [{name}]") if word and isinstance(word, str) else status


def _reset(item: pytest.Function, properties: list[tuple[str, object]]) -> None:
    """Removes what the previous run left in a test: its fixtures, output and properties, and its class's instance."""
    item._initrequest()
    item._report_sections.clear()
    item.user_properties[:] = properties
    if item.cls is not None:
        vars(item).pop("_instance", None)
        item.obj = None


def _forget(item: pytest.Function) -> None:
    """Destroys a run's objects now. In a later run, their destructors could call the module, or finalize it."""
    item.funcargs.clear()
    # pytest keeps the exception of a failed test there, with its local variables.
    for name in ("last_type", "last_value", "last_traceback", "last_exc"):
        vars(sys).pop(name, None)
    gc.collect()


def _explain(report: pytest.TestReport, title: str, text: str) -> None:
    """Adds a text to a failure's message, which JUnit XML has, too."""
    add_to_message = getattr(report.longrepr, "addsection", None)
    if add_to_message is not None:
        add_to_message(title, text)
    else:
        report.sections.append((title, text))


def _log(item: pytest.Item, reports: list[pytest.TestReport]) -> None:
    for report in reports:
        item.ihook.pytest_runtest_logreport(report=report)
