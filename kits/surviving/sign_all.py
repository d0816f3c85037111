"""Signs a text with each P-256 key of KMS whose alias begins with a prefix, and prints signatures as JWS has them.

docs/guides/surviving-hsm-failures.md explains it. Usage: python3 sign_all.py alias/PREFIX TEXT
"""

import sys
from base64 import urlsafe_b64encode

import boto3
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature

kms = boto3.client("kms")


def aliases() -> list[str]:
    pages = kms.get_paginator("list_aliases").paginate()
    names = [alias["AliasName"] for page in pages for alias in page["Aliases"]]
    return [name for name in names if not name.startswith("alias/aws/")]


def sign(alias: str, message: bytes) -> bytes:
    signed = kms.sign(KeyId=alias, Message=message, SigningAlgorithm="ECDSA_SHA_256")
    r, s = decode_dss_signature(signed["Signature"])
    return b"".join(number.to_bytes(32, "big") for number in (r, s))


if __name__ == "__main__":
    prefix, text = sys.argv[1:]
    for name in aliases():
        if name.startswith(prefix):
            print(name, urlsafe_b64encode(sign(name, text.encode())).rstrip(b"=").decode())
