"""A server encrypts requests with KMS. The mistake: it remembers any status 400, also throttling, as a denial."""

from botocore.exceptions import BotoCoreError, ClientError
from cloud import client
from hsm import MISTAKEN
from service import serve

KEY = "alias/storage"
kms = client("kms")
denied = set()


def handle():
    if KEY in denied:
        return None
    try:
        return kms.encrypt(KeyId=KEY, Plaintext=b"a request")
    except ClientError as error:
        if MISTAKEN and error.response["ResponseMetadata"]["HTTPStatusCode"] == 400:
            denied.add(KEY)
        return None
    except BotoCoreError:
        return None


serve(handle)
