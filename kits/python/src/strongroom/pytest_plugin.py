"""The pytest plugin: the fixture and the marker ``strongroom``. It also loads the plugin for exploring tests."""

from __future__ import annotations

from collections.abc import Generator, Iterator

import pytest

from strongroom import pytest_exploration
from strongroom.cluster import Cluster, observers
from strongroom.command import StrongroomError
from strongroom.marker import SCOPES, Scope, Wanted, check_scope, read, refusal
from strongroom.report import Reporter
from strongroom.settings import FAIL_ON_UNFIRED

#: The option of pytest's configuration with the scope of unmarked tests.
_SCOPE = "strongroom_scope"

#: The option of pytest's configuration with the default of the marker's ``fail_on_unfired``.
_FAIL_ON_UNFIRED = "strongroom_fail_on_unfired"

#: The title of a report's section with the faults that never fired.
_MISSED = "Strongroom's faults that never fired"

#: The section of the manual that explains why a fault doesn't fire.
_UNFIRED_GUIDE = "docs/guides/troubleshooting.md#a-fault-doesnt-fire"

_REPORTER = pytest.StashKey[Reporter]()

#: Whether a test has passed so far.
_HAS_PASSED = pytest.StashKey[bool]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini(_SCOPE, f"scope of the strongroom fixture: {', '.join(SCOPES)}", default="function")
    parser.addini(_FAIL_ON_UNFIRED, "fail a test if a fault of its plan never fired", type="bool", default=False)


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        "strongroom(scope, seed, nodes, profile, users, name, token_label, client, options, fail_on_unfired): "
        "configure the strongroom fixture's cluster",
    )
    config.pluginmanager.register(pytest_exploration)
    reporter = config.stash[_REPORTER] = Reporter()
    observers.append(reporter)
    config.add_cleanup(lambda: observers.remove(reporter))
    try:
        check_scope(config.getini(_SCOPE))
    except TypeError as error:
        raise pytest.UsageError(f"in pytest's configuration, {_SCOPE} is wrong: {error}") from None


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Gives the fixture what the closest marker says, and its scope."""
    if "strongroom" not in metafunc.fixturenames:
        return
    if not hasattr(pytest, "HIDDEN_PARAM"):
        message = f"the strongroom fixture needs pytest 8.4 or later, and this is {pytest.__version__}: upgrade pytest"
        raise pytest.fail.Exception(message, pytrace=False)
    wanted = _default(metafunc.config, metafunc.config.getini(_SCOPE))
    marker = metafunc.definition.get_closest_marker("strongroom")
    if marker is not None:
        try:
            wanted = read(marker, wanted, metafunc.definition.path)
        except TypeError as error:
            raise refusal("strongroom", metafunc.definition, str(error)) from None
    if metafunc.definition.get_closest_marker(pytest_exploration.MARKER) is not None:
        # Each run needs a new cluster.
        wanted = wanted._replace(scope="function")
    metafunc.parametrize("strongroom", [wanted], indirect=True, scope=wanted.scope, ids=[pytest.HIDDEN_PARAM])


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Refuses a marker that `pytest_generate_tests` hasn't read, because pytest doesn't call that for a TestCase."""
    wanted = isinstance(item, pytest.Function) and "strongroom" in item.fixturenames
    if wanted and not hasattr(item, "callspec") and item.get_closest_marker("strongroom") is not None:
        why = "unittest test cases share one cluster with default settings; use a function"
        raise refusal("strongroom", item, why)


# With this scope, fixtures of any scope can use it. `pytest_generate_tests` sets the one that counts.
@pytest.fixture(scope="session")
def strongroom(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A temporary Strongroom cluster. PKCS#11 clients in this process find it by their environment variables."""
    wanted = getattr(request, "param", _default(request.config, "session"))
    cluster = Cluster(options=wanted.arguments)
    try:
        cluster.start()
    except StrongroomError as error:
        raise pytest.fail.Exception(str(error), pytrace=False) from None
    try:
        with cluster.active():
            yield cluster
    finally:
        cluster.stop()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Adds to the report of a failure what each cluster did: its failed calls, its plan, and its log."""
    report = yield
    reporter = item.config.stash[_REPORTER]
    reporter.is_in_test = call.when == "setup" and report.passed
    _fail_on_unfired(item, report, reporter)
    if report.failed:
        report.sections += [(title, "\n".join(lines)) for title, lines in reporter.sections()]
    if call.when == "teardown" and (unfired := reporter.end_test()):
        report.sections.append((_MISSED, "\n".join(unfired)))
    return report


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Lists the faults that never fired: their tests can pass without having tested anything."""
    lines = [
        f"{report.nodeid}: {line}"
        for reports in terminalreporter.stats.values()
        for report in reports
        for line in dict(getattr(report, "sections", ())).get(_MISSED, "").splitlines()
    ]
    if lines:
        terminalreporter.section(_MISSED, yellow=True)
        terminalreporter.line("\n".join([*lines, f"For the usual causes, see {_UNFIRED_GUIDE}"]))


def _default(config: pytest.Config, scope: Scope) -> Wanted:
    """Returns the cluster of a test without a marker."""
    return Wanted(scope, (FAIL_ON_UNFIRED,) if config.getini(_FAIL_ON_UNFIRED) else ())


def _fail_on_unfired(item: pytest.Item, report: pytest.TestReport, reporter: Reporter) -> None:
    """Fails a test whose fault never fired. One that has failed or was skipped keeps its outcome."""
    has_passed = report.passed and (report.when == "setup" or item.stash[_HAS_PASSED])
    unmet = reporter.take_unmet()
    if has_passed and unmet:
        report.outcome = "failed"
        heading = f"fail_on_unfired is set, and the test may have tested nothing ({_UNFIRED_GUIDE}):"
        report.longrepr = "\n".join([heading, *unmet])
    item.stash[_HAS_PASSED] = has_passed and not unmet
