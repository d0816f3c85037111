"""Symmetric keys: contexts, names, aws_aliases, states, rotation, policies, grants, regions, tags and lists."""

import base64
import json
import sys

from common import HOME, client, refused, together

kms = client()
key = kms.create_key(Description="orders", Tags=[{"TagKey": "team", "TagValue": "north"}])["KeyMetadata"]
KEY, ARN = key["KeyId"], key["Arn"]


def contexts():
    first, second = [kms.encrypt(KeyId=KEY, Plaintext=b"text", EncryptionContext={"a": "bc"}) for _ in range(2)]
    assert first["CiphertextBlob"] != second["CiphertextBlob"] and first["KeyId"] == ARN
    blob = first["CiphertextBlob"]
    opened = kms.decrypt(CiphertextBlob=blob, EncryptionContext={"a": "bc"})
    assert opened["Plaintext"] == b"text" and opened["KeyId"] == ARN and len(opened["KeyMaterialId"]) == 64
    for wrong in [{}, {"ab": "c"}, {"A": "bc"}, {"a": "bc", "d": "e"}]:
        refused("InvalidCiphertextException", "context", kms.decrypt, CiphertextBlob=blob, EncryptionContext=wrong)
    for changed in [blob[:-1], blob[:20], b"x", blob[:-1] + bytes([blob[-1] ^ 1])]:
        refused("InvalidCiphertextException", "", kms.decrypt, CiphertextBlob=changed, EncryptionContext={"a": "bc"})
    other = kms.create_key()["KeyMetadata"]["KeyId"]
    refused("IncorrectKeyException", "key ID", kms.decrypt, CiphertextBlob=blob, KeyId=other, EncryptionContext={"a": "bc"})
    refused("AccessDeniedException", "does not exist", client("eu-west-1").decrypt, CiphertextBlob=blob)
    refused("AccessDeniedException", "", client(account="222222222222").decrypt, CiphertextBlob=blob)
    moved = kms.re_encrypt(CiphertextBlob=blob, SourceEncryptionContext={"a": "bc"}, DestinationKeyId=other)
    assert moved["SourceKeyId"] == ARN and kms.decrypt(CiphertextBlob=moved["CiphertextBlob"])["Plaintext"] == b"text"
    refused("DryRunOperationException", "would have succeeded", kms.encrypt, KeyId=KEY, Plaintext=b"x", DryRun=True)
    for request, size in [({"KeySpec": "AES_256"}, 32), ({"KeySpec": "AES_128"}, 16), ({"NumberOfBytes": 1024}, 1024)]:
        made = kms.generate_data_key(KeyId=KEY, **request)
        assert len(made["Plaintext"]) == size
        assert kms.decrypt(CiphertextBlob=made["CiphertextBlob"])["Plaintext"] == made["Plaintext"]
        assert "Plaintext" not in kms.generate_data_key_without_plaintext(KeyId=KEY, **request)
    refused("ValidationException", "number of bytes or key spec", kms.generate_data_key, KeyId=KEY)
    assert len(kms.generate_random(NumberOfBytes=7)["Plaintext"]) == 7


def names():
    kms.create_alias(AliasName="alias/orders", TargetKeyId=ARN)
    refused("AlreadyExistsException", "alias/orders", kms.create_alias, AliasName="alias/orders", TargetKeyId=KEY)
    alias_arn = ARN.split(":key/")[0] + ":alias/orders"
    blob = kms.encrypt(KeyId="alias/orders", Plaintext=b"x")["CiphertextBlob"]
    for name in [KEY, ARN, "alias/orders", alias_arn]:
        assert kms.decrypt(KeyId=name, CiphertextBlob=blob)["KeyId"] == ARN
        assert kms.describe_key(KeyId=name)["KeyMetadata"]["Arn"] == ARN
    refused("InvalidArnException", "Aliases are not supported", kms.disable_key, KeyId="alias/orders")
    other = kms.create_key()["KeyMetadata"]["KeyId"]
    kms.update_alias(AliasName="alias/orders", TargetKeyId=other)
    assert kms.describe_key(KeyId="alias/orders")["KeyMetadata"]["KeyId"] == other
    signer = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]["KeyId"]
    refused("ValidationException", "same type", kms.update_alias, AliasName="alias/orders", TargetKeyId=signer)
    assert [one["AliasName"] for one in kms.list_aliases(KeyId=other)["Aliases"]] == ["alias/orders"]
    kms.delete_alias(AliasName="alias/orders")
    refused("NotFoundException", "alias/orders", kms.encrypt, KeyId="alias/orders", Plaintext=b"x")
    refused("NotAuthorizedException", "aws", kms.create_alias, AliasName="alias/aws/s3", TargetKeyId=KEY)


def aws_aliases():
    there = client("ca-central-1")
    assert together(*[lambda: there.describe_key(KeyId="alias/aws/s3")] * 4) == [None] * 4
    [managed] = there.list_keys()["Keys"]
    assert kms.describe_key(KeyId="alias/aws/s3")["KeyMetadata"]["KeyId"] != managed["KeyId"]
    refused("NotFoundException", "alias/aws/none", there.describe_key, KeyId="alias/aws/none")

    own = there.create_key()["KeyMetadata"]["KeyId"]
    for name in "alias/a", "alias/z":
        there.create_alias(AliasName=name, TargetKeyId=own)
    listed = there.list_aliases()["Aliases"]
    pages = there.get_paginator("list_aliases").paginate(PaginationConfig={"PageSize": 1})
    assert [alias for page in pages for alias in page["Aliases"]] == listed
    assert [alias["TargetKeyId"] for alias in listed if "TargetKeyId" in alias] == [own, managed["KeyId"], own]
    assert there.describe_key(KeyId=own)["KeyMetadata"]["KeyManager"] == "CUSTOMER"


def states():
    blob = kms.encrypt(KeyId=KEY, Plaintext=b"x")["CiphertextBlob"]
    kms.disable_key(KeyId=KEY)
    refused("DisabledException", "is disabled", kms.decrypt, CiphertextBlob=blob)
    kms.enable_key(KeyId=KEY)
    deletion = kms.schedule_key_deletion(KeyId=KEY, PendingWindowInDays=7)
    assert deletion["KeyState"] == "PendingDeletion" and deletion["PendingWindowInDays"] == 7
    refused("KMSInvalidStateException", "is pending deletion", kms.decrypt, CiphertextBlob=blob)
    refused("KMSInvalidStateException", "is pending deletion", kms.schedule_key_deletion, KeyId=KEY)
    kms.cancel_key_deletion(KeyId=KEY)
    assert kms.describe_key(KeyId=KEY)["KeyMetadata"]["KeyState"] == "Disabled"
    refused("KMSInvalidStateException", "is not pending deletion", kms.cancel_key_deletion, KeyId=KEY)
    kms.enable_key(KeyId=KEY)
    assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"x"


def rotation():
    blobs = []
    for _ in range(3):
        blobs.append(kms.encrypt(KeyId=KEY, Plaintext=b"x")["CiphertextBlob"])
        kms.rotate_key_on_demand(KeyId=KEY)
    used = {kms.decrypt(CiphertextBlob=blob)["KeyMaterialId"] for blob in blobs}
    assert len(used) == 3
    rotations = kms.list_key_rotations(KeyId=KEY)["Rotations"]
    assert [one["RotationType"] for one in rotations] == ["ON_DEMAND"] * 3
    assert len(kms.list_key_rotations(KeyId=KEY, IncludeKeyMaterial="ALL_KEY_MATERIAL")["Rotations"]) == 4
    assert not kms.get_key_rotation_status(KeyId=KEY)["KeyRotationEnabled"]
    kms.enable_key_rotation(KeyId=KEY, RotationPeriodInDays=90)
    status = kms.get_key_rotation_status(KeyId=KEY)
    assert status["KeyRotationEnabled"] and status["RotationPeriodInDays"] == 90
    kms.disable_key_rotation(KeyId=KEY)
    signer = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]["KeyId"]
    refused("UnsupportedOperationException", "rotated", kms.enable_key_rotation, KeyId=signer)
    assert not kms.get_key_rotation_status(KeyId=signer)["KeyRotationEnabled"]


def policies():
    policy = json.loads(kms.get_key_policy(KeyId=KEY)["Policy"])
    assert policy["Id"] == "key-default-1" and kms.list_key_policies(KeyId=KEY)["PolicyNames"] == ["default"]
    partner = client(account="222222222222")
    refused("AccessDeniedException", "not authorized", partner.encrypt, KeyId=ARN, Plaintext=b"x")
    policy["Statement"].append({
        "Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::222222222222:root"}, "Resource": "*",
        "Action": ["kms:Encrypt", "kms:DescribeKey", "kms:Disable*"],
        "Condition": {"StringEquals": {"kms:EncryptionContext:shop": "north"}},
    })
    kms.put_key_policy(KeyId=KEY, Policy=json.dumps(policy))
    partner.encrypt(KeyId=ARN, Plaintext=b"x", EncryptionContext={"shop": "north"})
    refused("AccessDeniedException", "Encrypt", partner.encrypt, KeyId=ARN, Plaintext=b"x", EncryptionContext={"shop": "south"})
    refused("AccessDeniedException", "DisableKey", partner.disable_key, KeyId=ARN)
    del policy["Statement"][0]
    refused("MalformedPolicyDocumentException", "in the future", kms.put_key_policy, KeyId=KEY, Policy=json.dumps(policy))
    refused("MalformedPolicyDocumentException", "can't be read", kms.put_key_policy, KeyId=KEY, Policy="{")


def grants():
    arn = "arn:aws:iam::333333333333:root"
    request = {"KeyId": KEY, "GranteePrincipal": arn, "RetiringPrincipal": arn, "Name": "backup",
               "Operations": ["Decrypt", "Encrypt"], "Constraints": {"EncryptionContextSubset": {"job": "1"}}}
    grant = kms.create_grant(**request)
    assert kms.create_grant(**request)["GrantId"] == grant["GrantId"]
    backup = client(account="333333333333")
    made = backup.encrypt(KeyId=ARN, Plaintext=b"x", EncryptionContext={"job": "1", "more": "2"}, GrantTokens=[grant["GrantToken"]])
    refused("AccessDeniedException", "Encrypt", backup.encrypt, KeyId=ARN, Plaintext=b"x", EncryptionContext={"job": "2"})
    refused("AccessDeniedException", "GenerateDataKey", backup.generate_data_key, KeyId=ARN, KeySpec="AES_256")
    refused("InvalidGrantTokenException", "CreateGrant", kms.retire_grant, GrantToken="x")
    [listed] = kms.list_grants(KeyId=KEY)["Grants"]
    assert listed["GranteePrincipal"] == arn and listed["Constraints"] == request["Constraints"]
    assert len(backup.list_retirable_grants(RetiringPrincipal=arn)["Grants"]) == 1
    refused("AccessDeniedException", "account", kms.list_retirable_grants, RetiringPrincipal=arn)
    backup.retire_grant(GrantToken=grant["GrantToken"])
    refused("AccessDeniedException", "", backup.decrypt, CiphertextBlob=made["CiphertextBlob"],
            EncryptionContext={"job": "1", "more": "2"})
    refused("NotFoundException", "Grant", kms.revoke_grant, KeyId=KEY, GrantId=grant["GrantId"])
    refused("ValidationError", "Sign", kms.create_grant, KeyId=KEY, GranteePrincipal=arn, Operations=["Sign"])


def regions():
    primary = kms.create_key(MultiRegion=True)["KeyMetadata"]
    assert primary["KeyId"].startswith("mrk-")
    blob = kms.encrypt(KeyId=primary["KeyId"], Plaintext=b"x")["CiphertextBlob"]
    replica = kms.replicate_key(KeyId=primary["KeyId"], ReplicaRegion="eu-west-1")["ReplicaKeyMetadata"]
    assert replica["KeyState"] == "Creating" and replica["MultiRegionConfiguration"]["MultiRegionKeyType"] == "REPLICA"
    there = client("eu-west-1")
    assert there.decrypt(CiphertextBlob=blob)["KeyId"] == replica["Arn"]
    refused("UnsupportedOperationException", "not a multi-region primary key", there.replicate_key, KeyId=replica["KeyId"],
            ReplicaRegion="eu-west-2")
    kms.update_primary_region(KeyId=primary["KeyId"], PrimaryRegion="eu-west-1")
    described = there.describe_key(KeyId=replica["KeyId"])["KeyMetadata"]["MultiRegionConfiguration"]
    assert described["MultiRegionKeyType"] == "PRIMARY" and len(described["ReplicaKeys"]) == 1
    assert there.schedule_key_deletion(KeyId=replica["KeyId"])["KeyState"] == "PendingReplicaDeletion"


def tags_and_lists():
    refused("TagException", "Duplicate", kms.tag_resource, KeyId=KEY, Tags=[{"TagKey": "a", "TagValue": ""}] * 2)
    refused("TagException", "reserved", kms.tag_resource, KeyId=KEY, Tags=[{"TagKey": "aws:a", "TagValue": ""}])
    kms.tag_resource(KeyId=KEY, Tags=[{"TagKey": f"t{number}", "TagValue": "é"} for number in range(49)])
    refused("TagException", "Too many", kms.tag_resource, KeyId=KEY, Tags=[{"TagKey": "one more", "TagValue": ""}])
    pages = list(kms.get_paginator("list_resource_tags").paginate(KeyId=KEY, PaginationConfig={"PageSize": 20}))
    assert [len(page["Tags"]) for page in pages] == [20, 20, 10]
    kms.untag_resource(KeyId=KEY, TagKeys=["team", "unknown"])
    assert len(kms.list_resource_tags(KeyId=KEY)["Tags"]) == 49
    there = client("ap-southeast-2", "444444444444")
    made = sorted(there.create_key()["KeyMetadata"]["KeyId"] for _ in range(5))
    pages = list(there.get_paginator("list_keys").paginate(PaginationConfig={"PageSize": 2}))
    assert [len(page["Keys"]) for page in pages] == [2, 2, 1]
    assert sorted(one["KeyId"] for page in pages for one in page["Keys"]) == made
    refused("InvalidMarkerException", "Marker", there.list_keys, Marker="nonsense")
    kms.update_key_description(KeyId=KEY, Description="bills")
    assert kms.describe_key(KeyId=KEY)["KeyMetadata"]["Description"] == "bills"
    blob = kms.encrypt(KeyId=KEY, Plaintext=b"x")["CiphertextBlob"]
    assert kms.get_key_last_usage(KeyId=KEY)["KeyLastUsage"]["Operation"] == "Encrypt"
    unused = kms.create_key()["KeyMetadata"]["KeyId"]
    usage = kms.get_key_last_usage(KeyId=unused)
    assert usage["KeyLastUsage"] == {} and usage["TrackingStartDate"] == usage["KeyCreationDate"]
    kms.re_encrypt(CiphertextBlob=blob, DestinationKeyId=unused)
    for one in [KEY, unused]:
        assert kms.get_key_last_usage(KeyId=one)["KeyLastUsage"]["Operation"] == "ReEncrypt"


def records():
    """The records of the calls are in the form of CloudTrail, without secrets."""
    blob = kms.encrypt(KeyId=KEY, Plaintext=b"a secret text", EncryptionContext={"shop": "west"})["CiphertextBlob"]
    refused("InvalidCiphertextException", "", kms.decrypt, CiphertextBlob=blob)
    with open(f"{HOME}/cloudtrail.jsonl", encoding="utf-8") as file:
        text = file.read()
    lines = [json.loads(line) for line in text.splitlines()]
    *_, encrypted, decrypted = lines
    assert encrypted["eventName"] == "Encrypt" and encrypted["responseElements"] is None and encrypted["readOnly"]
    assert encrypted["requestParameters"] == {"keyId": KEY, "encryptionAlgorithm": "SYMMETRIC_DEFAULT", "encryptionContext": {"shop": "west"}}
    assert [one["ARN"] for one in encrypted["resources"]] == [ARN]
    assert decrypted["errorCode"] == "InvalidCiphertextException" and decrypted["userIdentity"]["accountId"] == "111111111111"
    # A change in another region has a record there, too, and one of the synchronization.
    made = {(line["eventName"], line["awsRegion"]) for line in lines}
    assert made >= {("CreateKey", "eu-west-1"), ("UpdatePrimaryRegion", "eu-west-1"), ("SynchronizeMultiRegionKey", "us-east-1")}
    for secret in [b"a secret text", blob]:
        assert base64.b64encode(secret).decode() not in text


for part in [contexts, names, states, rotation, policies, grants, regions, tags_and_lists, records]:
    part()
    print(part.__name__, file=sys.stderr)
