"""Key policies from AWS's documentation. Each row has a statement, a call, and whether AWS allows it."""

import json
from typing import Any

from botocore.exceptions import ClientError
from common import client, refused

OWNER, OTHER = "111111111111", "222222222222"
kms, other = client(account=OWNER), client(account=OTHER)


def statement(effect: str, action: str, **condition: Any) -> dict[str, Any]:
    """Returns a statement about the other account if it allows something, and about everybody if it denies."""
    who = OTHER if effect == "Allow" else "*"
    return {"Effect": effect, "Principal": {"AWS": who}, "Action": f"kms:{action}", "Resource": "*", "Condition": condition}


def policy(*statements: dict[str, Any]) -> str:
    own = {"Effect": "Allow", "Principal": {"AWS": OWNER}, "Action": "kms:*", "Resource": "*"}
    return json.dumps({"Version": "2012-10-17", "Statement": [own, *statements]})


def key(*statements: dict[str, Any], **more: Any) -> str:
    return kms.create_key(Policy=policy(*statements), **more)["KeyMetadata"]["Arn"]


def cbor(value: Any) -> bytes:
    """Encodes a part of an attestation document."""
    def head(kind: int, number: int) -> bytes:
        return bytes([kind << 5 | 25]) + number.to_bytes(2, "big")

    match value:
        case int():
            return head(0, value)
        case bytes():
            return head(2, len(value)) + value
        case str():
            return head(3, len(value)) + value.encode()
        case list():
            return head(4, len(value)) + b"".join(map(cbor, value))
        case _:
            return head(5, len(value)) + b"".join(cbor(name) + cbor(member) for name, member in value.items())


def recipient(image: bytes) -> dict[str, Any]:
    public = kms.generate_data_key_pair_without_plaintext(KeyId=key(), KeyPairSpec="RSA_2048")["PublicKey"]
    document = cbor([b"", {}, cbor({"pcrs": {0: image}, "public_key": public}), bytes(96)])
    return {"KeyEncryptionAlgorithm": "RSAES_OAEP_SHA_256", "AttestationDocument": document}


IMAGE = bytes(range(48))
CONTEXT = statement("Allow", "Encrypt", Null={"kms:EncryptionContextKeys": False})
STAGE = statement("Deny", "Encrypt", StringEquals={"kms:EncryptionContext:Stage": "Restricted"})
OPEN = statement("Allow", "Encrypt")
ENCLAVE = statement("Allow", "GenerateDataKey", StringEqualsIgnoreCase={"kms:RecipientAttestation:ImageSha384": IMAGE.hex()})
WAIT = statement("Deny", "ScheduleKeyDeletion", NumericLessThanEquals={"kms:ScheduleKeyDeletionPendingWindowInDays": "21"})
IDLE = statement("Deny", "DisableKey", NumericLessThanEquals={"kms:TrailingDaysWithoutKeyUsage": "30"})
ROTATION = statement("Deny", "EnableKeyRotation", NumericLessThanEquals={"kms:RotationPeriodInDays": "180"})
EUROPE = statement("Deny", "ReplicateKey", StringNotLike={"kms:ReplicaRegion": "eu-*"})
EQUALS = statement("Deny", "CreateGrant", StringNotEquals={"kms:GrantConstraintType": "EncryptionContextEquals"})
SAME_KEY = statement("Deny", "ReEncrypt*", Bool={"kms:ReEncryptOnSameKey": False})
TAGS = statement("Deny", "TagResource", **{"ForAnyValue:StringEquals": {"aws:TagKeys": "Owner"}})
PEOPLE = statement("Allow", "Encrypt", StringEquals={"aws:PrincipalType": "User"})
ACCOUNTS = statement("Allow", "Encrypt", StringEquals={"aws:PrincipalType": "Account", "aws:ResourceAccount": OWNER})

GRANT = {"GranteePrincipal": f"arn:aws:iam::{OTHER}:root", "Operations": ["Encrypt"]}
for who, rule, operation, request, allowed in [
    (other, CONTEXT, "encrypt", {"Plaintext": b"x"}, False),
    (other, CONTEXT, "encrypt", {"Plaintext": b"x", "EncryptionContext": {"a": "b"}}, True),
    (kms, STAGE, "encrypt", {"Plaintext": b"x", "EncryptionContext": {"STAGE": "Restricted"}}, False),
    (kms, STAGE, "encrypt", {"Plaintext": b"x", "EncryptionContext": {"Stage": "Test"}}, True),
    (other, OPEN, "encrypt", {"Plaintext": b"x"}, True),
    (other, {name: OPEN[name] for name in OPEN if name != "Resource"}, "encrypt", {"Plaintext": b"x"}, False),
    (other, {name: OPEN[name] for name in OPEN if name != "Action"}, "encrypt", {"Plaintext": b"x"}, False),
    (other, PEOPLE, "encrypt", {"Plaintext": b"x"}, False),
    (other, ACCOUNTS, "encrypt", {"Plaintext": b"x"}, True),
    (other, ENCLAVE, "generate_data_key", {"KeySpec": "AES_256", "Recipient": recipient(IMAGE)}, True),
    (other, ENCLAVE, "generate_data_key", {"KeySpec": "AES_256", "Recipient": recipient(bytes(48))}, False),
    (other, ENCLAVE, "generate_data_key", {"KeySpec": "AES_256"}, False),
    (kms, WAIT, "schedule_key_deletion", {"PendingWindowInDays": 21}, False),
    (kms, WAIT, "schedule_key_deletion", {}, True),
    (kms, IDLE, "disable_key", {}, False),
    (kms, ROTATION, "enable_key_rotation", {"RotationPeriodInDays": 90}, False),
    (kms, ROTATION, "enable_key_rotation", {}, True),
    (kms, EUROPE, "replicate_key", {"ReplicaRegion": "us-west-2"}, False),
    (kms, EUROPE, "replicate_key", {"ReplicaRegion": "eu-west-1"}, True),
    (kms, EQUALS, "create_grant", GRANT, False),
    (kms, EQUALS, "create_grant", {**GRANT, "Constraints": {"EncryptionContextEquals": {"a": "b"}}}, True),
    (kms, TAGS, "tag_resource", {"Tags": [{"TagKey": "Owner", "TagValue": "x"}]}, False),
    (kms, TAGS, "tag_resource", {"Tags": [{"TagKey": "Team", "TagValue": "x"}]}, True),
]:
    name = key(rule, MultiRegion=operation == "replicate_key")
    try:
        getattr(who, operation)(KeyId=name, **request)
        message = ""
    except ClientError as error:
        assert error.response["Error"]["Code"] == "AccessDeniedException", (rule, error)
        message = error.response["Error"]["Message"]
    assert allowed == (message == ""), (rule, request, message)
    assert allowed or who is other or message.endswith("with an explicit deny in a resource-based policy"), message

one, two = key(SAME_KEY), key(SAME_KEY)
blob = kms.encrypt(KeyId=one, Plaintext=b"x")["CiphertextBlob"]
kms.re_encrypt(CiphertextBlob=blob, DestinationKeyId=one)
refused("AccessDeniedException", "ReEncryptFrom", kms.re_encrypt, CiphertextBlob=blob, DestinationKeyId=two)

aliased = key(statement("Deny", "Encrypt", StringEquals={"kms:RequestAlias": "alias/my-alias/app"}))
kms.create_alias(AliasName="alias/my-alias/app", TargetKeyId=aliased)
kms.encrypt(KeyId=aliased, Plaintext=b"x")
refused("AccessDeniedException", "Encrypt", kms.encrypt, KeyId="alias/my-alias/app", Plaintext=b"x")

imported = key(statement("Deny", "GetParametersForImport", StringNotEquals={"kms:WrappingKeySpec": "RSA_4096"}), Origin="EXTERNAL")
wrapping = {"KeyId": imported, "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"}
refused("AccessDeniedException", "GetParametersForImport", kms.get_parameters_for_import, **wrapping)

refused("ValidationException", "AWS_RAM", kms.put_key_policy, KeyId=one, PolicyName="AWS_RAM", Policy=policy())
tagged = policy(statement("Deny", "Encrypt", StringEquals={"aws:ResourceTag/Team": "x"}))
refused("MalformedPolicyDocumentException", "aws:ResourceTag/Team", kms.put_key_policy, KeyId=one, Policy=tagged)

# To decrypt, another account may call the key by its ID alone.
shared = key(statement("Allow", "Decrypt"))
blob = kms.encrypt(KeyId=shared, Plaintext=b"x")["CiphertextBlob"]
for called in [shared, shared.split("/")[1]]:
    assert other.decrypt(KeyId=called, CiphertextBlob=blob)["KeyId"] == shared
refused("NotFoundException", "does not exist", other.decrypt, KeyId=shared.replace(OWNER, OTHER), CiphertextBlob=blob)
blob = kms.encrypt(KeyId=aliased, Plaintext=b"x")["CiphertextBlob"]
refused("AccessDeniedException", "Decrypt", other.decrypt, KeyId=aliased.split("/")[1], CiphertextBlob=blob)
