"""Clients find the URL and the CA file, and verify the certificate. One test listens on all addresses, so `mod.rs`
gives this file a network namespace."""

import ipaddress
import json
import ssl
import sys
import unittest
import urllib.request

from common import BIN, CREDENTIALS, LIMIT, SETTINGS, Service, free_port, main, run_with_https, strict, wait_until
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509 import ocsp, verification

BOTO3 = """
import boto3
clients = kms, hsm, pca, sts, s3 = [boto3.client(name) for name in ["kms", "cloudhsmv2", "acm-pca", "sts", "s3"]]
assert all(client.meta.endpoint_url.startswith("https://127.0.0.1:") for client in clients)
assert hsm.describe_clusters()["Clusters"] == pca.list_certificate_authorities()["CertificateAuthorities"] == []
sealed = kms.encrypt(KeyId=kms.create_key()["KeyMetadata"]["KeyId"], Plaintext=sts.get_caller_identity()["Account"])
print(kms.decrypt(CiphertextBlob=sealed["CiphertextBlob"])["Plaintext"].decode())
"""


def configure(service, url, cluster="cluster-7xanmpleid2", ok=False, **variables):
    line = ["configure", "--cluster-id", cluster, "--endpoint", url, "--hsm-ca-cert", service.ca, "--config", "c.toml"]
    ended = service.run(BIN / "strongroom", *line, env=service.plain | SETTINGS | variables, ok=ok)
    return json.loads(ended.stdout)["data"]


class Clients(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.service = Service('host_names = ["KMS.example", "192.0.2.7"]')
        cls.addClassCleanup(cls.service.close)

    def test_boto3_needs_no_arguments_under_run(self):
        printed = run_with_https(sys.executable, "-c", BOTO3, AWS_CA_BUNDLE=str(self.service.ca))
        self.assertEqual(printed, "123456789012\n")

    def test_run_describes_https_at_a_chosen_address(self):
        address = f"127.0.0.1:{free_port()}"
        described = json.loads(run_with_https("--aws", address, "--secure-password-hashes"))["data"]
        self.assertEqual(described["aws_endpoint"], f"https://{address}")
        self.assertEqual(described["environment"]["AWS_CA_BUNDLE"], described["home"] + "/authorities/aws-apis.crt")

    def test_run_keeps_the_bundle_of_a_kept_endpoint(self):
        program = f"""if True:
            import boto3
            other = boto3.Session("AKIDEXAMPLE", "example").client("kms", endpoint_url="{self.service.url}")
            print(other.list_keys()["Keys"], boto3.client("kms").list_keys()["Keys"])"""
        own = {"AWS_ENDPOINT_URL": self.service.url, "AWS_CA_BUNDLE": str(self.service.ca)}
        self.assertEqual(run_with_https(sys.executable, "-c", program, **own), "[] []\n")

    def test_status_shows_the_url_and_the_ca_file(self):
        service = self.service
        status = service.strongroom("status")
        self.assertEqual((status["aws_endpoint"], status["aws_ca_bundle"]), (service.url, str(service.ca)))
        words = service.run("strongroom", "status", "--human", "--home", service.home).stdout.decode().split()
        self.assertLessEqual({service.url, str(service.ca)}, set(words))

    def test_certificate_passes_strict_verification_only_for_its_names(self):
        root = x509.load_pem_x509_certificate(self.service.ca.read_bytes())
        between = x509.load_pem_x509_certificate(self.service.chain.read_bytes())
        policy = verification.PolicyBuilder().store(verification.Store([root]))
        names = [x509.DNSName(name) for name in ["localhost", "kms.example"]]
        names += [x509.IPAddress(ipaddress.ip_address(name)) for name in ["127.0.0.1", "::1", "192.0.2.7"]]
        for version in [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]:
            context = strict(self.service.ca)
            context.minimum_version = context.maximum_version = version
            for name in names:
                found = self.service.certificate(str(name.value), context)
                self.assertEqual(policy.build_server_verifier(name).verify(found, [between]), [found, between, root])
        with self.assertRaisesRegex(ssl.SSLCertVerificationError, "mismatch"):
            self.service.certificate("other.example")

    def test_clients_that_trust_the_homes_ca_keep_working(self):
        self.service.certificate(context=strict(self.service.home / "authorities/customerCA.crt"))

    def test_ca_for_clients_is_constrained_to_the_names_of_the_apis(self):
        chain = x509.load_pem_x509_certificates(self.service.chain.read_bytes())
        self.assertEqual(chain[1:], x509.load_pem_x509_certificates(self.service.ca.read_bytes()))
        for certificate in chain:
            extension = certificate.extensions.get_extension_for_class(x509.NameConstraints)
            permitted = {str(name.value) for name in extension.value.permitted_subtrees}
            self.assertEqual(permitted, {"localhost", "kms.example", "127.0.0.0/8", "::1/128", "192.0.2.7/32"})
            self.assertTrue(extension.critical)

    def test_crls_and_ocsp_stay_on_http(self):
        pca = self.service.client("acm-pca")
        signing = {"SigningAlgorithm": "SHA256WITHECDSA"}
        created = pca.create_certificate_authority(
            CertificateAuthorityType="ROOT",
            CertificateAuthorityConfiguration={"KeyAlgorithm": "EC_prime256v1", "Subject": {"CommonName": "R"}}
            | signing,
            RevocationConfiguration={
                "CrlConfiguration": {"Enabled": True, "S3BucketName": "crls"},
                "OcspConfiguration": {"Enabled": True},
            },
        )
        of = {"CertificateAuthorityArn": created["CertificateAuthorityArn"]}

        def issue(csr, template, days):
            order = {"Csr": csr, "TemplateArn": f"arn:aws:acm-pca:::template/{template}/V1"}
            arn = pca.issue_certificate(Validity={"Type": "DAYS", "Value": days}, **of, **order, **signing)
            pem = pca.get_certificate(CertificateArn=arn["CertificateArn"], **of)["Certificate"]
            return x509.load_pem_x509_certificate(pem.encode())

        def fetch(url, body=None):
            self.assertTrue(url.startswith(f"http://127.0.0.1:{self.service.port}/"), url)
            request = urllib.request.Request(url, body, {"Content-Type": "application/ocsp-request"} if body else {})
            with urllib.request.urlopen(request, timeout=LIMIT) as answer:
                return answer.read()

        root = issue(pca.get_certificate_authority_csr(**of)["Csr"], "RootCACertificate", 9)
        pca.import_certificate_authority_certificate(Certificate=root.public_bytes(Encoding.PEM), **of)
        csr = x509.CertificateSigningRequestBuilder().subject_name(x509.Name.from_rfc4514_string("CN=till"))
        csr = csr.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
        leaf = issue(csr.public_bytes(Encoding.PEM), "EndEntityCertificate", 1)
        [point] = leaf.extensions.get_extension_for_class(x509.CRLDistributionPoints).value
        self.assertTrue(x509.load_der_x509_crl(fetch(point.full_name[0].value)).is_signature_valid(root.public_key()))
        [access] = leaf.extensions.get_extension_for_class(x509.AuthorityInformationAccess).value
        request = ocsp.OCSPRequestBuilder().add_certificate(leaf, root, hashes.SHA1()).build()
        answer = ocsp.load_der_ocsp_response(fetch(access.access_location.value, request.public_bytes(Encoding.DER)))
        self.assertEqual(answer.certificate_status, ocsp.OCSPCertStatus.GOOD)

    def test_configure_finds_nodes_only_with_the_ca_file(self):
        service, hsm = self.service, self.service.client("cloudhsmv2")
        cluster = hsm.create_cluster(HsmType="hsm2m.medium", Mode="FIPS", SubnetIds=["subnet-0123456789abcdef0"])
        cluster = cluster["Cluster"]["ClusterId"]
        hsm.create_hsm(ClusterId=cluster, AvailabilityZone="us-east-1a")

        def node():
            return hsm.describe_clusters()["Clusters"][0]["Hsms"][0]

        wait_until(lambda: node()["State"] == "ACTIVE", node)
        self.assertRegex(configure(service, service.url, cluster), "isn't trusted.*set AWS_CA_BUNDLE")
        self.assertRegex(configure(service, service.url, AWS_CA_BUNDLE="none.crt"), "AWS_CA_BUNDLE: none.crt")
        # Linux connects this address to 127.0.0.1, and the certificate doesn't name it.
        alias = f"https://0.0.0.0:{service.port}"
        self.assertIn("host_names", configure(service, alias, AWS_CA_BUNDLE=str(service.ca)))
        written = configure(service, service.url, cluster, ok=True, AWS_CA_BUNDLE=str(service.ca))
        self.assertEqual(written["clusters"][0]["nodes"], [node()["EniIp"] + ":2223"])

    def test_https_ends_with_its_setting(self):
        with Service() as service:
            service.settings = ""
            service.restart()
            status = service.strongroom("status")
            self.assertEqual((status["aws_endpoint"], status.get("aws_ca_bundle")), (service.endpoint, None))
            self.assertIn("https = true", configure(service, service.url, AWS_CA_BUNDLE=str(service.ca)))

    def test_certificate_names_each_address_of_a_wildcard_listener(self):
        with Service() as service:
            service.stop()
            text = f'[aws]\nlisten = "0.0.0.0:{service.port}"\nhttps = true\n{CREDENTIALS}'
            service.file(text, "home/config.toml").chmod(0o600)
            try:
                up = service.strongroom("up", "--insecure-fast-password-hashes")
                self.assertEqual(service.client("kms", up["aws_endpoint"]).list_keys()["Keys"], [])
                self.assertEqual(up["aws_ca_bundle"], str(service.ca))
                # The daemon keeps fewer certificates than that.
                addresses = [f"127.0.0.{host}" for host in range(1, 21)]
                self.assertEqual(len({service.certificate(name, address=name) for name in addresses}), 20)
            finally:
                service.strongroom("down")

    def test_names_that_no_certificate_can_have_are_refused(self):
        for name in ["", "kms.example:5556", "https://kms.example", "*.example", "kms.example.", "büro.example"]:
            config = self.service.file(f'[aws]\nlisten = "127.0.0.1:0"\nhttps = true\nhost_names = ["{name}"]\n')
            ended = self.service.run("strongroom", "serve", "--config", config, "--home", "other", ok=False)
            self.assertIn("host_names in the section [aws] lists", ended.said)


if __name__ == "__main__":
    main()
