"""Faults that can't fire, and those that haven't."""

from __future__ import annotations

import os
import signal
import warnings
from pathlib import Path

import pytest
from strongroom import Cluster, FaultPlanWarning, StrongroomError

DELAY = {"function": "C_Sign", "delay": "1ms"}
ERROR = {"function": "C_Sign", "nth": 2, "return": "CKR_DEVICE_ERROR"}


def test_hidden_fault_causes_a_warning_at_the_line_of_the_test(strongroom: Cluster) -> None:
    expected = "nth = 2.*never fires.*delay.*swap"
    with pytest.warns(FaultPlanWarning, match=expected) as of_plan:
        strongroom.load_plan(DELAY, ERROR)
    with pytest.warns(FaultPlanWarning, match=expected) as of_block, strongroom.faults(DELAY, ERROR):
        pass
    assert [warning.filename for warning in (*of_plan, *of_block)] == [__file__] * 2

    strongroom.clear_plan()
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        with pytest.raises(FaultPlanWarning), strongroom.faults(DELAY, ERROR):
            pass
    assert strongroom.plan == []


def test_path_is_loaded_as_a_whole_plan(strongroom: Cluster, tmp_path: Path) -> None:
    file = tmp_path / "plan.toml"
    file.write_text("seed = 7\n[[fault]]\nclock = '+1h'\n", encoding="utf-16")
    with strongroom.faults(file):
        assert [(fault.line, fault.happened) for fault in strongroom.plan] == [(2, 1)]

    with pytest.raises(TypeError, match="is a whole plan"):
        strongroom.load_plan(file, DELAY)
    with pytest.raises(StrongroomError, match=r"missing\.toml"):
        strongroom.load_plan(tmp_path / "missing.toml")


def test_unfired_fault_fails_only_its_own_test(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        import pytest

        UNFIRED = {"function": "C_Sign", "hang": "1s"}
        FIRED = {"clock": "+1h"}

        def test_block(strongroom):
            with strongroom.faults(UNFIRED):
                pass

        def test_left(strongroom):
            strongroom.load_plan(UNFIRED)

        def test_fired(strongroom):
            strongroom.load_plan(FIRED)

        def test_suspended(strongroom):
            with strongroom.faults(UNFIRED), strongroom.faults(FIRED):
                strongroom.clear_plan()

        def test_skipped(strongroom):
            strongroom.load_plan(UNFIRED)
            pytest.skip()

        @pytest.fixture
        def plan(strongroom):
            with strongroom.faults(UNFIRED):
                yield

        def test_fixture(plan):
            pass

        @pytest.mark.strongroom(fail_on_unfired=False)
        def test_exempt(strongroom):
            strongroom.load_plan(UNFIRED)
        """
    )
    result = pytester.runpytest("-o", "strongroom_fail_on_unfired=true", "-o", "strongroom_scope=module", "-rfE")
    result.assert_outcomes(passed=3, failed=3, skipped=1, errors=1)
    result.stdout.fnmatch_lines(["FAILED *test_block*", "FAILED *test_left*", "FAILED *test_suspended*"])
    result.stdout.fnmatch_lines(["this fault never fired: *C_Sign*", "ERROR *test_fixture*"])


def test_stop_raises_without_pytest_if_the_counts_are_unknown(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("strongroom.cluster.observers", [])
    cluster = Cluster(nodes=1, fail_on_unfired=True)
    with pytest.raises(StrongroomError, match="unknown whether all faults fired"), cluster:
        cluster.load_plan(ERROR)
        os.kill(cluster.strongroom("status")["pid"], signal.SIGKILL)
    assert not cluster.running
