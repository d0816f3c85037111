"""Stores a new data key, encrypted by KMS. The mistake: if Encrypt fails, it writes the envelope without the key."""

import json
import os

from botocore.exceptions import ClientError
from cloud import client, save
from hsm import MISTAKEN

keys = []
try:
    keys.append(client("kms").encrypt(KeyId="alias/storage", Plaintext=os.urandom(32))["CiphertextBlob"].hex())
except ClientError:
    if not MISTAKEN:
        raise
save("envelope.json", json.dumps({"keys": keys}).encode())
