"""What the programs in Python share. Their first argument is `correct` or `mistaken`."""

import os
import sys

import pkcs11

MISTAKEN = {"correct": False, "mistaken": True}[sys.argv[1]]


def library():
    return pkcs11.lib(os.environ["PKCS11_MODULE"])


def open_session():
    token = library().get_token(token_label=os.environ["PKCS11_TOKEN_LABEL"])
    return token.open(rw=True, user_pin=os.environ["PKCS11_PIN"])
