"""External key stores: with the daemon's own proxy, and with one that makes every mistake."""

import base64
import hashlib
import json
import os
import select
import ssl
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from common import client, refused, until

kms = client()
CREDENTIAL = {"AccessKeyId": "A" * 20, "RawSecretAccessKey": "s" * 43}
HEALTH = {"xksProxyFleetSize": 1, "xksProxyVendor": "x", "xksProxyModel": "x", "ekmVendor": "x",
          "ekmFleetDetails": [{"id": "x", "model": "x", "healthStatus": "ACTIVE"}]}
METADATA = {"keySpec": "AES_256", "keyUsage": ["ENCRYPT", "DECRYPT"], "keyStatus": "ENABLED"}
answer = [200, HEALTH]


def honest(path, asked):
    """Returns answers that follow the specification, but doesn't encrypt."""
    if path.endswith("/decrypt"):
        return {"plaintext": asked["ciphertext"]}
    parts = {"ciphertextMetadata": b"version 1", "initializationVector": bytes(12), "ciphertext": base64.b64decode(asked["plaintext"]),
             "authenticationTag": bytes(16)}
    digest = hashlib.sha256(b"".join([base64.b64decode(asked["additionalAuthenticatedData"]), *parts.values()])).digest()
    return {name: base64.b64encode(part).decode() for name, part in {**parts, "ciphertextDataIntegrityValue": digest}.items()}


class Faulty(BaseHTTPRequestHandler):
    """Answers with what the test says."""

    def do_POST(self):
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status, body = answer
        if status == "honest":
            status, body = 200, honest(self.path, asked)
        if self.path.endswith("/metadata") and status == 200:
            body = METADATA
        if status in ("late", "late once"):
            if status == "late once":
                answer[0] = 200
            # KMS closes the connection when it gives up. If it doesn't, it gets an answer, which fails the test.
            if select.select([self.connection], [], [], 10)[0]:
                return
            status, body = 200, HEALTH
        self.send_response(200 if status == "endless" else status)
        self.end_headers()
        try:
            while status == "endless":
                self.wfile.write(b"[" * 65536)
            self.wfile.write(body if isinstance(body, bytes) else json.dumps(body).encode())
        except OSError:
            pass

    def log_message(self, *_):
        pass


def strongroom(*arguments):
    subprocess.run([os.environ["STRONGROOM"], *arguments], check=True, capture_output=True)


def request(host, path="/ours/kms/xks/v1", **more):
    return {"CustomKeyStoreName": host, "CustomKeyStoreType": "EXTERNAL_KEY_STORE", "XksProxyConnectivity": "PUBLIC_ENDPOINT",
            "XksProxyUriEndpoint": f"https://{host}", "XksProxyUriPath": path, "XksProxyAuthenticationCredential": CREDENTIAL, **more}


def described(store):
    [found] = kms.describe_custom_key_stores(CustomKeyStoreId=store)["CustomKeyStores"]
    return found


def connect(store, state, error=None):
    kms.connect_custom_key_store(CustomKeyStoreId=store)
    found = until(state, lambda: (one := described(store))["ConnectionState"] not in ("CONNECTING", "DISCONNECTED") and one)
    assert (found["ConnectionState"], found.get("ConnectionErrorCode")) == (state, error), found


def disconnect(store):
    kms.disconnect_custom_key_store(CustomKeyStoreId=store)
    until("DISCONNECTED", lambda: described(store)["ConnectionState"] == "DISCONNECTED")


strongroom("up", "--crypto-user", "app:app-password")
os.environ.update(STRONGROOM_ROLE="crypto-user", STRONGROOM_PIN="app:app-password")
strongroom("key", "generate-symmetric", "aes", "--label", "external", "--key-length-bytes", "32", "--attributes", "encrypt=true", "decrypt=true")

# The daemon's own proxy.
create = kms.create_custom_key_store
refused("XksProxyUriUnreachableException", "xks_proxies", create, **request("unknown.test"))
refused("XksProxyUriUnreachableException", "cannot establish a TLS connection", create, **request("other.test"))
refused("XksProxyUriUnreachableException", "AWS KMS cannot communicate with the external key store proxy", create, **request("nobody.test"))
refused("XksProxyInvalidConfigurationException", "invalid URI path", create, **request("own.test", "/kms/xks/v1"))
wrong = {**CREDENTIAL, "RawSecretAccessKey": "t" * 43}
refused("XksProxyIncorrectAuthenticationCredentialException", "could not authenticate AWS KMS", create,
        **request("own.test", XksProxyAuthenticationCredential=wrong))
store = create(**request("own.test"))["CustomKeyStoreId"]
connect(store, "CONNECTED")
new = {"Origin": "EXTERNAL_KEY_STORE", "CustomKeyStoreId": store}
refused("XksKeyNotFoundException", "was not found", kms.create_key, **new, XksKeyId="nothing")
key = kms.create_key(**new, XksKeyId="external")["KeyMetadata"]
assert key["XksKeyConfiguration"] == {"Id": "external"}
refused("XksKeyAlreadyInUseException", "own", kms.create_key, **new, XksKeyId="external")
blob = kms.encrypt(KeyId=key["KeyId"], Plaintext=b"x" * 4096, EncryptionContext={"a": "b"})["CiphertextBlob"]
assert kms.decrypt(CiphertextBlob=blob, EncryptionContext={"a": "b"})["Plaintext"] == b"x" * 4096
refused("KMSInvalidStateException", "encryption context is corrupted", kms.decrypt, CiphertextBlob=blob)
strongroom("key", "delete", "--filter", "attr.label=external")
refused("KMSInvalidStateException", "was not found", kms.decrypt, CiphertextBlob=blob, EncryptionContext={"a": "b"})

# A proxy that makes every mistake.
server = ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Faulty)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
folder = os.environ["CERTIFICATES"]
context.load_cert_chain(f"{folder}/proxy.crt", f"{folder}/proxy.key")
server.socket = context.wrap_socket(server.socket, server_side=True)
threading.Thread(target=server.serve_forever, daemon=True).start()
store = create(**request("faulty.test"))["CustomKeyStoreId"]
for status, body, code in [
    ("late", None, "XKS_PROXY_TIMED_OUT"),
    ("endless", None, "XKS_PROXY_INVALID_RESPONSE"),
    (200, b"{", "XKS_PROXY_INVALID_RESPONSE"),
    (200, {**HEALTH, "xksProxyFleetSize": 0}, "XKS_PROXY_INVALID_RESPONSE"),
    (401, {"errorName": "AuthenticationFailedException"}, "INVALID_CREDENTIALS"),
    (403, {"errorName": "AccessDeniedException"}, "XKS_PROXY_ACCESS_DENIED"),
    (404, {"errorName": "InvalidUriPathException"}, "XKS_PROXY_INVALID_CONFIGURATION"),
    (500, {"errorName": "InternalException"}, "XKS_PROXY_INVALID_RESPONSE"),
]:
    answer[:] = status, body
    connect(store, "FAILED", code)
    disconnect(store)
new["CustomKeyStoreId"] = store
refused("CustomKeyStoreInvalidStateException", "not connected to its external key store proxy", kms.create_key, **new, XksKeyId="k")
# KMS calls a second time if the first answer is late.
answer[:] = "late once", HEALTH
connect(store, "CONNECTED")
key = kms.create_key(**new, XksKeyId="k")["KeyMetadata"]["KeyId"]
answer[0] = "honest"
blob = kms.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]
assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"x"
answer[:] = 200, {"plaintext": base64.b64encode(bytes(29)).decode()}
refused("KMSInvalidStateException", "submitted for decryption", kms.decrypt, CiphertextBlob=blob)
zeros = base64.b64encode(bytes(12)).decode()
lie = {"ciphertext": "AAAA", "initializationVector": zeros, "authenticationTag": zeros, "ciphertextDataIntegrityValue": zeros}
for status, body, part in [
    (200, lie, "cannot interpret"),
    ("late", None, "did not respond in time"),
    ("endless", None, "cannot interpret"),
    (500, b"<html>", "cannot interpret"),
]:
    answer[:] = status, body
    refused("KMSInvalidStateException", part, kms.encrypt, KeyId=key, Plaintext=b"x")

# Clients tell the errors that a proxy reports apart by the sentences of the specification. Its own texts aren't passed on.
STORE, KEY = "CustomKeyStoreInvalidStateException", "XksKeyInvalidConfigurationException"
for name, part, on_store, on_key in [
    ("ValidationException", "cannot interpret the response", "XksProxyInvalidResponseException", STORE),
    ("InvalidStateException", "is not enabled in the external key manager", "XksProxyInvalidResponseException", KEY),
    ("InvalidKeyUsageException", "does not support the requested operation. Enable", "XksProxyInvalidResponseException", KEY),
    ("AuthenticationFailedException", "could not authenticate AWS KMS", "XksProxyIncorrectAuthenticationCredentialException", STORE),
    ("AccessDeniedException", "denied access to the operation", "XksProxyInvalidResponseException", "KMSInvalidStateException"),
    ("KeyNotFoundException", "was not found in its external key manager", "XksProxyInvalidResponseException", "XksKeyNotFoundException"),
    ("InvalidUriPathException", "invalid URI path", "XksProxyInvalidConfigurationException", STORE),
    ("UnsupportedOperationException", "it does not support the requested operation", "XksProxyInvalidResponseException", KEY),
    ("DependencyTimeoutException", "in the time allotted", "XksProxyUriUnreachableException", STORE),
    ("ThrottlingException", "very high request rate", "XksProxyUriUnreachableException", STORE),
    ("InternalException", "cannot communicate with the external key manager", "XksProxyInvalidResponseException", STORE),
    ("AnotherException", "cannot interpret the response", "XksProxyInvalidResponseException", STORE),
]:
    answer[:] = 400, {"errorName": name, "errorMessage": "its own text"}
    message = refused("KMSInvalidStateException", part, kms.encrypt, KeyId=key, Plaintext=b"x")
    assert "its own text" not in message, message
    refused(on_key, part, kms.create_key, **new, XksKeyId="other")
    refused(on_store, part, create, **request("faulty.test", "/other/kms/xks/v1", CustomKeyStoreName="other"))

disconnect(store)
refused("KMSInvalidStateException", "not connected to its external key store proxy", kms.encrypt, KeyId=key, Plaintext=b"x")

# KMS reaches a proxy behind a VPC endpoint service when it connects, not before.
service = {"XksProxyConnectivity": "VPC_ENDPOINT_SERVICE", "XksProxyVpcEndpointServiceName": "com.amazonaws.vpce.us-east-1.vpce-svc-0123"}
refused("XksProxyUriEndpointInUseException", "PUBLIC_ENDPOINT", create,
        **request("faulty.test", "/vpc/kms/xks/v1", CustomKeyStoreName="vpc", **service))
store = create(**request("nobody.test", **service))["CustomKeyStoreId"]
refused("XksProxyVpcEndpointServiceInUseException", "service", create, **request("unknown.test", **service))
connect(store, "FAILED", "XKS_PROXY_NOT_REACHABLE")
disconnect(store)
answer[:] = 200, HEALTH
public = {"XksProxyConnectivity": "PUBLIC_ENDPOINT", "XksProxyUriEndpoint": "https://faulty.test"}
refused("ValidationException", "leave out", kms.update_custom_key_store, CustomKeyStoreId=store, **{**service, **public})
kms.update_custom_key_store(CustomKeyStoreId=store, XksProxyUriPath="/vpc/kms/xks/v1", **public)
assert "VpcEndpointServiceName" not in described(store)["XksProxyConfiguration"], described(store)
connect(store, "CONNECTED")

# An account has at most ten key stores in a region.
for number in range(len(kms.describe_custom_key_stores()["CustomKeyStores"]), 10):
    create(**request("faulty.test", f"/p{number}/kms/xks/v1", CustomKeyStoreName=f"store-{number}"))
refused("LimitExceededException", "10 custom key stores", create, **request("faulty.test", "/last/kms/xks/v1", CustomKeyStoreName="last"))
print("every mistake has its name")
