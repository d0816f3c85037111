"""Generating, importing and destroying keys."""

import sys
from functools import partial

import cryptoki
import replay
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.hazmat.primitives.serialization import load_der_public_key
from cryptoki import name_of
from outcome import attempt, each
from samples import (
    AES_SIZES,
    CURVES,
    ML_DSA_SETS,
    OIDS,
    RSA_SIZES,
    certificate,
    generate_aes,
    generate_ec,
    generate_ml_dsa,
    generate_rsa,
    generate_secret,
    octet_string,
    private_ec,
    private_rsa,
    public_ec,
    public_rsa,
    secret,
)

BRAINPOOL = ["brainpoolP256r1", "brainpoolP384r1"]
EDWARDS = {"KEY_TYPE": "CKK_EC_EDWARDS", "EC_PARAMS": OIDS["Ed25519"]}


class KeysInBothModes:
    def replay_generate_usual_keys(self):
        return {
            "AES": each(partial(generate_aes, self.session), AES_SIZES),
            "EC": each(partial(generate_ec, self.session), CURVES),
            "RSA": attempt(generate_rsa, self.session),
        }

    def replay_generate_generic_secrets(self):
        return each(partial(generate_secret, self.session), [16, 32, 64, 128, 256, 512])

    def replay_generate_wrong_secret_sizes(self):
        aes = each(partial(generate_aes, self.session), [8, 48, 64])
        return {"AES": aes, "generic secret": attempt(generate_secret, self.session, 1024)}

    def replay_generate_wrong_rsa_sizes(self):
        return each(partial(generate_rsa, self.session), [512, 1024, 1536, 6144, 8192, 12288, 16384])

    def replay_brainpool_curves(self):
        return {
            "generate": each(partial(generate_ec, self.session), BRAINPOOL),
            "private": self.import_each(private_ec, BRAINPOOL),
            "public": self.import_each(public_ec, BRAINPOOL),
        }

    def replay_generate_ed448(self):
        return attempt(generate_ec, self.session, "Ed448")

    def replay_generate_montgomery(self):
        def generate(curve):
            self.session.generate_pair("EC_MONTGOMERY_KEY_PAIR_GEN", {"EC_PARAMS": OIDS[curve]}, {"DERIVE": True})

        return each(generate, ["X25519", "X448"])

    def replay_generate_ml_dsa(self):
        return each(partial(generate_ml_dsa, self.session), list(ML_DSA_SETS))

    def replay_import_usual_keys(self):
        return {
            "AES": self.import_each(partial(secret, "AES"), AES_SIZES),
            "generic secret": attempt(self.session.create, secret("GENERIC_SECRET", 32)),
            "EC": self.import_each(private_ec, CURVES),
            "RSA": self.import_each(private_rsa, RSA_SIZES),
        }

    def replay_import_public_keys(self):
        return self.import_each(public_ec, CURVES) | self.import_each(public_rsa, RSA_SIZES)

    def replay_import_public_rsa_1024(self):
        return self.import_each(public_rsa, [1024])

    def replay_import_public_rsa_wrong_sizes(self):
        return self.import_each(public_rsa, [1536, 6144, 8192])

    def replay_import_large_private_rsa(self):
        return self.import_each(private_rsa, [6144, 8192])

    def replay_import_public_edwards(self):
        point = octet_string(ed25519.Ed25519PrivateKey.generate().public_key().public_bytes_raw())
        return attempt(self.session.create, EDWARDS | {"CLASS": "CKO_PUBLIC_KEY", "EC_POINT": point})

    def replay_import_private_edwards(self):
        return attempt(self.session.create, EDWARDS | {"CLASS": "CKO_PRIVATE_KEY", "VALUE": bytes(range(32))})

    def replay_import_hmac_key_types(self):
        sizes = {"SHA_1": 32, "SHA224": 32, "SHA256": 32, "SHA384": 48, "SHA512": 64}
        return self.import_each(lambda name: secret(f"{name}_HMAC", sizes[name]), list(sizes))

    def replay_create_data_object(self):
        return attempt(self.session.create, {"CLASS": "CKO_DATA", "TOKEN": True, "LABEL": b"data", "VALUE": b"value"})

    def replay_certificate_without_storage(self):
        return attempt(self.session.create, certificate(TOKEN=True))

    def replay_destroy_keys(self):
        keys = [*generate_ec(self.session, public={"TOKEN": True}, TOKEN=True), generate_aes(self.session, TOKEN=True)]
        for key in keys:
            self.session.call("C_DestroyObject", key)
        self.assertEqual(self.session.find({"TOKEN": True}), [])

    def import_each(self, template_of, cases):
        return each(lambda case: self.session.create(template_of(case)), cases)


class Fips(KeysInBothModes, cryptoki.ModuleCase):
    def replay_generate_largest_secret(self):
        return each(partial(generate_secret, self.session), {"800 bytes": 800, "801 bytes": 801})

    def replay_generate_one_byte_fips(self):
        return attempt(generate_secret, self.session, 1)

    def replay_generate_rsa_between_steps(self):
        return attempt(generate_rsa, self.session, 2176)

    def replay_generate_triple_des_fips(self):
        return attempt(self.session.generate, "DES3_KEY_GEN", {})

    def replay_generate_ed25519_fips(self):
        return attempt(generate_ec, self.session, "Ed25519")

    def replay_import_small_private_rsa_fips(self):
        return self.import_each(private_rsa, [1024, 1536])


class NonFips(KeysInBothModes, cryptoki.ModuleCase):
    mode = "NON_FIPS"

    def replay_generate_one_byte_non_fips(self):
        return attempt(generate_secret, self.session, 1)

    def replay_triple_des_non_fips(self):
        self.session.generate("DES3_KEY_GEN", {})
        self.session.create(secret("DES3", 24))

    def replay_generate_ed25519_non_fips(self):
        return attempt(generate_ec, self.session, "Ed25519")

    def replay_ed25519_public_key(self):
        public, _ = generate_ec(self.session, "Ed25519")
        point = self.session.read(public, "EC_POINT")
        is_spki = point[0] == 0x30 and isinstance(load_der_public_key(point), ed25519.Ed25519PublicKey)
        return {
            "CKA_KEY_TYPE": name_of("CKK_", int.from_bytes(self.session.read(public, "KEY_TYPE"), sys.byteorder)),
            "CKA_EC_POINT": f"{'a SubjectPublicKeyInfo' if is_spki else 'a point'} of {len(point)} bytes",
        }

    def replay_import_small_private_rsa_non_fips(self):
        return self.import_each(private_rsa, [1024, 1536])


class LargeRsa:
    """The search for these primes takes longer than all other replays, and its time varies."""

    def replay_generate_large_rsa(self):
        return each(partial(generate_rsa, self.session), [3072, 4096])


class LargeRsaFips(LargeRsa, cryptoki.ModuleCase):
    mode = "FIPS"


class LargeRsaNonFips(LargeRsa, cryptoki.ModuleCase):
    mode = "NON_FIPS"


if __name__ == "__main__":
    replay.main()
