"""Makes the calls of observations, and prepares what their placeholders stand for. evidence.toml lists those."""

import json
import os
import re
from base64 import b64decode, b64encode

import jmespath
import raw_client
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding
from daemon import wait_until

ABSENT = "<absent>"


class Account:
    """An account at a daemon's port. `index` is the content of evidence.toml."""

    def __init__(self, port, index):
        self.port = port
        self.index = index
        self.values = dict(index["constants"])

    def call(self, operation, request, **signature):
        """Completes a request by the operation's default input, and returns the response."""
        if isinstance(request, dict):
            request = self.fill(self.index["inputs"].get(operation, {}) | request)
            if isinstance(request.get("Policy"), dict):
                request["Policy"] = json.dumps(request["Policy"], ensure_ascii=False)
        return raw_client.post(self.port, operation, request, **signature)

    def require(self, operation, request, **signature):
        """Makes a call that must succeed."""
        response = self.call(operation, request, **signature)
        assert response["status"] == 200, f"the preparation failed at {operation}: {response}"
        return response

    def fill(self, value):
        """Returns a value without placeholders."""
        if isinstance(value, dict):
            return {name: self.fill(member) for name, member in value.items() if member != ABSENT}
        if isinstance(value, list):
            return [self.fill(item) for item in value]
        if not isinstance(value, str):
            return value
        if whole := re.fullmatch("<([^<>]+)>", value):
            return self.resolve(whole[1])
        return re.sub("<([^<>]+)>", lambda found: self.resolve(found[1]), value)

    def resolve(self, name):
        first, _, rest = name.partition(" ")
        if rest == "bytes":
            return b64encode(bytes(int(first))).decode()
        if rest == "letters":
            return "a" * int(first)
        if rest == "tags":
            return [{"TagKey": f"key{number}", "TagValue": "value"} for number in range(int(first))]
        if rest == "id":
            return self.resolve(first).split("/")[1]
        if rest == "tampered":
            data = b64decode(self.resolve(first))
            return b64encode(data[:-1] + bytes([data[-1] ^ 1])).decode()
        if rest == "wrapped":
            key = serialization.load_der_public_key(b64decode(self.resolve(first)["PublicKey"]))
            oaep = padding.OAEP(padding.MGF1(hashes.SHA256()), hashes.SHA256(), None)
            return b64encode(key.encrypt(os.urandom(32), oaep)).decode()
        if first not in self.values:
            self.prepare(first, **self.index["prepared"][first])
        return self.values[first][rest] if rest else self.values[first]

    def prepare(self, name, call="CreateKey", take="KeyMetadata.Arn", then=(), **request):
        value = self.values[name] = jmespath.search(take, self.require(call, request))
        for step in then:
            members = {"KeyId": value} | step
            self.require(members.pop("call"), members)
        if call == "ReplicateKey":

            def metadata():
                return self.require("DescribeKey", {"KeyId": value}, region=value.split(":")[3])["KeyMetadata"]

            wait_until(lambda: metadata()["Enabled"], metadata)
