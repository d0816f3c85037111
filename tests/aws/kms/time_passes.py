"""A fault plan moves the clock: keys are deleted and rotated, and imported key material expires."""

import os
import subprocess
from datetime import datetime, timedelta, timezone

from common import client, refused, until
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding

kms = client()


def state(key):
    return kms.describe_key(KeyId=key)["KeyMetadata"]["KeyState"]


def jump(by):
    plan = f'[[fault]]\nclock = "{by}"\n'
    subprocess.run([os.environ["STRONGROOM"], "fault", "load", "-", "--cluster", "aws-kms"], input=plan, text=True, check=True,
                   capture_output=True)


doomed, rotated, imported = [kms.create_key(Origin=origin)["KeyMetadata"]["KeyId"] for origin in ["AWS_KMS", "AWS_KMS", "EXTERNAL"]]
kms.create_alias(AliasName="alias/doomed", TargetKeyId=doomed)
blob = kms.encrypt(KeyId=doomed, Plaintext=b"x")["CiphertextBlob"]
old = kms.encrypt(KeyId=rotated, Plaintext=b"x")["CiphertextBlob"]
kms.schedule_key_deletion(KeyId=doomed, PendingWindowInDays=7)
kms.enable_key_rotation(KeyId=rotated, RotationPeriodInDays=90)

parameters = kms.get_parameters_for_import(KeyId=imported, WrappingAlgorithm="RSAES_OAEP_SHA_256", WrappingKeySpec="RSA_2048")
oaep = padding.OAEP(padding.MGF1(hashes.SHA256()), hashes.SHA256(), None)
wrapped = serialization.load_der_public_key(parameters["PublicKey"]).encrypt(bytes(32), oaep)
request = {"KeyId": imported, "ImportToken": parameters["ImportToken"], "EncryptedKeyMaterial": wrapped}
refused("ValidationException", "validTo", kms.import_key_material, **request)
kms.import_key_material(**request, ValidTo=datetime.now(timezone.utc) + timedelta(days=3))
assert state(imported) == "Enabled"

jump("+100h")
assert state(imported) == "PendingImport" and state(doomed) == "PendingDeletion"
refused("ExpiredImportTokenException", "expired", kms.import_key_material, **request, ExpirationModel="KEY_MATERIAL_DOES_NOT_EXPIRE")
jump("+2200h")
until("a rotation", lambda: kms.list_key_rotations(KeyId=rotated)["Rotations"])
[rotation] = kms.list_key_rotations(KeyId=rotated)["Rotations"]
assert rotation["RotationType"] == "AUTOMATIC"
# AWS's command-line examples have the bare ID here, but its answers have the ARN.
arn = kms.describe_key(KeyId=rotated)["KeyMetadata"]["Arn"]
assert rotation["KeyId"] == kms.get_key_rotation_status(KeyId=rotated)["KeyId"] == arn, rotation
assert kms.decrypt(CiphertextBlob=old)["Plaintext"] == b"x"
refused("NotFoundException", "does not exist", kms.describe_key, KeyId=doomed)
refused("NotFoundException", "alias/doomed", kms.describe_key, KeyId="alias/doomed")
refused("AccessDeniedException", "does not exist", kms.decrypt, CiphertextBlob=blob)
for damaged in [blob, blob[1:]]:
    refused("NotFoundException", "does not exist", kms.decrypt, CiphertextBlob=damaged, KeyId=doomed)
    refused("NotFoundException", "does not exist", kms.re_encrypt, CiphertextBlob=damaged, SourceKeyId=doomed, DestinationKeyId=rotated)
