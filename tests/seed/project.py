"""A project's directory with key files and a seed file, and a data directory beside them."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import BIN, FAST_HASHES, FULL, LIMIT, PASSWORD, end, free_port, is_listening, main, wait_until

__all__ = [
    "FAST_HASHES",
    "FULL",
    "LIMIT",
    "PASSWORD",
    "ProjectCase",
    "end",
    "free_port",
    "is_listening",
    "main",
    "wait_until",
]

MODULE = BIN / "libstrongroom_pkcs11.so"
PIN = "1234-secret"
SECRET = bytes(range(200, 232))

# The certificates of `web` (RSA) and `client` (EC) come from `issuer`, and that one from `root`.
KEY_FILES = f"""
key() {{ openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out $1.key; }}
issue() {{ openssl req -x509 -key $1.key -subj /CN=$2 -CA $3.crt -CAkey $3.key -out $1.crt -addext $4; }}
key root; key issuer; key client; key other
openssl genrsa -out web.key 2048
openssl req -x509 -key root.key -subj /CN=root -out root.crt
issue issuer issuer root basicConstraints=critical,CA:true
issue web localhost issuer basicConstraints=CA:false
issue client client issuer basicConstraints=CA:false
cat issuer.crt root.crt > issuers.crt
openssl pkcs12 -export -inkey client.key -in client.crt -certfile issuers.crt -passout pass:{PASSWORD} -out client.p12
"""


class ProjectCase(unittest.TestCase):
    """Tests that share the key files of `KEY_FILES`. Each has its own data directory."""

    maxDiff = None

    @classmethod
    def setUpClass(cls):
        # The paths of sockets must be short, so TMPDIR won't do.
        cls.root = Path(tempfile.mkdtemp(prefix="sd", dir="/tmp"))
        cls.addClassCleanup(shutil.rmtree, cls.root)
        cls.root.chmod(0o755)
        cls.home = cls.root / "home"
        cls.env = {
            "PATH": f"{BIN}:{os.environ['PATH']}:/usr/sbin",
            "HOME": str(cls.root),
            "STRONGROOM_HOME": str(cls.home),
            "PKCS11_MODULE_PATH": str(MODULE),
        }
        cls.shell(KEY_FILES)
        (cls.root / "aes.bin").write_bytes(SECRET)

    def setUp(self):
        self.addCleanup(self.remove_home)

    def remove_home(self):
        if self.home.exists():
            self.shell("strongroom down")
            shutil.rmtree(self.home)

    @classmethod
    def shell(cls, script, ok=True):
        """Returns all output of a script, which must repeat neither `PASSWORD` nor `SECRET`."""
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "errors": "replace"}
        line = ["bash", "-eo", "pipefail", "-c", script]
        ended = subprocess.run(
            line, cwd=cls.root, env=cls.env, stdin=subprocess.DEVNULL, timeout=LIMIT, check=False, **output
        )
        assert (ended.returncode == 0) == ok, f"{script}\nexit code {ended.returncode}\n{ended.stdout}"
        assert PASSWORD not in ended.stdout and SECRET.hex() not in ended.stdout, ended.stdout
        return ended.stdout

    def strongroom(self, arguments, ok=True):
        """Returns the `data` that a command prints."""
        return json.loads(self.shell(f"strongroom {arguments}", ok))["data"]

    def write_seed(self, *entries, header=f'label = "test"\npin = "{PIN}"'):
        """Writes `hsm.toml`, in which the first entry has the line 5."""
        lines = "".join(f"  {{ {entry} }},\n" for entry in entries)
        (self.root / "hsm.toml").write_text(f"[[token]]\n{header}\nkeys = [\n{lines}]\n")

    def up(self, options="", ok=True):
        return self.strongroom(f"up {FAST_HASHES} --seed hsm.toml {options}", ok)

    def objects(self, slot=0, pin=PIN):
        """Returns the class, label and ID of all objects, as a PKCS#11 client finds them."""
        listed = self.shell(f"pkcs11-tool --module {MODULE} --slot-index {slot} --pin app:{pin} --list-objects")
        objects = []
        for line in listed.splitlines():
            if " Object" in line and not line.startswith(" "):
                objects.append({"class": line.split()[0].lower(), "label": "", "ID": ""})
            name, _, value = line.strip().partition(":")
            if objects and name in ("label", "ID"):
                objects[-1][name] = value.strip().replace(":", "").split(" (0x")[-1].rstrip(")")
        return sorted(tuple(found.values()) for found in objects if found["class"] != "profile")

    def classes(self, label, **token):
        return [kind for kind, found, _ in self.objects(**token) if found == label]

    def keys(self, options=""):
        """Returns the attributes of the keys, by label and class."""
        listed = self.strongroom(f"key list --verbose {options}")["matched_keys"]
        return {(key["attributes"]["label"], key["attributes"]["class"]): key["attributes"] for key in listed}
