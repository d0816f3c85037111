"""Tries a PIN on all that the files of a token contain, as somebody would who has stolen them.

This is a second implementation of docs/reference/softhsm-mode.md. It reads old entries of the log too, and
ignores which role or token a record names.
"""

import base64
import hashlib
import hmac
import re
import struct

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives import cmac
from cryptography.hazmat.primitives.ciphers import aead, algorithms
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id

MAGIC = b"strongroom log 1"
DELETED = 0xFFFFFFFF
PLAIN_RECORD = re.compile(rb"(?s).{9}(\$argon2id\$v=19\$m=(\d+),t=(\d+),p=1\$([^$]+)\$)A+\0(.*)")
# The attributes of token.object with the key that the SO's or the user's PIN encrypts.
ENCRYPTED_KEY = re.compile(rb"(?s)\x80\0\x53[\x4c\x4d]\0{7}\x03\0{7}\x48(.{72})")


def opened_keys(token, pin):
    """Returns the keys that a PIN decrypts in Strongroom's files. With 64 bytes, they include SoftHSM's key."""
    secrets = [b"", *ENCRYPTED_KEY.findall((token / "token.object").read_bytes())]
    found = []
    for name, value in all_records(token):
        keys = [hashlib.sha256(b"strongroom PIN record\0" + secret).digest() for secret in [*secrets, name[-8:]]]
        for record in [value, *(unseal(key, value[1:]) for key in keys)]:
            found.append(open_plain(record or b"", pin.encode()))
    return [keys for keys in found if keys]


def all_records(token):
    for file in token.glob("strongroom.*"):
        log = file.read_bytes()
        at = len(MAGIC) if log.startswith(MAGIC) else len(log)
        while at < len(log):
            end = at + 8 + int.from_bytes(log[at : at + 4], "little")
            at += 16
            while at < end:
                name_length, length = struct.unpack_from("<II", log, at)
                start = at + 8 + name_length
                name, at = log[at + 8 : start], start + (0 if length == DELETED else length)
                yield name, log[start:at]
            at = end + len(MAGIC)


def open_plain(record, pin):
    if not (found := PLAIN_RECORD.fullmatch(record)):
        return None

    salt = base64.b64decode(found[4] + b"==")
    argon2 = Argon2id(salt=salt, length=32, iterations=int(found[3]), lanes=1, memory_cost=int(found[2]))
    key = b"\xff" + found[1] + base64.b64encode(argon2.derive(pin)).rstrip(b"=")
    for _ in range(1500 + 0xFF):
        key = hashlib.sha256(key).digest()
    return unseal(key, found[5])


def unseal(root, sealed):
    """XAES-256-GCM, after a byte with the version."""
    key = hmac.digest(root, b"strongroom sealing v1 seal\0\1", "sha256")
    nonce, ciphertext = sealed[1:25], sealed[25:]
    if not ciphertext:
        return None

    halves = [cmac.CMAC(algorithms.AES(key)) for _ in range(2)]
    for number, half in enumerate(halves, 1):
        half.update(bytes([0, number, ord("X"), 0]) + nonce[:12])
    try:
        return aead.AESGCM(b"".join(half.finalize() for half in halves)).decrypt(nonce[12:], ciphertext, b"")
    except InvalidTag:
        return None
