"""Exploring tests, in runs of pytest of their own."""

from __future__ import annotations

import json
from xml.etree import ElementTree

import pytest

CARELESS = """
import os, pkcs11, pytest

pytestmark = pytest.mark.strongroom(scope="module", nodes=1, name="explored")
homes = []
modules = []

@pytest.fixture(scope="module")
def wide():
    modules.append(1)
    yield
    open("torn-down", "x").close()

@pytest.fixture
def session(strongroom):
    token = pkcs11.lib(strongroom.module).get_token(token_label="explored")
    # It stays open, so a login that outlived its run would fail the next.
    session = token.open(rw=True, user_pin=strongroom.pin)
    assert not list(session.get_objects())
    session.generate_key(pkcs11.KeyType.AES, 256, store=True)
    session.generate_random(64)
    yield session
    assert strongroom.plan == []

class TestIt:
    @pytest.mark.strongroom_explore(failures=["error"], calls=["C_Generate*", "C_Digest", "C_SeedRandom"])
    def test_it(self, wide, strongroom, session, failure):
        assert strongroom.home not in homes and not vars(self) and modules == [1]
        homes.append(strongroom.home)
        self.is_used = True
        print("output of", failure and failure.name)
        session.generate_random(64)
        if failure is None:
            session.generate_key(pkcs11.KeyType.AES, 256)
        try:
            session.digest(b"data", mechanism=pkcs11.Mechanism.SHA256)
        except pkcs11.DeviceError:
            assert (failure.kind, failure.function) == ("error", "C_Digest")
        strongroom.clear_plan()
        # No plan is made for this call.
        session.seed_random(b"seed")
"""


@pytest.mark.parametrize("workers", ["0", "1"])
def test_each_failure_has_a_run_with_its_own_cluster_and_fixtures(pytester: pytest.Pytester, workers: str) -> None:
    pytester.makepyfile(test_careless=CARELESS)
    result = pytester.runpytest_subprocess("-v", "-n", workers, "--junit-xml=results.xml")
    result.assert_outcomes(passed=2, failed=1)
    output = result.stdout.str()
    assert "PASSED [C_Digest #1: error]" in output
    assert "NOT REACHED [C_GenerateKey #1: error]" in output and ", 1 not reached" in output
    assert "FAILED [C_GenerateRandom #1: error] test_careless.py::TestIt::test_it" in output
    assert "_ TestIt.test_it [C_GenerateRandom #1: error] _" in output
    assert output.count("\noutput of ") == 1
    assert pytester.path.joinpath("torn-down").exists()

    cases = list(ElementTree.parse(pytester.path / "results.xml").iter("testcase"))
    assert len(cases) == 4
    assert sum(case.find("skipped") is not None for case in cases) == 1
    (failed,) = [case for case in cases if case.find("failure") is not None]
    assert failed.find("properties/property").get("value") == "C_GenerateRandom #1: error"
    assert '[[fault]]\nfunction = "C_GenerateRandom"\n' in failed.find("failure").text
    last_failed = json.loads(pytester.path.joinpath(".pytest_cache/v/cache/lastfailed").read_text())
    assert list(last_failed) == ["test_careless.py::TestIt::test_it"]


def test_nothing_follows_a_first_run_that_gives_no_plans(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        import pkcs11, pytest

        @pytest.mark.strongroom_explore
        def test_fails(strongroom):
            assert not pkcs11.lib(strongroom.module).get_token()

        @pytest.mark.strongroom_explore
        def test_calls_nothing(failure):
            pass

        @pytest.mark.strongroom_explore(failures=["eror"])
        def test_unknown_failure(strongroom):
            pass
        """
    )
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(failed=3)
    result.stdout.fnmatch_lines(
        [
            "This run had no HSM failure. No failure is tried until the test passes.",
            "*_ test_calls_nothing _*",
            "no failure was tried, because `strongroom trace plans` failed: *",
            "*_ test_unknown_failure _*",
            "*eror*",
        ]
    )


def test_a_wrong_marker_is_refused_before_any_test_runs(pytester: pytest.Pytester) -> None:
    wrong = {
        ("failure=['error']", "failure"): "there is no setting failure: did you mean failures?",
        ("calls='C_Sign'", "failure"): "calls='C_Sign' isn't valid: use a list of strings",
        ("thorough='yes'", "failure"): "thorough='yes' isn't valid: use True or False",
        ("", ""): "the test has no cluster: add the strongroom fixture",
    }
    for number, (options, fixtures) in enumerate(wrong):
        text = f"import pytest\n@pytest.mark.strongroom_explore({options})\ndef test_it({fixtures}): pass"
        pytester.makepyfile(**{f"test_{number}": text})
    result = pytester.runpytest()
    result.assert_outcomes(errors=len(wrong))
    for message in wrong.values():
        assert message in result.stdout.str()


def test_the_command_learns_how_to_select_each_test(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
    pytester.makeini("[pytest]")
    pytester.makepyfile(
        **{"inner/test_names": "import pytest\n@pytest.mark.parametrize('n', [1, 2])\ndef test_it(n): pass"}
    )
    recording = pytester.path / "calls.jsonl"
    monkeypatch.chdir("inner")
    monkeypatch.setenv("STRONGROOM_TRACE", str(recording))
    pytester.runpytest().assert_outcomes(passed=2)
    assert not recording.exists()
    monkeypatch.setenv("STRONGROOM_EXPLORE", str(pytester.path))
    pytester.runpytest().assert_outcomes(passed=2)
    assert recording.read_text() == '{"test":"test_names.py::test_it[1]"}\n{"test":"test_names.py::test_it[2]"}\n'


def test_kms_calls_are_explored_and_explained(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        import http.client, json, os, pytest

        def kms(operation, **members):
            connection = http.client.HTTPConnection(os.environ["AWS_ENDPOINT_URL_KMS"].partition("//")[2], timeout=60)
            connection.request("POST", "/", json.dumps(members), {"X-Amz-Target": f"TrentService.{operation}"})
            return json.load(connection.getresponse())["KeyMetadata"]

        @pytest.mark.strongroom(options=["--aws"])
        @pytest.mark.strongroom_explore(failures=["stale"])
        def test_new_key(strongroom):
            kms("DescribeKey", KeyId=kms("CreateKey")["Arn"])
        """
    )
    output = pytester.runpytest_subprocess("-v").stdout.str()
    assert "FAILED [kms:DescribeKey #1: stale]" in output
    assert "kms:DescribeKey returned NotFoundException" in output
