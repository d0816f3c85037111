"""What the programs share: clients, exceptions, and public keys of other software."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor

import aws
from botocore.exceptions import ClientError

until = aws.until

ENDPOINT = os.environ["AWS_ENDPOINT_URL_KMS"]
HOME = os.environ.get("STRONGROOM_HOME", "")


def client(region="us-east-1", account=None):
    return aws.client(region, account, "kms")


def refused(name, part, call, **request):
    """Asserts that a call raises an exception of this name, and that its message has a part."""
    try:
        answer = call(**request)
    except ClientError as error:
        found = error.response["Error"]
        assert found["Code"] == name and part in found["Message"], f"{found}, not {name} with {part!r}"
        return found["Message"]
    raise AssertionError(f"no {name}, but {answer}")


def together(*calls):
    """Makes calls at the same moment. Returns the name of the exception of each, or `None`."""
    start = threading.Barrier(len(calls))

    def make(call):
        start.wait(10)
        try:
            call()
        except ClientError as error:
            return error.response["Error"]["Code"]
        return None

    with ThreadPoolExecutor(len(calls)) as threads:
        return list(threads.map(make, calls))
