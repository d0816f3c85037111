"""The zip file, and the module with python-pkcs11 and PyKCS11."""

import json
import subprocess
import sys
import zipfile

from machine import BIN, HERE, LIMIT, TESTS, Case, Cluster, main

# The scenarios know the name of their user.
PIN = "app:first-secret"
# The scenarios of tests/clients/python that need no fork, no certificate and no restart.
SCENARIOS = {
    "with_python_pkcs11": "rsa_signs rsa_encrypts elliptic_curves aes_encrypts macs_and_digests wraps objects imports "
    "logins usage describes",
    "newer_with_python_pkcs11": "edwards diffie_hellman dsa",
    "with_pykcs11": "signs encrypts hashes_and_macs wraps_and_derives attributes objects logins describes threads",
}


def output(*line):
    return subprocess.check_output(line, timeout=LIMIT, text=True)


def exports_and_imports(dll):
    """Returns the names that a DLL exports, and the DLLs that it needs."""
    lines = output("x86_64-w64-mingw32-objdump", "--private-headers", dll).splitlines()
    table = lines[lines.index("[Ordinal/Name Pointer] Table") + 1 :]
    imports = {line.split()[-1].lower() for line in lines if "DLL Name:" in line}
    return {line.split()[-1] for line in table[: table.index("")]}, imports


class Package(Case):
    def test_zip_file_has_the_module_the_provider_and_the_license(self):
        package = self.machine.package
        files = sorted(str(path.relative_to(package)) for path in package.rglob("*") if path.is_file())
        libraries = ["lib/strongroom/strongroom-jce.jar", "lib/strongroom_ksp.dll", "lib/strongroom_pkcs11.dll"]
        self.assertEqual(files, ["LICENSE", "bin/strongroom.exe", *libraries])

    def test_dlls_export_what_linux_has_and_need_no_compiler_runtime(self):
        with zipfile.ZipFile(self.machine.jar) as jar:
            jce = jar.extract("META-INF/native/windows-x86_64/strongroom_jce.dll", self.machine.root)
        for dll, library in ((self.machine.module, "libstrongroom_pkcs11.so"), (jce, "libstrongroom_jce.so")):
            with self.subTest(library):
                exports, imports = exports_and_imports(dll)
                on_linux = output("nm", "--dynamic", "--defined-only", "--just-symbols", BIN / library)
                self.assertEqual(exports, set(on_linux.split()))
                self.assertIn("kernel32.dll", imports)
                # The names of MinGW's DLLs begin so, and Windows has none of them.
                self.assertEqual([name for name in imports if name.startswith("lib")], [])


class Handles(Case):
    def test_keys_whose_handles_differ_only_above_bit_32_stay_apart(self):
        program = HERE / "programs/handles.py"
        # With one node, equal clusters give equal handles. On Linux the application sees all their bits.
        cluster = self.new_cluster(nodes=1)
        variables = cluster.variables(
            STRONGROOM_CONFIG=cluster.home / "client.toml",
            MODULE=BIN / "libstrongroom_pkcs11.so",
            PYTHONPATH=TESTS / "clients/python",
        )
        ended = cluster.run(sys.executable, program, env={name: str(value) for name, value in variables.items()})
        low = {name: {handle % 2**32 for handle in group} for name, group in json.loads(ended.stdout).items()}
        self.assertTrue(low["token"] & low["session"] and low["token"] & low["found again"], ended.said)

        groups = json.loads(self.new_cluster(nodes=1).python(program).stdout)
        handles = [handle for group in groups.values() for handle in group]
        self.assertEqual(len(set(handles)), len(handles), groups)


class Scenarios(Case):
    def test_scenarios_of_both_clients_pass(self):
        for program, scenarios in SCENARIOS.items():
            for scenario in scenarios.split():
                with self.subTest(f"{program} {scenario}"), Cluster("--crypto-user", PIN, machine=self.machine) as one:
                    one.python(TESTS / f"clients/python/{program}.py", scenario, variables={"PIN": PIN})


if __name__ == "__main__":
    main()
