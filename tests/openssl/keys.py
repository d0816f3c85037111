"""Keys in a cluster or in software, their files, and their certificates.

`build_reference` uses no code of Strongroom, so its files stand for those that AWS's tools wrote.
"""

import base64
import datetime
import functools
import inspect
import ipaddress
import itertools

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat, PublicFormat

FILLER = bytes.fromhex("eafcfcee")
# The curves by their names in `strongroom`, with their object identifiers in DER.
CURVES = {
    "secp256r1": (ec.SECP256R1(), "06082a8648ce3d030107"),
    "secp384r1": (ec.SECP384R1(), "06052b81040022"),
    "secp521r1": (ec.SECP521R1(), "06052b81040023"),
    "secp256k1": (ec.SECP256K1(), "06052b8104000a"),
}
RSA_ALGORITHM = bytes.fromhex("06092a864886f70d0101010500")
EC_ALGORITHM = bytes.fromhex("06072a8648ce3d0201")
LABELS = (f"key-{number}" for number in itertools.count())


class Key:
    """A key pair with `path`, the file for programs, and `public_path`. A software key has no `handle`."""

    def __init__(self, cluster, kind, public_pem, handle=None):
        self.cluster, self.kind, self.handle = cluster, kind, handle
        self.public = serialization.load_pem_public_key(public_pem)
        self.public_path = cluster.file(public_pem)

    def __repr__(self):
        return f"{self.kind} {'in software' if self.handle is None else 'in the cluster'}"

    @functools.cached_property
    def path(self):
        """The reference PEM: by `build_reference` for RSA and EC, by the command for the others."""
        if self.kind == "rsa" or self.kind in CURVES:
            return self.cluster.file(build_reference(self.public, self.handle))
        return self.generate_file()

    @functools.cached_property
    def certificate(self):
        """The file of a certificate for localhost and 127.0.0.1, which `authority` has signed."""
        names = x509.SubjectAlternativeName(
            [x509.DNSName("localhost"), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]
        )
        return self.cluster.file(issue("localhost", self.public, names))

    @property
    def filter(self):
        return ["--filter", f"key-reference={self.handle:#x}"]

    def generate_file(self, encoding="reference-pem"):
        """Returns a new file that `strongroom key generate-file` has written."""
        path = self.cluster.file()
        self.cluster.strongroom("key", "generate-file", "--encoding", encoding, "--path", path, *self.filter)
        return path

    def delete(self):
        """Deletes the private key in the cluster."""
        self.cluster.strongroom("key", "delete", *self.filter)


def generate(cluster, kind="rsa", bits=2048, uses=None):
    """Generates a key pair in the cluster: `rsa`, one of `CURVES`, `ed25519`, or `ml-dsa-44`, `-65` or `-87`."""
    if kind == "rsa":
        options = ["rsa", "--modulus-size-bits", bits, "--public-exponent", 65537]
    elif kind.startswith("ml-dsa"):
        options = ["ml-dsa", "--mldsa-algorithm", kind]
    else:
        options = ["ec", "--curve", kind]
    label = next(LABELS)
    options += ["--public-label", label, "--private-label", label, "--private-attributes", *attributes(kind, uses)]
    pair = cluster.strongroom("key", "generate-asymmetric-pair", *options)
    public = cluster.file()
    chosen = f"key-reference={pair['public_key']['key-reference']}"
    cluster.strongroom("key", "generate-file", "--encoding", "pem", "--path", public, "--filter", chosen)
    return Key(cluster, kind, public.read_bytes(), int(pair["private_key"]["key-reference"], 16))


def software(cluster, kind="rsa"):
    """Generates a key that the cluster doesn't have: `rsa`, or one of `CURVES`. It also has `private`."""
    private = rsa.generate_private_key(65537, 2048) if kind == "rsa" else ec.generate_private_key(CURVES[kind][0])
    return from_private(cluster, kind, private)


def from_private(cluster, kind, private):
    """Returns a private key of `cryptography` as a software key."""
    key = Key(cluster, kind, private.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo))
    key.private = private
    key.path = cluster.file(private.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, serialization.NoEncryption()))
    return key


def import_key(key):
    """Imports the private half of a software key, and returns it as a key in the cluster."""
    cluster = key.cluster
    options = ["--path", key.path, "--key-type-class", "rsa-private" if key.kind == "rsa" else "ec-private"]
    options += ["--label", next(LABELS), "--attributes", *attributes(key.kind, None)]
    imported = cluster.strongroom("key", "import", "pem", *options, "--wrapping-filter", gate(cluster))
    return Key(cluster, key.kind, key.public_path.read_bytes(), int(imported["key"]["key-reference"], 16))


@functools.cache
def gate(cluster):
    """Returns the filter of a key that unwraps imported keys."""
    return generate(cluster, uses=["unwrap"]).filter[1]


def attributes(kind, uses):
    return [f"{use}=true" for use in uses or (["sign", "decrypt"] if kind == "rsa" else ["sign"])]


def authority(cluster):
    """Returns the file with the certificate of the CA that signs each `Key.certificate`."""
    uses = dict.fromkeys(inspect.signature(x509.KeyUsage).parameters, False) | {"key_cert_sign": True}
    extensions = x509.BasicConstraints(ca=True, path_length=None), x509.KeyUsage(**uses)
    return cluster.file(issue("Test CA", authority_key().public_key(), *extensions))


@functools.cache
def authority_key():
    return ec.generate_private_key(ec.SECP256R1())


def issue(subject, public, *extensions):
    """Returns a certificate that passes strict verification, which is the default of Python's `ssl`."""
    now, day = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=1)
    issuer, subject = (x509.Name.from_rfc4514_string(f"CN={name}") for name in ("Test CA", subject))
    builder = x509.CertificateBuilder(issuer, subject, public, x509.random_serial_number(), now - day, now + day)

    own_id = x509.SubjectKeyIdentifier.from_public_key(public)
    issuer_id = x509.AuthorityKeyIdentifier.from_issuer_public_key(authority_key().public_key())
    for extension in (*extensions, own_id, issuer_id):
        builder = builder.add_extension(extension, critical=isinstance(extension, x509.BasicConstraints))
    return builder.sign(authority_key(), hashes.SHA256()).public_bytes(Encoding.PEM)


def build_reference(public, handle, pkcs8=False, compressed=False, as_der=False):
    """Returns the reference PEM of an RSA or EC key: a private key file with a handle between filler words."""
    if isinstance(public, rsa.RSAPublicKey):
        numbers = public.public_numbers()
        private = int.from_bytes(filled(2, handle, (public.key_size + 7) // 8))
        label, algorithm = "RSA PRIVATE KEY", RSA_ALGORITHM
        body = der(0x30, *map(integer, [0, numbers.n, numbers.e, private, 0, 0, 0, 0, 0]))
    else:
        curve = bytes.fromhex(CURVES[public.curve.name][1])
        form = PublicFormat.CompressedPoint if compressed else PublicFormat.UncompressedPoint
        point = der(0xA1, der(0x03, b"\0", public.public_bytes(Encoding.X962, form)))
        private = der(0x04, filled(1, handle, (public.key_size + 7) // 8))
        label, algorithm = "EC PRIVATE KEY", EC_ALGORITHM + curve
        body = der(0x30, integer(1), private, b"" if pkcs8 else der(0xA0, curve), point)
    if pkcs8:
        label, body = "PRIVATE KEY", der(0x30, integer(0), der(0x30, algorithm), der(0x04, body))
    return body if as_der else pem(label, body)


def filled(words, handle, length):
    return (FILLER * words + handle.to_bytes(8, "little") + FILLER * length)[:length]


def integer(number):
    return der(0x02, number.to_bytes(number.bit_length() // 8 + 1))


def der(tag, *parts):
    content = b"".join(parts)
    length = len(content).to_bytes(max(1, (len(content).bit_length() + 7) // 8))
    return bytes([tag, *([0x80 + len(length)] if len(content) > 127 else [])]) + length + content


def pem(label, body):
    text = base64.b64encode(body).decode()
    lines = [text[at : at + 64] for at in range(0, len(text), 64)]
    return "\n".join([f"-----BEGIN {label}-----", *lines, f"-----END {label}-----", ""]).encode()
