"""Uses key files through functions of OpenSSL that its command doesn't call.

Usage: api_calls.py LIBCRYPTO[,LIBCRYPTO] ACTION MESSAGE KEY...

Prints a line for each library and key: the result in hexadecimal, or `refused`.
"""

import base64
import ctypes
import hashlib
import sys
from ctypes import byref, c_char_p, c_long, c_size_t, c_uint, c_void_p
from pathlib import Path

OPENSSL_INIT_LOAD_CONFIG = 0x40
# All combinations of the private key, the public key, domain parameters and other parameters.
SELECTIONS = [low | high for low in range(8) for high in (0, 0x80) if low | high]


class RefusedError(Exception):
    """OpenSSL has returned an error."""


class Program:
    """A copy of OpenSSL that has read its configuration. Each method that takes a path is an action."""

    def __init__(self, library, message):
        self.crypto, self.message = ctypes.CDLL(library), message
        self.check("OPENSSL_init_crypto", ctypes.c_uint64(OPENSSL_INIT_LOAD_CONFIG), None)

    def pem(self, path):
        return self.sign(self.read(path))

    def own_context(self, path):
        context = self.new("OSSL_LIB_CTX_new")
        return self.sign(self.read(path, context), context)

    def late_base(self, path):
        self.read(path)
        self.new("OSSL_PROVIDER_load", None, b"base")
        return self.pem(path)

    def d2i(self, path):
        return self.sign(self.read_legacy(path))

    def ecdsa_sign(self, path):
        digest, signature, length = hashlib.sha256(self.message).digest(), ctypes.create_string_buffer(512), c_uint()
        key = self.new("EVP_PKEY_get0_EC_KEY", self.read_legacy(path))
        self.check("ECDSA_sign", 0, digest, len(digest), signature, byref(length), key)
        return signature[: length.value]

    def ecdh(self, path):
        """Agrees on a secret with the key's own public half."""
        key, secret, length = self.read_legacy(path), ctypes.create_string_buffer(512), c_size_t(512)
        context = self.new("EVP_PKEY_CTX_new", key, None)
        self.check("EVP_PKEY_derive_init", context)
        self.check("EVP_PKEY_derive_set_peer", context, key)
        self.check("EVP_PKEY_derive", context, secret, byref(length))
        return secret[: length.value]

    def print_params(self, path):
        output, text = self.new("BIO_new", self.new("BIO_s_mem")), ctypes.create_string_buffer(4096)
        self.check("EVP_PKEY_print_params", output, self.read(path), 0, None)
        return text[: self.crypto.BIO_read(output, text, len(text))]

    def each_selection(self, path):
        """Encodes, exports and checks each part of the key, which may fail. Comparing and signing must work."""
        key, output = self.read(path), self.new("BIO_new", self.new("BIO_s_null"))
        for selection in SELECTIONS:
            self.crypto.EVP_PKEY_todata(key, selection, byref(c_void_p()))
            for form in (b"TEXT", b"DER", b"PEM", b"blob"):
                encoder = self.new("OSSL_ENCODER_CTX_new_for_pkey", key, selection, form, None, None)
                self.crypto.OSSL_ENCODER_to_bio(encoder, output)
        for part in ("param", "public", "private", "pairwise"):
            self.crypto[f"EVP_PKEY_{part}_check"](self.new("EVP_PKEY_CTX_new", key, None))
        der = c_void_p()
        length = self.crypto.i2d_PUBKEY(key, byref(der))
        public = self.new("d2i_PUBKEY", None, byref(der), c_long(length))
        for pair in ((public, key), (key, public)):
            self.crypto.EVP_PKEY_copy_parameters(*pair)
            self.check("EVP_PKEY_eq", *pair)
        return self.sign(self.new("EVP_PKEY_dup", key))

    def read(self, path, context=None):
        file = self.new("BIO_new_file", path.encode(), b"r")
        return self.new("PEM_read_bio_PrivateKey_ex", file, None, None, None, context, None)

    def read_legacy(self, path):
        header, *lines, _ = Path(path).read_text().splitlines()
        der, key = base64.b64decode("".join(lines)), self.new("EVP_PKEY_new")
        algorithm, structure = ("RSA", "RSA") if "RSA" in header else ("EC", "EC_KEY")
        legacy = self.new(f"d2i_{algorithm}PrivateKey", None, byref(c_char_p(der)), c_long(len(der)))
        self.check(f"EVP_PKEY_set1_{structure}", key, legacy)
        return key

    def sign(self, key, context=None):
        """Signs with the key's default hash, which is SHA-256 for RSA and EC."""
        digest, signature, length = self.new("EVP_MD_CTX_new"), ctypes.create_string_buffer(8192), c_size_t(8192)
        self.check("EVP_DigestSignInit_ex", digest, None, None, context, None, key, None)
        self.check("EVP_DigestSign", digest, signature, byref(length), self.message, c_size_t(len(self.message)))
        return signature[: length.value]

    def new(self, name, *arguments):
        """Calls a function that returns a pointer."""
        function = self.crypto[name]
        function.restype = c_void_p
        if pointer := function(*arguments):
            return c_void_p(pointer)
        raise RefusedError(name)

    def check(self, name, *arguments):
        if self.crypto[name](*arguments) != 1:
            raise RefusedError(name)


def main(libraries, action, message, *paths):
    for program in [Program(library, message.encode()) for library in libraries.split(",")]:
        for path in paths:
            try:
                print(getattr(program, action)(path).hex())
            except RefusedError as error:
                print("refused")
                print(f"{error} failed for {path}", file=sys.stderr)


if __name__ == "__main__":
    main(*sys.argv[1:])
