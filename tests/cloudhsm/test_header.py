"""The module understands the numbers and structures in the header that `cloudhsm on` installs."""

import ctypes
import subprocess
import tempfile
import unittest
from pathlib import Path

import replay
from cryptography.hazmat.primitives import ciphers, hashes
from cryptography.hazmat.primitives.kdf import kbkdf
from cryptoki import Library, parameters, template
from evidence import HERE
from samples import generate_ec

HEADER = HERE.parents[1] / "crates/strongroom/src/commands/cloudhsm/vendor_defs.h"
COMPILE = ["cc", "-std=c99", "-Wall", "-pedantic-errors", f"-I{HEADER.parent}"]
AES = {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_AES"}
BASE = bytes(range(32))


def expected_block():
    """Returns a block of zeros, encrypted with the key that both mechanisms describe."""
    layout = {"rlen": 2, "llen": 4, "location": kbkdf.CounterLocation.BeforeFixed, "fixed": None}
    kdf = kbkdf.KBKDFHMAC(hashes.SHA256(), kbkdf.Mode.CounterMode, 32, label=b"label", context=b"context", **layout)
    return ciphers.Cipher(ciphers.algorithms.AES(kdf.derive(BASE)), ciphers.modes.ECB()).encryptor().update(bytes(16))


class Header(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        program = Path(cls.enterClassContext(tempfile.TemporaryDirectory())) / "mechanisms.so"
        line = [*COMPILE, "-shared", "-fPIC", "-o", program, HERE / "programs/vendor_header.c"]
        subprocess.run(line, check=True, timeout=replay.LIMIT)
        cls.compiled = ctypes.CDLL(program)

        cluster = replay.Daemon("--mode", "NON_FIPS", nodes=1)
        cls.addClassCleanup(cluster.close)
        library = Library()
        cls.addClassCleanup(library.finalize)
        cls.session = library.log_in(cluster.config)

    def mechanism(self, name):
        return ctypes.byref(ctypes.c_ulong.in_dll(self.compiled, name))

    def test_both_forms_of_the_kdf_derive_the_key_of_the_standard(self):
        base = self.session.create(AES | {"VALUE": BASE, "DERIVE": True})
        derived = AES | {"VALUE_LEN": 32, "ENCRYPT": True}

        for name in ("ordered", "named"):
            key = self.session.new_handle("C_DeriveKey", self.mechanism(name), base, *template(derived))
            self.assertEqual(self.session.run("Encrypt", "AES_ECB", key, bytes(16)), expected_block(), name)

    def test_eddsa_parameters_select_the_form_with_a_hash(self):
        _, key = generate_ec(self.session, "Ed25519")
        self.session.call("C_SignInit", self.mechanism("ed25519ph"), key)
        signature = self.session.output("C_Sign", BASE, len(BASE))

        self.assertEqual(
            signature, self.session.run("Sign", ("CLOUDHSM_EDDSA", parameters.eddsa(True, b"")), key, BASE)
        )
        self.assertNotEqual(signature, self.session.run("Sign", "CLOUDHSM_EDDSA", key, BASE))

    def test_header_compiles_twice_after_that_of_the_system(self):
        source = "#include <p11-kit-1/p11-kit/pkcs11.h>\n" + 2 * f'#include "{HEADER.name}"\n'
        line = [*COMPILE, "-fsyntax-only", "-xc", "-"]
        subprocess.run(line, input=source, text=True, check=True, timeout=replay.LIMIT)


if __name__ == "__main__":
    replay.main()
