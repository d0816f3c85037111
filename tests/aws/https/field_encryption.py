"""An application that encrypts a field: strongroom run --aws-https -- python3 field_encryption.py MONGODB_URL"""

import json
import os
import sys

import boto3
from pymongo import MongoClient
from pymongo.encryption import Algorithm, ClientEncryption
from pymongo.errors import EncryptionError


def new_encryption(mongo):
    """Returns a client with an empty cache of data keys, which must ask KMS."""
    aws = {"accessKeyId": os.environ["AWS_ACCESS_KEY_ID"], "secretAccessKey": os.environ["AWS_SECRET_ACCESS_KEY"]}
    tls = {"aws": {"tlsCAFile": os.environ["AWS_CA_BUNDLE"]}}
    return ClientEncryption({"aws": aws}, "vault.keys", mongo, mongo.codec_options, kms_tls_options=tls)


kms = boto3.client("kms")
arn = kms.create_key()["KeyMetadata"]["Arn"]
master_key = {"region": os.environ["AWS_REGION"], "key": arn, "endpoint": os.environ["AWS_ENDPOINT_URL_KMS"]}
with MongoClient(sys.argv[1]) as mongo:
    with new_encryption(mongo) as encryption:
        data_key = encryption.create_data_key("aws", master_key)
        text = encryption.encrypt("Dear reader", Algorithm.AEAD_AES_256_CBC_HMAC_SHA_512_Random, data_key)
        mongo.post.letters.insert_one({"text": text})
    stored = mongo.post.letters.find_one()["text"]
    with new_encryption(mongo) as encryption:
        found = {"stored": stored.hex(), "decrypted": encryption.decrypt(stored)}
    kms.disable_key(KeyId=arn)
    with new_encryption(mongo) as encryption:
        try:
            found["with_disabled_key"] = encryption.decrypt(stored)
        except EncryptionError as error:
            found["with_disabled_key"] = str(error)
print(json.dumps(found))
