"""The key storage provider's table of functions, its credentials, its faults and its registration."""

import json
import re
import subprocess

from installed import BIN, DLL, PASSWORD, PIN, PROGRAMS, USER, Case, end, exports_and_imports, main, wait_until, wine


def failing(function, nth=1):
    return f'[[fault]]\nfunction = "{function}"\nnth = {nth}\nreturn = "CKR_DEVICE_ERROR"\n'


class Contract(Case):
    def test_functions_keep_their_contract_under_both_profiles(self):
        for profile in ("standard", "cloudhsm"):
            with self.subTest(profile):
                cluster = self.new_cluster(profile=profile)
                cluster.python(PROGRAMS / "contract.py")
                self.assertEqual(cluster.labels(), [])

    def test_dll_exports_its_table_and_its_registration(self):
        exports, imports = exports_and_imports(self.machine.package / "lib" / DLL)
        self.assertEqual(exports, {"GetKeyStorageInterface", "DllRegisterServer", "DllUnregisterServer"})
        self.assertEqual([name for name in imports if name.startswith("lib")], [])

    def test_regsvr32_passes_both_names_to_bcrypt(self):
        # Wine stores no registration, but it reports the calls.
        def calls(*options, ok=True):
            ended = self.machine.run(
                "regsvr32", "/s", *options, DLL, variables={"WINEDEBUG": "-all,fixme+bcrypt"}, ok=ok
            )
            return re.findall(r':BCrypt(\w+) .*"(\w+) Key Storage Provider"', ended.stderr)

        def for_both(*functions):
            return [(function, name) for name in ("CloudHSM", "Cavium") for function in functions]

        self.assertEqual(calls(), for_both("RegisterProvider", "AddContextFunctionProvider"))
        # There is nothing to remove, so this needn't succeed.
        self.assertEqual(calls("/u", ok=None), for_both("RemoveContextFunctionProvider", "UnregisterProvider"))


class Connections(Case):
    def setUp(self):
        self.cluster = self.new_cluster()

    def store(self, target, *login):
        self.cluster.python(PROGRAMS / "store_credential.py", target, *login)

    def refusal(self, **variables):
        """Returns what the provider prints when it can't be opened."""
        ended = self.cluster.python(PROGRAMS / "steps.py", stdin=b"connect\n", variables=variables)
        self.assertEqual(ended.stdout, "FAIL\n")
        return ended.stderr

    def test_credentials_are_found_under_the_names_of_both_sdks(self):
        self.assertIn("set CLOUDHSM_PIN to user:password", self.refusal(CLOUDHSM_PIN=None))
        with self.cluster.table(CLOUDHSM_PIN=None, n3fips_password=PIN) as ask:
            self.assertEqual(ask("connect"), ["ok"])
        with self.cluster.table(CLOUDHSM_PIN=None) as ask:
            for target in ("cloudhsm_client", "CLOUDHSM_PIN"):
                self.store(target, USER, PASSWORD)
                opened = ask("connect")
                self.store(target)
                self.assertEqual(opened + ask("connect"), ["ok", "FAIL"])

    def test_refused_password_is_tried_once_and_a_corrected_one_works(self):
        said = self.refusal(CLOUDHSM_PIN=f"{USER}:wrong-secret")
        self.assertIn("rejects the password in the variable CLOUDHSM_PIN", said)
        self.assertNotIn("wrong-secret", said)
        self.store("CLOUDHSM_PIN", USER, "wrong-secret")
        self.addCleanup(self.store, "CLOUDHSM_PIN")
        trace = self.cluster.file()
        with self.cluster.table(CLOUDHSM_PIN=None, STRONGROOM_LOG="trace", STRONGROOM_LOG_FILE=trace) as ask:
            self.assertEqual(ask(*["connect", "reload"] * 6), ["FAIL", "ok"] * 6)
            self.store("CLOUDHSM_PIN", USER, PASSWORD)
            self.assertEqual(ask("connect", "create", "sign"), ["ok"] * 3)
        self.assertEqual(re.findall(r"C_Login -> (\w+)", trace.read_text()), ["CKR_PIN_INCORRECT", "CKR_OK"])
        self.assertNotRegex(trace.read_text(), f"wrong-secret|{PASSWORD}")

    def test_file_of_configure_ksp_is_found(self):
        self.assertIn("cloudhsm-ksp.cfg", self.refusal(STRONGROOM_CONFIG=None))
        servers = [{"hostname": host, "port": int(port)} for host, port in self.cluster.servers]
        cluster = {"hsm_ca_file": wine.for_windows(self.cluster.ca), "servers": servers}
        file = self.machine.drive / "ProgramData/Amazon/CloudHSM/data/cloudhsm-ksp.cfg"
        file.parent.mkdir(parents=True)
        file.write_text(json.dumps({"clusters": [{"cluster": cluster}]}))
        self.addCleanup(file.unlink)
        with self.cluster.table(STRONGROOM_CONFIG=None) as ask:
            self.assertEqual(ask("connect", "create web", "sign"), ["ok"] * 3)

    def test_signing_goes_on_while_each_node_is_stopped(self):
        with self.cluster.table() as ask:
            self.assertEqual(ask("connect", "create web"), ["ok"] * 2)
            for stopped in (0, 1):
                self.cluster.stop_node(stopped)
                self.assertEqual(ask(*["sign"] * 4), ["ok"] * 4)
                self.cluster.start_node(stopped)

    def test_name_of_two_private_keys_opens_none(self):
        pair = ["key", "generate-asymmetric-pair", "ec", "--curve", "secp256r1", "--public-label", "web"]
        with self.cluster.table() as ask:
            for answer in ("ok", "BAD_KEYSET"):
                self.cluster.strongroom(*pair, "--private-label", "web")
                self.assertEqual(ask("connect", "open web"), ["ok", answer])

    def test_failed_overwriting_leaves_only_the_old_key(self):
        with self.cluster.table() as ask:
            self.assertEqual(ask("connect", "create web"), ["ok"] * 2)
            before = self.cluster.strongroom("key", "list")
            for function in ("C_GenerateKeyPair", "C_FindObjects", "C_DestroyObject"):
                with self.subTest(function), self.cluster.plan(failing(function)):
                    # A client on another machine learns of a plan from an answer.
                    self.assertEqual(ask("sign", "overwrite web"), ["ok", "FAIL"])
                self.assertEqual(self.cluster.strongroom("key", "list"), before)

    def test_ephemeral_key_ends_with_its_handle(self):
        with self.cluster.table() as ask:
            self.assertEqual(ask("connect", "create"), ["ok"] * 2)
            with self.cluster.expect(change_object=1):
                self.assertEqual(ask("free"), ["ok"])

    def test_recording_lists_the_calls(self):
        calls = self.cluster.file()
        line = [BIN / "strongroom", "trace", "record", "--home", self.cluster.home]
        with calls.open("w") as output:
            self.addCleanup(end, subprocess.Popen(line, env=self.cluster.plain, stdout=output))
        with self.cluster.table() as ask:
            self.assertEqual(ask("connect", "create"), ["ok"] * 2)
            wait_until(lambda: ask("sign") and calls.read_text(), lambda: "the recording doesn't begin")
            self.assertEqual(ask("create web", "sign", "delete"), ["ok"] * 3)
        wait_until(lambda: re.search(r"(?s)C_DestroyObject.*C_DestroyObject.*\n", calls.read_text()), calls.read_text)
        records = [json.loads(line) for line in calls.read_text().splitlines()][-8:]
        expected = "FindObjects GenerateKeyPair FindObjects FindObjects Sign DestroyObject FindObjects DestroyObject"
        self.assertEqual([record["function"] for record in records], [f"C_{name}" for name in expected.split()])
        self.assertIn("CKM_ECDSA", json.dumps(records[4]))
        self.assertNotIn(PASSWORD, calls.read_text())


if __name__ == "__main__":
    main()
