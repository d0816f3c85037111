"""Calls KMS without an SDK, which would check the input and hide the status and the members of errors."""

import hashlib
import hmac
import http.client
import json
import time
from contextlib import closing

from daemon import LIMIT

# The daemon's settings that let this client in.
CREDENTIALS = """
[[aws.credentials]]
access_key = "ANN"
secret_key = "example"
account = "111122223333"
identity = "user/ann"
"""


def post(port, operation, request, **signature):
    """Returns the members of the response, and its HTTP status as `status`. `signature` has options of `sign`."""
    body = json.dumps(request).encode()
    headers = {
        "content-type": "application/x-amz-json-1.1",
        "host": f"127.0.0.1:{port}",
        "x-amz-target": f"TrentService.{operation}",
    }
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=LIMIT)) as connection:
        connection.request("POST", "/", body, sign(headers, body, **signature))
        response = connection.getresponse()
        return json.loads(response.read() or "{}") | {"status": response.status}


def sign(headers, body, region="us-east-1", access_key="ANN", secret_key="example", age_seconds=0):
    """Returns the headers with those of Signature Version 4."""
    date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() - age_seconds))
    headers = dict(sorted((headers | {"x-amz-date": date}).items()))
    names = ";".join(headers)
    lines = "".join(f"{name}:{value}\n" for name, value in headers.items())
    canonical = f"POST\n/\n\n{lines}\n{names}\n{hashlib.sha256(body).hexdigest()}"
    scope = f"{date[:8]}/{region}/kms/aws4_request"
    text = f"AWS4-HMAC-SHA256\n{date}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"
    mac = f"AWS4{secret_key}".encode()
    for part in [*scope.split("/"), text]:
        mac = hmac.digest(mac, part.encode(), "sha256")
    fields = f"Credential={access_key}/{scope}, SignedHeaders={names}, Signature={mac.hex()}"
    return headers | {"authorization": f"AWS4-HMAC-SHA256 {fields}"}
