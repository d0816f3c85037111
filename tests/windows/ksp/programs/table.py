"""Calls the provider's table of functions as `ncrypt.dll` does, and returns the names of its codes."""

import ctypes
import hashlib
import struct
from ctypes import byref, c_size_t, c_uint32, c_void_p, c_wchar_p

NAME = "CloudHSM Key Storage Provider"
FUNCTIONS = (
    "OpenProvider OpenKey CreatePersistedKey GetProviderProperty GetKeyProperty SetProviderProperty SetKeyProperty "
    "FinalizeKey DeleteKey FreeProvider FreeKey FreeBuffer Encrypt Decrypt IsAlgSupported EnumAlgorithms EnumKeys "
    "ImportKey ExportKey SignHash VerifySignature PromptUser NotifyChangeKey SecretAgreement DeriveKey FreeSecret "
    "KeyDerivation CreateClaim VerifyClaim"
)
# The last bytes of the codes in winerror.h.
CODES = {
    0x05: "BAD_DATA",
    0x06: "BAD_SIGNATURE",
    0x09: "BAD_FLAGS",
    0x0B: "BAD_KEY_STATE",
    0x0F: "EXISTS",
    0x11: "NOT_FOUND",
    0x16: "BAD_KEYSET",
    0x20: "FAIL",
    0x26: "INVALID_HANDLE",
    0x27: "INVALID_PARAMETER",
    0x28: "BUFFER_TOO_SMALL",
    0x29: "NOT_SUPPORTED",
    0x2A: "NO_MORE_ITEMS",
}
PKCS1, PSS, MACHINE, SILENT, OVERWRITE = 0x2, 0x8, 0x20, 0x40, 0x80
DIGEST = hashlib.sha256(b"message").digest()


class Padding(ctypes.Structure):
    """`BCRYPT_PSS_PADDING_INFO`, which begins like `BCRYPT_PKCS1_PADDING_INFO`."""

    _fields_ = (("hash", c_wchar_p), ("salt", c_uint32))


class KspError(Exception):
    pass


class Table:
    """The loaded DLL. Its attributes are the functions, which raise `KspError`."""

    def __init__(self):
        self.library = ctypes.WinDLL("strongroom_ksp.dll")
        self.words = ctypes.POINTER(c_void_p)()
        assert self.library.GetKeyStorageInterface(NAME, byref(self.words), 0) == 0

    def __getattr__(self, name):
        function = ctypes.CFUNCTYPE(c_uint32)(self.words[1 + FUNCTIONS.split().index(name)])

        def call(*arguments):
            words = [c_size_t(argument) if isinstance(argument, int) else argument for argument in arguments]
            if code := function(*words):
                raise KspError(CODES.get(code - 0x80090000, hex(code)))

        return call

    def unload(self):
        assert ctypes.windll.kernel32.FreeLibrary(c_void_p(self.library._handle))

    def open(self, name=NAME):
        self.OpenProvider(byref(provider := c_size_t()), name, 0)
        return provider.value

    def open_key(self, provider, name, spec=0, flags=0):
        self.OpenKey(provider, byref(key := c_size_t()), name, spec, flags)
        return key.value

    def begin(self, provider, name, algorithm="ECDSA_P256", flags=0):
        self.CreatePersistedKey(provider, byref(key := c_size_t()), algorithm, name, 0, flags)
        return key.value

    def create(self, provider, *arguments, **options):
        key = self.begin(provider, *arguments, **options)
        self.FinalizeKey(provider, key, 0)
        return key

    def result(self, function, *arguments, flags=0):
        """Asks for the length of a result, and then for the result."""
        function(*arguments, None, 0, byref(length := c_uint32()), flags)
        output = ctypes.create_string_buffer(length.value)
        function(*arguments, output, len(output), byref(length), flags)
        assert length.value == len(output)
        return output.raw

    def get(self, key, name, flags=0):
        return self.result(self.GetKeyProperty, 0, key, name, flags=flags)

    def set(self, key, name, value, flags=0):
        self.SetKeyProperty(0, key, name, value, len(value), flags)

    def export(self, key, kind="PUBLICBLOB"):
        return self.result(self.ExportKey, 0, key, 0, kind, None)

    def sign(self, key, padding=None, flags=0, digest=DIGEST):
        return self.result(self.SignHash, 0, key, padding and byref(padding), digest, len(digest), flags=flags)

    def verify(self, key, signature, padding=None, flags=0, digest=DIGEST):
        self.VerifySignature(0, key, padding and byref(padding), digest, len(digest), signature, len(signature), flags)

    def keys(self, provider):
        """Returns the name and the algorithm of each key."""
        found, state = [], c_void_p()
        while (
            outcome(self.EnumKeys, provider, None, byref(key := ctypes.POINTER(c_wchar_p)()), byref(state), 0) == "ok"
        ):
            found.append((key[0], key[1]))
            self.FreeBuffer(key)
        assert outcome(self.EnumKeys, provider, None, byref(key), byref(state), 0) == "NO_MORE_ITEMS"
        self.FreeBuffer(state)
        return found


def outcome(function, *arguments, **options):
    """Returns "ok", or the name of the error."""
    try:
        function(*arguments, **options)
    except KspError as error:
        return str(error)
    return "ok"


def numbers(*values):
    return struct.pack(f"<{len(values)}I", *values)


def text(value):
    return f"{value}\0".encode("utf-16-le")
