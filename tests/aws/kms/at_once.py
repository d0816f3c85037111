"""Calls for one key at the same moment: whichever comes first, the key can be used afterwards."""

import os

from common import client, together
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding

kms = client()
key = kms.create_key(Origin="EXTERNAL")["KeyMetadata"]["KeyId"]
OAEP = padding.OAEP(padding.MGF1(hashes.SHA256()), hashes.SHA256(), None)


def import_of(material, **more):
    """Prepares an import."""
    parameters = kms.get_parameters_for_import(KeyId=key, WrappingAlgorithm="RSAES_OAEP_SHA_256", WrappingKeySpec="RSA_2048")
    wrapped = serialization.load_der_public_key(parameters["PublicKey"]).encrypt(material, OAEP)
    request = {"KeyId": key, "ImportToken": parameters["ImportToken"], "EncryptedKeyMaterial": wrapped}
    return lambda: kms.import_key_material(**request, ExpirationModel="KEY_MATERIAL_DOES_NOT_EXPIRE", **more)


def check():
    blob = kms.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]
    assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"x"


first = os.urandom(32)
import_of(first)()
for _ in range(10):
    outcomes = together(import_of(first), lambda: kms.delete_imported_key_material(KeyId=key), import_of(first))
    assert outcomes == [None] * 3, outcomes
    if kms.describe_key(KeyId=key)["KeyMetadata"]["KeyState"] == "PendingImport":
        import_of(first)()
    check()

for _ in range(5):
    import_of(os.urandom(32), ImportType="NEW_KEY_MATERIAL")()
    outcomes = together(*[lambda: kms.rotate_key_on_demand(KeyId=key)] * 4)
    assert sorted(outcomes, key=str) == ["KMSInvalidStateException"] * 3 + [None], outcomes
    check()
assert len(kms.list_key_rotations(KeyId=key)["Rotations"]) == 5
