"""Signs with OpenSSL's API in many threads and in forked children, and prints each signature in hexadecimal.

Usage: threads_and_forks.py LIBCRYPTO MESSAGE KEY...

`ctypes` opens libcrypto with RTLD_LOCAL, so the library can't find OpenSSL's functions among the program's symbols.
"""

import ctypes
import os
import sys
import threading
from ctypes import byref, c_size_t, c_void_p

THREADS, CHILDREN, ROUNDS = 16, 3, 5
OPENSSL_INIT_LOAD_CONFIG = 0x40

crypto = ctypes.CDLL(sys.argv[1])
message = sys.argv[2].encode()


def call(name, *arguments):
    """Calls a function that returns a pointer."""
    function = getattr(crypto, name)
    function.restype = c_void_p
    pointer = function(*arguments)
    assert pointer, name
    return c_void_p(pointer)


def read(path):
    file = call("BIO_new_file", path.encode(), b"r")
    key = call("PEM_read_bio_PrivateKey", file, None, None, None)
    crypto.BIO_free(file)
    return key


def sign_with_each(keys):
    for number, key in enumerate(keys):
        context, signature, length = call("EVP_MD_CTX_new"), ctypes.create_string_buffer(512), c_size_t(512)
        assert crypto.EVP_DigestSignInit(context, None, call("EVP_sha256"), None, key) == 1
        assert crypto.EVP_DigestSign(context, signature, byref(length), message, c_size_t(len(message))) == 1
        crypto.EVP_MD_CTX_free(context)
        # libssl takes an old entry of the queue for a failure of its own call.
        assert crypto.ERR_peek_error() == 0
        os.write(1, f"{number} {signature.raw[: length.value].hex()}\n".encode())


def sign_in_threads(keys):
    start = threading.Barrier(THREADS)

    def work():
        start.wait()
        for _ in range(ROUNDS):
            sign_with_each(keys)

    threads = [threading.Thread(target=work) for _ in range(THREADS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def sign_and_generate(keys):
    """Checks that a signature doesn't make OpenSSL take the provider for new keys, even if its cache is empty."""
    has_providers = hasattr(crypto, "OSSL_PROVIDER_load")
    if has_providers:
        # This empties the cache.
        assert crypto.EVP_set_default_properties(None, b"") == 1
    sign_with_each(keys)
    if has_providers:
        crypto.EVP_PKEY_free(call("EVP_PKEY_Q_keygen", None, None, b"EC", b"P-256"))


def main():
    assert crypto.OPENSSL_init_crypto(ctypes.c_uint64(OPENSSL_INIT_LOAD_CONFIG), None) == 1
    keys = [read(path) for path in sys.argv[3:]]
    sign_in_threads(keys)
    # As a web server does for its workers.
    os.environ.clear()
    children = []
    for _ in range(CHILDREN):
        if (child := os.fork()) == 0:
            sign_with_each(keys)
            return
        children.append(child)
    sign_with_each(keys)
    assert [os.waitpid(child, 0)[1] for child in children] == [0] * CHILDREN
    # The children's ends have left the parent's connections alone.
    sign_and_generate(keys)
    # The other keys remain when OpenSSL cleans up.
    crypto.EVP_PKEY_free(keys[0])


main()
