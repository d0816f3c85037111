"""What the tests of Private CA share: a daemon with the AWS APIs, clients, authorities and certificate requests.

To run the tests of a file: STRONGROOM_BIN_DIR=target/debug target/python/bin/python3 tests/aws/private_ca/states.py
"""

import copy
import os
import sys
import unittest
from pathlib import Path

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding

sys.path.append(str(Path(__file__).resolve().parents[2] / "support"))
from daemon import BIN, LIMIT, AwsDaemon, end, free_port, main, wait_until

__all__ = ["BIN", "LIMIT", "end", "free_port", "main", "wait_until"]

CLUSTER = "aws-private-ca"
OWNER = "111111111111"
# The tests run in the Python environment of the target directory. Debian's OpenSSL lacks ML-DSA.
OPENSSL = Path(sys.prefix).parent / "openssl/3.5/bin/openssl"
REVOCATION = {"CrlConfiguration": {"Enabled": True, "S3BucketName": "crls"}, "OcspConfiguration": {"Enabled": True}}
# The actions that each permission must have.
RENEWAL = ["IssueCertificate", "GetCertificate", "ListPermissions"]
# Any operation can raise these.
OUTSIDE_THE_MODEL = ["ValidationException", "AccessDeniedException", "InternalFailure"]
# The settings of whoever runs the tests mustn't lead a client elsewhere.
SETTINGS = {
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_CONFIG_FILE": "none",
    "AWS_SHARED_CREDENTIALS_FILE": "none",
    "no_proxy": "*",
}
for variable in [variable for variable in os.environ if variable.startswith("AWS_")]:
    del os.environ[variable]
os.environ.update(SETTINGS)


class Service(AwsDaemon):
    """A daemon with the helpers for Private CA."""

    def __init__(self, settings=""):
        super().__init__(settings)
        # The environment of a client's program.
        self.env = self.plain | SETTINGS | {"AWS_ENDPOINT_URL": self.endpoint, "AWS_DEFAULT_REGION": "us-east-1"}
        self.env |= {"AWS_ACCESS_KEY_ID": OWNER, "AWS_SECRET_ACCESS_KEY": "unused"}

    def client(self, *arguments, **more):
        return client(self.endpoint, *arguments, **more)

    def move_clock(self, by):
        """Sets how far the clock is ahead, as in `+3d`. An authority must exist."""
        self.strongroom("fault", "load", self.file(f'[[fault]]\nclock = "{by}"\n'), "--cluster", CLUSTER)

    def objects(self):
        """Returns the number of objects in the cluster of the authorities."""
        return sum(found["objects"] for found in self.strongroom("status")["clusters"] if found["name"] == CLUSTER)


class Authority:
    """A new authority without a certificate. `more` are members of `CreateCertificateAuthority`."""

    def __init__(self, pca, kind="ROOT", name="Root", key="EC_prime256v1", signing="SHA256WITHECDSA", **more):
        self.pca, self.signing = pca, signing
        configuration = {"KeyAlgorithm": key, "SigningAlgorithm": signing, "Subject": {"CommonName": name}}
        request = {"CertificateAuthorityType": kind, "CertificateAuthorityConfiguration": configuration} | more
        self.arn = pca.create_certificate_authority(**request)["CertificateAuthorityArn"]
        # The PEM texts that `install` has imported.
        self.pem = self.chain = None

    @classmethod
    def existing(cls, pca, arn):
        """Returns an authority that another program has created and activated."""
        found = cls.__new__(cls)
        found.pca, found.arn = pca, arn
        found.signing = found.describe()["CertificateAuthorityConfiguration"]["SigningAlgorithm"]
        texts = found.call("get_certificate_authority_certificate")
        found.pem, found.chain = texts["Certificate"], texts.get("CertificateChain")
        return found

    def call(self, operation, **members):
        """Calls an operation on the authority, as in `call("list_tags")`."""
        name = "ResourceArn" if operation.endswith("_policy") else "CertificateAuthorityArn"
        return getattr(self.pca, operation)(**{name: self.arn} | members)

    def through(self, pca):
        """Returns the same authority for another client."""
        same = copy.copy(self)
        same.pca = pca
        return same

    def describe(self):
        return self.call("describe_certificate_authority")["CertificateAuthority"]

    def csr(self):
        return self.call("get_certificate_authority_csr")["Csr"]

    def order(self, request=None, template=None, days=1, **more):
        """Calls `IssueCertificate`, and returns the answer. `template` is a name, such as `EndEntityCertificate`."""
        members = {"Csr": request or csr(), "SigningAlgorithm": self.signing}
        members |= {"Validity": {"Type": "DAYS", "Value": days}}
        members |= {"TemplateArn": template_arn(template)} if template else {}
        return self.call("issue_certificate", **members | more)

    def issue(self, *arguments, **more):
        """Orders a certificate, and fetches it."""
        arn = self.order(*arguments, **more)["CertificateArn"]
        return Issued(arn, self.call("get_certificate", CertificateArn=arn))

    def install(self, pem, chain=None):
        more = {"CertificateChain": chain} if chain else {}
        self.call("import_certificate_authority_certificate", Certificate=pem, **more)
        self.pem, self.chain = pem, chain
        return self

    def set_status(self, status):
        self.call("update_certificate_authority", Status=status)

    def report(self, form="JSON", bucket="reports"):
        members = {"S3BucketName": bucket, "AuditReportResponseFormat": form}
        return self.call("create_certificate_authority_audit_report", **members)

    def revoke(self, issued, reason="KEY_COMPROMISE"):
        self.call("revoke_certificate", CertificateSerial=issued.serial, RevocationReason=reason)

    @property
    def id(self):
        return self.arn.rpartition("/")[2]

    @property
    def certificate(self):
        return x509.load_pem_x509_certificate(self.pem.encode())


class Issued:
    """A certificate with its `arn`, the texts `pem` and `chain`, and its `serial` as the ARN has it."""

    def __init__(self, arn, answer):
        self.arn, self.pem, self.chain = arn, answer["Certificate"], answer.get("CertificateChain")
        self.serial = arn.rpartition("/")[2]
        self.certificate = x509.load_pem_x509_certificate(self.pem.encode())

    def extension(self, kind):
        """Returns the value of the extension with this class of `cryptography`, or `None`."""
        return next((found.value for found in self.certificate.extensions if isinstance(found.value, kind)), None)

    @property
    def crl_url(self):
        [point] = self.extension(x509.CRLDistributionPoints)
        return point.full_name[0].value

    @property
    def ocsp_url(self):
        [access] = self.extension(x509.AuthorityInformationAccess)
        return access.access_location.value


class Case(unittest.TestCase):
    """Tests that share the daemon `self.service` and its client `self.pca`."""

    maxDiff = None
    settings = ""

    @classmethod
    def setUpClass(cls):
        cls.service = Service(cls.settings)
        cls.addClassCleanup(cls.service.close)
        cls.pca = cls.service.client()

    def refused(self, name, part, call, *arguments, **members):
        """Checks that a call raises the exception `name`, and that its message has `part`, in any case."""
        with self.assertRaises(ClientError, msg=f"expected {name} with {part!r}") as raised:
            call(*arguments, **members)
        error = raised.exception.response["Error"]
        self.assertEqual(error["Code"], name, error)
        self.assertIn(part.lower(), error["Message"].lower())
        model, operation = self.pca.meta.service_model, raised.exception.operation_name
        if operation in model.operation_names and name not in OUTSIDE_THE_MODEL:
            self.assertIn(name, [shape.name for shape in model.operation_model(operation).error_shapes])
        return raised.exception.response


def client(endpoint, account=OWNER, region="us-east-1", service="acm-pca", secret="unused", **config):
    """Returns a client that doesn't repeat calls, unless `config` has `retries`."""
    config = Config(**{"retries": {"total_max_attempts": 1}} | config)
    keys = {"aws_access_key_id": account, "aws_secret_access_key": secret}
    return boto3.client(service, region, endpoint_url=endpoint, config=config, **keys)


def root(pca, name="Root", days=3650, **more):
    """Returns an active root."""
    made = Authority(pca, "ROOT", name, **more)
    return made.install(made.issue(made.csr(), "RootCACertificate", days).pem)


def subordinate(parent, name="Subordinate", days=1000, path_length=0, **more):
    """Returns an active subordinate authority."""
    made = Authority(parent.pca, "SUBORDINATE", name, **more)
    issued = parent.issue(made.csr(), f"SubordinateCACertificate_PathLen{path_length}", days)
    return made.install(issued.pem, issued.chain)


def template_arn(name):
    return f"arn:aws:acm-pca:::template/{name}/V1"


def new_key():
    return ec.generate_private_key(ec.SECP256R1())


def csr(name="localhost", key=None, extensions=None, critical=False):
    """Returns a request as PEM. It has `name` as common name and, without `extensions`, as DNS name."""
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)] if name else [])
    builder = x509.CertificateSigningRequestBuilder().subject_name(subject)
    for extension in [x509.SubjectAlternativeName([x509.DNSName(name)])] if extensions is None else extensions:
        builder = builder.add_extension(extension, critical)
    return builder.sign(key or new_key(), hashes.SHA256()).public_bytes(Encoding.PEM)
