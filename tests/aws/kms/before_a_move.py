"""Leaves keys and ciphertexts behind, some of them short-lived."""

import json

from common import client

kms = client()
key = kms.create_key()["KeyMetadata"]["KeyId"]
signer = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]["KeyId"]
kms.create_alias(AliasName="alias/kept", TargetKeyId=key)
blobs = []
for _ in range(2):
    blobs.append(kms.encrypt(KeyId=key, Plaintext=b"kept", EncryptionContext={"a": "b"})["CiphertextBlob"].hex())
    kms.rotate_key_on_demand(KeyId=key)
signature = kms.sign(KeyId=signer, Message=b"kept", SigningAlgorithm="ECDSA_SHA_256")["Signature"]
with open("kept.json", "w", encoding="ascii") as file:
    json.dump({"key": key, "signer": signer, "blobs": blobs, "signature": signature.hex()}, file)
