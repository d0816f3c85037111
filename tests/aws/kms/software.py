"""Software that is built on KMS: the AWS Encryption SDK with its cache, and the DynamoDB Encryption Client."""

import os

import aws_encryption_sdk as sdk
import botocore.session
from aws_encryption_sdk import CommitmentPolicy
from common import client
from dynamodb_encryption_sdk.encrypted import CryptoConfig
from dynamodb_encryption_sdk.encrypted.item import decrypt_python_item, encrypt_python_item
from dynamodb_encryption_sdk.identifiers import CryptoAction
from dynamodb_encryption_sdk.material_providers.aws_kms import AwsKmsCryptographicMaterialsProvider
from dynamodb_encryption_sdk.structures import AttributeActions, EncryptionContext

kms = client()
key = kms.create_key()["KeyMetadata"]["Arn"]
session = botocore.session.get_session()

# Files.
CONTEXT = {"purpose": "test"}
TEXT = os.urandom(300_000)
provider = sdk.StrictAwsKmsMasterKeyProvider(key_ids=[key], botocore_session=session)
cache = sdk.LocalCryptoMaterialsCache(10)
manager = sdk.CachingCryptoMaterialsManager(master_key_provider=provider, cache=cache, max_age=600.0, max_messages_encrypted=10)
esdk = sdk.EncryptionSDKClient(commitment_policy=CommitmentPolicy.REQUIRE_ENCRYPT_REQUIRE_DECRYPT)
sealed = [esdk.encrypt(source=TEXT, materials_manager=manager, encryption_context=CONTEXT)[0] for _ in range(3)]
for one in sealed:
    text, header = esdk.decrypt(source=one, materials_manager=manager)
    assert text == TEXT and CONTEXT.items() <= header.encryption_context.items()

# Records.
actions = AttributeActions(default_action=CryptoAction.ENCRYPT_AND_SIGN, attribute_actions={"id": CryptoAction.SIGN_ONLY})
materials = AwsKmsCryptographicMaterialsProvider(key_id=key, botocore_session=session)
context = EncryptionContext(table_name="orders", partition_key_name="id", attributes={"id": {"S": "1"}})
config = CryptoConfig(materials_provider=materials, encryption_context=context, attribute_actions=actions)
record = {"id": "1", "name": "Mira", "paid": True}
encrypted = encrypt_python_item(record, config)
assert encrypted["id"] == "1" and encrypted["name"] != "Mira"
config = CryptoConfig(materials_provider=materials, encryption_context=context, attribute_actions=actions)
assert decrypt_python_item(encrypted, config) == record
print("files and records")
