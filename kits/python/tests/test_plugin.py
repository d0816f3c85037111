"""The pytest plugin, in runs of pytest of its own."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

#: Makes a key with each client, in the only token, and returns the labels of all keys there.
CLIENTS = """
import os
import pkcs11
import PyKCS11

def python_pkcs11(label):
    token = pkcs11.lib(os.environ["PKCS11_MODULE"]).get_token(token_label=os.environ["PKCS11_TOKEN_LABEL"])
    with token.open(rw=True, user_pin=os.environ["PKCS11_PIN"]) as session:
        session.generate_key(pkcs11.KeyType.AES, 256, label=label, store=True)
        return [key.label for key in session.get_objects()]

def pykcs11(label):
    library = PyKCS11.PyKCS11Lib()
    library.load()
    session = library.openSession(library.getSlotList(tokenPresent=True)[0], PyKCS11.CKF_RW_SESSION)
    session.login(os.environ["PKCS11_PIN"])
    template = [(PyKCS11.CKA_LABEL, label), (PyKCS11.CKA_TOKEN, True), (PyKCS11.CKA_VALUE_LEN, 32)]
    session.generateKey(template, PyKCS11.MechanismAESGENERATEKEY)
    labels = [session.getAttributeValue(key, [PyKCS11.CKA_LABEL])[0] for key in session.findObjects()]
    session.logout()
    return labels
"""


@pytest.mark.parametrize("client", ["python_pkcs11", "pykcs11"])
def test_each_test_finds_its_own_cluster_although_the_module_stays_loaded(
    pytester: pytest.Pytester, client: str
) -> None:
    pytester.makepyfile(clients=CLIENTS)
    pytester.makepyfile(
        f"""
        from clients import {client} as make_key

        def test_first(strongroom):
            assert make_key("first") == ["first"]

        def test_second(strongroom):
            assert make_key("second") == ["second"]
        """
    )
    pytester.runpytest_subprocess().assert_outcomes(passed=2)


def test_the_marker_chooses_scope_and_settings(pytester: pytest.Pytester) -> None:
    one = """
        import pytest
        pytestmark = pytest.mark.strongroom(scope="session", nodes=1, users={"web": "1234-secret"}, name="hsm")
        homes = set()

        @pytest.fixture(scope="module")
        def wide(strongroom):
            return strongroom.home

        def test_first(strongroom, wide):
            homes.add(strongroom.home)
            assert wide == strongroom.home
            assert (len(strongroom.nodes), strongroom.pin) == (1, "web:1234-secret")
            assert strongroom.token_label == "hsm"

        @pytest.mark.strongroom(profile="cloudhsm", users=["a", "b"])
        def test_other(strongroom):
            assert strongroom.home not in homes
            assert (len(strongroom.nodes), list(strongroom.users)) == (2, ["a", "b"])
            assert strongroom.strongroom("status")["clusters"][0]["profile"] == "cloudhsm"
            assert strongroom.token_label == "hsm1"
            assert strongroom.slot == 0x2000000000000001

        def test_last(strongroom):
            homes.add(strongroom.home)
            assert len(homes) == 1
        """
    pytester.makepyfile(test_one=one, test_two=one.replace("homes = set()", "from test_one import homes"))
    result = pytester.runpytest("-v")
    result.assert_outcomes(passed=6)
    # The marker doesn't change the names of tests.
    result.stdout.fnmatch_lines(["test_one.py::test_first PASSED*"])


def test_a_wrong_marker_is_refused_before_any_test_runs(pytester: pytest.Pytester) -> None:
    wrong = {
        "node=3": "there is no setting node: did you mean nodes?",
        "colour=3": "there is no setting colour: use scope, nodes, profile, users, name, token_label, client, options",
        "'module'": "'module' has no name: write, for example, nodes=3",
        "scope='modul'": "scope='modul' isn't valid: use function, class, module, package, session",
        "nodes='3'": "nodes='3' isn't valid: use a number",
        "users='web'": "users='web' isn't valid: use a list of strings",
        "client='off'": "client='off' isn't valid: use a dictionary",
    }
    files = {
        f"test_{number}": f"""
            import pytest
            @pytest.mark.strongroom({arguments})
            def test_it(strongroom): pass
            """
        for number, arguments in enumerate(wrong)
    }
    pytester.makepyfile(**files)
    result = pytester.runpytest()
    result.assert_outcomes(errors=len(wrong))
    for message in wrong.values():
        assert message in result.stdout.str()


def test_what_the_command_refuses_fails_the_test_with_its_message(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        import pytest
        @pytest.mark.strongroom(nodes=99)
        def test_it(strongroom): pass
        """
    )
    result = pytester.runpytest()
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines(["*strongroom run` failed: *99 is not in 1..=28*"])


def test_twin_is_found_from_another_directory(pytester: pytest.Pytester) -> None:
    folder = pytester.mkdir("project")
    (folder / "device.toml").write_text('["size generate rsa"]\nKEY_SIZE_RANGE = ["1024"]\n')
    test = 'import pytest\n@pytest.mark.strongroom(profile="device.toml")\ndef test_it(strongroom): pass\n'
    (folder / "test_twin.py").write_text(test)
    pytester.runpytest("project").assert_outcomes(passed=1)


def test_seed_is_found_from_another_directory(pytester: pytest.Pytester) -> None:
    folder = pytester.mkdir("project")
    (folder / "hsm.toml").write_text('[[token]]\npin = "1234"\nkeys = [{ label = "web", type = "ec:P-256" }]\n')
    test = """
        import pytest

        @pytest.mark.strongroom(seed="hsm.toml")
        def test_it(strongroom):
            assert strongroom.pin == "app:1234"
            assert strongroom.strongroom("key", "list")["total_key_count"] == 2
            assert "BEGIN PUBLIC KEY" in (strongroom.public_files / "web.pem").read_text()
    """
    pytester.makepyfile(**{"project/test_seed": test})
    pytester.runpytest("project").assert_outcomes(passed=1)


def test_the_environment_is_restored(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PKCS11_PIN", "mine")
    monkeypatch.setenv("CLOUDHSM_PIN", "mine")
    monkeypatch.delenv("STRONGROOM_CONFIG", raising=False)
    pytester.makepyfile(
        """
        import os
        before = dict(os.environ)

        def test_inside(strongroom):
            for name, value in strongroom.environment.items():
                assert os.environ[name] == value
            # It would contradict the cluster's variables.
            assert "CLOUDHSM_PIN" not in os.environ
            assert {"STRONGROOM_CONFIG", "PKCS11_MODULE_PATH", "PKCS11_PIN"} <= set(strongroom.environment)

        def test_after():
            changed = {name for name in {*before, *os.environ} if before.get(name) != os.environ.get(name)}
            assert changed <= {"PYTEST_CURRENT_TEST"}
        """
    )
    # Warnings are errors, so that the plugin leaves no file or process open.
    pytester.runpytest("-W", "error").assert_outcomes(passed=2)


def test_the_report_of_a_failure_says_what_the_cluster_did(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        def test_it(strongroom):
            strongroom.load_plan({"function": "C_Sign", "hang": "1s"})
            strongroom.stop_node(1)
            assert False
        """
    )
    result = pytester.runpytest()
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(
        [
            "*Strongroom's fault plan*",
            "*C_Sign*hang*fired 0 times in 0 calls",
            "*Last lines of Strongroom's log*",
            "*node 1 of cluster default *stopped*",
        ]
    )
    result.stdout.no_fnmatch_line("*created cluster default*")


def test_report_of_a_failure_has_the_reasons_of_refused_calls(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        import pkcs11, pytest

        @pytest.mark.strongroom(profile="strict", token_label="My Token")
        def test_it(strongroom):
            token = pkcs11.lib(strongroom.module).get_token(token_label="My Token")
            with token.open(rw=True, user_pin=strongroom.pin) as session:
                with pytest.raises(pkcs11.MechanismInvalid):
                    session.digest(b"", mechanism=pkcs11.Mechanism.AES_ECB)
                session.generate_keypair(pkcs11.KeyType.RSA, 2048)
        """
    )
    pytester.runpytest_subprocess().stdout.fnmatch_lines(
        [
            "*Strongroom's last failed calls*",
            "C_DigestInit returned CKR_MECHANISM_INVALID: *",
            "C_GenerateKeyPair returned CKR_TEMPLATE_INCONSISTENT: *CKA_*user app*",
        ]
    )


def test_summary_names_faults_that_never_happened(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        def test_it(strongroom):
            with strongroom.faults({"function": "C_Sign", "hang": "1s"}, {"stop": 1}):
                pass
            strongroom.load_plan({"function": "C_Verify", "hang": "1s"})
        """
    )
    result = pytester.runpytest()
    result.assert_outcomes(passed=1)
    result.stdout.fnmatch_lines(["*faults that never fired*", "*::test_it: *C_Sign*", "*::test_it: *C_Verify*"])
    result.stdout.no_fnmatch_line("*stop = 1*")


def test_each_worker_of_xdist_has_a_cluster(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        import os, pathlib, pytest, time

        @pytest.mark.parametrize("number", [0, 1])
        @pytest.mark.strongroom(scope="session")
        def test_it(strongroom, number):
            pathlib.Path(f"home-{number}").write_text(strongroom.home)
            # Both clusters run at the same time.
            deadline = time.monotonic() + 30
            while not pathlib.Path(f"home-{1 - number}").exists():
                assert time.monotonic() < deadline
                time.sleep(0.01)
        """
    )
    pytester.runpytest("-n", "2").assert_outcomes(passed=2)
    homes = {pytester.path.joinpath(f"home-{number}").read_text() for number in (0, 1)}
    assert len(homes) == 2


def test_a_test_case_of_unittest_gets_a_cluster(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        import os, pytest, unittest

        @pytest.mark.usefixtures("strongroom")
        class Signing(unittest.TestCase):
            def test_it(self):
                self.assertTrue(os.environ["PKCS11_PIN"].startswith("app:"))

            @pytest.mark.strongroom(nodes=3)
            def test_marked(self):
                pass
        """
    )
    result = pytester.runpytest()
    result.assert_outcomes(passed=1, errors=1)
    result.stdout.fnmatch_lines(["*unittest test cases share one cluster with default settings*"])


def test_a_fixture_of_any_scope_follows_the_cluster(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        import pytest

        @pytest.fixture(scope="session")
        def home(strongroom):
            return strongroom.home

        @pytest.mark.parametrize("number", [1, 2])
        def test_it(home, strongroom, number):
            assert home == strongroom.home
        """
    )
    pytester.runpytest().assert_outcomes(passed=2)


def test_the_configuration_chooses_the_scope_of_unmarked_tests(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        homes = set()

        def test_one(strongroom):
            homes.add(strongroom.home)

        def test_two(strongroom):
            assert strongroom.home in homes
        """
    )
    pytester.makeini("[pytest]\nstrongroom_scope = session")
    pytester.runpytest().assert_outcomes(passed=2)
    pytester.makeini("[pytest]\nstrongroom_scope = sesion")
    result = pytester.runpytest()
    result.stderr.fnmatch_lines(["*strongroom_scope is wrong: scope='sesion' isn't valid: use function*"])


def test_a_killed_pytest_leaves_no_daemon_and_no_folder(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        import json, pathlib, time

        def test_it(strongroom):
            pid = strongroom.strongroom("status")["pid"]
            pathlib.Path("new").write_text(json.dumps([strongroom.home, pid]))
            pathlib.Path("new").rename("started")
            time.sleep(60)
        """
    )
    started = pytester.path / "started"
    process = subprocess.Popen([sys.executable, "-m", "pytest", "-q"], stdout=subprocess.DEVNULL)
    try:
        wait_until(started.exists)
    finally:
        process.send_signal(signal.SIGKILL)
        process.wait()
    home, pid = json.loads(started.read_text())
    wait_until(lambda: not Path(home).exists() and not Path("/proc", str(pid)).exists())


def wait_until(done: Callable[[], object]) -> None:
    deadline = time.monotonic() + 30
    while not done():
        assert time.monotonic() < deadline, "waited 30 s in vain"
        time.sleep(0.01)
