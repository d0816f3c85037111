"""Seeded random programs around CloudHSM's rules. Each creates a key, uses it, and goes on after refusals."""

import random
from ctypes import byref

import replay
import samples
from cryptoki import CONSTANTS, READ_ONLY, READ_WRITE, ULONG, pointer_to, template
from outcome import attempt

USAGES = ["SIGN", "VERIFY", "ENCRYPT", "DECRYPT", "WRAP", "UNWRAP", "DERIVE"]
READABLE = ["LABEL", "VALUE", "VALUE_LEN", "SIGN", "WRAP", "CHECK_VALUE", "START_DATE", "SUBJECT", "COPYABLE"]
KEY_WRAP = "CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD"


class Program:
    def __init__(self, library, seed):
        self.library = library
        self.random = random.Random(seed)

    def run(self):
        with self.library.open(self.pick(READ_ONLY, *[READ_WRITE] * 11)) as self.session:
            uses = self.pick(self.aes, self.aes, self.secret, self.ec, self.rsa, self.without_key)()
            if self.random.random() < 0.05:
                self.session.call("C_Logout")
            for _ in range(6):
                attempt(self.pick(*uses))

    def pick(self, *choices):
        return self.random.choice(choices)

    def flags(self, *names):
        chosen = {name: self.pick(True, True, True, None, None) for name in names}
        label = self.pick(b"x" * 128, *[b"short"] * 20)
        return chosen | {
            "TOKEN": self.pick(True, None, None),
            "PRIVATE": self.pick(False, *[None] * 20),
            "LABEL": label,
        }

    def protection(self):
        return {"SENSITIVE": self.pick(None, None, True, False), "EXTRACTABLE": self.pick(None, True, True, False)}

    def data(self):
        return bytes(self.pick(32, 32, 32, 17_600))

    def aes(self):
        attributes = self.flags(*USAGES) | self.protection()
        if self.pick(True, False):
            key = samples.generate_aes(self.session, **attributes)
        else:
            key = self.session.create(samples.secret("AES", 16, **attributes))
        return [
            lambda: self.encrypt(self.cipher(), key, key, self.data()),
            lambda: self.encrypt_in_parts(self.cipher(), key),
            lambda: self.sign(self.pick("AES_CMAC", "AES_MAC"), key, key),
            lambda: self.wrap(self.pick(KEY_WRAP, KEY_WRAP, "AES_KEY_WRAP", self.cipher()), key, key),
            lambda: self.manage(key),
        ]

    def cipher(self):
        iv = self.pick(bytes(12), bytes(12), b"twelve bytes", bytes(16))
        gcm = ("AES_GCM", samples.gcm(iv))
        return self.pick("AES_ECB", ("AES_CBC_PAD", bytes(16)), gcm, gcm)

    def secret(self):
        attributes = self.flags("SIGN", "VERIFY") | self.protection()
        key = samples.generate_secret(self.session, self.pick(8, 32, 32, 64, 900), **attributes)
        return [lambda: self.sign(self.pick("SHA256_HMAC", "MD5_HMAC"), key, key), lambda: self.manage(key)]

    def ec(self):
        curve = self.pick("P-256", "P-256", "P-384", "brainpoolP256r1")
        private = self.flags("SIGN", "DERIVE") | self.protection()
        public, private = samples.generate_ec(self.session, curve, self.flags("VERIFY"), **private)
        return [
            lambda: self.sign(self.pick("ECDSA", "ECDSA_SHA1", "ECDSA_SHA256"), private, public),
            lambda: self.derive(curve, private),
            lambda: self.manage(self.pick(public, private)),
        ]

    def rsa(self):
        bits = self.pick(1024, *[2048] * 7)
        public = self.session.create(samples.public_rsa(bits, **self.flags("VERIFY", "ENCRYPT", "WRAP")))
        private = self.session.create(samples.private_rsa(bits, **self.flags("SIGN", "DECRYPT", "UNWRAP")))
        paddings = ["RSA_PKCS", samples.oaep(), samples.oaep(), samples.oaep(mgf="Sha1"), samples.oaep(label=b"label")]
        return [
            lambda: self.sign(self.pick("RSA_PKCS", "SHA256_RSA_PKCS", "MD5_RSA_PKCS"), private, public),
            lambda: self.encrypt(self.pick(*paddings), public, private, bytes(32)),
            lambda: self.wrap(self.pick(*paddings), public, private),
            lambda: self.manage(self.pick(public, private)),
        ]

    def without_key(self):
        return [
            self.digest,
            self.describe_mechanism,
            self.log_in_again,
            lambda: self.session.call("C_SeedRandom", b"seed", 4),
            lambda: self.session.call("C_GenerateRandom", byref(ULONG()), 4),
            lambda: self.session.find({"LABEL": b"none"}),
            lambda: self.session.create({"CLASS": "CKO_DATA", "VALUE": b"data"}),
        ]

    def digest(self):
        self.session.call("C_DigestInit", pointer_to(self.pick("MD5", "SHA_1", "SHA224", "SHA256")))
        self.session.output("C_Digest", b"data", 4)

    def describe_mechanism(self):
        mechanism = CONSTANTS[self.pick("CKM_MD5", "CKM_SHA224", "CKM_AES_GCM")]
        self.library.call("C_GetMechanismInfo", self.library.slot(), mechanism, (ULONG * 3)())

    def log_in_again(self):
        self.session.call("C_Logout")
        self.session.login(self.pick(replay.PIN, replay.PASSWORD))

    def sign(self, mechanism, private, public):
        data = self.data()
        if self.pick(True, False):
            signature = self.session.sign_in_parts(mechanism, private, data)
        else:
            signature = self.session.run("Sign", mechanism, private, data)
        self.session.verify(mechanism, public, data, signature)

    def encrypt(self, mechanism, public, private, data):
        self.session.run("Decrypt", mechanism, private, self.session.run("Encrypt", mechanism, public, data))

    def encrypt_in_parts(self, mechanism, key):
        self.session.call("C_EncryptInit", pointer_to(mechanism), key)
        for part in (self.data(), self.data()):
            self.session.output("C_EncryptUpdate", part, len(part))
        self.session.output("C_EncryptFinal")

    def wrap(self, mechanism, wrapping, unwrapping):
        wrapped = self.session.wrap(mechanism, wrapping, samples.generate_aes(self.session, EXTRACTABLE=True))
        attributes = {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_AES"} | self.flags("ENCRYPT", "DECRYPT")
        key = self.session.unwrap(mechanism, unwrapping, wrapped, attributes | self.protection())
        self.encrypt("AES_ECB", key, key, bytes(16))

    def derive(self, curve, base):
        mechanism = samples.ecdh(samples.point(curve), self.pick(None, "Sha256", "Sha256"))
        attributes = {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_GENERIC_SECRET", "VALUE_LEN": self.pick(32, 32, 900)}
        key = self.session.derive(mechanism, base, attributes | self.flags("SIGN", "VERIFY") | self.protection())
        self.sign("SHA256_HMAC", key, key)

    def manage(self, key):
        self.pick(
            *[lambda: self.session.read(key, self.pick(*READABLE))] * 5,
            lambda: self.session.call("C_SetAttributeValue", key, *template({"LABEL": b"new"})),
            lambda: self.session.new_handle("C_CopyObject", key, *template({})),
            lambda: self.session.call("C_GetObjectSize", key, byref(ULONG())),
        )()
