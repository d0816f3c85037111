"""Carries out the steps that its standard input names, and prints a line for each: `ok`, or the exception.

It does with the module what tests/jce/programs/Steps.java does with the Java provider.
"""

import sys

import pkcs11
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from pkcs11 import Attribute, KeyType, Mechanism
from pkcs11.util.ec import encode_ec_public_key, encode_ecdsa_signature, encode_named_curve_parameters
from scenario import MODULE, PIN, TOKEN


class Steps:
    def connect(self):
        self.session = pkcs11.lib(MODULE).get_token(token_label=TOKEN).open(rw=True, user_pin=PIN)

    def generate(self):
        curve = {Attribute.EC_PARAMS: encode_named_curve_parameters("secp256r1")}
        public, self.private = self.session.generate_keypair(KeyType.EC, store=True, public_template=curve)
        self.public = serialization.load_der_public_key(encode_ec_public_key(public))

    def sign(self):
        signature = self.private.sign(b"data", mechanism=Mechanism.ECDSA_SHA256)
        self.public.verify(encode_ecdsa_signature(signature), b"data", ec.ECDSA(hashes.SHA256()))


steps = Steps()
for step in sys.stdin:
    try:
        getattr(steps, step.strip())()
        print("ok", flush=True)
    except pkcs11.PKCS11Error as error:
        print(f"{type(error).__name__}: {error}", flush=True)
