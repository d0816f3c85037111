"""The calls that Terraform's provider makes for its resources `aws_acmpca_*`, in its order, and the errors that it accepts.

with_terraform.py runs the real one.
"""

import json
import uuid

from botocore.exceptions import ClientError
from common import OWNER, RENEWAL, Authority, Case, Issued, csr, main, wait_until

PRINCIPAL = "acm.amazonaws.com"
REVOCATION = {
    "CrlConfiguration": {"Enabled": True, "ExpirationInDays": 7, "S3BucketName": "example-crls"},
    "OcspConfiguration": {"Enabled": True},
}
# The provider knows these cases only by their messages.
SELF_SIGNED = ("InvalidRequestException", "Self-signed certificate can not be revoked")
NOT_ISSUING = ("InvalidStateException", "The certificate authority is not in a valid state for issuing certificates")
NOT_UPDATED = (
    "InvalidStateException",
    "The certificate authority must be in the ACTIVE or DISABLED state to be updated",
)
DELETED = ("InvalidStateException", "The certificate authority is in the DELETED state")


def unless(error, authority, operation, **members):
    """Returns the answer of a call, or `None` if it fails with `error`: a name, and a part of the message."""
    try:
        answer = authority.call(operation, **members)
    except ClientError as raised:
        found = raised.response["Error"]
        if found["Code"] == error[0] and error[1] in found["Message"]:
            return None
        raise
    del answer["ResponseMetadata"]
    return answer


def token():
    return {"IdempotencyToken": str(uuid.uuid4())}


def policy(authority):
    statement = {"Effect": "Allow", "Principal": {"AWS": "222222222222"}, "Resource": authority.arn}
    return {"Version": "2012-10-17", "Statement": [statement | {"Action": "acm-pca:GetCertificate"}]}


class Terraform(Case):
    def create(self, kind, **more):
        """Creates an `aws_acmpca_certificate_authority`, with a permission and a policy before its certificate."""
        made = Authority(self.pca, kind, kind.title(), **token(), **more)
        wait_until(lambda: made.describe()["Status"] != "CREATING", made.describe)
        state = self.read(made)
        self.assertEqual((state["Status"], state["certificate"]), ("PENDING_CERTIFICATE", None))
        made.call("create_permission", Principal=PRINCIPAL, Actions=sorted(RENEWAL))
        made.call("put_policy", Policy=json.dumps(policy(made)))
        return made

    def read(self, authority):
        """Returns what `plan` compares with the configuration."""
        state = authority.describe()
        state["certificate"] = unless(("InvalidStateException", ""), authority, "get_certificate_authority_certificate")
        state["csr"] = authority.csr()
        state["tags"] = authority.call("list_tags")["Tags"]
        return state

    def expect_no_changes(self, authority, request, revocation):
        state = self.read(authority)
        self.assertEqual(state["Status"], "ACTIVE")
        # Another request or another line feed would replace resources.
        self.assertEqual(state["csr"], request)
        self.assertEqual(state["certificate"]["Certificate"], authority.pem)
        self.assertEqual(state["certificate"].get("CertificateChain"), authority.chain)
        subject = {"CommonName": state["Type"].title()}
        configuration = {"KeyAlgorithm": "EC_prime256v1", "SigningAlgorithm": authority.signing, "Subject": subject}
        self.assertEqual(state["CertificateAuthorityConfiguration"], configuration)
        # The provider accepts defaults in these members, and in no others.
        for member in ("S3ObjectAcl", "CrlType"):
            state["RevocationConfiguration"]["CrlConfiguration"].pop(member, None)
        self.assertEqual(state["RevocationConfiguration"], revocation)
        [permission] = authority.call("list_permissions")["Permissions"]
        self.assertEqual((permission["Principal"], permission["SourceAccount"]), (PRINCIPAL, OWNER))
        self.assertCountEqual(permission["Actions"], RENEWAL)
        self.assertEqual(json.loads(authority.call("get_policy")["Policy"]), policy(authority))

    def revoke(self, authority, issued):
        """Destroys an `aws_acmpca_certificate`. Returns whether that revoked it."""
        members = {"CertificateSerial": f"{issued.certificate.serial_number:x}", "RevocationReason": "UNSPECIFIED"}
        return unless(SELF_SIGNED, authority, "revoke_certificate", **members) is not None

    def destroy(self, authority):
        authority.call("delete_policy")
        authority.call("delete_permission", Principal=PRINCIPAL)
        unless(NOT_UPDATED, authority, "update_certificate_authority", Status="DISABLED")
        authority.call("delete_certificate_authority", PermanentDeletionTimeInDays=30)
        self.assertEqual(authority.describe()["Status"], "DELETED")
        self.assertIsNone(unless(DELETED, authority, "list_permissions"))

    def test_apply_plan_update_and_destroy(self):
        tags = [{"Key": "team", "Value": "platform"}]
        root, services = self.create("ROOT"), self.create("SUBORDINATE", RevocationConfiguration=REVOCATION, Tags=tags)
        requests = root.csr(), services.csr()
        own = root.issue(requests[0], "RootCACertificate", 3650, **token())
        root.install(own.pem, own.chain)
        signed = root.issue(requests[1], "SubordinateCACertificate_PathLen0", 1000, **token())
        services.install(signed.pem, signed.chain)
        leaf = services.issue(**token())
        certificates = [(services, leaf), (root, signed), (root, own)]

        self.expect_no_changes(root, requests[0], {part: {"Enabled": False} for part in REVOCATION})
        self.expect_no_changes(services, requests[1], REVOCATION)
        self.assertEqual(self.read(services)["tags"], tags)
        for authority, issued in certificates:
            again = Issued(issued.arn, authority.call("get_certificate", CertificateArn=issued.arn))
            self.assertEqual((again.pem, again.chain), (issued.pem, issued.chain))

        crl = REVOCATION["CrlConfiguration"] | {"ExpirationInDays": 2, "CustomCname": "crls.example"}
        changed = REVOCATION | {"CrlConfiguration": crl}
        services.call("update_certificate_authority", RevocationConfiguration=changed)
        self.expect_no_changes(services, requests[1], changed)

        self.assertEqual([self.revoke(*pair) for pair in certificates], [True, True, False])
        self.destroy(services)
        self.destroy(root)

    def test_an_authority_without_a_certificate_lets_the_provider_wait_and_can_be_destroyed(self):
        pending = self.create("SUBORDINATE")
        order = {"Csr": csr(), "SigningAlgorithm": pending.signing, "Validity": {"Type": "DAYS", "Value": 1}}
        self.assertIsNone(unless(NOT_ISSUING, pending, "issue_certificate", **order))
        pending.call("update_certificate_authority", RevocationConfiguration=REVOCATION)
        self.assertEqual(self.read(pending)["RevocationConfiguration"]["CrlConfiguration"]["ExpirationInDays"], 7)
        self.destroy(pending)


if __name__ == "__main__":
    main()
