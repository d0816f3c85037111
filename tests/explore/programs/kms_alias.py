"""Creates a KMS key with an alias, unless it exists. The mistake: the key stays if it gets no alias."""

from botocore.exceptions import ClientError
from cloud import client
from hsm import MISTAKEN

ALIAS = "alias/orders"
kms = client("kms")


def target():
    try:
        return kms.describe_key(KeyId=ALIAS)["KeyMetadata"]["KeyId"]
    except kms.exceptions.NotFoundException:
        return None


if target() is None:
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    try:
        kms.create_alias(AliasName=ALIAS, TargetKeyId=key)
    except ClientError:
        # After a lost reply, the alias exists in spite of the error.
        if target() != key:
            if not MISTAKEN:
                kms.schedule_key_deletion(KeyId=key, PendingWindowInDays=7)
            raise
