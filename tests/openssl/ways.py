"""Signs, decrypts and serves TLS with `openssl`, and checks the results with an OpenSSL that doesn't have the library.

That one is inside the package `cryptography`, or behind Python's `ssl`.
"""

import contextlib
import re
import socket
import ssl
import subprocess
from typing import NamedTuple

import keys
from cluster import DEBIAN, INSTALLATIONS, LIMIT, OpenSSL, end, wait_until
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding

MESSAGE = b"a message to sign or to encrypt"
# The setups in which the command line names the library.
OPTIONS = {
    "engine-option": ["-engine", "cloudhsm"],
    "provider-option": ["-provider", "cloudhsm", "-provider", "default"],
}


class Way(NamedTuple):
    """An OpenSSL, one of `cluster.SETUPS` or `OPTIONS`, and further options for each of its commands."""

    version: OpenSSL
    setup: str
    options: tuple = ()

    def __repr__(self):
        return " ".join([self.version.version, self.setup, *self.options])

    def environment(self, cluster, **changes):
        return cluster.environment(None if self.setup in OPTIONS else self.setup, **changes)

    def line(self, command, *arguments):
        words = [self.version.program, command, *OPTIONS.get(self.setup, []), *self.options, *arguments]
        return [str(word) for word in words]

    def run(self, cluster, *arguments, stdin=b"", ok=True, **changes):
        """Runs a command of `openssl`. `changes` are those of `Cluster.environment`."""
        return cluster.run(*self.line(*arguments), env=self.environment(cluster, **changes), stdin=stdin, ok=ok)

    def sign(self, key, *options, path=None, digest="sha256", **others):
        """Signs `MESSAGE` with a key's file, or with the one at `path`."""
        if key.kind == "rsa" or key.kind in keys.CURVES:
            return self.run(
                key.cluster, "dgst", f"-{digest}", "-sign", path or key.path, *options, stdin=MESSAGE, **others
            )
        options = ["-inkey", path or key.path, "-in", key.cluster.file(MESSAGE), *options]
        return self.run(key.cluster, "pkeyutl", "-sign", "-rawin", *options, **others)

    def expect_signature(self, key, *options, **others):
        """Signs, and checks the signature. The node must have made it, unless it's a software key."""
        with key.cluster.expect(sign=0 if key.handle is None else 1):
            signed = self.sign(key, *options, **others)
        verify(key, signed.stdout, others.get("digest", "sha256"))
        assert "strongroom[" not in signed.stderr, signed.said

    def decrypt(self, key, ciphertext, *options, **others):
        return self.run(key.cluster, "pkeyutl", "-decrypt", "-inkey", key.path, *options, stdin=ciphertext, **others)

    @contextlib.contextmanager
    def server(self, cluster, connections, *options, **changes):
        """Runs `s_server` for a number of connections, and yields its port. After them it must end by itself."""
        line = self.line("s_server", "-accept", "127.0.0.1:0", "-www", "-naccept", connections, *options)
        log = cluster.file()
        with log.open("w") as output:
            streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
            process = subprocess.Popen(line, cwd=cluster.root, env=self.environment(cluster, **changes), **streams)

        def port():
            assert process.poll() is None, "the server has ended"
            return re.search(r"ACCEPT 127.0.0.1:(\d+)\n", log.read_text())

        try:
            wait_until(port, lambda: "the server doesn't listen")
            yield int(port()[1])
            assert process.wait(LIMIT) == 0, f"exit code {process.returncode}"
        except Exception as error:
            error.add_note(f"{' '.join(line)}\n{log.read_text()}")
            raise
        finally:
            end(process)


ENGINE, PROVIDER = Way(DEBIAN, "engine-option"), Way(DEBIAN, "provider-last")
EVERY_WAY = [Way(version, setup) for version in INSTALLATIONS for setup in version.setups]


def at_this_level(*ways):
    """Returns the ways whose version of OpenSSL belongs to the level of this run."""
    return [way for way in ways if way.version in INSTALLATIONS]


def algorithm(digest):
    return getattr(hashes, digest.upper().replace("-", "_"))()


def verify(key, signature, digest="sha256"):
    """Checks a signature of `MESSAGE`; for RSA one with the padding of PKCS#1 v1.5."""
    if key.kind == "rsa":
        key.public.verify(signature, MESSAGE, padding.PKCS1v15(), algorithm(digest))
    elif key.kind in keys.CURVES:
        key.public.verify(signature, MESSAGE, ec.ECDSA(algorithm(digest)))
    else:
        key.public.verify(signature, MESSAGE)


def pkeyopts(*settings):
    return [word for setting in settings for word in ("-pkeyopt", setting)]


def fetch(port, authority, cipher=None):
    """Gets the page of `s_server` after a full handshake: with TLS 1.3, or with a cipher of TLS 1.2."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(authority)
    context.minimum_version = context.maximum_version = ssl.TLSVersion.TLSv1_2 if cipher else ssl.TLSVersion.TLSv1_3
    if cipher:
        context.set_ciphers(cipher)
    with (
        socket.create_connection(("127.0.0.1", port), LIMIT) as connection,
        context.wrap_socket(connection, server_hostname="localhost") as tls,
        tls.makefile("rb") as answer,
    ):
        tls.sendall(b"GET / HTTP/1.0\r\n\r\n")
        assert answer.read().startswith(b"HTTP/1.0 200 ok")
