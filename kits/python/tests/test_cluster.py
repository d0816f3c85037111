"""Clusters without the plugin."""

from __future__ import annotations

import multiprocessing
import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from strongroom import Cluster, StrongroomError


def test_nodes_fail_and_recover() -> None:
    with Cluster(nodes=3) as cluster:
        cluster.stop_node(1)
        cluster.cut(2)
        assert [node.state for node in cluster.nodes] == ["running", "stopped", "cut"]
        cluster.start_node(1)
        cluster.heal(2)
        assert {node.state for node in cluster.nodes} == {"running"}

        cluster.delay(0, 0.02)
        cluster.drop_calls(0, 5)
        cluster.throttle(1, 50)
        cluster.hang(2)
        assert [len(node.faults) for node in cluster.nodes] == [2, 1, 1]
        assert "20 ms" in cluster.nodes[0].faults[0]
        cluster.clear_faults(0)
        assert [len(node.faults) for node in cluster.nodes] == [0, 1, 1]
        cluster.clear_faults()
        assert not any(node.faults for node in cluster.nodes)

        added = cluster.add_node()
        cluster.remove_node(0)
        assert [node.node for node in cluster.nodes] == [1, 2, added]
        with pytest.raises(StrongroomError, match="fault node stop 0` failed: .* has no node 0"):
            cluster.stop_node(0)


def test_inner_faults_block_resumes_the_outer_plan_with_its_counts() -> None:
    program = """
import os, pkcs11
pkcs11.lib(os.environ["PKCS11_MODULE"]).get_token(token_label=os.environ["PKCS11_TOKEN_LABEL"]).open()
"""
    with Cluster() as cluster:

        def opens() -> bool:
            environment = {**os.environ, **cluster.environment}
            command = [sys.executable, "-c", program]
            return subprocess.run(command, env=environment, capture_output=True, timeout=60).returncode == 0

        with cluster.faults({"function": "C_OpenSession", "nth": [1, 3], "return": "CKR_DEVICE_ERROR"}, {"stop": 1}):
            assert not opens()
            with pytest.raises(StrongroomError, match="C_Sing"), cluster.faults({"function": "C_Sing", "delay": "1s"}):
                pass
            with cluster.faults({"function": "C_Sign", "delay": "1ms"}):
                assert opens()
                assert cluster.nodes[1].state == "stopped"
            assert [opens(), opens()] == [True, False]
            assert cluster.plan[0].happened == 2
        assert cluster.plan == []
        assert cluster.nodes[1].state == "running"

        with cluster.faults({"stop": 1}), cluster.faults({"stop": 0}):
            cluster.clear_plan()
            assert [node.state for node in cluster.nodes] == ["running", "running"]


def test_officers_approve_with_their_saved_keys(tmp_path: Path) -> None:
    create = ["user", "create", "--username", "bob", "--role", "crypto-user", "--password", "bobs-secret"]
    request = str(tmp_path / "request.json")
    with Cluster(officers=["olga", "peter"], quorum=2) as cluster:
        with pytest.raises(StrongroomError, match="quorum approve"):
            cluster.strongroom(*create)

        cluster.strongroom("quorum", "request", request)
        for officer in ("olga", "peter"):
            cluster.strongroom("quorum", "approve", request, "--approver", officer)
        assert cluster.strongroom(*create, "--approval", request)["username"] == "bob"


def test_a_plan_makes_calls_fail() -> None:
    program = """
import os, pkcs11
token = pkcs11.lib(os.environ["PKCS11_MODULE"]).get_token(token_label=os.environ["PKCS11_TOKEN_LABEL"])
for _ in range(3):
    try:
        token.open()
        print("ok")
    except pkcs11.exceptions.PKCS11Error as error:
        print(type(error).__name__)
"""
    with Cluster() as cluster:
        fault = {"function": ["C_OpenSession"], "nth": 2, "delay": {"median": "1ms", "p99": "2ms"}}
        cluster.load_plan({**fault, "return": "CKR_DEVICE_ERROR"}, '[[fault]]\nclock = "+1h"', seed=3)
        environment = {**os.environ, **cluster.environment}
        finished = subprocess.run(
            [sys.executable, "-c", program], env=environment, check=True, capture_output=True, text=True
        )
        assert finished.stdout.split() == ["ok", "DeviceError", "ok"]
        assert [(fault.matched, fault.happened) for fault in cluster.plan] == [(3, 1), (0, 1)]
        cluster.clear_plan()
        assert cluster.plan == []
        with cluster.faults({"function": "C_Sign", "delay": ("1ms", "2ms")}):
            assert len(cluster.plan) == 1
        assert cluster.plan == []
        with pytest.raises(StrongroomError, match='the fault plan: `function = "C_Sing"`: .*did you mean `C_Sign`'):
            cluster.load_plan({"function": "C_Sing", "hang": "1s"})
        with pytest.raises(StrongroomError, match="line 2, column 8"):
            cluster.load_plan("[[fault]]\nhang = 1")
        with pytest.raises(TypeError, match=r"write load_plan\(\*faults\) for a list"):
            cluster.load_plan([{"function": "C_Sign", "hang": "1s"}])  # type: ignore[arg-type]
        with pytest.raises(TypeError, match="delay=None isn't valid: use a string"):
            cluster.load_plan({"delay": None})


def test_the_module_gets_its_settings() -> None:
    with Cluster(client={"retry": "off", "spin_us": 0, "shared_memory": False}) as cluster:
        written = Path(cluster.config).read_text()
        assert all(line in written for line in ('retry = "off"', "spin_us = 0", "shared_memory = false"))
    with pytest.raises(StrongroomError, match="unknown field `colour`"):
        Cluster(client={"colour": "red"}).start()


def test_keys_and_environment_outlive_a_restart() -> None:
    program = """
import os, pkcs11, sys
token = pkcs11.lib(os.environ["PKCS11_MODULE"]).get_token(token_label=os.environ["PKCS11_TOKEN_LABEL"])
with token.open(rw=True, user_pin=os.environ["PKCS11_PIN"]) as session:
    if sys.argv[1] == "make":
        session.generate_key(pkcs11.KeyType.AES, 256, label="kept", store=True)
    session.get_key(label="kept")
"""
    with Cluster() as cluster:
        environment = {**os.environ, **cluster.environment}
        subprocess.run([sys.executable, "-c", program, "make"], env=environment, check=True)
        cluster.restart()
        subprocess.run([sys.executable, "-c", program, "find"], env=environment, check=True)


def test_a_cluster_ends_with_its_block() -> None:
    with Cluster(users=["web", "api"]) as cluster:
        home = Path(cluster.home)
        assert home.is_dir()
        assert cluster.pin == cluster.users["web"] != cluster.users["api"]
        assert cluster.officer_pin.startswith("admin:")
        assert cluster.strongroom("user", "list")["users"]
    assert not home.exists()
    assert "created cluster default" in cluster.log
    with pytest.raises(StrongroomError, match="the cluster isn't running: use it inside"):
        print(cluster.pin)


# The process has threads of pytest-xdist. Python 3.12 and later warn that their locks may stay locked in the child.
@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_cluster_ends_although_a_forked_child_goes_on() -> None:
    with Cluster() as cluster:
        home = Path(cluster.home)
        child = multiprocessing.get_context("fork").Process(target=time.sleep, args=(60,))
        child.start()
    try:
        assert child.is_alive()
        assert not home.exists()
    finally:
        child.kill()
        child.join()


def test_a_missing_command_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("STRONGROOM_BIN_DIR", str(tmp_path))
    with pytest.raises(StrongroomError, match=f"STRONGROOM_BIN_DIR is {tmp_path}, and there is no strongroom"):
        Cluster().start()
