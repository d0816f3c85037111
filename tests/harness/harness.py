"""Applications that meet the fault plans of docs/guides/faults.md. Each prints what happened."""

import os
import sys
import time

import pkcs11
from pkcs11 import Attribute, KeyType, Mechanism, ObjectClass

TOKEN = pkcs11.lib(os.environ["MODULE"]).get_token(token_label=os.environ["TOKEN"])
PIN = os.environ["PIN"]


def open_session():
    return TOKEN.open(rw=True, user_pin=PIN)


def key_in(session):
    return session.get_key(object_class=ObjectClass.PRIVATE_KEY, label="tls")


def outcomes(call, times):
    """Prints `ok` or the error of each call."""
    for _ in range(times):
        try:
            call()
            print("ok")
        except pkcs11.exceptions.PKCS11Error as error:
            print(type(error).__name__)


def sign(times=5):
    key = key_in(open_session())
    outcomes(lambda: key.sign(b"a digest of 32 bytes.............", mechanism=Mechanism.ECDSA), int(times))


def sign_patiently(times):
    """Signs so often, and waits after each refusal."""
    key = key_in(open_session())
    refused = 0
    for _ in range(int(times)):
        pause = 0.05
        while True:
            try:
                key.sign(b"a digest of 32 bytes.............", mechanism=Mechanism.ECDSA)
                break
            except pkcs11.exceptions.FunctionFailed:
                refused += 1
                time.sleep(pause)
                pause *= 2
    print("refused" if refused else "never refused")


def generate():
    session = open_session()
    curve = {Attribute.EC_PARAMS: pkcs11.util.ec.encode_named_curve_parameters("secp256r1")}
    parameters = session.create_domain_parameters(KeyType.EC, curve, local=True)
    outcomes(lambda: parameters.generate_keypair(store=True, label="new"), 1)
    print(len(list(session.get_objects({Attribute.LABEL: "new"}))))


def sign_with_deleted_key():
    key = open_session().generate_key(KeyType.AES, 256, store=True, label="retired")
    outcomes(lambda: key.sign(b"data", mechanism=Mechanism.AES_CMAC), 1)
    key.destroy()
    outcomes(lambda: key.sign(b"data", mechanism=Mechanism.AES_CMAC), 1)


def open_sessions():
    outcomes(TOKEN.open, 4)


def sign_and_return():
    """Signs until the token is removed, and goes on when it's back."""
    sign(3)
    deadline = time.monotonic() + 20
    while not pkcs11.lib(os.environ["MODULE"]).get_slots(token_present=True):
        assert time.monotonic() < deadline, "the token isn't back"
        time.sleep(0.02)
    sign(1)


def log_in():
    outcomes(lambda: open_session().close(), 4)


def old_habits():
    session = open_session()
    key_in(session).copy({Attribute.LABEL: "copy"})
    session.generate_key(KeyType.DES3, label="old")


globals()[sys.argv[1]](*sys.argv[2:])
