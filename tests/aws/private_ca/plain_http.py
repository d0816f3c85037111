"""Unsigned requests for CRLs and OCSP answers, as programs make them that check a certificate."""

import http.client
from contextlib import closing
from typing import NamedTuple
from urllib.parse import urlsplit

from common import LIMIT
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509 import ocsp

GOOD, REVOKED = ocsp.OCSPCertStatus.GOOD, ocsp.OCSPCertStatus.REVOKED
UNAUTHORIZED = ocsp.OCSPResponseStatus.UNAUTHORIZED
OCSP_REQUEST = {"Content-Type": "application/ocsp-request"}


class Answer(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes


def fetch(url, body=None, headers=None, method=None):
    parts = urlsplit(url)
    with closing(http.client.HTTPConnection(parts.netloc, timeout=LIMIT)) as connection:
        path = url.partition(parts.netloc)[2] or "/"
        connection.request(method or ("GET" if body is None else "POST"), path, body, headers or {})
        answer = connection.getresponse()
        return Answer(answer.status, answer.headers, answer.read())


def crl(url, authority, headers=None):
    """Returns the CRL at a URL, after it has checked that the authority has signed it."""
    answer = fetch(url, headers=headers)
    assert (answer.status, answer.headers["Content-Type"]) == (200, "application/pkix-crl"), answer
    found = x509.load_der_x509_crl(answer.body)
    assert found.issuer == authority.certificate.subject, found.issuer
    assert found.is_signature_valid(authority.certificate.public_key())
    return found


def serials(revocations):
    return sorted(entry.serial_number for entry in revocations)


def numbers(*issued):
    return sorted(one.certificate.serial_number for one in issued)


def question(issued, authority, digest=hashes.SHA1, nonce=None):
    """Returns an OCSP request."""
    builder = ocsp.OCSPRequestBuilder().add_certificate(issued.certificate, authority.certificate, digest())
    builder = builder.add_extension(x509.OCSPNonce(nonce), critical=False) if nonce else builder
    return builder.build().public_bytes(Encoding.DER)


def read_ocsp(answer, authority):
    """Parses an OCSP answer, and checks its signature, if it has one. The authority has an EC key."""
    assert (answer.status, answer.headers["Content-Type"]) == (200, "application/ocsp-response"), answer
    found = ocsp.load_der_ocsp_response(answer.body)
    if found.response_status == ocsp.OCSPResponseStatus.SUCCESSFUL:
        algorithm = ec.ECDSA(found.signature_hash_algorithm)
        authority.certificate.public_key().verify(found.signature, found.tbs_response_bytes, algorithm)
    return found


def ask(issued, authority, url=None, **more):
    """Returns the OCSP answer about a certificate."""
    return read_ocsp(fetch(url or issued.ocsp_url, question(issued, authority, **more), OCSP_REQUEST), authority)


def status(issued, authority, url=None):
    """Returns the certificate's status by OCSP, or the reason why the answer has none."""
    found = ask(issued, authority, url)
    is_signed = found.response_status == ocsp.OCSPResponseStatus.SUCCESSFUL
    return found.certificate_status if is_signed else found.response_status
