"""The scripts in xtask/release, with the packages of this build."""

import json
import os
import socket
import subprocess
import sys
import tarfile
import tempfile
import unittest
from pathlib import Path

from sandbox import SYSTEM_PATH, TARGET, main, package, pages, run, save_script, unpack

SCRIPTS = pages.ROOT / "xtask/release"
sys.path += [str(SCRIPTS), str(pages.ROOT / "tests/support")]
import manifest
from daemon import end, wait_until

# Stands for Windows' part of three programs, with a real cluster. The call in IGNORED does nothing.
WINDOWS = """#!/bin/sh -e
call="${0##*/} $*"
case $call in
*"$IGNORED"*) ;;
"strongroom ksp register") printf '%s Key Storage Provider\\n' CloudHSM Cavium > "$PROVIDERS" ;;
"strongroom ksp unregister") : > "$PROVIDERS" ;;
strongroom*) exec "$REAL" "$@" ;;
"certreq -new"*) "$REAL" key generate-asymmetric-pair ec --curve secp256r1 --public-label public \\
    --private-label "$(sed -n 's/KeyContainer = "\\(.*\\)"/\\1/p' "$3")" ;;
*-csplist) echo Provider Name; cat "$PROVIDERS" ;;
*-dump*) echo Signature matches Public Key ;;
*-store*) echo Signature test passed ;;
*-key) "$REAL" key list ;;
*-delkey*) "$REAL" key delete --filter "attr.label=$4" ;;
esac
"""
# The tests have a network of their own, so the port is free.
REGISTRY = ("127.0.0.1", 5000)


class Smoke(unittest.TestCase):
    def test_archive_jars_and_wheel_sign_without_another_build(self) -> None:
        variables = {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(TARGET / "wheels"), "STRONGROOM_MODULE": "/missing"}
        said = run([sys.executable, "-B", SCRIPTS / "smoke.py", TARGET / "dist"], environment=variables)
        self.assertEqual(said.count(": valid"), 3)
        self.assertIn(" passed", said)

    def test_directory_without_packages_fails(self) -> None:
        self.assertIn("has 0 files", run([sys.executable, "-B", SCRIPTS / "smoke.py", SCRIPTS], ok=False))

    def test_manifest_has_the_names_that_dist_gives(self) -> None:
        # The tests' wheel needs a newer glibc than a release's.
        made = {file.name for file in (TARGET / "dist").glob("strongroom*") if "manylinux" not in file.name}
        self.assertGreater(len(made), 6)
        self.assertLessEqual(made, manifest.packages(manifest.VERSION))


class KspScript(unittest.TestCase):
    def test_script_fails_if_a_tool_succeeds_without_effect(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        unpack(package("*-linux.tar.gz"), folder, "--strip-components=1")
        for name in ("strongroom", "certreq", "certutil"):
            save_script(folder / name, WINDOWS)
        providers = folder / "providers"
        variables = {"PATH": f"{folder}:{SYSTEM_PATH}", "REAL": f"{folder}/bin/strongroom", "PROVIDERS": str(providers)}
        line = [sys.executable, "-B", SCRIPTS / "ksp.py", folder / "strongroom"]
        self.assertEqual(run(line, environment=variables | {"IGNORED": "nothing"}).count("-delkey"), 3)
        for ignored, message in {
            "ksp register": "lacks a name",
            "certreq": "didn't create",
            "-dump": "didn't print `Signature matches",
            "-delkey": "didn't delete",
            "ksp unregister": "still has the provider",
        }.items():
            self.assertEqual(providers.read_text(), "")
            self.assertIn(message, run(line, ok=False, environment=variables | {"IGNORED": ignored}))


class Registry(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.host = "{}:{}".format(*REGISTRY)
        settings = self.folder / ".config/containers/registries.conf"
        settings.parent.mkdir(parents=True)
        settings.write_text(f'[[registry]]\nlocation = "{self.host}"\ninsecure = true\n')
        self.variables = {
            "HOME": str(self.folder),
            "CONTAINER_IMAGE": f"{self.host}/team/strongroom",
            "REGISTRY_USER": "owner",
            "REGISTRY_PASSWORD": "1234-secret",
        }
        self.push = [SCRIPTS / "push_image.sh", package("*-image.tar"), "v1.2.3"]

    def start_registry(self) -> None:
        run(["htpasswd", "-Bbc", self.folder / "users", "owner", "1234-secret"])
        settings = {
            "version": "0.1",
            "storage": {"filesystem": {"rootdirectory": str(self.folder)}},
            "http": {"addr": self.host},
            "auth": {"htpasswd": {"realm": "test", "path": str(self.folder / "users")}},
        }
        file = self.folder / "registry.yml"
        file.write_text(json.dumps(settings))
        env = {"PATH": f"{TARGET}/tools/bin:{SYSTEM_PATH}"}
        self.addCleanup(end, subprocess.Popen(["docker-registry", "serve", file], env=env))
        wait_until(registry_listens, lambda: "the registry doesn't listen")

    def test_registry_gets_the_archives_own_index(self) -> None:
        self.start_registry()
        run(self.push, ok=False, environment=self.variables | {"REGISTRY_PASSWORD": "wrong"})
        run(self.push, environment=self.variables)
        name = f"docker://{self.host}/team/strongroom:1.2.3"
        pushed = run(["skopeo", "inspect", "--raw", "--creds=owner:1234-secret", name], environment=self.variables)
        with tarfile.open(package("*-image.tar")) as archive:
            digest = json.load(archive.extractfile("index.json"))["manifests"][0]["digest"]
            self.assertEqual(pushed.encode(), archive.extractfile(f"blobs/{digest.replace(':', '/')}").read())

    def test_incomplete_settings_are_named_before_any_connection(self) -> None:
        save_script(self.folder / "skopeo", "#!/bin/sh\n")
        self.variables["PATH"] = os.pathsep.join([str(self.folder), SYSTEM_PATH])
        for name, value in (
            ("CONTAINER_IMAGE", "team/strongroom"),
            ("CONTAINER_IMAGE", f"{self.host}/strongroom:latest"),
            ("REGISTRY_USER", ""),
            ("REGISTRY_PASSWORD", ""),
        ):
            self.assertIn(name, run(self.push, ok=False, environment=self.variables | {name: value}))


def registry_listens() -> bool:
    with socket.socket() as client:
        return client.connect_ex(REGISTRY) == 0


if __name__ == "__main__":
    main()
