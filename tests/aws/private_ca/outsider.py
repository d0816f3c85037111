"""A root of another program, which certifies authorities of the daemon."""

from datetime import UTC, datetime, timedelta

from common import new_key
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding

AUTHORITY = x509.BasicConstraints(ca=True, path_length=None)


class Outsider:
    """A root that isn't in the daemon."""

    def __init__(self, *extensions):
        self.key, self.name = new_key(), x509.Name.from_rfc4514_string("CN=Outside")
        self.pem = self.sign(self.key.public_key(), self.name, extensions or [(AUTHORITY, True)])

    def certify(self, authority, *extensions, name=None, days=(-1, 100)):
        request = x509.load_pem_x509_csr(authority.csr().encode())
        return self.sign(request.public_key(), name or request.subject, extensions or [(AUTHORITY, True)], days)

    def sign(self, public_key, name, extensions, days=(-1, 100)):
        validity = [datetime.now(UTC) + timedelta(days=day) for day in days]
        builder = x509.CertificateBuilder(self.name, name, public_key, x509.random_serial_number(), *validity)
        for extension, critical in extensions:
            builder = builder.add_extension(extension, critical)
        return builder.sign(self.key, hashes.SHA256()).public_bytes(Encoding.PEM).decode()
