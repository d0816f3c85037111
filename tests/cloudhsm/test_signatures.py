"""Signatures and MACs."""

import hmac
from functools import partial

import cryptoki
import replay
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptoki import parameters
from outcome import attempt, each
from samples import (
    AES_SIZES,
    CURVES,
    HMAC_LIMITS,
    generate_aes,
    generate_ec,
    generate_ml_dsa,
    generate_secret,
    private_rsa,
    public_rsa,
    secret,
)

DIGEST = bytes(range(32))
RSA_HASHES = ["Sha1", "Sha256", "Sha384", "Sha512"]


class SignaturesInBothModes:
    def replay_ecdsa(self):
        raw = each(lambda curve: self.sign(generate_ec(self.session, curve), "ECDSA", bytes(range(64))), CURVES)
        pair = generate_ec(self.session)
        return raw | each(partial(self.sign, pair), ["ECDSA_SHA256", "ECDSA_SHA384", "ECDSA_SHA512"])

    def replay_rsa_signatures(self):
        mechanisms = {name: name for name in ["RSA_PKCS", *(f"{name.upper()}_RSA_PKCS" for name in RSA_HASHES)]}
        mechanisms |= {f"PSS with {name}": (f"{name.upper()}_RSA_PKCS_PSS", pss(name)) for name in RSA_HASHES}
        mechanisms["PSS"] = ("RSA_PKCS_PSS", pss("Sha256"))
        pair = self.rsa_pair()
        outcomes = each(partial(self.sign, pair), mechanisms)
        outcomes["raw"] = attempt(self.sign, pair, "RSA_X_509", bytes(range(256)))
        return outcomes | each(lambda bits: self.sign(self.rsa_pair(bits), "SHA256_RSA_PKCS"), [3072, 4096])

    def replay_rsa_sha224(self):
        self.sign(self.rsa_pair(), "SHA224_RSA_PKCS")

    def replay_ml_dsa(self):
        pair = generate_ml_dsa(self.session)
        self.sign(pair, "CLOUDHSM_ML_DSA")
        self.sign(pair, "CLOUDHSM_EXT_MU_ML_DSA", bytes(64))

    def replay_macs(self):
        for size in (16, 32, 64):
            attributes = secret("GENERIC_SECRET", size, SIGN=True)
            key = self.session.create(attributes)
            for name in HMAC_LIMITS:
                expected = hmac.digest(attributes["VALUE"], DIGEST, name.replace("_", ""))
                self.assertEqual(self.session.run("Sign", f"{name}_HMAC", key, DIGEST), expected)
        for size in AES_SIZES:
            self.session.run("Sign", "AES_CMAC", generate_aes(self.session, size), DIGEST)

    def sign(self, pair, mechanism, data=DIGEST):
        """Signs, and verifies the signature. Only a refusal to sign is an outcome."""
        public, private = pair
        signature = self.session.run("Sign", mechanism, private, data)
        self.assertEqual(attempt(self.session.verify, mechanism, public, data, signature), "works")

    def rsa_pair(self, bits=2048):
        return self.session.create(public_rsa(bits, VERIFY=True)), self.session.create(private_rsa(bits, SIGN=True))


class Fips(SignaturesInBothModes, cryptoki.ModuleCase):
    def replay_ecdsa_sha1_fips(self):
        return attempt(self.sign, generate_ec(self.session), "ECDSA_SHA1")

    def replay_ecdsa_weak_hash(self):
        cases = [("P-384", "ECDSA_SHA256"), ("P-521", "ECDSA_SHA256"), ("P-521", "ECDSA_SHA384")]
        return {
            f"{name} on {curve}": attempt(self.sign, generate_ec(self.session, curve), name) for curve, name in cases
        }

    def replay_single_part_signatures(self):
        _, ec = generate_ec(self.session)
        _, rsa = self.rsa_pair()
        cases = {"ECDSA": ("ECDSA", ec), "PKCS": ("RSA_PKCS", rsa), "PSS": (("RSA_PKCS_PSS", pss("Sha256")), rsa)}
        return each(lambda case: self.session.sign_in_parts(*case, DIGEST), cases)

    def replay_hmac_data_limits(self):
        key = generate_secret(self.session)

        def sign(excess, name):
            self.session.run("Sign", f"{name}_HMAC", key, bytes(HMAC_LIMITS[name] + excess))

        names = list(HMAC_LIMITS)
        return {"that much": each(partial(sign, 0), names), "one byte more": each(partial(sign, 1), names)}


class NonFips(SignaturesInBothModes, cryptoki.ModuleCase):
    mode = "NON_FIPS"

    def replay_ecdsa_sha1_non_fips(self):
        self.sign(generate_ec(self.session), "ECDSA_SHA1")

    def replay_ecdsa_sha224_non_fips(self):
        self.sign(generate_ec(self.session), "ECDSA_SHA224")

    def replay_ed25519(self):
        public, private = generate_ec(self.session, "Ed25519")
        signature = self.session.run("Sign", "CLOUDHSM_EDDSA", private, DIGEST)
        Ed25519PublicKey.from_public_bytes(self.session.read(public, "EC_POINT")[-32:]).verify(signature, DIGEST)
        return "a signature of RFC 8032"

    def replay_ed25519_limits(self):
        pair = generate_ec(self.session, "Ed25519")
        sizes = {f"{size:,} bytes": bytes(size) for size in (16_000, 16_001)}
        outcomes = each(partial(self.sign, pair, "CLOUDHSM_EDDSA"), sizes)
        return outcomes | {"in parts": attempt(self.session.sign_in_parts, "CLOUDHSM_EDDSA", pair[1], DIGEST)}

    def replay_ed25519ph(self):
        public, private = generate_ec(self.session, "Ed25519")
        mechanism = ("CLOUDHSM_EDDSA", parameters.eddsa(True, b""))
        message = bytes(20_000)
        self.sign((public, private), mechanism, message)
        self.session.verify(mechanism, public, message, self.session.sign_in_parts(mechanism, private, message))


def pss(name):
    return parameters.pss(parameters.HASHES[name], parameters.HASHES[name], 20)


if __name__ == "__main__":
    replay.main()
