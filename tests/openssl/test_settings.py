"""The library takes PIN and configuration from the places of AWS, and meets fault plans as the module does."""

import json

import keys
from cluster import PASSWORD, PIN, Case, main
from ways import ENGINE, PROVIDER

WAYS = [ENGINE, PROVIDER]


class Settings(Case):
    options = ("--listen",)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.key = keys.generate(cls.cluster, "secp256r1")

    def expect_signatures(self, **changes):
        for way in WAYS:
            with self.subTest(way=way):
                way.expect_signature(self.key, **changes)

    def test_the_variable_of_sdk_3_is_enough(self):
        self.expect_signatures(CLOUDHSM_PIN=None, n3fips_password=PIN)

    def test_cloudhsm_pin_comes_before_the_variable_of_sdk_3(self):
        self.expect_signatures(n3fips_password="nobody:wrong-password")

    def test_a_variable_names_a_file_in_the_format_of_aws(self):
        host, port = self.cluster.up["nodes"][0]["address"].split(":")
        cluster = {"hsm_ca_file": self.cluster.up["hsm_ca_cert"], "servers": [{"hostname": host, "port": int(port)}]}
        path = self.cluster.file(json.dumps({"clusters": [{"type": "hsm1", "cluster": cluster}]}), "without-an-ending")
        self.expect_signatures(STRONGROOM_CONFIG=None, CLOUDHSM_CONFIG_FILENAME=path, STRONGROOM_HOME="/nowhere")

    def test_strongroom_config_comes_before_the_variable_of_aws(self):
        self.expect_signatures(CLOUDHSM_CONFIG_FILENAME="/nowhere")

    def test_a_home_directory_is_enough(self):
        self.expect_signatures(STRONGROOM_CONFIG=None, STRONGROOM_HOME=self.cluster.home)

    def test_a_fault_plan_fails_the_signature_that_it_names(self):
        with self.cluster.plan('[[fault]]\nfunction = "C_Sign"\nnth = [1, 3]\nreturn = "CKR_DEVICE_MEMORY"'):
            for way in WAYS:
                failed = way.sign(self.key, ok=False)
                self.assertEqual(failed.stdout, b"")
                self.assertIn("CKR_DEVICE_MEMORY", failed.stderr)
                way.expect_signature(self.key)

                call = self.cluster.strongroom("trace", "errors")["calls"][-1]
                listed = [call[member] for member in ("program", "function", "result", "fault")]
                self.assertEqual(listed, ["openssl", "C_Sign", "CKR_DEVICE_MEMORY", 1])

    def test_a_signature_survives_the_end_of_its_login(self):
        for way in WAYS:
            plan = self.cluster.plan('[[fault]]\nfunction = "C_Sign"\nnth = 1\nforget = "login"')
            with self.subTest(way=way), plan, self.cluster.expect(login=2):
                way.expect_signature(self.key)
                # A request has failed, but the application's call hasn't.
                self.assertNotIn("NOT_LOGGED_IN", str(self.cluster.strongroom("trace", "errors")))

    def test_a_trace_and_a_log_have_the_calls_without_the_password(self):
        for way in WAYS:
            trace = self.cluster.file()
            logged = way.sign(self.key, STRONGROOM_TRACE=trace, STRONGROOM_LOG="trace").stderr
            calls = {call["function"]: call for call in map(json.loads, trace.read_text().splitlines())}
            self.assertEqual(list(calls), ["C_Login", "C_FindObjects", "C_Sign"])
            signature = {name: calls["C_Sign"].get(name) for name in ("program", "mechanism", "result")}
            self.assertEqual(signature, {"program": "openssl", "mechanism": "CKM_ECDSA", "result": "CKR_OK"})
            self.assertNotIn(PASSWORD, trace.read_text())
            self.assertIn("C_Sign", logged)


if __name__ == "__main__":
    main()
