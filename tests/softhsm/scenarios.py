"""Random scenarios for a comparison of two libraries. Each makes an object in an unusual way, reads it and uses it."""

import ctypes
import random
import struct
import sys
from pathlib import Path

from cryptography.hazmat.primitives import keywrap, serialization
from cryptography.hazmat.primitives.asymmetric import ec

sys.path.append(str(Path(__file__).parents[1] / "cloudhsm"))
from cryptoki import CONSTANTS, READ_WRITE, ULONG, Library, Session, pointer_to, template
from outcome import Refusal

BLOCK = bytes(range(16))
P256 = bytes.fromhex("06082a8648ce3d030107")
ED25519 = bytes.fromhex("06032b6570")
X25519 = bytes.fromhex("06032b656e")
EC_KEY = ec.derive_private_key(3**150, ec.SECP256R1())
POINT = EC_KEY.public_key().public_bytes(serialization.Encoding.X962, serialization.PublicFormat.UncompressedPoint)
PKCS8 = EC_KEY.private_bytes(
    serialization.Encoding.DER, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
)
# Two primes of 256 bits.
P, Q = 2**256 - 189, 2**256 - 357
RSA = {"MODULUS": (P * Q).to_bytes(64), "PUBLIC_EXPONENT": b"\1\0\1"}
RSA_PRIVATE = RSA | {"PRIVATE_EXPONENT": pow(65537, -1, (P - 1) * (Q - 1)).to_bytes(64)}
BUFFERS = {data: ctypes.create_string_buffer(data) for data in (BLOCK * 2, POINT)}

USAGES = "ENCRYPT DECRYPT SIGN VERIFY SIGN_RECOVER VERIFY_RECOVER WRAP UNWRAP DERIVE"
PROTECTION = "TOKEN PRIVATE SENSITIVE EXTRACTABLE COPYABLE WRAP_WITH_TRUSTED"
HISTORY = "LOCAL ALWAYS_SENSITIVE NEVER_EXTRACTABLE KEY_GEN_MECHANISM"
FLAGS = f"{USAGES} {PROTECTION}".split()
FACTS = f"CLASS KEY_TYPE LABEL ID VALUE_LEN MODULUS_BITS PUBLIC_EXPONENT EC_PARAMS {HISTORY}".split()
MATERIAL = ["VALUE", "CHECK_VALUE", "PUBLIC_KEY_INFO", "MODULUS", "PRIME_1", "EC_POINT"]
CONSTANTS.setdefault("CKA_PUBLIC_KEY_INFO", 0x129)
CONSTANTS.setdefault("CKA_ALLOWED_MECHANISMS", 0x40000600)


def structure(*fields):
    """Returns a C structure of numbers and of pointers to `BUFFERS`."""
    return struct.pack(f"{len(fields)}L", *(ctypes.addressof(BUFFERS[f]) if f in BUFFERS else f for f in fields))


def key(kind, key_type, **values):
    return {"CLASS": f"CKO_{kind}_KEY", "KEY_TYPE": f"CKK_{key_type}", **values}


AES_USES = [
    ("Encrypt", "AES_ECB"),
    ("Encrypt", ("AES_ECB", BLOCK)),
    ("Encrypt", ("AES_CBC_PAD", BLOCK)),
    *(("Encrypt", ("AES_GCM", structure(BLOCK * 2, 12, 96, 0, 0, tag))) for tag in (0, 96, 128)),
    ("Sign", "AES_CMAC"),
]
HMAC_USES = [("Sign", "SHA_1_HMAC"), ("Sign", "SHA256_HMAC")]
RSA_USES = [("Sign", "SHA256_RSA_PKCS"), ("Sign", ("RSA_PKCS", BLOCK))]
SECRET_USES = {"AES": AES_USES, "GENERIC_SECRET": HMAC_USES, "DES3": [("Encrypt", "DES3_ECB")]}
# Templates with the operations of their keys; `None` for values that form no key.
CREATED = [
    (key("SECRET", "AES", VALUE=BLOCK), AES_USES),
    (key("SECRET", "DES3", VALUE=bytes(range(24))), SECRET_USES["DES3"]),
    (key("SECRET", "GENERIC_SECRET", VALUE=b"s" * 21), HMAC_USES),
    (key("PRIVATE", "RSA", **RSA_PRIVATE), RSA_USES),
    (key("PUBLIC", "RSA", **{name: b"\0" + value for name, value in RSA.items()}), [("Encrypt", "RSA_X_509")]),
    (key("PUBLIC", "RSA", **RSA, ALLOWED_MECHANISMS=structure(CONSTANTS["CKM_RSA_PKCS"])), [("Encrypt", "RSA_X_509")]),
    (key("PRIVATE", "EC", EC_PARAMS=P256, VALUE=b"\0" + BLOCK * 2), [("Sign", "ECDSA")]),
    (key("PRIVATE", "EC_EDWARDS", EC_PARAMS=ED25519, VALUE=BLOCK * 2), [("Sign", "EDDSA")]),
    (key("PUBLIC", "EC", EC_PARAMS=P256, EC_POINT=POINT), None),
    (key("PUBLIC", "EC_EDWARDS", EC_PARAMS=X25519, EC_POINT=BLOCK * 2), None),
    (key("SECRET", "AES", VALUE=b"seventeen bytes!!"), None),
    (key("SECRET", "GENERIC_SECRET", VALUE=b""), None),
    (key("PUBLIC", "RSA", MODULUS=b"\2" * 9, PUBLIC_EXPONENT=b"\4"), None),
    (key("PRIVATE", "EC", EC_PARAMS=b"curve", VALUE=b"value"), None),
    ({"CLASS": "CKO_CERTIFICATE", "CERTIFICATE_TYPE": 0, "SUBJECT": b"me", "VALUE": b""}, None),
    ({"CLASS": "CKO_DATA", "VALUE": bytes(600_000)}, None),
]
PAIRS = [
    ("RSA_PKCS_KEY_PAIR_GEN", {"MODULUS_BITS": 512}, RSA_USES),
    ("RSA_PKCS_KEY_PAIR_GEN", {"MODULUS_BITS": 768, "PUBLIC_EXPONENT": b"\1\0\0\0\1"}, RSA_USES),
    ("EC_KEY_PAIR_GEN", {"EC_PARAMS": P256}, [("Sign", "ECDSA")]),
    ("EC_EDWARDS_KEY_PAIR_GEN", {"EC_PARAMS": ED25519}, [("Sign", "EDDSA")]),
    ("EC_EDWARDS_KEY_PAIR_GEN", {"EC_PARAMS": X25519}, None),
]


def open_session(path):
    """Initializes a library, and returns a session with its first token."""
    library = Library(path)
    library.call("C_Initialize", None)
    handle = ULONG()
    slot = library.numbers("C_GetSlotList", 1)[0]
    library.call("C_OpenSession", slot, READ_WRITE, None, None, ctypes.byref(handle))
    return Session(library, handle.value)


class Scenario:
    """The calls of one seed. `steps` has the result or the `Refusal` of each."""

    def __init__(self, session, seed):
        self.session = session
        self.random = random.Random(seed)
        self.steps = {}
        # Whether both libraries have the same key material.
        self.is_fixed = True
        self.aes = session.create(key("SECRET", "AES", VALUE=BLOCK, DERIVE=True))

        origin = self.random.choice([self.create, self.create, self.generate, self.unwrap, self.derive])
        extra = self.random.choice([{}, {"EXTRACTABLE": True}, self.flag()])
        made = self.step(f"{origin.__name__} with {extra}", origin, extra, view=bool)
        if made:
            self.examine(*made)

        for handle in session.find({}):
            session.call("C_DestroyObject", handle)

    def step(self, name, call, *arguments, view=lambda result: result):
        try:
            result = call(*arguments)
        except Refusal as refusal:
            self.steps[name] = refusal
            return None
        self.steps[name] = view(result)
        return result

    def flag(self):
        return {self.random.choice(FLAGS): self.random.random() < 0.5}

    def create(self, extra):
        values, uses = self.random.choice(CREATED)
        # A wrapper appends its caller's attributes to its own.
        parts = [template({"LABEL": b"default"}), template(values | extra | {"LABEL": b"mine"})]
        array = b"".join(bytes(part) for part, _ in parts)
        return self.session.new_handle("C_CreateObject", array, sum(count for _, count in parts)), uses

    def generate(self, extra):
        self.is_fixed = False
        if self.random.random() < 0.3:
            name = self.random.choice(["AES", "GENERIC_SECRET"])
            return self.session.generate(f"{name}_KEY_GEN", {"VALUE_LEN": 32} | extra), SECRET_USES[name]

        mechanism, size, uses = self.random.choice(PAIRS)
        public, private = self.session.generate_pair(mechanism, size, extra)
        return self.random.choice([(public, None), (private, uses)])

    def unwrap(self, extra):
        kinds = [(key("SECRET", name), bytes(range(24)), uses) for name, uses in SECRET_USES.items()]
        values, plain, uses = self.random.choice([*kinds, (key("PRIVATE", "EC"), PKCS8, [("Sign", "ECDSA")])])
        wrapped = keywrap.aes_key_wrap_with_padding(BLOCK, plain)
        return self.session.unwrap("AES_KEY_WRAP_PAD", self.aes, wrapped, values | extra), uses

    def derive(self, extra):
        own = self.session.create(key("PRIVATE", "EC", EC_PARAMS=P256, VALUE=BLOCK * 2, DERIVE=True))
        agreement = ("ECDH1_DERIVE", structure(1, 0, 0, len(POINT), POINT)), own
        encryption = ("AES_ECB_ENCRYPT_DATA", structure(BLOCK * 2, 32)), self.aes
        name = self.random.choice(list(SECRET_USES))
        values = key("SECRET", name, VALUE_LEN=None if name == "DES3" else self.random.choice([None, 0, 16, 24]))
        return self.session.derive(*self.random.choice([agreement, encryption]), values | extra), SECRET_USES[name]

    def examine(self, handle, uses):
        session = self.session
        view = bytes if self.is_fixed else bool
        for name in FLAGS + FACTS + MATERIAL:
            self.step(f"read {name}", session.read, handle, name, view=view if name in MATERIAL else bytes)
        self.step("find by value", session.find, {"VALUE": BLOCK}, view=len)

        if uses:
            verb, mechanism = self.random.choice(uses)
            shown = len if mechanism == "ECDSA" else view
            self.step(f"{verb} with {mechanism}", session.run, verb, mechanism, handle, BLOCK * 2, view=shown)
        if uses in SECRET_USES.values():
            self.step("digest", self.digest, handle, view=view)
        if uses and uses is not RSA_USES:
            mechanism = self.random.choice(["AES_KEY_WRAP", "AES_KEY_WRAP_PAD"])
            self.step(f"wrap with {mechanism}", session.wrap, mechanism, self.aes, handle, view=view)

        change = self.flag()
        self.step(f"copy with {change}", session.new_handle, "C_CopyObject", handle, *template(change), view=bool)
        self.step(f"set {change}", session.call, "C_SetAttributeValue", handle, *template(change))

    def digest(self, handle):
        self.session.call("C_DigestInit", pointer_to("SHA256"))
        self.step("digest no key", self.session.call, "C_DigestKey", 0)
        self.session.call("C_DigestKey", handle)
        return self.session.output("C_Digest", BLOCK, len(BLOCK))
