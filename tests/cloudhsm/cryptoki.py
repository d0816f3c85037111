"""The module by ctypes, without the corrections that a client library would make. A failed call raises `Refusal`.

Attributes and mechanisms go by their names without `CKA_` and `CKM_`. A template is a dictionary.
"""

import ctypes
import os
import sys
from ctypes import byref

import replay
from evidence import HERE
from outcome import Refusal
from PyKCS11 import LowLevel

sys.path.append(str(HERE.parent / "pkcs11/mechanisms"))
import module
import parameters
from module import ULONG

__all__ = ["ULONG", "parameters"]

CONSTANTS = {name: value for name, value in vars(LowLevel).items() if name[:2] == "CK" and isinstance(value, int)} | {
    "CKM_CLOUDHSM_SP800_108_COUNTER_KDF": 0x80000001,
    "CKM_CLOUDHSM_ML_DSA_KEY_PAIR_GEN": 0x8000001C,
    "CKM_CLOUDHSM_ML_DSA": 0x8000001D,
    "CKM_CLOUDHSM_EXT_MU_ML_DSA": 0x8000001E,
    "CKM_CLOUDHSM_EDDSA": 0x80001057,
    "CKM_CLOUDHSM_AES_GCM": 0x80001087,
    "CKM_CLOUDHSM_AES_KEY_WRAP_NO_PAD": 0x80002109,
    "CKM_CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD": 0x8000210A,
    "CKM_CLOUDHSM_AES_KEY_WRAP_ZERO_PAD": 0x8000216F,
    # AWS's number is unknown, so this is the standard's CKA_PARAMETER_SET.
    "CKA_CLOUDHSM_PARAMETER_SET": 0x61D,
}
READ_ONLY = CONSTANTS["CKF_SERIAL_SESSION"]
READ_WRITE = READ_ONLY | CONSTANTS["CKF_RW_SESSION"]
# No result is longer, so no call needs to ask for its length.
BUFFER_BYTES = 20_000


class Library:
    """The module. It reads its configuration in `initialize`."""

    def __init__(self, path=replay.BIN / "libstrongroom_pkcs11.so"):
        self.functions = ctypes.CDLL(str(path))

    def call(self, function, *arguments):
        entry = getattr(self.functions, function)
        entry.restype = ULONG
        if code := entry(*[ULONG(value) if isinstance(value, int) else value for value in arguments]):
            raise Refusal(function, name_of("CKR_", code))

    def initialize(self, config):
        os.environ["STRONGROOM_CONFIG"] = str(config)
        self.call("C_Initialize", None)

    def finalize(self):
        """Finalizes the module, if it's initialized."""
        self.functions.C_Finalize(None)

    def slot(self):
        [slot] = self.numbers("C_GetSlotList", 1)
        return slot

    def numbers(self, function, argument):
        """Returns the list of `C_GetSlotList` or `C_GetMechanismList`."""
        array = (ULONG * 1000)()
        count = ULONG(len(array))
        self.call(function, argument, array, byref(count))
        return array[: count.value]

    def open(self, flags=READ_WRITE, application=None, notify=None):
        handle = ULONG()
        self.call("C_OpenSession", self.slot(), flags, application, notify, byref(handle))
        return Session(self, handle.value)

    def log_in(self, config):
        """Initializes the module anew, and returns a session of the crypto user."""
        self.finalize()
        self.initialize(config)
        session = self.open()
        session.login()
        return session


class Session:
    """A session. A mechanism is a name, or a pair of a name and a parameter."""

    def __init__(self, library, handle):
        self.library = library
        self.handle = handle

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.call("C_CloseSession")

    def call(self, function, *arguments):
        self.library.call(function, self.handle, *arguments)

    def login(self, pin=replay.PIN):
        self.call("C_Login", CONSTANTS["CKU_USER"], pin.encode(), len(pin))

    def create(self, attributes):
        return self.new_handle("C_CreateObject", *template(attributes))

    def generate(self, mechanism, attributes):
        return self.new_handle("C_GenerateKey", pointer_to(mechanism), *template(attributes))

    def generate_pair(self, mechanism, public, private):
        """Returns the public and the private key."""
        first = ULONG()
        templates = (*template(public), *template(private))
        second = self.new_handle("C_GenerateKeyPair", pointer_to(mechanism), *templates, byref(first))
        return first.value, second

    def derive(self, mechanism, key, attributes):
        return self.new_handle("C_DeriveKey", pointer_to(mechanism), key, *template(attributes))

    def wrap(self, mechanism, wrapping, key):
        return self.output("C_WrapKey", pointer_to(mechanism), wrapping, key)

    def unwrap(self, mechanism, unwrapping, wrapped, attributes):
        arguments = (pointer_to(mechanism), unwrapping, wrapped, len(wrapped), *template(attributes))
        return self.new_handle("C_UnwrapKey", *arguments)

    def read(self, key, attribute):
        array, count = template({attribute: bytes(4096)})
        self.call("C_GetAttributeValue", key, array, count)
        return ctypes.string_at(array[0].value, array[0].len)

    def is_true(self, key, attribute):
        return {b"\0": False, b"\1": True}[self.read(key, attribute)]

    def find(self, attributes):
        array = (ULONG * 100)()
        count = ULONG()
        self.call("C_FindObjectsInit", *template(attributes))
        self.call("C_FindObjects", array, len(array), byref(count))
        self.call("C_FindObjectsFinal")
        return array[: count.value]

    def run(self, verb, mechanism, key, data):
        """Returns the result of a single-part operation. `verb` is `Sign`, `Encrypt` or `Decrypt`."""
        self.call(f"C_{verb}Init", pointer_to(mechanism), key)
        return self.output(f"C_{verb}", data, len(data))

    def sign_in_parts(self, mechanism, key, data):
        self.call("C_SignInit", pointer_to(mechanism), key)
        for part in (data[:1], data[1:]):
            self.call("C_SignUpdate", part, len(part))
        return self.output("C_SignFinal")

    def verify(self, mechanism, key, data, signature):
        self.call("C_VerifyInit", pointer_to(mechanism), key)
        self.call("C_Verify", data, len(data), signature, len(signature))

    def new_handle(self, function, *arguments):
        handle = ULONG()
        self.call(function, *arguments, byref(handle))
        return handle.value

    def output(self, function, *arguments):
        buffer = ctypes.create_string_buffer(BUFFER_BYTES)
        length = ULONG(BUFFER_BYTES)
        self.call(function, *arguments, buffer, byref(length))
        return buffer.raw[: length.value]


class ModuleCase(replay.ReplayCase):
    """Replays that each get a new `self.session` of the crypto user. `self.keeper` outlives them."""

    # A further line of client.toml.
    client_setting = ""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.library = Library()
        cls.addClassCleanup(cls.library.finalize)
        cls.keeper = cls.library.log_in(cls.config_with(cls.client_setting))
        cls.create_keys()

    @classmethod
    def create_keys(cls):
        """Creates the keys that the replays share, in `cls.keeper`."""

    def outcome(self, name):
        with self.library.open() as self.session:
            return super().outcome(name)


def template(attributes):
    """Returns an array and its length. A value can also be a template, or a constant's name. `None` is left out."""
    values = {}
    nested = []
    for name, value in attributes.items():
        if isinstance(value, dict):
            nested.append(template(value)[0])
            value = bytes(nested[-1])
        if value is not None:
            values[CONSTANTS[f"CKA_{name}"]] = CONSTANTS[value] if isinstance(value, str) else value
    array, count = module.template(values)
    array.kept += nested
    return array, count


def pointer_to(mechanism):
    name, parameter = (mechanism, None) if isinstance(mechanism, str) else mechanism
    return byref(module.Mechanism(name, CONSTANTS[f"CKM_{name}"], parameter))


def name_of(prefix, number):
    """Returns the name of a constant. Of several, such as CKK_EC and CKK_ECDSA, it takes the shortest."""
    names = [name for name, value in CONSTANTS.items() if name.startswith(prefix) and value == number]
    return min(names, key=len, default=hex(number))


def flag_names(flags, names):
    """Returns the names of the bits that are set, and then any other bits in hexadecimal."""
    found = [name for name in names if flags & CONSTANTS[name]]
    rest = flags & ~sum(CONSTANTS[name] for name in names)
    return [*found, hex(rest)] if rest else found
