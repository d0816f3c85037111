"""How the module and the Java provider find their cluster, and how they meet its faults. Each test runs with both."""

import json

from machine import HARD_PATH, HERE, ProviderCase, as_saved, main, wine

STEPS = ("connect", "generate", "sign")


class Tests:
    """The tests, for a class with the `line` of a client that carries out steps."""

    folder = "programs"
    profile = "standard"

    def start(self, **variables):
        return self.cluster.steps(self.line, **variables)

    def test_signing_goes_on_while_each_node_is_stopped(self):
        with self.start() as ask:
            self.assertEqual(ask(*STEPS), ["ok"] * 3)
            for stopped in (0, 1):
                self.cluster.stop_node(stopped)
                try:
                    before = self.cluster.count(node=1 - stopped)
                    self.assertEqual(ask(*["sign"] * 6), ["ok"] * 6)
                    self.assertEqual(self.cluster.count(node=1 - stopped) - before, 6)
                finally:
                    self.cluster.start_node(stopped)

    def test_fault_plan_fails_only_the_third_signature(self):
        plan = '[[fault]]\nfunction = "C_Sign"\nnth = 3\nreturn = "CKR_DEVICE_ERROR"\n'
        with self.cluster.plan(plan), self.start() as ask:
            self.assertEqual(ask("connect", "generate"), ["ok"] * 2)
            first, second, third, fourth = ask(*["sign"] * 4)
            self.assertEqual([first, second, fourth], ["ok"] * 3)
            self.assertRegex(third, "DeviceError|CKR_DEVICE_ERROR")

    def test_signature_is_repeated_if_the_connection_breaks(self):
        plan = '[[fault]]\nfunction = "C_Sign"\nnth = 2\ndrop = "after"\n'
        with self.cluster.plan(plan), self.start() as ask:
            self.assertEqual(ask(*STEPS, "sign", "sign"), ["ok"] * 5)
            self.assertEqual([fault["happened"] for fault in self.cluster.strongroom("fault", "list")["faults"]], [1])

    def test_files_work_in_a_hard_path_with_crlf_and_in_each_encoding(self):
        folder = self.cluster.file(name=HARD_PATH)
        folder.mkdir(parents=True)
        self.assertGreater(len(str(folder)), 260)
        ca, config = folder / "Zertifikat für 日本.crt", folder / "client.toml"
        for encoding, ca_file in (("utf-16", ca.name), ("utf-8-sig", ca), ("utf-8", f"..\\{folder.name}\\{ca.name}")):
            with self.subTest(encoding):
                ca.write_bytes(as_saved(self.cluster.ca.read_text(), encoding))
                config.write_bytes(as_saved(self.cluster.settings(ca_file), encoding))
                with self.start(STRONGROOM_CONFIG=config) as ask:
                    self.assertEqual(ask(*STEPS), ["ok"] * 3)

    def test_file_in_the_folder_of_cloudhsm_is_found(self):
        servers = [{"hostname": host, "port": int(port), "enable": True} for host, port in self.cluster.servers]
        cluster = {"hsm_ca_file": wine.for_windows(self.cluster.ca), "servers": servers}
        text = json.dumps({"clusters": [{"type": "hsm1", "cluster": cluster}]}, indent=2)
        file = self.cluster.machine.drive / "ProgramData/Amazon/CloudHSM/data" / self.cloudhsm_file
        file.parent.mkdir(parents=True)
        file.write_bytes(as_saved(text, "utf-8"))
        self.addCleanup(file.unlink)
        with self.start(STRONGROOM_CONFIG=None) as ask:
            self.assertEqual(ask(*STEPS), ["ok"] * 3)

    def test_missing_configuration_is_named(self):
        log, missing = self.cluster.file(name="Protokoll für 日本.txt"), self.cluster.file(name="fehlt für 日本.toml")
        with self.start(STRONGROOM_CONFIG=missing, STRONGROOM_LOG="error", STRONGROOM_LOG_FILE=log) as ask:
            (said,) = ask("connect")
        self.assertNotEqual(said, "ok")
        self.assertIn(wine.for_windows(missing), said + (log.read_text() if log.exists() else ""))


class Module(Tests, ProviderCase):
    cloudhsm_file = "cloudhsm-pkcs11.cfg"

    @property
    def line(self):
        return self.cluster.python_line(HERE / "programs/steps.py")


class Provider(Tests, ProviderCase):
    cloudhsm_file = "cloudhsm-jce.cfg"

    @property
    def line(self):
        return self.cluster.java_line(*self.properties, "Steps", path=self.path)


if __name__ == "__main__":
    main()
