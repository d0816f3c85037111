"""Clients of KMS with mistakes that others have had. The second argument chooses one."""

import sys
import time

from cloud import client
from hsm import MISTAKEN

kms = client("kms")


def tags():
    """Reads a new key's tags without a retry."""
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    try:
        kms.list_resource_tags(KeyId=key)
    except kms.exceptions.NotFoundException:
        if MISTAKEN:
            raise
        time.sleep(0.1)
        kms.list_resource_tags(KeyId=key)
    finally:
        kms.schedule_key_deletion(KeyId=key, PendingWindowInDays=7)


def padding():
    """Converts a signature from DER, and doesn't pad its numbers."""
    der = kms.sign(KeyId="alias/signing", Message=b"text", SigningAlgorithm="ECDSA_SHA_256")["Signature"]
    numbers = [der[4 : 4 + der[3]][-32:], der[6 + der[3] :][-32:]]
    raw = b"".join(number if MISTAKEN else number.rjust(32, b"\0") for number in numbers)
    sys.exit(len(raw) != 64)


def aliases():
    """Reads one page of aliases."""
    pages = [kms.list_aliases()] if MISTAKEN else kms.get_paginator("list_aliases").paginate()
    for page in pages:
        for alias in page["Aliases"]:
            print(alias["AliasName"])


{"tags": tags, "padding": padding, "aliases": aliases}[sys.argv[2]]()
