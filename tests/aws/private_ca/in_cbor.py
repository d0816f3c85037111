"""A client that speaks CBOR, as the SDKs for .NET and Go do, gets what one gets that speaks JSON."""

import json
from datetime import UTC, datetime, timedelta
from unittest import mock

from common import RENEWAL, REVOCATION, Authority, Case, main, root, subordinate
from plain_http import REVOKED, status

CBOR = "smithy-rpc-v2-cbor"


class InCbor(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        # botocore speaks both, and prefers JSON.
        with mock.patch("botocore.model.PRIORITY_ORDERED_SUPPORTED_PROTOCOLS", (CBOR,)):
            cls.cbor = cls.service.client()
            assert cls.cbor.meta.service_model.resolved_protocol == CBOR
        assert cls.pca.meta.service_model.resolved_protocol == "json"

    def both(self, authority, operation, *times, **members):
        """Checks that both protocols give the same answer, and that `times` have CBOR's tag 1. Returns the answer."""
        bodies = []

        def keep(http_response, **_):
            bodies.append(http_response.content)

        self.cbor.meta.events.register("after-call", keep)
        answers = [authority.through(pca).call(operation, **members) for pca in (self.cbor, self.pca)]
        self.cbor.meta.events.unregister("after-call", keep)
        self.assertEqual(answers[0].pop("ResponseMetadata")["HTTPHeaders"]["smithy-protocol"], "rpc-v2-cbor")
        answers[1].pop("ResponseMetadata")
        self.assertEqual(*answers)
        for member in times:
            self.assertIn(member.encode() + b"\xc1", bodies[0])
        return answers[0]

    def test_the_life_of_an_authority(self):
        tags = [{"Key": "team", "Value": "web"}]
        made = subordinate(root(self.cbor), RevocationConfiguration=REVOCATION, Tags=tags)
        times = ["CreatedAt", "LastStateChangeAt", "NotBefore", "NotAfter"]
        described = self.both(made, "describe_certificate_authority", *times)["CertificateAuthority"]
        self.assertIn(described, self.cbor.list_certificate_authorities(MaxResults=100)["CertificateAuthorities"])
        self.both(made, "get_certificate_authority_csr")
        self.both(made, "get_certificate_authority_certificate")

        # This number needs more than 32 bits.
        end = (datetime.now(UTC) + timedelta(days=9)).replace(microsecond=0)
        leaf = made.issue(Validity={"Type": "END_DATE", "Value": int(end.strftime("%Y%m%d%H%M%S"))})
        self.assertEqual(leaf.certificate.not_valid_after_utc, end)
        self.both(made, "get_certificate", CertificateArn=leaf.arn)
        made.revoke(leaf)
        self.assertEqual(status(leaf, made), REVOKED)
        report = made.report()["AuditReportId"]
        self.both(made, "describe_certificate_authority_audit_report", "CreatedAt", AuditReportId=report)

        self.assertEqual(self.both(made, "list_tags")["Tags"], tags)
        made.call("untag_certificate_authority", Tags=tags)
        made.call("tag_certificate_authority", Tags=[{"Key": "without a value"}])
        self.both(made, "list_tags")
        made.call("create_permission", Principal="acm.amazonaws.com", Actions=RENEWAL)
        self.both(made, "list_permissions", "CreatedAt")
        made.call("delete_permission", Principal="acm.amazonaws.com")
        statement = {"Effect": "Allow", "Principal": {"AWS": "2" * 12}, "Action": "acm-pca:ListTags"}
        policy = {"Version": "2012-10-17", "Statement": [statement | {"Resource": made.arn}]}
        made.call("put_policy", Policy=json.dumps(policy))
        self.both(made, "get_policy")
        made.call("delete_policy")
        self.both(made, "list_certificate_authority_replicas")
        self.both(made, "list_certificate_authority_associations")

        made.set_status("DISABLED")
        made.call("delete_certificate_authority", PermanentDeletionTimeInDays=7)
        self.both(made, "describe_certificate_authority", "RestorableUntil")
        made.call("restore_certificate_authority")
        self.assertEqual(made.describe()["Status"], "DISABLED")

    def test_an_exception_has_its_class_and_the_models_member_for_the_message(self):
        made = Authority(self.cbor)
        for pca in (self.cbor, self.pca):
            with self.assertRaises(pca.exceptions.MalformedCertificateException) as raised:
                made.through(pca).install(b"\xff\x00 no text")
            self.assertIn("Certificate", raised.exception.response["message"])
        self.refused("ValidationException", "Csr", made.order, bytes(32769))


if __name__ == "__main__":
    main()
