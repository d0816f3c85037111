"""The daemon's proxy for AWS KMS, called by curl, which signs by itself: every operation, and every mistake that the specification
names."""

import base64
import hashlib
import json
import os
import subprocess
import time
import uuid

FOLDER, PORT = os.environ["CERTIFICATES"], os.environ["OWN"]
KEY, SECRET = "A" * 20, "s" * 43


def strongroom(*arguments):
    subprocess.run([os.environ["STRONGROOM"], *arguments], check=True, capture_output=True)


def call(path, body, key=KEY, secret=SECRET, prefix="/ours", operation="Encrypt"):
    """Returns the status and the body."""
    metadata = {"kmsRequestId": str(uuid.uuid4()), "kmsOperation": operation, "awsPrincipalArn": "arn:aws:iam::123456789012:user/ann"}
    body = body if body is None else {"requestMetadata": metadata, **body}
    done = subprocess.run(
        ["curl", "--silent", "--max-time", "20", "--cacert", f"{FOLDER}/ca.crt", "--connect-to", f"own.test:443:127.0.0.1:{PORT}",
         "--aws-sigv4", "aws:amz:us-east-1:kms-xks-proxy", "--user", f"{key}:{secret}", "-H", "Content-Type: application/json",
         "--data-binary", "@-", "--write-out", "\n%{http_code}", f"https://own.test{prefix}/kms/xks/v1{path}"],
        input=json.dumps(body or {}), text=True, check=True, capture_output=True)
    answer, status = done.stdout.rsplit("\n", 1)
    return int(status), json.loads(answer)


def refused(name, status, *arguments, **more):
    found = call(*arguments, **more)
    assert (found[0], found[1]["errorName"]) == (status, name), found


def text(data):
    return base64.b64encode(data).decode()


strongroom("up", "--crypto-user", "app:app-password")
os.environ.update(STRONGROOM_ROLE="crypto-user", STRONGROOM_PIN="app:app-password")
for label, usages in {"both": ["encrypt=true", "decrypt=true"], "one": ["encrypt=true", "decrypt=false"]}.items():
    strongroom("key", "generate-symmetric", "aes", "--label", label, "--key-length-bytes", "32", "--attributes", *usages)

status, health = call("/health", {}, operation="KmsHealthCheck")
assert status == 200 and health["ekmFleetDetails"][0]["healthStatus"] == "ACTIVE", health
status, metadata = call("/keys/both/metadata", {}, operation="CreateKey")
assert status == 200 and metadata["keySpec"] == "AES_256" and {"ENCRYPT", "DECRYPT"} <= set(metadata["keyUsage"]), metadata

plain, aad = os.urandom(4300), os.urandom(8192)
request = {"plaintext": text(plain), "encryptionAlgorithm": "AES_GCM"}
for path in ["/health", "/keys/both/metadata", "/keys/both/encrypt"]:
    refused("AuthenticationFailedException", 401, path, request, key="B" * 20)
    refused("AuthenticationFailedException", 401, path, request, secret="t" * 43)
    refused("InvalidUriPathException", 404, path, request, prefix="/theirs")
    refused("ValidationException", 400, path, None)
refused("KeyNotFoundException", 404, "/keys/nothing/metadata", {})
refused("KeyNotFoundException", 404, "/keys/nothing/encrypt", request)
refused("ValidationException", 400, "/keys/both/encrypt", {"encryptionAlgorithm": "AES_GCM"})
refused("ValidationException", 400, "/keys/both/encrypt", {**request, "plaintext": text(plain + b"x")})
refused("ValidationException", 400, "/keys/both/encrypt", {**request, "encryptionAlgorithm": "AES_CBC"})

request.update(additionalAuthenticatedData=text(aad), ciphertextDataIntegrityValueAlgorithm="SHA_256")
status, sealed = call("/keys/both/encrypt", request)
assert status == 200, sealed
parts = [base64.b64decode(sealed[name]) for name in ["initializationVector", "ciphertext", "authenticationTag"]]
assert hashlib.sha256(b"".join([aad, *parts])).digest() == base64.b64decode(sealed.pop("ciphertextDataIntegrityValue"))
opening = {**sealed, "encryptionAlgorithm": "AES_GCM", "additionalAuthenticatedData": text(aad)}
assert call("/keys/both/decrypt", opening) == (200, {"plaintext": text(plain)})
refused("InvalidCiphertextException", 400, "/keys/both/decrypt", {**opening, "additionalAuthenticatedData": text(b"other")})
refused("InvalidCiphertextException", 400, "/keys/both/decrypt", {**opening, "authenticationTag": text(bytes(16))})
refused("InvalidCiphertextException", 400, "/keys/both/decrypt", {**opening, "initializationVector": text(bytes(16))})
refused("InvalidCiphertextException", 400, "/keys/both/decrypt", {**opening, "ciphertextMetadata": text(b"x")})
refused("InvalidKeyUsageException", 400, "/keys/one/decrypt", opening)
# The proxy decrypts before it vouches for a ciphertext.
refused("InvalidKeyUsageException", 400, "/keys/one/encrypt", request)
del request["ciphertextDataIntegrityValueAlgorithm"]
assert call("/keys/one/encrypt", request)[0] == 200
assert subprocess.run(["curl", "--silent", "--cacert", f"{FOLDER}/ca.crt", "--connect-to", f"own.test:443:127.0.0.1:{PORT}", "--output",
                       "/dev/null", "--write-out", "%{http_code}", "https://own.test/ours/kms/xks/v1/health"],
                      check=True, capture_output=True, text=True).stdout == "405"

# Only the user's own key counts: no object that was imported without a login, and no key that another user has shared.
with open(f"{FOLDER}/known", "wb") as file:
    file.write(bytes(32))
module = os.path.join(os.path.dirname(os.environ["STRONGROOM"]), "libstrongroom_pkcs11.so")
subprocess.run(["pkcs11-tool", "--module", module, "--token-label", "default", "--write-object", file.name, "--type", "secrkey",
                "--key-type", "AES:32", "--label", "payments", "--usage-decrypt", "--sensitive"], check=True, capture_output=True,
               env={**os.environ, "STRONGROOM_CONFIG": os.path.join(os.environ["STRONGROOM_HOME"], "client.toml")})
generate = ["key", "generate-symmetric", "aes", "--label", "payments", "--key-length-bytes", "32", "--attributes", "encrypt=true"]
del os.environ["STRONGROOM_ROLE"], os.environ["STRONGROOM_PIN"]
strongroom("user", "create", "--username", "eve", "--role", "crypto-user", "--password", "eves-password")
os.environ.update(STRONGROOM_ROLE="crypto-user", STRONGROOM_PIN="eve:eves-password")
strongroom(*generate, "--share-crypto-users", "app")
os.environ["STRONGROOM_PIN"] = "app:app-password"
refused("KeyNotFoundException", 404, "/keys/payments/encrypt", request)
strongroom(*generate)
assert call("/keys/payments/encrypt", request)[0] == 200
for _ in range(2):
    strongroom(*generate[:4], "twice", *generate[5:])
status, answer = call("/keys/twice/encrypt", request)
assert status != 200 and "several keys" in answer["errorMessage"], answer

# With a password that isn't the user's any more, nothing works, and the proxy says so. It doesn't try until the user is locked.
change = ["user", "change-password", "--username", "app", "--role", "crypto-user", "--password"]
strongroom(*change, "other-password")
for _ in range(12):
    assert call("/health", {})[1]["ekmFleetDetails"][0]["healthStatus"] == "UNAVAILABLE"
refused("InternalException", 500, "/keys/both/encrypt", request)
os.environ["STRONGROOM_PIN"] = "app:other-password"
strongroom(*change, "app-password")
assert call("/health", {})[1]["ekmFleetDetails"][0]["healthStatus"] == "ACTIVE"
assert call("/keys/both/encrypt", request)[0] == 200

# The proxy follows a label that has moved to another key.
os.environ["STRONGROOM_PIN"] = "app:app-password"
strongroom("key", "set-attribute", "--filter", "attr.label=both", "--name", "label", "--value", "retired")
strongroom("key", "set-attribute", "--filter", "attr.label=one", "--name", "label", "--value", "both")
time.sleep(1.1)
refused("InvalidKeyUsageException", 400, "/keys/both/decrypt", opening)
assert call("/keys/retired/decrypt", opening) == (200, {"plaintext": text(plain)})
