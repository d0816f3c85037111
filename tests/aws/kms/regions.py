"""Multi-region keys, and the partitions of AWS. States that pass take a second here."""

import json

import botocore.session
from common import client, refused, until

OWNER = {"Effect": "Allow", "Principal": {"AWS": "111111111111"}, "Action": "kms:*", "Resource": "*"}
DENIAL = {"Effect": "Deny", "Principal": "*", "Action": "kms:UpdatePrimaryRegion", "Resource": "*"}

kms, there = client(), client("eu-west-1")

# Every partition that the SDK knows exists, and ARNs name it.
session = botocore.session.get_session()
for partition in session.get_available_partitions():
    region = session.get_available_regions("kms", partition)[-1]
    arn = client(region).create_key()["KeyMetadata"]["Arn"]
    assert arn.startswith(f"arn:{partition}:kms:{region}:"), arn

for member in ["KeySpec", "CustomerMasterKeySpec"]:
    refused("UnsupportedOperationException", "SM2", kms.create_key, **{member: "SM2"}, KeyUsage="SIGN_VERIFY")

primary = kms.create_key(MultiRegion=True)["KeyMetadata"]
key = {"KeyId": primary["KeyId"]}
refused("ValidationException", "partition", kms.replicate_key, **key, ReplicaRegion="cn-north-1")
refused("NotFoundException", 'Invalid arn aws-cn', kms.describe_key, KeyId=primary["Arn"].replace("arn:aws:", "arn:aws-cn:"))

# A new replica has no key material yet, and an answer has only the tags that the request had.
made = kms.replicate_key(**key, ReplicaRegion="eu-west-1", Policy=json.dumps({"Version": "2012-10-17", "Statement": [OWNER, DENIAL]}))
described = there.describe_key(**key)["KeyMetadata"]
assert made["ReplicaKeyMetadata"] == described and described["KeyState"] == "Creating", (made, described)
assert "CurrentKeyMaterialId" not in described and "ReplicaTags" not in made, made
refused("KMSInvalidStateException", "creating", there.encrypt, **key, Plaintext=b"x")
# That it isn't the primary key counts before its state.
refused("UnsupportedOperationException", "not a multi-region primary key", there.replicate_key, **key, ReplicaRegion="eu-central-1")
tags = [{"TagKey": "who", "TagValue": "we"}]
assert kms.replicate_key(**key, ReplicaRegion="us-west-2", Tags=tags)["ReplicaTags"] == tags
until("the replica", lambda: there.describe_key(**key)["KeyMetadata"]["KeyState"] == "Enabled")
assert there.describe_key(**key)["KeyMetadata"]["CurrentKeyMaterialId"] == primary["CurrentKeyMaterialId"]

# The policies of both keys must allow that the replica becomes the primary key.
refused("AccessDeniedException", described["Arn"], kms.update_primary_region, **key, PrimaryRegion="eu-west-1")
there.put_key_policy(**key, Policy=json.dumps({"Version": "2012-10-17", "Statement": [OWNER]}))
kms.update_primary_region(**key, PrimaryRegion="eu-west-1")
refused("UnsupportedOperationException", "primary", kms.update_primary_region, **key, PrimaryRegion="us-west-2")
