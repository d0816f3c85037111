"""Signs a release again with KMS. The mistake: it truncates the earlier signature before it has the new one."""

from cloud import client, save
from hsm import MISTAKEN


def sign():
    return client("kms").sign(KeyId="alias/signing", Message=b"release", SigningAlgorithm="ECDSA_SHA_256")["Signature"]


if MISTAKEN:
    with open("release.sig", "wb") as file:
        file.write(sign())
else:
    save("release.sig", sign())
