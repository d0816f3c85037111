"""Keys of every spec: what KMS signs, encrypts and derives, the package `cryptography` verifies, decrypts and derives."""

import hashlib
import hmac
import os
import subprocess

from common import client, refused
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, keywrap, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, padding, rsa
from cryptography.hazmat.primitives.asymmetric.utils import Prehashed

kms = client()
HASHES = {"256": hashes.SHA256(), "384": hashes.SHA384(), "512": hashes.SHA512()}
MESSAGE = os.urandom(1000)


def key(spec, usage, **more):
    return kms.create_key(KeySpec=spec, KeyUsage=usage, **more)["KeyMetadata"]


def public_key(key_id):
    return serialization.load_der_public_key(kms.get_public_key(KeyId=key_id)["PublicKey"])


def always_refused(name, part, call, **request):
    """As `refused`, also for a dry run, which finds the same faults."""
    refused(name, part, call, **request)
    refused(name, part, call, **request, DryRun=True)


def would_succeed(call, **request):
    refused("DryRunOperationException", "would have succeeded", call, **request, DryRun=True)


def import_of(key_id, material, algorithm="RSAES_OAEP_SHA_256", **more):
    """Encrypts key material, and returns the request that imports it."""
    parameters = kms.get_parameters_for_import(KeyId=key_id, WrappingAlgorithm=algorithm, WrappingKeySpec="RSA_2048")
    chosen = hashes.SHA1() if algorithm.endswith("SHA_1") else hashes.SHA256()
    encrypt = serialization.load_der_public_key(parameters["PublicKey"]).encrypt
    oaep = padding.OAEP(padding.MGF1(chosen), chosen, None)
    if algorithm.startswith("RSAES"):
        wrapped = encrypt(material, oaep)
    else:
        aes = os.urandom(32)
        wrapped = encrypt(aes, oaep) + keywrap.aes_key_wrap_with_padding(aes, material)
    return {"KeyId": key_id, "ImportToken": parameters["ImportToken"], "EncryptedKeyMaterial": wrapped,
            "ExpirationModel": "KEY_MATERIAL_DOES_NOT_EXPIRE", **more}


def described(named):
    return kms.describe_key(**named)["KeyMetadata"]


def pkcs8(private):
    return private.private_bytes(serialization.Encoding.DER, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())


def check(public, algorithm, signature, message, digested=False):
    """Verifies a signature by `cryptography`."""
    chosen = HASHES[algorithm[-3:]]
    chosen = Prehashed(chosen) if digested else chosen
    if isinstance(public, rsa.RSAPublicKey):
        digest_size = HASHES[algorithm[-3:]].digest_size
        pss = padding.PSS(padding.MGF1(HASHES[algorithm[-3:]]), digest_size)
        public.verify(signature, message, pss if "PSS" in algorithm else padding.PKCS1v15(), chosen)
    else:
        public.verify(signature, message, ec.ECDSA(chosen))


# Signatures, of messages and of digests.
for spec in ["RSA_2048", "RSA_3072", "ECC_NIST_P256", "ECC_NIST_P384", "ECC_NIST_P521", "ECC_SECG_P256K1"]:
    made = key(spec, "SIGN_VERIFY")
    public = public_key(made["KeyId"])
    for algorithm in made["SigningAlgorithms"]:
        digest = hashlib.new(f"sha{algorithm[-3:]}", MESSAGE).digest()
        for kind, message in [("RAW", MESSAGE), ("DIGEST", digest)]:
            request = {"KeyId": made["KeyId"], "Message": message, "MessageType": kind, "SigningAlgorithm": algorithm}
            answer = kms.sign(**request)
            assert answer["KeyId"] == made["Arn"]
            check(public, algorithm, answer["Signature"], message, kind == "DIGEST")
            assert kms.verify(**request, Signature=answer["Signature"])["SignatureValid"]
            would_succeed(kms.verify, **request, Signature=answer["Signature"])
            other = {**request, "Message": bytes(len(message))}
            always_refused("KMSInvalidSignatureException", "signature", kms.verify, **other, Signature=answer["Signature"])
        always_refused("ValidationException", "length", kms.sign, **{**request, "Message": digest[1:]})
    try:
        check(public, algorithm, answer["Signature"], b"x" * len(digest), True)
        raise AssertionError("another message has the same signature")
    except InvalidSignature:
        pass

made = key("ECC_NIST_EDWARDS25519", "SIGN_VERIFY")
signature = kms.sign(KeyId=made["KeyId"], Message=MESSAGE, SigningAlgorithm="ED25519_SHA_512")["Signature"]
public = public_key(made["KeyId"])
assert isinstance(public, ed25519.Ed25519PublicKey)
public.verify(signature, MESSAGE)

# Ed25519ph with the key of RFC 8032 section 7.3. The RFC's signature is of "abc". KMS hashes what it gets, so this one is of the digest of
# "abc", by PyCryptodome.
made = key("ECC_NIST_EDWARDS25519", "SIGN_VERIFY", Origin="EXTERNAL")
secret = bytes.fromhex("833fe62409237b9d62ec77587520911e9a759cec1d19755b7da901b96dca3d42")
kms.import_key_material(**import_of(made["KeyId"], pkcs8(ed25519.Ed25519PrivateKey.from_private_bytes(secret))))
request = {"KeyId": made["KeyId"], "Message": hashlib.sha512(b"abc").digest(), "MessageType": "DIGEST",
           "SigningAlgorithm": "ED25519_PH_SHA_512"}
signature = kms.sign(**request)["Signature"]
assert signature.hex() == ("914dc6538ac512db8ffbdfbbf9c2fd2c1e5c915ff5d708751ad2d3a1425f0c9b"
                           "fa3f1da6d93e5c7fc5b106b536f7263a3db68e4a285f30e4bd7e8b9f93d42f0e")
assert kms.verify(**request, Signature=signature)["SignatureValid"]
of_abc = bytes.fromhex("98a70222f0b8121aa9d30f813d683f809e462b469c7ff87639499bb94e6dae41"
                       "31f85042463c2a355a2003d062adf5aaa10b8c61e636062aaad11c2a26083406")
always_refused("KMSInvalidSignatureException", "signature", kms.verify, **request, Signature=of_abc)
for standard in request | {"MessageType": "PRE_HASH"}, request | {"MessageType": "RAW", "Message": b"abc"}:
    assert kms.sign(**standard)["Signature"] == of_abc
    assert kms.verify(**standard, Signature=of_abc)["SignatureValid"]

for spec in ["ML_DSA_44", "ML_DSA_65", "ML_DSA_87"]:
    made = key(spec, "SIGN_VERIFY")
    request = {"KeyId": made["KeyId"], "SigningAlgorithm": "ML_DSA_SHAKE_256"}
    signature = kms.sign(**request, Message=MESSAGE)["Signature"]
    assert kms.verify(**request, Message=MESSAGE, Signature=signature)["SignatureValid"]
    # The caller may compute mu, which is a hash of the public key's hash and the message (FIPS 204).
    raw = kms.get_public_key(KeyId=made["KeyId"])["PublicKey"]
    size = {"ML_DSA_44": 1312, "ML_DSA_65": 1952, "ML_DSA_87": 2592}[spec]
    tr = hashlib.shake_256(raw[-size:]).digest(64)
    mu = hashlib.shake_256(tr + b"\0\0" + MESSAGE).digest(64)
    assert kms.verify(**request, Message=mu, MessageType="EXTERNAL_MU", Signature=signature)["SignatureValid"]

# Encryption with a public key outside of KMS, and inside.
made = key("RSA_2048", "ENCRYPT_DECRYPT")
public = public_key(made["KeyId"])
for algorithm, chosen, longest in [("RSAES_OAEP_SHA_1", hashes.SHA1(), 214), ("RSAES_OAEP_SHA_256", hashes.SHA256(), 190)]:
    request = {"KeyId": made["KeyId"], "EncryptionAlgorithm": algorithm}
    outside = public.encrypt(b"outside", padding.OAEP(padding.MGF1(chosen), chosen, None))
    assert kms.decrypt(**request, CiphertextBlob=outside)["Plaintext"] == b"outside"
    inside = kms.encrypt(**request, Plaintext=b"x" * longest)["CiphertextBlob"]
    assert kms.decrypt(**request, CiphertextBlob=inside)["Plaintext"] == b"x" * longest
    always_refused("ValidationException", str(longest), kms.encrypt, **request, Plaintext=b"x" * (longest + 1))
always_refused("InvalidKeyUsageException", "RSAES", kms.encrypt, KeyId=made["KeyId"], Plaintext=b"x")

# Symmetric ciphertexts. A dry run checks them, too, unless the request says otherwise.
KEY = key("SYMMETRIC_DEFAULT", "ENCRYPT_DECRYPT")["KeyId"]
blob = kms.encrypt(KeyId=KEY, Plaintext=b"x", EncryptionContext={"shop": "north"})["CiphertextBlob"]
for call, name, more in [(kms.decrypt, "", {}), (kms.re_encrypt, "Source", {"DestinationKeyId": KEY})]:
    would_succeed(call, **more, **{"CiphertextBlob": blob, f"{name}EncryptionContext": {"shop": "north"}})
    for sent, shop in [(blob, "south"), (blob[:-1], "north"), (b"x", "north")]:
        request = {**more, "CiphertextBlob": sent, f"{name}EncryptionContext": {"shop": shop}}
        always_refused("InvalidCiphertextException", "", call, **request)
        would_succeed(call, **request, **{f"{name}KeyId": KEY}, DryRunModifiers=["IGNORE_CIPHERTEXT"])

# MACs.
for bits in ["224", "256", "384", "512"]:
    made = key(f"HMAC_{bits}", "GENERATE_VERIFY_MAC")
    request = {"KeyId": made["KeyId"], "Message": MESSAGE, "MacAlgorithm": f"HMAC_SHA_{bits}"}
    mac = kms.generate_mac(**request)["Mac"]
    assert len(mac) == int(bits) // 8 and kms.verify_mac(**request, Mac=mac)["MacValid"]
    would_succeed(kms.verify_mac, **request, Mac=mac)
    always_refused("KMSInvalidMacException", "MAC", kms.verify_mac, **request, Mac=mac[:-1] + bytes([mac[-1] ^ 1]))

# Shared secrets.
for spec, curve in [("ECC_NIST_P256", ec.SECP256R1()), ("ECC_NIST_P384", ec.SECP384R1()), ("ECC_NIST_P521", ec.SECP521R1())]:
    made = key(spec, "KEY_AGREEMENT")
    own = ec.generate_private_key(curve)
    sent = own.public_key().public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
    request = {"KeyId": made["KeyId"], "KeyAgreementAlgorithm": "ECDH"}
    shared = kms.derive_shared_secret(**request, PublicKey=sent)["SharedSecret"]
    would_succeed(kms.derive_shared_secret, **request, PublicKey=sent)
    assert shared == own.exchange(ec.ECDH(), public_key(made["KeyId"])), spec
    always_refused("ValidationException", "PublicKey", kms.derive_shared_secret, **request, PublicKey=sent[:-1])
for spec in ["ML_KEM_512", "ML_KEM_768", "ML_KEM_1024"]:
    request = {"KeyId": key(spec, "ENCAPSULATE_DECAPSULATE")["KeyId"], "EncapsulationAlgorithm": "ML_KEM"}
    made = kms.encapsulate(**request)
    blob = made["SharedSecretCiphertextBlob"]
    assert kms.decapsulate(**request, SharedSecretCiphertextBlob=blob)["SharedSecret"] == made["SharedSecret"]
    would_succeed(kms.decapsulate, **request, SharedSecretCiphertextBlob=blob)
    always_refused("InvalidCiphertextException", "bytes", kms.decapsulate, **request, SharedSecretCiphertextBlob=blob[1:])

# Data key pairs.
wrapping = kms.create_key()["KeyMetadata"]["KeyId"]
for spec in ["RSA_2048", "ECC_NIST_P256", "ECC_SECG_P256K1", "ECC_NIST_EDWARDS25519", "ML_KEM_512", "ML_KEM_768", "ML_KEM_1024"]:
    pair = kms.generate_data_key_pair(KeyId=wrapping, KeyPairSpec=spec, EncryptionContext={"a": "b"})
    opened = kms.decrypt(CiphertextBlob=pair["PrivateKeyCiphertextBlob"], EncryptionContext={"a": "b"})["Plaintext"]
    assert opened == pair["PrivateKeyPlaintext"]
    if spec.startswith("ML_KEM"):
        assert len(opened) == 86, "the private key isn't the seed alone"
    if spec == "ML_KEM_512":
        continue  # `cryptography` doesn't have it.
    private = serialization.load_der_private_key(opened, None)
    public = private.public_key().public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
    assert public == pair["PublicKey"], spec


def cbor(major, content):
    """Encodes bytes (2), text (3), or the head of a list (4) or map (5)."""
    size = content if isinstance(content, int) else len(content)
    long = bytes([major << 5 | 25]) + size.to_bytes(2, "big")
    return (bytes([major << 5 | size]) if size < 24 else long) + (b"" if isinstance(content, int) else content)


# Answers for a recipient in an enclave, which OpenSSL opens.
enclave = rsa.generate_private_key(65537, 2048)
public = enclave.public_key().public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
payload = cbor(5, 1) + cbor(3, b"public_key") + cbor(2, public)
document = cbor(4, 4) + cbor(2, b"") + cbor(5, 0) + cbor(2, payload) + cbor(2, bytes(96))
recipient = {"KeyEncryptionAlgorithm": "RSAES_OAEP_SHA_256", "AttestationDocument": document}
answer = kms.generate_data_key(KeyId=wrapping, KeySpec="AES_256", Recipient=recipient)
assert "Plaintext" not in answer
with open("enclave.pem", "wb") as file:
    file.write(enclave.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
opened = subprocess.run(["openssl", "cms", "-decrypt", "-inform", "DER", "-inkey", "enclave.pem"],
                        input=answer["CiphertextForRecipient"], check=True, capture_output=True).stdout
assert opened == kms.decrypt(CiphertextBlob=answer["CiphertextBlob"])["Plaintext"]
# The algorithm has one possible value.
would_succeed(kms.generate_data_key, KeyId=wrapping, KeySpec="AES_256", Recipient={"AttestationDocument": document})
recipient["AttestationDocument"] = b"x"
refused("ValidationException", "AttestationDocument", kms.generate_random, NumberOfBytes=1, Recipient=recipient)
always_refused("ValidationException", "AttestationDocument", kms.generate_data_key, KeyId=wrapping, KeySpec="AES_256",
               Recipient=recipient)

# Imported key material, wrapped by `cryptography`. AWS doesn't support each algorithm for each kind of key.
DIRECT, HYBRID = ["RSAES_OAEP_SHA_1", "RSAES_OAEP_SHA_256"], ["RSA_AES_KEY_WRAP_SHA_256"]
IMPORTS = [
    ("SYMMETRIC_DEFAULT", "ENCRYPT_DECRYPT", os.urandom(32), DIRECT),
    ("HMAC_512", "GENERATE_VERIFY_MAC", os.urandom(64), DIRECT),
    ("ECC_NIST_P256", "SIGN_VERIFY", ec.generate_private_key(ec.SECP256R1()), DIRECT + HYBRID),
    ("RSA_2048", "SIGN_VERIFY", rsa.generate_private_key(65537, 2048), HYBRID),
]
for spec, usage, material, algorithms in IMPORTS:
    named = {"KeyId": key(spec, usage, Origin="EXTERNAL")["KeyId"]}
    assert described(named)["KeyState"] == "PendingImport"
    if not isinstance(material, bytes):
        private, material = material, pkcs8(material)
    for algorithm in {*DIRECT, *HYBRID, "RSAES_PKCS1_V1_5"}.difference(algorithms):
        refused("UnsupportedOperationException", "use RSA", kms.get_parameters_for_import, **named, WrappingAlgorithm=algorithm,
                WrappingKeySpec="RSA_2048")
    for algorithm in algorithms:
        request = import_of(named["KeyId"], material, algorithm)
        kms.import_key_material(**request)
    assert described(named)["KeyState"] == "Enabled"
    if usage == "GENERATE_VERIFY_MAC":
        mac = kms.generate_mac(**named, Message=MESSAGE, MacAlgorithm="HMAC_SHA_512")["Mac"]
        assert mac == hmac.digest(material, MESSAGE, "sha512")
    elif usage == "SIGN_VERIFY":
        algorithm = described(named)["SigningAlgorithms"][0]
        signature = kms.sign(**named, Message=MESSAGE, SigningAlgorithm=algorithm)["Signature"]
        check(private.public_key(), algorithm, signature, MESSAGE)
    kms.delete_imported_key_material(**named)
    assert described(named)["KeyState"] == "PendingImport"
    # The token is valid for 24 hours, and not only once.
    kms.import_key_material(**request)
    assert described(named)["KeyState"] == "Enabled"
    kms.schedule_key_deletion(**named)
    kms.delete_imported_key_material(**named)
    assert described(named)["KeyState"] == "PendingDeletion"
    kms.cancel_key_deletion(**named)
    assert described(named)["KeyState"] == "PendingImport"
print("all agree")

# Imported material must be on the curve of the key's spec. secp256k1 has the size of P-256.
for spec, right, wrong in [
    ("ECC_NIST_P256", ec.generate_private_key(ec.SECP256R1()), ec.generate_private_key(ec.SECP256K1())),
    ("ECC_NIST_P384", ec.generate_private_key(ec.SECP384R1()), ec.generate_private_key(ec.SECP256R1())),
    ("ECC_NIST_EDWARDS25519", ed25519.Ed25519PrivateKey.generate(), ed448.Ed448PrivateKey.generate()),
]:
    target = key(spec, "SIGN_VERIFY", Origin="EXTERNAL")["KeyId"]
    refused("IncorrectKeyMaterialException", "curve", kms.import_key_material, **import_of(target, pkcs8(wrong)))
    kms.import_key_material(**import_of(target, pkcs8(right)))
    assert public_key(target) == right.public_key()
