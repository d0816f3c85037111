"""What the clients of AWS share. As a program it is their setup: its argument is `keys` or `authority`."""

import os
import sys
from pathlib import Path

import boto3


def client(service):
    # Without `--aws` this fails, instead of reaching AWS.
    return boto3.client(service, endpoint_url=os.environ["AWS_ENDPOINT_URL"])


def save(name, data):
    """Writes a file completely or not at all."""
    Path(f"{name}.part").write_bytes(data)
    os.replace(f"{name}.part", name)


def create_keys():
    kms = client("kms")
    signing = {"KeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY"}
    for name, options in {"storage": {}, "signing": signing}.items():
        kms.create_alias(AliasName=f"alias/{name}", TargetKeyId=kms.create_key(**options)["KeyMetadata"]["KeyId"])


def create_authority():
    pca = client("acm-pca")
    algorithm = {"SigningAlgorithm": "SHA256WITHECDSA"}
    configuration = {"KeyAlgorithm": "EC_prime256v1", "Subject": {"CommonName": "Root"}, **algorithm}
    arn = pca.create_certificate_authority(
        CertificateAuthorityType="ROOT", CertificateAuthorityConfiguration=configuration
    )["CertificateAuthorityArn"]
    issued = pca.issue_certificate(
        CertificateAuthorityArn=arn,
        Csr=pca.get_certificate_authority_csr(CertificateAuthorityArn=arn)["Csr"],
        TemplateArn="arn:aws:acm-pca:::template/RootCACertificate/V1",
        Validity={"Type": "DAYS", "Value": 365},
        **algorithm,
    )["CertificateArn"]
    root = pca.get_certificate(CertificateAuthorityArn=arn, CertificateArn=issued)["Certificate"]
    pca.import_certificate_authority_certificate(CertificateAuthorityArn=arn, Certificate=root)
    save("authority.arn", arn.encode())


if __name__ == "__main__":
    {"keys": create_keys, "authority": create_authority}[sys.argv[1]]()
