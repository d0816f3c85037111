"""Keys, templates and mechanisms for the replays."""

import ctypes
import datetime
import functools

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptoki import parameters

OIDS = {
    name: bytes.fromhex(oid)
    for name, oid in {
        "P-256": "06082a8648ce3d030107",
        "P-384": "06052b81040022",
        "P-521": "06052b81040023",
        "secp256k1": "06052b8104000a",
        "brainpoolP256r1": "06092b2403030208010107",
        "brainpoolP384r1": "06092b240303020801010b",
        "Ed25519": "06032b6570",
        "Ed448": "06032b6571",
        "X25519": "06032b656e",
        "X448": "06032b656f",
    }.items()
}
SOFTWARE_CURVES = {
    "P-256": ec.SECP256R1,
    "P-384": ec.SECP384R1,
    "P-521": ec.SECP521R1,
    "secp256k1": ec.SECP256K1,
    "brainpoolP256r1": ec.BrainpoolP256R1,
    "brainpoolP384r1": ec.BrainpoolP384R1,
}
# What the published measurement tried, and the cluster accepted.
CURVES = ["P-256", "P-384", "P-521", "secp256k1"]
RSA_SIZES = [2048, 3072, 4096]
AES_SIZES = [16, 24, 32]
# The search for primes takes seconds. For a key of 2n bits, these are the distances from 15 * 2^(n-4) and from
# 13 * 2^(n-4) to the next prime.
PRIME_OFFSETS = {
    1024: (127, 309),
    1536: (2111, 1351),
    2048: (1627, 1125),
    3072: (1637, 321),
    4096: (2857, 435),
    6144: (799, 355),
    8192: (527, 3049),
}
EXPONENT = 65537
# Its bytes have odd parity.
TRIPLE_DES = bytes.fromhex("0123456789abcdef23456789abcdef01456789abcdef0123")
ML_DSA_SETS = {"ML-DSA-44": 1, "ML-DSA-65": 2, "ML-DSA-87": 3}
HMAC_LIMITS = {"SHA_1": 16_288, "SHA224": 16_256, "SHA256": 16_288, "SHA384": 16_224, "SHA512": 16_224}


@functools.cache
def rsa_key(bits):
    """Returns a fixed private key."""
    p = (15 << (bits // 2 - 4)) + PRIME_OFFSETS[bits][0]
    q = (13 << (bits // 2 - 4)) + PRIME_OFFSETS[bits][1]
    d = pow(EXPONENT, -1, (p - 1) * (q - 1))
    public = rsa.RSAPublicNumbers(EXPONENT, p * q)
    numbers = rsa.RSAPrivateNumbers(p, q, d, d % (p - 1), d % (q - 1), pow(q, -1, p), public)
    return numbers.private_key(unsafe_skip_rsa_key_validation=True)


@functools.cache
def ec_key(curve):
    """Returns a fixed private key."""
    group = SOFTWARE_CURVES[curve]()
    return ec.derive_private_key(int.from_bytes(b"\x5a" * (group.key_size // 8)), group)


def public_rsa(bits, **more):
    numbers = rsa_key(bits).public_key().public_numbers()
    values = {"MODULUS": big_endian(numbers.n), "PUBLIC_EXPONENT": big_endian(numbers.e)}
    return {"CLASS": "CKO_PUBLIC_KEY", "KEY_TYPE": "CKK_RSA", **values, **more}


def private_rsa(bits, **more):
    key = rsa_key(bits).private_numbers()
    values = {"PRIVATE_EXPONENT": key.d, "PRIME_1": key.p, "PRIME_2": key.q}
    values |= {"EXPONENT_1": key.dmp1, "EXPONENT_2": key.dmq1, "COEFFICIENT": key.iqmp}
    encoded = {name: big_endian(value) for name, value in values.items()}
    return public_rsa(bits, CLASS="CKO_PRIVATE_KEY", **encoded, **more)


def public_ec(curve, **more):
    values = {"EC_PARAMS": OIDS[curve], "EC_POINT": octet_string(point(curve))}
    return {"CLASS": "CKO_PUBLIC_KEY", "KEY_TYPE": "CKK_EC", **values, **more}


def private_ec(curve, **more):
    values = {"EC_PARAMS": OIDS[curve], "VALUE": big_endian(ec_key(curve).private_numbers().private_value)}
    return {"CLASS": "CKO_PRIVATE_KEY", "KEY_TYPE": "CKK_EC", **values, **more}


def secret(key_type, size, **more):
    value = TRIPLE_DES if key_type == "DES3" else bytes(range(size))
    return {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": f"CKK_{key_type}", "VALUE": value, **more}


def certificate(**more):
    issued = issue("sample")
    values = {"SUBJECT": issued.subject.public_bytes(), "VALUE": issued.public_bytes(Encoding.DER)}
    return {"CLASS": "CKO_CERTIFICATE", "CERTIFICATE_TYPE": "CKC_X_509", **values, **more}


@functools.cache
def issue(subject, issuer=None):
    """Returns a CA's certificate for the fixed P-256 key, which also signs it."""
    # This import takes longer than most replays, and few need it.
    from cryptography import x509

    names = [x509.Name.from_rfc4514_string(f"CN={name}") for name in (issuer or subject, subject)]
    key = ec_key("P-256")
    now = datetime.datetime.now(datetime.UTC)
    validity = (now - datetime.timedelta(days=1), now + datetime.timedelta(days=30))
    builder = x509.CertificateBuilder(*names, key.public_key(), x509.random_serial_number(), *validity)
    return builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), True).sign(key, hashes.SHA256())


def kind_of(attributes):
    """Returns the class and the key type of a template, which are all that unwrapping needs."""
    return {name: attributes[name] for name in ("CLASS", "KEY_TYPE")}


def generate_aes(session, size=32, **more):
    return session.generate("AES_KEY_GEN", {"VALUE_LEN": size, **more})


def generate_secret(session, size=32, **more):
    return session.generate("GENERIC_SECRET_KEY_GEN", {"VALUE_LEN": size, **more})


def generate_ec(session, curve="P-256", public=None, **private):
    public = {"EC_PARAMS": OIDS[curve], "VERIFY": True} | (public or {})
    return session.generate_pair("EC_KEY_PAIR_GEN", public, {"SIGN": True, **private})


def generate_rsa(session, bits=2048, public=None, **private):
    public = {"MODULUS_BITS": bits, "PUBLIC_EXPONENT": big_endian(EXPONENT)} | (public or {})
    return session.generate_pair("RSA_PKCS_KEY_PAIR_GEN", public, private)


def generate_ml_dsa(session, name="ML-DSA-44"):
    both = {"CLOUDHSM_PARAMETER_SET": ML_DSA_SETS[name]}
    return session.generate_pair("CLOUDHSM_ML_DSA_KEY_PAIR_GEN", both | {"VERIFY": True}, both | {"SIGN": True})


def gcm(iv, layout=parameters.Gcm):
    """Returns a CK_GCM_PARAMS. The module can write an IV into its `buffer`."""
    buffer = ctypes.create_string_buffer(iv, len(iv))
    parameter = layout(iv=ctypes.cast(buffer, ctypes.c_char_p), iv_len=len(iv), tag_bits=128)
    parameter.buffer = buffer
    return parameter


def oaep(name="Sha256", mgf=None, label=b""):
    return "RSA_PKCS_OAEP", parameters.oaep(parameters.HASHES[name], parameters.HASHES[mgf or name], label)


def ecdh(peer, kdf=None):
    """Returns ECDH with a peer's point. `kdf` names the hash of an X9.63 KDF."""
    return "ECDH1_DERIVE", parameters.ecdh(peer, parameters.HASHES.get(kdf))


def point(curve):
    return ec_key(curve).public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


def octet_string(content):
    return (b"\x04\x81" if len(content) > 127 else b"\x04") + bytes([len(content)]) + content


def big_endian(number):
    return number.to_bytes((number.bit_length() + 7) // 8)
