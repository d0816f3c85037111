"""Encryption and decryption."""

from functools import partial

import cryptoki
import replay
from cryptography.hazmat.primitives.asymmetric import padding
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptoki import parameters, pointer_to
from outcome import attempt, each
from samples import AES_SIZES, gcm, generate_aes, kind_of, oaep, private_rsa, public_rsa, rsa_key, secret

BLOCK = bytes(range(16))
AES = secret("AES", 32, ENCRYPT=True, DECRYPT=True)
TRIPLE_DES = secret("DES3", 24, ENCRYPT=True, DECRYPT=True)


class CiphersInBothModes:
    def replay_aes_modes(self):
        keys = {size: generate_aes(self.session, size, ENCRYPT=True, DECRYPT=True) for size in AES_SIZES}
        modes = {"CBC": ("AES_CBC", BLOCK), "CBC_PAD": ("AES_CBC_PAD", BLOCK)}
        modes["CTR"] = ("AES_CTR", parameters.ctr(32, bytes(16)))
        ecb = each(lambda size: self.round_trip(keys[size], "AES_ECB"), AES_SIZES)
        return ecb | each(partial(self.round_trip, keys[32]), modes)

    def replay_gcm_callers_iv(self):
        return attempt(self.session.run, "Encrypt", ("AES_GCM", gcm(BLOCK[:12])), self.session.create(AES), BLOCK)

    def replay_oaep(self):
        public = self.session.create(public_rsa(2048, WRAP=True))
        private = self.session.create(private_rsa(2048, DECRYPT=True))
        for name in ("Sha1", "Sha256"):
            wrapped = self.session.wrap(oaep(name), public, self.session.create(AES))
            self.assertEqual(rsa_key(2048).decrypt(wrapped, software_oaep(name)), AES["VALUE"])
        for name in ("Sha1", "Sha256", "Sha512"):
            encrypted = rsa_key(2048).public_key().encrypt(BLOCK, software_oaep(name))
            self.assertEqual(self.session.run("Decrypt", oaep(name), private, encrypted), BLOCK)

    def replay_oaep_large_keys(self):
        for bits in (3072, 4096):
            private = self.session.create(private_rsa(bits, DECRYPT=True, UNWRAP=True))
            encrypted = rsa_key(bits).public_key().encrypt(BLOCK, software_oaep("Sha256"))
            self.assertEqual(self.session.run("Decrypt", oaep(), private, encrypted), BLOCK)
            self.session.unwrap(oaep(), private, encrypted, kind_of(AES))

    def round_trip(self, key, mechanism):
        encrypted = self.session.run("Encrypt", mechanism, key, BLOCK)
        self.assertEqual(self.session.run("Decrypt", mechanism, key, encrypted), BLOCK)

    def decrypt_with_rsa_pkcs(self):
        private = self.session.create(private_rsa(2048, DECRYPT=True))
        encrypted = rsa_key(2048).public_key().encrypt(BLOCK, padding.PKCS1v15())
        return attempt(lambda: self.assertEqual(self.session.run("Decrypt", "RSA_PKCS", private, encrypted), BLOCK))


class Fips(CiphersInBothModes, cryptoki.ModuleCase):
    def replay_gcm_empty_iv(self):
        return attempt(self.session.run, "Encrypt", ("AES_GCM", gcm(b"")), self.session.create(AES), BLOCK)

    def replay_gcm_zero_iv(self):
        parameter = gcm(bytes(12))
        encrypted = self.session.run("Encrypt", ("AES_GCM", parameter), self.session.create(AES), BLOCK)
        self.assertNotEqual(parameter.buffer.raw, bytes(12))
        self.assertEqual(AESGCM(AES["VALUE"]).decrypt(parameter.buffer.raw, encrypted, None), BLOCK)
        return f"{len(encrypted)} bytes, and the HSM's IV in the parameter"

    def replay_vendor_gcm(self):
        mechanism = ("CLOUDHSM_AES_GCM", parameters.Gcm(tag_bits=128))
        encrypted = self.session.run("Encrypt", mechanism, self.session.create(AES), BLOCK)
        self.assertEqual(AESGCM(AES["VALUE"]).decrypt(encrypted[:12], encrypted[12:], None), BLOCK)
        return f"{len(encrypted)} bytes, which begin with the HSM's IV"

    def replay_gcm_in_parts(self):
        parameter = gcm(bytes(12))
        self.session.call("C_EncryptInit", pointer_to(("AES_GCM", parameter)), self.session.create(AES))
        return attempt(self.session.output, "C_EncryptUpdate", BLOCK, len(BLOCK))

    def replay_gcm_data_limit(self):
        key = self.session.create(AES)
        sizes = {f"{size:,} bytes": size for size in (16_224, 16_225, 17_000)}
        return each(lambda size: self.session.run("Encrypt", ("AES_GCM", gcm(bytes(12))), key, bytes(size)), sizes)

    def replay_oaep_two_hashes(self):
        return self.encrypt_with_rsa(oaep("Sha256", mgf="Sha1"))

    def replay_oaep_label(self):
        return self.encrypt_with_rsa(oaep(label=b"label"))

    def replay_rsa_pkcs_decrypt_fips(self):
        return self.decrypt_with_rsa_pkcs()

    def replay_rsa_pkcs_encrypt_fips(self):
        return self.encrypt_with_rsa("RSA_PKCS")

    def encrypt_with_rsa(self, mechanism):
        public = self.session.create(public_rsa(2048, ENCRYPT=True))
        self.session.run("Encrypt", oaep(), public, BLOCK)
        return attempt(self.session.run, "Encrypt", mechanism, public, BLOCK)


class NonFips(CiphersInBothModes, cryptoki.ModuleCase):
    mode = "NON_FIPS"

    def replay_triple_des_ecb(self):
        self.round_trip(self.session.create(TRIPLE_DES), "DES3_ECB")

    def replay_cbc_data_limits(self):
        # The key, the length of a block, and the limit.
        ciphers = {"AES_CBC": (self.session.create(AES), 16, 16_272)}
        ciphers["DES3_CBC"] = (self.session.create(TRIPLE_DES), 8, 16_280)

        def encrypt(excess, name):
            key, block, limit = ciphers[name]
            self.session.run("Encrypt", (name, bytes(block)), key, bytes(limit + excess * block))

        names = list(ciphers)
        return {"that much": each(partial(encrypt, 0), names), "one block more": each(partial(encrypt, 1), names)}

    def replay_rsa_pkcs_decrypt_non_fips(self):
        return self.decrypt_with_rsa_pkcs()


def software_oaep(name):
    algorithm = parameters.HASHES[name].reference
    return padding.OAEP(padding.MGF1(algorithm), algorithm, None)


if __name__ == "__main__":
    replay.main()
