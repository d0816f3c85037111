"""Users and roles of one account: a key's policy decides what each may do."""

import json

import boto3
from common import refused


def client(name, secret=None):
    return boto3.client("kms", aws_access_key_id=name, aws_secret_access_key=secret or f"secret of {name}")


def statement(principal, *actions):
    return {"Effect": "Allow", "Principal": {"AWS": f"arn:aws:iam::111111111111:{principal}"}, "Action": actions, "Resource": "*"}


ann, app = client("ANN"), client("APP")
policy = {"Version": "2012-10-17", "Statement": [statement("user/ann", "kms:*"), statement("role/service/app", "kms:Encrypt")]}
refused("MalformedPolicyDocumentException", "in the future", app.create_key, Policy=json.dumps(policy))
key = ann.create_key(Policy=json.dumps(policy))["KeyMetadata"]["KeyId"]
blob = app.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]
message = refused("AccessDeniedException", "kms:Decrypt", app.decrypt, CiphertextBlob=blob)
assert "role/service/app" in message, message
assert ann.decrypt(CiphertextBlob=blob)["Plaintext"] == b"x"
ann.create_grant(KeyId=key, GranteePrincipal="arn:aws:sts::111111111111:assumed-role/app/session", Operations=["Decrypt"])
assert app.decrypt(CiphertextBlob=blob)["Plaintext"] == b"x"
refused("InvalidSignatureException", "Secret Access Key", client("ANN", "another").list_keys)
