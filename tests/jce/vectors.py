"""Turns Wycheproof's vectors into the lines that programs/Calls.java reads.

A vector runs under `cloudhsm`, or under `standard` if CloudHSM doesn't have its sizes or parameters.
"""

import functools
import json
import os
from pathlib import Path
from typing import NamedTuple

from jvm import TARGET

# tests/unittest_runner/wycheproof.rs writes the files of the crate `wycheproof` there.
FOLDER = Path(os.environ.get("STRONGROOM_WYCHEPROOF") or TARGET / "tmp/wycheproof")


class ProviderCall(NamedTuple):
    """A line for Calls.java, and the result that a valid vector has."""

    method: str
    on_cloudhsm: bool
    arguments: list
    result: str = ""
    # For a MAC: the vector has only the first digits, and an invalid one differs from them.
    prefix: bool = False

    @property
    def profile(self):
        return "cloudhsm" if self.on_cloudhsm else "standard"

    @property
    def line(self):
        return " ".join(map(str, [self.method, self.profile, *self.arguments]))


class LeftOut(Exception):
    """Says why the provider can't be asked."""


def groups(name):
    path = FOLDER / f"{name}_test.json"
    assert path.is_file(), f"{path} is missing: run `cargo xtask test jce::vectors` once"
    return json.loads(path.read_text())["testGroups"]


def calls(name, group, test):
    """Returns the calls for a vector of a file."""
    (convert,) = (function for beginning, function in CONVERTERS.items() if name.startswith(beginning))
    return list(convert(name, group, test))


def verification(algorithm, key_type, key, test, *more, on_cloudhsm=True):
    return ProviderCall("verify", on_cloudhsm, [algorithm, key, key_type, test["msg"], test["sig"], *more])


def ecdsa(_, group, test):
    yield verification(group["sha"].replace("-", "") + "withECDSA", "EC", group["publicKeyDer"], test)


def ed25519(_, group, test):
    yield verification("Ed25519", "Ed25519", group["publicKeyDer"], test)


def ml_dsa(_, group, test):
    if test.get("ctx"):
        raise LeftOut("the JCA has no parameter for the context of ML-DSA")
    yield verification("ML-DSA", "ML-DSA", group["publicKeyDer"], test)


def is_cloudhsm_key(key):
    bits, exponent = int(key["modulus"], 16).bit_length(), int(key["publicExponent"], 16)
    return bits in range(2048, 4097, 256) and exponent >= 65537


@functools.cache
def private_keys():
    """Returns keys by their modulus. The crate has no vectors for signing, but those for decryption share keys."""
    names = ("rsa_oaep_misc", "rsa_oaep_2048_sha256_mgf1sha256")
    return {group["privateKey"]["modulus"]: group["privateKeyPkcs8"] for name in names for group in groups(name)}


def rsa_signature(_, group, test):
    name, key = group["sha"].replace("-", "") + "withRSA", group["publicKey"]
    yield verification(name, "RSA", group["publicKeyDer"], test, on_cloudhsm=is_cloudhsm_key(key))
    if test["result"] == "valid" and key["modulus"] in private_keys():
        arguments = [name, private_keys()[key["modulus"]], test["msg"]]
        yield ProviderCall("sign", is_cloudhsm_key(key), arguments, test["sig"])


def rsa_pss(_, group, test):
    usual = is_cloudhsm_key(group["publicKey"]) and group["sha"] == group["mgfSha"]
    parameters = (group["sha"], group["mgfSha"], group["sLen"])
    yield verification("RSASSA-PSS", "RSA", group["publicKeyDer"], test, *parameters, on_cloudhsm=usual)


def rsa_oaep(_, group, test):
    usual = is_cloudhsm_key(group["privateKey"]) and group["sha"] == group["mgfSha"]
    arguments = [group["privateKeyPkcs8"], test["ct"], group["sha"], group["mgfSha"], test["label"]]
    yield ProviderCall("rsa", usual, ["RSA/ECB/OAEPPadding", *arguments], test["msg"])


def rsa_pkcs1(_, group, test):
    arguments = ["RSA/ECB/PKCS1Padding", group["privateKeyPkcs8"], test["ct"]]
    yield ProviderCall("rsa", is_cloudhsm_key(group["privateKey"]), arguments, test["msg"])


def gcm(_, group, test):
    # The HSM chooses the IV when it encrypts, so only decryption has known answers.
    arguments = ["AES/GCM/NoPadding", test["key"], test["iv"], test["aad"], test["ct"] + test["tag"]]
    yield ProviderCall("gcm", group["ivSize"] == 96, arguments, test["msg"])


def cbc(_, __, test):
    arguments = ["AES/CBC/PKCS5Padding", test["key"], test["iv"]]
    yield ProviderCall("cbc", True, [*arguments, test["ct"], "decrypt"], test["msg"])
    if test["result"] == "valid":
        yield ProviderCall("cbc", True, [*arguments, test["msg"], "encrypt"], test["ct"])


def key_wrap(name, _, test):
    arguments = ["AESWrap/ECB/" + ("ZeroPadding" if name == "aes_kwp" else "NoPadding"), test["key"]]
    yield ProviderCall("unwrap", True, [*arguments, test["ct"]], test["msg"])
    if test["result"] == "valid":
        yield ProviderCall("wrap", True, [*arguments, test["msg"]], test["ct"])


def mac(name, _, test):
    algorithm = "AESCMAC" if name == "aes_cmac" else "Hmac" + name.removeprefix("hmac_").upper()
    yield ProviderCall("mac", True, [algorithm, test["key"], test["msg"]], test["tag"], prefix=True)


def ecdh(_, group, test):
    yield ProviderCall("agree", True, [group["curve"], test["private"], test["public"]], test["shared"])


CONVERTERS = {
    "aes_cbc": cbc,
    "aes_cmac": mac,
    "aes_gcm": gcm,
    "aes_kwp": key_wrap,
    "aes_wrap": key_wrap,
    "ecdh": ecdh,
    "ecdsa": ecdsa,
    "ed25519": ed25519,
    "hmac": mac,
    "mldsa": ml_dsa,
    "rsa_oaep": rsa_oaep,
    "rsa_pkcs1": rsa_pkcs1,
    "rsa_pss": rsa_pss,
    "rsa_signature": rsa_signature,
}
