"""An application with S3, SQS and STS from moto, and KMS from Strongroom. The argument is `decorator` or `server`."""

import contextlib
import os
import sys

import boto3
import requests
from botocore.exceptions import ClientError
from cryptography.hazmat.primitives.ciphers.aead import AESGCM


def store():
    """Stores an encrypted order, reads it again, and prints how often KMS was retried."""
    kms, s3 = boto3.client("kms"), boto3.client("s3")
    key = kms.generate_data_key(KeyId="alias/orders", KeySpec="AES_256")
    nonce = os.urandom(12)
    place = {"Bucket": "orders", "Key": nonce.hex()}
    s3.create_bucket(Bucket="orders")
    s3.put_object(**place, Body=key["CiphertextBlob"] + AESGCM(key["Plaintext"]).encrypt(nonce, b"order", None))

    stored = s3.get_object(**place)["Body"].read()
    assert requests.get(s3.generate_presigned_url("get_object", place), timeout=60).content == stored
    assert AESGCM(kms.decrypt(CiphertextBlob=stored[:184])["Plaintext"]).decrypt(nonce, stored[184:], None) == b"order"
    print("retries:", key["ResponseMetadata"]["RetryAttempts"])
    return key["KeyId"]


def use_other_services(key):
    queue = boto3.resource("sqs").create_queue(QueueName="orders")
    queue.send_message(MessageBody="stored")
    assert queue.receive_messages()[0].body == "stored"

    for account in "123456789012", "000000000007":
        role = boto3.client("sts").assume_role(RoleArn=f"arn:aws:iam::{account}:role/app", RoleSessionName="test")
        credentials = [role["Credentials"][name] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]
        try:
            boto3.Session(*credentials).client("kms").describe_key(KeyId=key)
        except ClientError as error:
            print(error)


def stay_on_the_loopback(event, arguments):
    if event == "socket.getaddrinfo" and arguments[0] != "127.0.0.1":
        sys.exit(f"a call goes to {arguments[0]}")


if __name__ == "__main__":
    sys.addaudithook(stay_on_the_loopback)
    with __import__("moto").mock_aws() if sys.argv[1] == "decorator" else contextlib.nullcontext():
        used = store()
        if "--all" in sys.argv:
            use_other_services(used)
