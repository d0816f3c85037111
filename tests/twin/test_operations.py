"""A twin's rules for an operation hold in each of its functions."""

import ctypes
import sys
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent / "cloudhsm"))
import replay
from cryptoki import ULONG, Library, pointer_to
from outcome import WORKS, attempt
from samples import ecdh, generate_aes, generate_ec, point, private_rsa

DEVICE = """["sign ECDSA"]
DEVICE_ERROR = ["tag=96"]
["wrap AES_KEY_WRAP"]
KEY_SIZE_RANGE = ["key-length=16"]
["unwrap AES_KEY_WRAP"]
KEY_SIZE_RANGE = ["key-length=24"]
["derive ECDH1_DERIVE"]
KEY_SIZE_RANGE = ["key-length=384"]
["encrypt AES_GCM"]
"number 1024" = ["max-data"]
DEVICE_ERROR = ["tag=96", "iv=16", "aad", "multi-part"]
["wrap AES_GCM"]
DEVICE_ERROR = ["tag=96"]
["sign SHA256_RSA_PKCS"]
DEVICE_ERROR = ["length=5", "multi-part"]
"""
AES = {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_AES"}


class GcmMessage(ctypes.Structure):
    _fields_ = [(name, ULONG) for name in ("iv", "iv_len", "fixed_bits", "generator", "tag", "tag_bits")]

    def __init__(self, iv_len=12, tag_bits=128):
        self.buffers = [ctypes.create_string_buffer(b"x" * 16) for _ in range(2)]
        iv, tag = map(ctypes.addressof, self.buffers)
        super().__init__(iv, iv_len, 0, 0, tag, tag_bits)

    def arguments(self):
        return ctypes.byref(self), ctypes.sizeof(self)


class Rules(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(replay.Daemon(profile="standard", nodes=1))
        cls.file = cls.cluster.file(DEVICE, "device.toml")
        cls.config = cls.cluster.file(f'{cls.cluster.config.read_text()}\ntwin = "{cls.file}"\n', "home/twin.toml")
        cls.addClassCleanup(Library().finalize)

    def setUp(self):
        self.session = Library().log_in(self.config)

    def check(self, code, action, *arguments):
        self.assertEqual(str(attempt(action, *arguments)).split()[-1], code)

    def test_key_length_is_that_of_the_mechanisms_key(self):
        session = self.session
        keys = {size: generate_aes(session, size, WRAP=True, UNWRAP=True, EXTRACTABLE=True) for size in (16, 24, 32)}

        self.check("CKR_KEY_SIZE_RANGE", session.wrap, "AES_KEY_WRAP", keys[16], keys[32])
        for size, code in [(24, "CKR_KEY_SIZE_RANGE"), (32, WORKS)]:
            wrapped = session.wrap("AES_KEY_WRAP", keys[size], keys[16])
            self.check(code, session.unwrap, "AES_KEY_WRAP", keys[size], wrapped, AES)
        for curve, code in [("P-384", "CKR_KEY_SIZE_RANGE"), ("P-256", WORKS)]:
            _, base = generate_ec(session, curve, DERIVE=True)
            self.check(code, session.derive, ecdh(point(curve)), base, AES | {"VALUE_LEN": 32})

    def test_encrypted_messages_meet_the_rules_for_data_and_parameters(self):
        self.session.call("C_MessageEncryptInit", pointer_to("AES_GCM"), generate_aes(self.session, ENCRYPT=True))

        for message, aad, length, code in [
            (GcmMessage(), b"", 1025, "CKR_DATA_LEN_RANGE"),
            (GcmMessage(tag_bits=96), b"", 1, "CKR_DEVICE_ERROR"),
            (GcmMessage(iv_len=16), b"", 1, "CKR_DEVICE_ERROR"),
            (GcmMessage(), b"aad", 1, "CKR_DEVICE_ERROR"),
            (GcmMessage(), b"", 1024, WORKS),
        ]:
            arguments = (*message.arguments(), aad, len(aad), bytes(length), length)
            self.check(code, self.session.output, "C_EncryptMessage", *arguments)

        self.session.call("C_EncryptMessageBegin", *message.arguments(), None, 0)
        part = (*message.arguments(), b"part", 4, None, ctypes.byref(ULONG()), 0)
        self.check("CKR_DEVICE_ERROR", self.session.call, "C_EncryptMessageNext", *part)

    def test_authenticated_wrapping_meets_the_rules_for_parameters(self):
        keys = [generate_aes(self.session, WRAP=True, EXTRACTABLE=True) for _ in range(2)]

        for bits, code in [(96, "CKR_DEVICE_ERROR"), (128, WORKS)]:
            mechanism = pointer_to(("AES_GCM", GcmMessage(tag_bits=bits)))
            self.check(code, self.session.output, "C_WrapKeyAuthenticated", mechanism, *keys, None, 0)

    def test_signed_messages_and_dual_functions_meet_the_rules_for_data(self):
        signing = (pointer_to("SHA256_RSA_PKCS"), self.session.create(private_rsa(2048, SIGN=True)))
        self.session.call("C_MessageSignInit", *signing)
        self.check("CKR_DEVICE_ERROR", self.session.output, "C_SignMessage", None, 0, b"12345", 5)
        self.check(WORKS, self.session.output, "C_SignMessage", None, 0, b"1234", 4)

        self.session.call("C_SignInit", *signing)
        self.session.call("C_EncryptInit", pointer_to("AES_ECB"), generate_aes(self.session, ENCRYPT=True))
        self.check("CKR_DEVICE_ERROR", self.session.output, "C_SignEncryptUpdate", bytes(16), 16)

    def test_rule_without_an_effect_is_named_with_its_line(self):
        for line in (["run", "--profile", self.file, "--", "true"], ["probe", "compare", self.file]):
            said = self.cluster.run(replay.BIN / "strongroom", *line, env=self.cluster.plain).stderr

            self.assertIn('device.toml, line 2: "tag=96" has no effect in "sign ECDSA"', said)
            self.assertEqual(said.count("has no effect"), 1, said)


if __name__ == "__main__":
    replay.main()
