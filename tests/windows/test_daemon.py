"""The daemon and the command for Windows, and the wheel."""

import json
import os
import shutil
import socket
import urllib.request

import boto3
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from machine import (
    BIN,
    FAST_HASHES,
    HARD_PATH,
    HERE,
    LIMIT,
    PIN,
    TESTS,
    VERSION,
    Case,
    Daemon,
    as_saved,
    main,
    wait_until,
    wine,
)

NEW_KEY = ["key", "generate-asymmetric-pair", "ec", "--curve", "secp256r1", "--private-attributes", "sign=true"]
PLAN = '[[fault]]\nfunction = "C_Sign"\nnth = 2\nreturn = "CKR_DEVICE_ERROR"\n'
STEPS = b"connect\ngenerate\nsign\nsign\nsign\n"


def new_key(label):
    return [*NEW_KEY, "--public-label", f"{label} public", "--private-label", label]


def labels(listed):
    return sorted(
        key["attributes"]["label"] for key in listed["matched_keys"] if "public" not in key["attributes"]["label"]
    )


class DaemonCase(Case):
    """Tests with a folder of their own. `self.home` is the data directory, or `None` for the default one."""

    def setUp(self):
        self.folder = self.machine.root / self.id().rpartition(".")[2][:30]
        self.folder.mkdir()
        self.home = self.folder / "home"

    def variables(self):
        return {
            "STRONGROOM_HOME": self.home,
            "MODULE": self.machine.module,
            "TOKEN": "default",
            "PIN": PIN,
            "PYTHONPATH": [wine.installed("site"), TESTS / "clients/python"],
            "PYTHONDONTWRITEBYTECODE": 1,
        }

    def run_command(self, *arguments, **options):
        options = {"limit": LIMIT, "detaches": arguments[0] != "run"} | options
        return self.machine.run(self.machine.command, *arguments, variables=self.variables(), **options)

    def strongroom(self, *arguments, **options):
        """Returns the `data` that a command prints."""
        return json.loads(self.run_command(*arguments, **options).stdout)["data"]

    def up(self, *options):
        self.addCleanup(self.run_command, "down", *(["--home", self.home] if self.home else []), ok=None)
        return self.strongroom("up", "--crypto-user", PIN, FAST_HASHES, *options)

    def sign(self):
        """Returns what an application prints for `STEPS`."""
        python = wine.installed("python/python.exe")
        return self.machine.run(
            python, HERE / "programs/steps.py", variables=self.variables(), stdin=STEPS
        ).stdout.splitlines()


class Life(DaemonCase):
    def test_application_finds_the_default_home_without_variables(self):
        self.home = None
        self.assertRegex(self.up()["config"], r"AppData\\Local\\strongroom\\client.toml$")
        self.assertEqual(self.sign(), ["ok"] * 5)

    def test_keys_outlast_down_and_a_kill(self):
        self.up()
        self.strongroom(*new_key("first"))
        self.strongroom("down")
        self.assertEqual(list(self.home.glob("s/*.sock")), [])
        self.up()
        self.strongroom(*new_key("second"))
        self.machine.run("taskkill", "/f", "/pid", self.strongroom("status")["pid"])
        wait_until(lambda: not self.strongroom("status")["running"], lambda: "the daemon survived its kill")
        self.up()
        self.assertEqual(labels(self.strongroom("key", "list")), ["first", "second"])

    def test_cluster_with_a_stopped_node_is_deleted_and_created_again(self):
        self.up()
        self.strongroom(*new_key("old"))
        self.strongroom("fault", "node", "stop", 1)
        self.strongroom("cluster", "delete", "--cluster", "default", "--yes")
        self.up()
        self.strongroom(*new_key("new"))
        self.assertEqual(labels(self.strongroom("key", "list")), ["new"])
        self.strongroom("audit", "verify")

    def test_ksp_is_installed_configured_and_removed(self):
        library = self.machine.drive / "windows/system32/strongroom_ksp.dll"
        self.strongroom("ksp", "register")
        self.assertEqual(library.read_bytes(), (self.machine.package / "lib" / library.name).read_bytes())
        address = self.up("--listen")["nodes"][0]["address"]
        tool = shutil.copy(self.machine.command, self.folder / "configure-ksp.exe")
        self.machine.run(tool, "-a", address, "--hsm-ca-cert", self.home / "authorities/customerCA.crt")
        written = self.machine.drive / "ProgramData/Amazon/CloudHSM/data/cloudhsm-ksp.cfg"
        self.assertIn(address.partition(":")[0], written.read_text())
        self.strongroom("ksp", "unregister")
        self.assertFalse(library.exists())

    def test_home_works_in_a_hard_path(self):
        self.home = self.folder / HARD_PATH
        self.assertGreater(len(str(self.home)), 260)
        self.up()
        self.assertEqual(self.sign(), ["ok"] * 5)
        self.strongroom("backup", "create")

    def test_stopped_node_and_plan_in_utf_16_reach_the_application(self):
        self.up()
        self.strongroom("fault", "node", "stop", 0)
        self.assertEqual(self.sign(), ["ok"] * 5)
        plan = self.folder / "plan.toml"
        plan.write_bytes(as_saved(PLAN, "utf-16"))
        self.strongroom("fault", "load", plan)
        self.assertEqual([line.partition(":")[0] for line in self.sign()], ["ok", "ok", "ok", "DeviceError", "ok"])

    def test_run_passes_the_exit_code_and_leaves_nothing(self):
        self.home = None
        program = "import os, pkcs11, sys; token = pkcs11.lib(os.environ['PKCS11_MODULE']).get_token(); "
        program += "token.open(user_pin=os.environ['PKCS11_PIN']); print(os.environ['STRONGROOM_HOME']); sys.exit(7)"
        ended = self.run_command("run", "--", wine.installed("python/python.exe"), "-c", program, ok=False)
        self.assertEqual(ended.returncode, 7, ended.said)
        name = ended.stdout.strip().rpartition("\\")[2]
        self.assertRegex(name, "^strongroom-")
        self.assertEqual([path for path in self.machine.drive.glob(f"users/**/{name}/**/*") if path.is_file()], [])

    def test_console_and_kms_answer(self):
        up = self.up("--console", "--aws", "127.0.0.1:0")
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(up["console"], timeout=LIMIT) as page:
            self.assertIn("<title>", page.read().decode())
        settings = {"region_name": "us-east-1", "aws_access_key_id": "test", "aws_secret_access_key": "test"}
        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        kms = boto3.client("kms", endpoint_url=up["aws_endpoint"], **settings)
        key = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]["KeyId"]
        signature = kms.sign(KeyId=key, Message=b"data", SigningAlgorithm="ECDSA_SHA_256")["Signature"]
        public = serialization.load_der_public_key(kms.get_public_key(KeyId=key)["PublicKey"])
        public.verify(signature, b"data", ec.ECDSA(hashes.SHA256()))


class BadInput(DaemonCase):
    def test_features_of_linux_say_so(self):
        for line in (
            ["explore", "--", "cmd"],
            ["run", "--openssl", "--", "cmd"],
            ["up", "--store", "etcd://127.0.0.1"],
        ):
            with self.subTest(line[0]):
                self.addCleanup(self.run_command, "down", ok=None)
                ended = self.run_command(*line, ok=False)
                self.assertRegex(ended.stdout + ended.stderr, "needs? Linux")

    def test_control_connection_needs_the_secret_of_the_port_file(self):
        self.up()
        (file,) = self.home.glob("control*")
        port = int.from_bytes(file.read_bytes()[18:20], "big")
        with socket.create_connection(("127.0.0.1", port), LIMIT) as stranger:
            stranger.sendall(bytes(32))
            self.assertEqual(stranger.recv(1), b"")
        self.strongroom("status")

    def test_replaced_port_file_says_what_to_do(self):
        self.up()
        (file,) = self.home.glob("control*")
        self.addCleanup(file.write_bytes, file.read_bytes())
        file.write_bytes(b"2223\r\n")
        self.assertIn("restart the daemon", self.strongroom("status", ok=False))

    def test_home_that_others_can_write_is_refused(self):
        self.up()
        self.strongroom("down")
        self.home.chmod(0o777)
        self.assertIn("icacls", self.strongroom("up", ok=False))


class Moves(DaemonCase):
    """Keys go from Linux to Windows and back. Each system adds one."""

    def setUp(self):
        super().setUp()
        self.linux = self.enterContext(Daemon(profile="standard"))
        self.linux.strongroom(*new_key("from Linux"))

    def test_home_directory_moves_both_ways(self):
        self.linux.stop()
        shutil.move(self.linux.home, self.home)
        self.up()
        self.strongroom(*new_key("from Windows"))
        self.assertEqual(self.sign(), ["ok"] * 5)
        listed = labels(self.strongroom("key", "list"))
        self.strongroom("down")
        shutil.move(self.home, self.linux.home)
        self.linux.start()
        self.assertEqual(labels(self.linux.strongroom("key", "list")), listed)
        self.assertLessEqual({"from Linux", "from Windows"}, set(listed))

    def test_backup_moves_both_ways(self):
        there, back = self.folder / "there.image", self.folder / "back.image"
        self.linux.strongroom("backup", "copy", "--id", self.linux.strongroom("backup", "create")["id"], "--to", there)
        self.addCleanup(self.run_command, "down", ok=None)
        self.strongroom("backup", "restore", "--file", there, "--keys", self.linux.home)
        self.strongroom(*new_key("from Windows"))
        self.strongroom("backup", "copy", "--id", self.strongroom("backup", "create")["id"], "--to", back)

        third = ["--home", self.linux.root / "third"]
        self.addCleanup(self.linux.run, BIN / "strongroom", "down", *third, ok=None)
        self.linux.strongroom("backup", "restore", "--file", back, "--keys", self.linux.home, *third)
        self.assertEqual(labels(self.linux.strongroom("key", "list", *third)), ["from Linux", "from Windows"])


class Wheel(Case):
    def test_sample_passes_in_a_new_environment(self):
        environment, sample = self.machine.root / "my environment", self.machine.root / "sample"
        self.machine.run(wine.installed("python/python.exe"), "-B", "-m", "venv", environment)
        python = environment / "Scripts/python.exe"
        wheel = wine.installed(f"strongroom-{VERSION}-py3-none-win_amd64.whl")
        self.machine.run(python, "-B", "-m", "pip", "install", "--no-index", "--disable-pip-version-check", wheel)
        shutil.copytree(TESTS / "../kits/python/sample", sample)
        variables = {"PYTHONPATH": wine.installed("site"), "PYTHONDONTWRITEBYTECODE": 1}
        ended = self.machine.run(python, "-m", "pytest", "-v", variables=variables, folder=sample, limit=6 * LIMIT)
        self.assertIn("while_a_node_fails PASSED", ended.stdout)
        self.assertGreater(ended.stdout.count("after_a_failure"), 1, "no fault plan was tried")


class Crates(Case):
    def passes(self, program):
        ended = self.machine.run(wine.installed(f"tests/{program}.exe"), limit=8 * LIMIT)
        self.assertRegex(ended.stdout, r"test result: ok\. [1-9]")


# The test runner's timeout applies to a whole class, and all crates together can exceed it on a busy machine.
class CryptoCrate(Crates):
    def test_known_answers(self):
        self.passes("strongroom_crypto")


class SystemCrates(Crates):
    def test_system_calls(self):
        self.passes("strongroom_os")

    def test_store(self):
        for program in ("strongroom_store", "kill", "damage"):
            with self.subTest(program):
                self.passes(program)


if __name__ == "__main__":
    main()
