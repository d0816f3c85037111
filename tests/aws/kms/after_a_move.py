"""Everything that `before_a_move.py` left is there and works."""

import json

from common import client

kms = client()
with open("kept.json", encoding="ascii") as file:
    kept = json.load(file)
for blob in kept["blobs"]:
    opened = kms.decrypt(CiphertextBlob=bytes.fromhex(blob), EncryptionContext={"a": "b"})
    assert opened["Plaintext"] == b"kept" and opened["KeyId"].endswith(kept["key"])
assert kms.describe_key(KeyId="alias/kept")["KeyMetadata"]["KeyId"] == kept["key"]
assert len(kms.list_key_rotations(KeyId=kept["key"])["Rotations"]) == 2
request = {"KeyId": kept["signer"], "Message": b"kept", "SigningAlgorithm": "ECDSA_SHA_256"}
assert kms.verify(**request, Signature=bytes.fromhex(kept["signature"]))["SignatureValid"]
assert kms.verify(**request, Signature=kms.sign(**request)["Signature"])["SignatureValid"]
kms.encrypt(KeyId=kept["key"], Plaintext=b"new")
