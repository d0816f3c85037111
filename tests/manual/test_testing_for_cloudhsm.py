"""The commands and the tests of docs/guides/testing-for-cloudhsm.md."""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import pages
from reader import BIN, Reader

sys.path.append(str(pages.ROOT / "tests/jce"))
import jvm

PAGE = "docs/guides/testing-for-cloudhsm.md"


class InPython(Reader):
    page = PAGE

    def follow(self):
        self.provide_pytest()
        test, program = self.blocks("python")
        self.save("test_orders.py", test)
        self.save("own_iv.py", program)
        self.through("pytest -q")
        self.save("test_two_nodes.py", test.replace("nodes=3", "nodes=2"))
        self.save("test_own_iv.py", test.replace("bytearray(12)", "bytearray(range(12))"))
        reasons = ["FunctionFailed", "nodes=3 in a test", "zero-iv=off"]
        self.type("pytest -q test_two_nodes.py test_own_iv.py", *reasons, "2 failed", ok=False)
        self.save("test_template.py", test.replace("KeyType.AES", "KeyType.GENERIC_SECRET"))
        self.type("pytest -q test_template.py", "AttributeTypeInvalid", "doesn't allow CKA_ENCRYPT", ok=False)
        self.through("STRONGROOM_LOG", "--quirk zero-iv=off", "MechanismParamInvalid", ok=False)
        self.check_profile_options()

    def check_profile_options(self):
        self.through("--list-mechanisms", "AES-GCM")
        self.through("--slot 0", "CKR_SLOT_ID_INVALID", "vendor-slot-ids=off", ok=False)
        self.through("vendor-slot-ids=off", "ECDSA")

        self.through("NON_FIPS", "profile cloudhsm")
        self.type("strongroom up --cluster fips --profile cloudhsm")
        generate = "strongroom key generate-asymmetric-pair ec --curve ed25519 --public-label a --private-label a"
        self.type(f"{generate} --cluster staging", "Generated")
        self.type(f"{generate} --cluster fips", "NON_FIPS", ok=False)
        for change in ["strict", "cloudhsm --quirk unique-ids=on"]:
            self.type(f"strongroom up --cluster fips --profile {change}", "SR-CLUSTER-EXISTS", ok=False)


class InJava(unittest.TestCase):
    def test_junit_test_of_the_page_passes(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (test,) = [block for language, block in pages.blocks(PAGE) if language == "java"]
        (folder / "OrdersTest.java").write_text(test)
        extension = jvm.jar().with_name(jvm.jar().name.replace("-jce-", "-junit-"))
        path = jvm.class_path(folder, extension, *jvm.debian_jars("junit-platform-console-standalone"))
        launcher = ["org.junit.platform.console.ConsoleLauncher", "--select-class", "OrdersTest", "--fail-if-no-tests"]
        for line in (
            [*jvm.JDK.tool("javac"), "-Xlint:all,-path", *jvm.WERROR, "-cp", path, "OrdersTest.java"],
            [jvm.JDK.program(), *jvm.JDK.options, "-cp", path, *launcher],
        ):
            env = os.environ | {"STRONGROOM_BIN_DIR": str(BIN)}
            ended = subprocess.run(
                line, cwd=folder, env=env, capture_output=True, text=True, timeout=3 * jvm.LIMIT, check=False
            )
            self.assertEqual(ended.returncode, 0, ended.stdout + ended.stderr)


if __name__ == "__main__":
    unittest.main(defaultTest=["InPython", "InJava"], verbosity=2)
