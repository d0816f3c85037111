"""Wrapping and unwrapping."""

from functools import partial

import cryptoki
import replay
from cryptoki import parameters
from outcome import attempt, each
from samples import (
    AES_SIZES,
    CURVES,
    RSA_SIZES,
    gcm,
    generate_aes,
    generate_ec,
    kind_of,
    oaep,
    private_ec,
    private_rsa,
    public_rsa,
    secret,
)

AES = secret("AES", 32)
SECRETS = {f"AES of {size}": secret("AES", size) for size in AES_SIZES} | {"generic": secret("GENERIC_SECRET", 32)}
EC_KEYS = {curve: private_ec(curve) for curve in CURVES}
RSA_KEYS = {f"RSA-{bits}": private_rsa(bits) for bits in RSA_SIZES}
RSA_AES = ("RSA_AES_KEY_WRAP", parameters.rsa_wrap(256, oaep()[1]))
VENDOR_WRAPS = [f"CLOUDHSM_AES_KEY_WRAP_{padding}_PAD" for padding in ("NO", "PKCS5", "ZERO")]


class WrappingInBothModes:
    @classmethod
    def create_keys(cls):
        cls.aes = generate_aes(cls.keeper, WRAP=True, UNWRAP=True)
        cls.public = cls.keeper.create(public_rsa(2048, WRAP=True))
        cls.private = cls.keeper.create(private_rsa(2048, UNWRAP=True))
        templates = SECRETS | EC_KEYS | RSA_KEYS | ({"DES3": secret("DES3", 24)} if cls.mode == "NON_FIPS" else {})
        cls.payloads = {name: cls.keeper.create(attributes) for name, attributes in templates.items()}

    def replay_aes_key_wrap(self):
        return self.wrap_aes_key("AES_KEY_WRAP")

    def replay_aes_key_wrap_pad(self):
        return each(partial(self.session.wrap, "AES_KEY_WRAP_PAD", self.aes), self.payloads)

    def replay_aes_key_wrap_kwp(self):
        return each(partial(self.session.wrap, "AES_KEY_WRAP_KWP", self.aes), self.payloads)

    def replay_oaep_wraps_secrets(self):
        return each(partial(self.round_trip, oaep()), SECRETS)

    def replay_rsa_aes_wraps_ec(self):
        return each(partial(self.round_trip, RSA_AES), EC_KEYS)

    def replay_rsa_aes_wraps_rsa(self):
        return each(partial(self.round_trip, RSA_AES), RSA_KEYS)

    def replay_unwrap_with_value_len(self):
        wrapped = self.session.wrap(oaep(), self.public, self.session.create(AES))
        return attempt(self.session.unwrap, oaep(), self.private, wrapped, kind_of(AES) | {"VALUE_LEN": 32})

    def wrap_aes_key(self, mechanism):
        return attempt(self.session.wrap, mechanism, self.aes, self.session.create(AES))

    def round_trip(self, mechanism, attributes):
        """Wraps a key by the RSA pair, and unwraps it."""
        wrapped = self.session.wrap(mechanism, self.public, self.session.create(attributes))
        self.session.unwrap(mechanism, self.private, wrapped, kind_of(attributes))


class Fips(WrappingInBothModes, cryptoki.ModuleCase):
    def replay_aes_cbc_wrap(self):
        return self.wrap_aes_key(("AES_CBC", bytes(16)))

    def replay_vendor_key_wraps(self):
        key = self.session.create(AES)
        for name in VENDOR_WRAPS:
            copy = self.session.unwrap(name, self.aes, self.session.wrap(name, self.aes, key), kind_of(AES))
            self.assertEqual(self.session.read(copy, "CHECK_VALUE"), self.session.read(key, "CHECK_VALUE"))

    def replay_gcm_wrap_short_parameter(self):
        return self.wrap_aes_key(("AES_GCM", gcm(bytes(12), parameters.GcmWithoutIvBits)))

    def replay_vendor_gcm_wrap_with_iv(self):
        return self.wrap_aes_key(("CLOUDHSM_AES_GCM", gcm(bytes(12))))

    def replay_oaep_empty_label(self):
        name, parameter = oaep()
        wrapped = self.session.wrap((name, parameter), self.public, self.session.create(AES))
        parameter.label = b""
        return attempt(self.session.unwrap, (name, parameter), self.private, wrapped, kind_of(AES))

    def replay_unwrap_template(self):
        key = generate_aes(self.session, WRAP=True, UNWRAP=True, UNWRAP_TEMPLATE={"TOKEN": False, "EXTRACTABLE": True})
        wrapped = self.session.wrap(VENDOR_WRAPS[0], key, self.session.create(AES))
        templates = {
            "the template contradicts it": kind_of(AES) | {"TOKEN": False, "EXTRACTABLE": False},
            "the template lacks a part of it": kind_of(AES) | {"TOKEN": False},
        }
        return each(partial(self.session.unwrap, VENDOR_WRAPS[0], key, wrapped), templates)


class NonFips(WrappingInBothModes, cryptoki.ModuleCase):
    mode = "NON_FIPS"

    def replay_oaep_wraps_triple_des(self):
        self.round_trip(oaep(), secret("DES3", 24))

    def replay_rsa_aes_wraps_small_rsa(self):
        return each(lambda bits: self.round_trip(RSA_AES, private_rsa(bits)), [1024, 1536])

    def replay_rsa_aes_wraps_ed25519(self):
        self.session.wrap(RSA_AES, self.public, generate_ec(self.session, "Ed25519")[1])


if __name__ == "__main__":
    replay.main()
