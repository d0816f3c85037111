"""A temporary cluster."""

from __future__ import annotations

import os
import sys
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import Any, Protocol

from strongroom import command, moto_hook
from strongroom.command import StrongroomError
from strongroom.fault_plan import Fault, FaultPlanWarning, plan_source, problems, without_numbers
from strongroom.loaded_module import initialised_again
from strongroom.module_copy import ModuleCopy
from strongroom.process import Run
from strongroom.settings import FAIL_ON_UNFIRED, Users, arguments

_KMS_CLUSTER = "aws-kms"

#: The clusters that the daemon creates when a key or a fault first needs them.
_SERVICE_CLUSTERS = (_KMS_CLUSTER, "aws-private-ca")


@dataclass(frozen=True)
class NodeStatus:
    """The state of a node."""

    #: The node's number.
    node: int
    #: ``running``, ``stopped`` or ``cut``.
    state: str
    #: The injected faults.
    faults: list[str]
    #: The last change that the node has applied.
    revision: int
    #: The number of open connections.
    connections: int
    #: The number of requests since the node started.
    requests: int
    #: The path of the node's socket.
    socket: str
    #: The node's TLS address, if it has one.
    address: str | None


@dataclass(frozen=True)
class FaultStatus:
    """The state of a fault of a plan."""

    #: The line of the plan where it begins.
    line: int
    #: Its members, as the plan has them.
    text: str
    #: How many calls matched its conditions.
    matched: int
    #: How often it fired.
    happened: int


class Observer(Protocol):
    """A test framework that reports on all clusters, including those that tests start themselves."""

    #: Whether a test's body runs.
    is_in_test: bool

    def started(self, cluster: Cluster) -> None: ...

    def stopping(self, cluster: Cluster, *, has_failed: bool) -> None: ...


#: The last one learns of new clusters. There are several if pytest runs inside pytest.
observers: list[Observer] = []

#: The clusters inside `Cluster.active`. The installed module uses the last one.
_active: list[Cluster] = []


class Cluster:
    """A cluster with its own daemon and data directory, from ``with Cluster() as cluster`` until the end of the block.

    It also ends if this process dies. All methods wait for a limited time, and raise StrongroomError if they fail.
    In the methods for nodes, ``cluster`` names another cluster of the same daemon, such as ``aws-kms``.
    """

    def __init__(
        self,
        *,
        nodes: int | None = None,
        profile: str | Path | None = None,
        users: Users = (),
        name: str | None = None,
        token_label: str | None = None,
        client: Mapping[str, Any] | None = None,
        options: Sequence[str] = (),
        officers: Users = (),
        quorum: int | None = None,
        fail_on_unfired: bool = False,
        seed: str | Path | None = None,
    ) -> None:
        """Checks the settings; `with` or `start` start the cluster.

        nodes: the number of nodes, 1 to 28; default: 2
        profile: standard (default), cloudhsm, strict, or the path of a twin's file
        users: names of crypto users, or a dictionary of names and passwords; default: app
        name: the cluster's name; default: default
        token_label: the token's label, such as "My Token"; default: the name, or hsm1 for default under cloudhsm
        client: settings of the module in ``client.toml``, such as {"retry": "off"}
        options: more options of ``strongroom up``, such as ["--quirk", "zero-iv=off"]
        officers: officers beside admin, in the form of users; all officers then get approval keys
        quorum: how many officers must approve
        fail_on_unfired: whether a fault that never fired fails the test; without pytest, `stop` raises StrongroomError
        seed: a seed file with the token's label, PIN, keys and certificates
        """
        given = arguments(
            nodes, profile, users, name, client, options, token_label, officers, quorum, fail_on_unfired, seed
        )
        # The kit applies this option itself, because it knows the test that a plan belongs to.
        self._arguments = [argument for argument in given if argument != FAIL_ON_UNFIRED]
        self._fails_on_unfired = FAIL_ON_UNFIRED in given
        self._run: Run | None = None
        self._last_log = ""
        #: Ends the recording or the fault of an exploring test, before the test changes the plan.
        self._before_plan_changes: Callable[[], None] = lambda: None
        #: Whether an exploring test is running.
        self._is_in_trial = False
        #: Whether the test has loaded the present plan itself. An exploration reports its own plans.
        self._has_own_plan = False
        #: The faults of the test's earlier plans that never fired.
        self._missed: list[FaultStatus] = []
        #: Whether the body of the present test has loaded the plan, and not a fixture that other tests may share.
        self._is_plan_of_test = False
        #: The values of `_has_own_plan` for the plans that blocks have suspended, with the outermost first.
        self._suspended: list[bool] = []
        #: Why ``fail_on_unfired`` fails the test.
        self._unmet: list[str] = []

    def __repr__(self) -> str:
        return f"<Cluster in {self.home}>" if self.running else "<Cluster that isn't running>"

    def __enter__(self) -> Cluster:
        return self.start()

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.stop()

    @property
    def running(self) -> bool:
        """Whether the cluster has started, and not ended."""
        return self._run is not None

    def start(self) -> Cluster:
        """Starts the cluster, and returns it."""
        if self._run is not None:
            raise StrongroomError("the cluster is already running: start another `Cluster`, or stop this one first")
        self._run = Run(self._arguments)
        self._module_copy = ModuleCopy(self._data["module"], self.home)
        if observers:
            observers[-1].started(self)
        if any(argument.partition("=")[0] == "--faults" for argument in self._arguments):
            self._begin_first_plan()
        return self

    def stop(self) -> None:
        """Removes the cluster with all its keys. Does nothing if it doesn't run."""
        if self._run is not None:
            for observer in observers:
                observer.stopping(self, has_failed=sys.exc_info()[1] is not None)
            self._note_all_missed()
            self._module_copy.release()
            self._last_log = self.log
            run, self._run = self._run, None
            run.stop()

            # A test framework fails the right test. Another exception is the better explanation.
            if not observers and (unmet := self._take_unmet()) and sys.exc_info()[1] is None:
                raise StrongroomError("\n".join(unmet))

    @contextmanager
    def active(self) -> Iterator[Cluster]:
        """Sets the variables of ``environment`` in this process, and restores them at the end of the block.

        If the process has loaded the module before, its clients find this cluster, too. Their sessions end.
        """
        module = self._data["module"]
        variables = {**dict.fromkeys(command.FOREIGN), **self.environment}
        before = {name: os.environ.get(name) for name in variables}
        with initialised_again(module):
            _set_variables(variables)
        if "AWS_ENDPOINT_URL_KMS" in self.environment:
            moto_hook.install()
        _active.append(self)
        try:
            yield self
        finally:
            # The same cluster can be in the list twice, and blocks of fixtures can end in any order.
            del _active[-1 - _active[::-1].index(self)]
            with initialised_again(module):
                _set_variables(before)

    @property
    def module(self) -> str:
        """The path of the PKCS#11 module.

        It's the installed module while this cluster is `active`, and otherwise a copy for this cluster alone.
        """
        installed = str(self._data["module"])
        if _active and _active[-1] is self:
            return installed
        copy = self._module_copy.path()
        if copy is None and _active:
            raise StrongroomError(
                f"a second cluster needs a copy of the module, and {Path(self.home).parent} is mounted with "
                "noexec: set TMPDIR to a directory that isn't"
            )
        return copy or installed

    @property
    def name(self) -> str:
        """The cluster's name."""
        return str(self._data["cluster"])

    @property
    def config(self) -> str:
        """The path of the client's configuration, which the module finds by STRONGROOM_CONFIG."""
        return str(self._data["config"])

    @property
    def home(self) -> str:
        """The daemon's data directory."""
        return str(self._data["home"])

    @property
    def public_files(self) -> Path:
        """The directory with ``LABEL.pem`` for each public key of the seed file, and ``LABEL.crt`` for each chain."""
        return Path(self.home, "public", self.name)

    @property
    def slot(self) -> int:
        """The number of the cluster's slot."""
        return int(self._data["slot"])

    @property
    def token_label(self) -> str:
        """The token's label."""
        return str(self._data["token_label"])

    @property
    def users(self) -> dict[str, str]:
        """The PIN of each crypto user, by name. A PIN is ``name:password``."""
        return {user["username"]: user["pin"] for user in self._data["crypto_users"]}

    @property
    def pin(self) -> str:
        """The PIN of the first crypto user."""
        return self._variable("STRONGROOM_PIN", "crypto user")

    @property
    def officer_pin(self) -> str:
        """The PIN of the officer ``admin``."""
        return self._variable("STRONGROOM_OFFICER_PIN", "officer")

    @property
    def environment(self) -> dict[str, str]:
        """The environment variables through which PKCS#11 clients and ``strongroom`` find the cluster."""
        return dict(self._data["environment"])

    @property
    def log(self) -> str:
        """The daemon's log. After `stop`, what it was then."""
        if self._run is None:
            return self._last_log
        try:
            return Path(self.home, "daemon.log").read_text(encoding="utf-8", errors="replace")
        except OSError:
            return ""

    @property
    def failed_calls(self) -> list[str]:
        """The last ten calls that failed, each with the cluster's reason. The oldest comes first."""
        return list(self._on_nodes("trace", "errors")["lines"])

    @property
    def nodes(self) -> list[NodeStatus]:
        """The state of all nodes, ordered by number."""
        return self.nodes_of(None)

    def nodes_of(self, cluster: str | None) -> list[NodeStatus]:
        """Returns the state of the nodes of another cluster of the same daemon, such as ``aws-kms``."""
        return [_status(node) for node in self._on_nodes("node", "list", cluster=cluster)["nodes"]]

    def stop_node(self, node: int, *, cluster: str | None = None) -> None:
        """Stops a node at once, as in a crash: connections break during calls, and session objects are lost."""
        self._fault(cluster, "stop", node)

    def start_node(self, node: int, *, cluster: str | None = None) -> None:
        """Starts a stopped node."""
        self._fault(cluster, "start", node)

    def cut(self, node: int, *, cluster: str | None = None) -> None:
        """Disconnects a node from its cluster. Clients still reach it."""
        self._fault(cluster, "cut", node)

    def heal(self, node: int, *, cluster: str | None = None) -> None:
        """Reconnects a node to its cluster."""
        self._fault(cluster, "heal", node)

    def delay(self, node: int, seconds: float, *, cluster: str | None = None) -> None:
        """Delays each response of a node. Zero ends the fault."""
        self._fault(cluster, "delay", node, round(seconds * 1000))

    def drop_calls(self, node: int, percent: int, *, cluster: str | None = None) -> None:
        """Breaks the connection in this percentage of a node's calls. Zero ends the fault."""
        self._fault(cluster, "drop", node, percent)

    def throttle(self, node: int, percent: int, *, cluster: str | None = None) -> None:
        """Makes a node answer this percentage of its calls with "busy". Zero ends the fault."""
        self._fault(cluster, "throttle", node, percent)

    def hang(self, node: int, *, cluster: str | None = None) -> None:
        """Makes a node accept requests without answering them."""
        self._fault(cluster, "hang", node)

    def clear_faults(self, node: int | None = None, *, cluster: str | None = None) -> None:
        """Ends all faults of a node, or of all nodes. A fault plan stays."""
        for number in [status.node for status in self.nodes_of(cluster)] if node is None else [node]:
            self._fault(cluster, "clear", number)

    @contextmanager
    def faults(self, *faults: Fault, seed: int = 0) -> Iterator[None]:
        """Loads a fault plan for the block, as `load_plan` does. Afterward, the former plan goes on with its counts."""
        had_own_plan = self._has_own_plan
        # The plan of an exploration ends when the test loads one.
        nested = ["--nested"] if had_own_plan or not (self._is_in_trial or command.is_explored()) else []
        was_plan_of_test = self._is_plan_of_test
        loaded = self._load_plan(faults, seed, *nested)
        if nested:
            self._suspended.append(had_own_plan)

        try:
            # A filter can turn a warning into an exception, and the plan must end then, too.
            _warn(loaded, stacklevel=3)
            yield
        finally:
            if self.running:
                self._clear_plan(*nested)
                self._has_own_plan = self._suspended.pop() if nested and self._suspended else False
                self._is_plan_of_test = was_plan_of_test

    def load_plan(self, *faults: Fault, seed: int = 0) -> None:
        """Loads a fault plan, replacing the current one: which calls fail, when, and how.

        Each fault is a dictionary such as ``{"function": "C_Sign", "nth": 3, "return": "CKR_DEVICE_ERROR"}``,
        or a TOML string with one or more ``[[fault]]``. docs/guides/faults.md lists the members.
        A `Path` names the file of a whole plan. The plan stays until `clear_plan`, or until the cluster ends.

        A fault that an earlier one hides causes a `FaultPlanWarning`.
        """
        _warn(self._load_plan(faults, seed), stacklevel=2)

    @property
    def plan(self) -> list[FaultStatus]:
        """The faults of the current plan, and how often each fired."""
        return [FaultStatus(**fault) for fault in self._fault_plan("list")["faults"]]

    def clear_plan(self) -> None:
        """Removes the fault plan, and ends all that it caused. In an exploring test, no later call fails."""
        self._clear_plan()

    def add_node(self, *, cluster: str | None = None) -> int:
        """Adds a node and returns its number."""
        return int(self._on_nodes("node", "add", cluster=cluster)["node"])

    def remove_node(self, node: int, *, cluster: str | None = None) -> None:
        """Removes a node after its calls have ended."""
        self._on_nodes("node", "remove", str(node), cluster=cluster)

    def restart(self, *, cluster: str | None = None) -> None:
        """Stops all nodes and starts them again: all connections break, and session objects are lost."""
        nodes = [status.node for status in self.nodes_of(cluster)]
        for node in nodes:
            self.stop_node(node, cluster=cluster)
        for node in nodes:
            self.start_node(node, cluster=cluster)

    @contextmanager
    def kms_down(self) -> Iterator[None]:
        """Stops all nodes of KMS for the block: calls that need key material get DependencyTimeoutException.

        Nodes that were stopped before stay stopped. The cluster needs ``options=["--aws"]``.
        """

        def start_again(node: int) -> None:
            if self.running:
                self.start_node(node, cluster=_KMS_CLUSTER)

        with ExitStack() as stopped:
            for status in self.nodes_of(_KMS_CLUSTER):
                if status.state != "stopped":
                    self.stop_node(status.node, cluster=_KMS_CLUSTER)
                    stopped.callback(start_again, status.node)
            yield

    def strongroom(self, *arguments: str, timeout: float = command.TIMEOUT, text: str = "") -> Any:
        """Runs the command for this cluster's daemon, and returns the member ``data`` of what it prints.

        ``text`` is its standard input.
        """
        return command.run([*arguments, "--home", self.home], timeout=timeout, text=text)

    @property
    def _data(self) -> dict[str, Any]:
        if self._run is None:
            raise StrongroomError("the cluster isn't running: use it inside `with Cluster() as cluster`")
        data: dict[str, Any] = self._run.started
        return data

    def _load_plan(self, faults: Sequence[Fault], seed: int, *options: str) -> Any:
        file, text = plan_source(faults, seed)
        self._before_plan_changes()
        # A plan that is only suspended can still fire.
        if "--nested" not in options:
            self._note_missed()

        try:
            loaded = self._fault_plan("load", file, *options, text=text)
        except StrongroomError as error:
            if any(isinstance(fault, (str, Path)) for fault in faults):
                raise
            raise StrongroomError(without_numbers(str(error), text)) from None
        self._has_own_plan = True
        self._is_plan_of_test = bool(observers) and observers[-1].is_in_test
        return loaded

    def _begin_first_plan(self) -> None:
        """Treats the plan of the option ``--faults`` like one of `load_plan`."""
        self._has_own_plan = True
        self._is_plan_of_test = False
        try:
            _warn(self._fault_plan("list"), stacklevel=3)
        except BaseException:
            self.stop()
            raise

    def _clear_plan(self, *options: str) -> None:
        self._before_plan_changes()
        if "--nested" in options:
            self._note_missed()
        else:
            self._note_all_missed()
        self._fault_plan("clear", *options)

    def _note_all_missed(self) -> None:
        """Notes the faults that never fired, also in suspended plans, whose counts are readable once they resume."""
        self._note_missed()
        while self._suspended:
            self._has_own_plan = self._suspended.pop()
            # If the test has killed the daemon, `_note_missed` fails too, and reports that.
            with suppress(StrongroomError):
                self._fault_plan("clear", "--nested")
            self._note_missed()

    def _note_missed(self) -> None:
        if not self._has_own_plan:
            return
        self._has_own_plan = False

        try:
            status = self._fault_plan("list")
        except StrongroomError as error:
            # The test may have killed the daemon.
            self._unmet.append(f"it's unknown whether all faults fired: {error}")
            return

        missed = [FaultStatus(**fault) for fault in status["faults"] if not fault["happened"]]
        self._missed += missed
        if status["source"] is None:
            self._unmet.append("it's unknown whether all faults fired, because the plan ended without `clear_plan`")
        elif missed:
            self._unmet += [f"this fault never fired: {fault.text}" for fault in missed] + problems(status)

    def _take_unmet(self) -> list[str]:
        """Returns why ``fail_on_unfired`` fails the test, each reason only once."""
        unmet = self._unmet
        self._unmet = []
        return unmet if self._fails_on_unfired else []

    def _variable(self, name: str, whose: str) -> str:
        try:
            return self.environment[name]
        except KeyError:
            raise StrongroomError(f"the cluster was started without a {whose}, so there is no PIN") from None

    def _fault(self, cluster: str | None, kind: str, node: int, value: int | None = None) -> None:
        more = [] if value is None else [str(value)]
        self._on_nodes("fault", "node", kind, str(node), *more, cluster=cluster)

    def _fault_plan(self, *arguments: str, text: str = "") -> Any:
        return self.strongroom("fault", *arguments, "--cluster", self._data["cluster"], text=text)

    def _on_nodes(self, *arguments: str, cluster: str | None = None) -> Any:
        if cluster is not None and cluster in _SERVICE_CLUSTERS:
            self._create_service_cluster(cluster)
        return self.strongroom(*arguments, "--cluster", self.name if cluster is None else cluster)

    def _create_service_cluster(self, name: str) -> None:
        if not self._data.get("aws_endpoint"):
            raise StrongroomError(
                f"there is no cluster {name}, because the AWS APIs are off: "
                'add options=["--aws"] to the strongroom marker, or to Cluster()'
            )
        if all(cluster["name"] != name for cluster in self.strongroom("status")["clusters"]):
            # Any fault of a node creates the cluster, and this one changes nothing else.
            self.strongroom("fault", "node", "clear", "0", "--cluster", name)


def _warn(status: Any, stacklevel: int) -> None:
    """Warns of the problems of a plan. ``stacklevel`` counts from the caller."""
    for problem in problems(status):
        warnings.warn(problem, FaultPlanWarning, stacklevel=stacklevel + 1)


def _set_variables(variables: dict[str, str | None]) -> None:
    """Sets environment variables, and deletes those whose value is None."""
    for name, value in variables.items():
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value


def _status(node: dict[str, Any]) -> NodeStatus:
    """Returns a node's state from the output of a command, which may have further members."""
    return NodeStatus(**{name: node[name] for name in NodeStatus.__dataclass_fields__})
