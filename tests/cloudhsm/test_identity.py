"""What the library says about itself, its slot, its token and its mechanisms."""

import ctypes
from ctypes import byref

import cryptoki
import replay
from cryptoki import CONSTANTS, ULONG, flag_names, template
from outcome import attempt
from samples import generate_aes

TOKEN_FLAGS = ["CKF_RNG", "CKF_LOGIN_REQUIRED", "CKF_USER_PIN_INITIALIZED", "CKF_TOKEN_INITIALIZED"]
MECHANISM_FLAGS = [
    f"CKF_{name}"
    for name in (
        "HW",
        "ENCRYPT",
        "DECRYPT",
        "SIGN",
        "VERIFY",
        "GENERATE",
        "GENERATE_KEY_PAIR",
        "WRAP",
        "UNWRAP",
        "DERIVE",
    )
]
# evidence.toml lists these two as unknown: CKF_DIGEST and the flags from CKF_EC_F_P up, and seven mechanisms.
UNMEASURED_FLAGS = CONSTANTS["CKF_DIGEST"] | -CONSTANTS["CKF_EC_F_P"]
UNMEASURED_MECHANISMS = [
    *("CKM_SHA224", "CKM_SHA224_RSA_PKCS", "CKM_SHA224_RSA_PKCS_PSS", "CKM_ECDSA_SHA224"),
    *("CKM_DES3_CBC", "CKM_DES3_CBC_PAD", "CKM_RSA_X9_31_KEY_PAIR_GEN"),
]


class Version(ctypes.Structure):
    _fields_ = (("major", ctypes.c_ubyte), ("minor", ctypes.c_ubyte))

    def __str__(self):
        return f"{self.major}.{self.minor}"


class LibraryInfo(ctypes.Structure):
    _fields_ = (
        *(("cryptoki", Version), ("manufacturer", ctypes.c_char * 32), ("flags", ULONG)),
        *(("description", ctypes.c_char * 32), ("version", Version)),
    )


class SlotInfo(ctypes.Structure):
    _fields_ = (
        *(("description", ctypes.c_char * 64), ("manufacturer", ctypes.c_char * 32), ("flags", ULONG)),
        *(("hardware", Version), ("firmware", Version)),
    )


class TokenInfo(ctypes.Structure):
    _fields_ = (
        *(("label", ctypes.c_char * 32), ("manufacturer", ctypes.c_char * 32), ("model", ctypes.c_char * 16)),
        *(("serial", ctypes.c_char * 16), ("flags", ULONG), ("max_sessions", ULONG), ("sessions", ULONG)),
        *(("max_rw_sessions", ULONG), ("rw_sessions", ULONG), ("max_pin", ULONG), ("min_pin", ULONG)),
        *(("memory", ULONG * 4), ("hardware", Version), ("firmware", Version), ("time", ctypes.c_char * 16)),
    )


class IdentityInBothModes:
    def replay_library_identity(self):
        library = self.info("C_GetInfo", LibraryInfo)
        found = {"Cryptoki": library.cryptoki, "manufacturer": text(library.manufacturer), "version": library.version}
        found |= {"model": text(self.token().model), "firmware": self.token().firmware}
        return {name: str(value) for name, value in found.items()}

    def replay_token_flags(self):
        return ", ".join(flag_names(self.token().flags, TOKEN_FLAGS))

    def replay_session_limits(self):
        return {"all": str(self.token().max_sessions), "read-write": str(self.token().max_rw_sessions)}

    def replay_pin_lengths(self):
        return f"{self.token().min_pin} to {self.token().max_pin}"

    def replay_read_only_session(self):
        return attempt(self.library.open, cryptoki.READ_ONLY)

    def replay_mechanism_count(self):
        unmeasured = [CONSTANTS[name] for name in UNMEASURED_MECHANISMS]
        return f"{sum(number not in unmeasured for number in self.mechanisms())} mechanisms"

    def describe_mechanisms(self):
        """Describes the mechanisms that the observation names."""
        return {name: attempt(self.describe, CONSTANTS[name]) for name in self.observation.answer}

    replay_listed_aes_key_wrap = describe_mechanisms
    replay_listed_vendor_mechanisms = describe_mechanisms
    replay_listed_standard_eddsa = describe_mechanisms
    replay_listed_vendor_eddsa = describe_mechanisms
    replay_listed_ml_dsa = describe_mechanisms
    replay_listed_rsa_and_aes = describe_mechanisms
    replay_listed_macs_and_rsa_pkcs = describe_mechanisms
    replay_listed_other_rsa = describe_mechanisms
    replay_listed_triple_des = describe_mechanisms
    replay_listed_elliptic_curves = describe_mechanisms
    replay_listed_generators = describe_mechanisms
    replay_listed_digests = describe_mechanisms

    def describe(self, number):
        if number not in self.mechanisms():
            return "not listed"
        smallest, largest, flags = self.info("C_GetMechanismInfo", ULONG * 3, self.library.slot(), number)
        names = " ".join(flag_names(flags & ~UNMEASURED_FLAGS, MECHANISM_FLAGS)).replace("CKF_", "")
        return f"{smallest} to {largest}: {names}".removesuffix(": ")

    def mechanisms(self):
        return self.library.numbers("C_GetMechanismList", self.library.slot())

    def token(self):
        return self.info("C_GetTokenInfo", TokenInfo, self.library.slot())

    def info(self, function, structure, *arguments):
        info = structure()
        self.library.call(function, *arguments, byref(info))
        return info


class Fips(IdentityInBothModes, cryptoki.ModuleCase):
    def replay_library_description(self):
        return text(self.info("C_GetInfo", LibraryInfo).description)

    def replay_slot_id(self):
        return hex(self.library.slot())

    def replay_slot_one(self):
        return attempt(self.info, "C_GetTokenInfo", TokenInfo, 1)

    def replay_slot_description(self):
        return text(self.info("C_GetSlotInfo", SlotInfo, self.library.slot()).description)

    def replay_token_label(self):
        return text(self.token().label)

    def replay_missing_functions(self):
        key = generate_aes(self.session)
        pin = (replay.PIN.encode(), len(replay.PIN))
        calls = {
            "C_CopyObject": (key, *template({"LABEL": b"copy"}), byref(ULONG())),
            "C_GetObjectSize": (key, byref(ULONG())),
            "C_DigestKey": (key,),
            "C_SeedRandom": (b"seed", 4),
            "C_SetPIN": (*pin, *pin),
            "C_InitPIN": pin,
        }
        return {name: attempt(self.session.call, name, *arguments) for name, arguments in calls.items()}


class NonFips(IdentityInBothModes, cryptoki.ModuleCase):
    mode = "NON_FIPS"


def text(padded):
    return padded.decode().rstrip()


if __name__ == "__main__":
    replay.main()
