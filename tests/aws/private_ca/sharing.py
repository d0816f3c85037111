"""A policy shares an authority with other accounts, and a permission with AWS Certificate Manager."""

import json

from common import OWNER, RENEWAL, Case, main, root, subordinate, template_arn

GUEST, STRANGER = "222222222222", "333333333333"
READ = ["DescribeCertificateAuthority", "GetCertificate", "GetCertificateAuthorityCertificate"]
READ += ["ListPermissions", "ListTags"]
SHARED = ["EndEntityCertificate", "EndEntityClientAuthCertificate", "EndEntityServerAuthCertificate"]
SHARED += ["BlankEndEntityCertificate_APIPassthrough", "BlankEndEntityCertificate_APICSRPassthrough"]
SHARED += ["SubordinateCACertificate_PathLen0"]
ACM = "acm.amazonaws.com"


class Sharing(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.guests, cls.strangers = cls.service.client(GUEST), cls.service.client(STRANGER)

    def setUp(self):
        self.own = root(self.pca)
        self.guest, self.stranger = self.own.through(self.guests), self.own.through(self.strangers)

    def statement(self, *actions, account=GUEST, template=None, **more):
        condition = {"Condition": {"StringEquals": {"acm-pca:TemplateArn": template_arn(template)}}} if template else {}
        statement = {"Effect": "Allow", "Principal": {"AWS": account}, "Resource": self.own.arn}
        return statement | {"Action": [f"acm-pca:{action}" for action in actions]} | condition | more

    def share(self, *statements):
        policy = json.dumps({"Version": "2012-10-17", "Statement": statements})
        self.own.call("put_policy", Policy=policy)
        return policy

    def denied(self, action, call, *arguments, **members):
        self.refused("AccessDeniedException", action, call, *arguments, **members)

    def shared_with(self, pca):
        found = pca.list_certificate_authorities(ResourceOwner="OTHER_ACCOUNTS")["CertificateAuthorities"]
        return [one["Arn"] for one in found]

    def test_another_account_issues_with_the_shared_template_only(self):
        self.denied("IssueCertificate", self.guest.order, template=SHARED[1])
        policy = self.share(self.statement(*READ), self.statement("IssueCertificate", template=SHARED[1]))
        self.assertEqual(json.loads(self.own.call("get_policy")["Policy"]), json.loads(policy))
        leaf = self.guest.issue(template=SHARED[1])
        leaf.certificate.verify_directly_issued_by(self.own.certificate)
        for template in (None, SHARED[2], SHARED[5]):
            self.denied("IssueCertificate", self.guest.order, template=template)
        self.denied("IssueCertificate", self.stranger.order, template=SHARED[1])
        self.own.call("delete_policy")
        self.denied("IssueCertificate", self.guest.order, template=SHARED[1])
        self.refused("ResourceNotFoundException", "policy", self.own.call, "get_policy")

    def test_a_policy_without_a_condition_shares_only_six_templates(self):
        self.share(self.statement("IssueCertificate", account=f"arn:aws:iam::{GUEST}:root"))
        for template in SHARED:
            self.guest.order(template=template)
        for template in ("SubordinateCACertificate_PathLen1", "OCSPSigningCertificate"):
            self.denied("template", self.guest.order, template=template)
        self.denied("template", self.guest.order, self.own.csr(), "RootCACertificate")
        self.denied("DescribeCertificateAuthority", self.guest.describe)

    def test_another_account_reads_what_the_policy_allows_and_changes_nothing(self):
        self.assertNotIn(self.own.arn, self.shared_with(self.guests))
        self.share(self.statement(*READ))
        self.assertEqual(self.guest.describe(), self.own.describe())
        for operation in ("get_certificate_authority_certificate", "list_permissions", "list_tags"):
            self.guest.call(operation)
            self.denied(self.own.arn, self.stranger.call, operation)
        self.assertIn(self.own.arn, self.shared_with(self.guests))
        self.assertEqual(self.shared_with(self.strangers) + self.shared_with(self.pca), [])
        listed = self.guests.list_certificate_authorities()["CertificateAuthorities"]
        self.assertNotIn(self.own.arn, [one["Arn"] for one in listed])
        tags = {"Tags": [{"Key": "a"}]}
        for operation, members in {
            "get_certificate_authority_csr": {},
            "import_certificate_authority_certificate": {"Certificate": self.own.pem},
            "update_certificate_authority": {"Status": "DISABLED"},
            "delete_certificate_authority": {},
            "restore_certificate_authority": {},
            "tag_certificate_authority": tags,
            "untag_certificate_authority": tags,
            "get_policy": {},
            "put_policy": {"Policy": self.own.call("get_policy")["Policy"]},
            "delete_policy": {},
            "create_permission": {"Principal": ACM, "Actions": ["IssueCertificate"]},
            "delete_permission": {"Principal": ACM},
            "describe_certificate_authority_audit_report": {"AuditReportId": self.own.report()["AuditReportId"]},
        }.items():
            self.denied(self.own.arn, self.guest.call, operation, **members)
        self.denied(self.own.arn, self.guest.report)

    def test_another_account_revokes_only_what_it_has_ordered(self):
        self.share(self.statement(*READ, "IssueCertificate"))
        mine, owners = self.guest.issue(IdempotencyToken="same"), self.own.issue(IdempotencyToken="same")
        self.assertNotEqual(mine.arn, owners.arn)
        self.denied("RevokeCertificate", self.guest.revoke, mine)
        self.share(self.statement(*READ, "IssueCertificate", "RevokeCertificate"))
        self.denied("", self.guest.revoke, owners)
        self.guest.revoke(mine)
        self.own.revoke(self.guest.issue())

    def test_another_account_gets_an_authority_below_a_shared_one(self):
        self.share(self.statement(*READ, "IssueCertificate"))
        below = subordinate(self.guest)
        self.assertEqual(below.issue().chain, f"{below.pem}\n{self.own.pem}")

    def test_a_policy_names_several_accounts_and_its_authority_in_lists(self):
        self.share(self.statement(*READ, account=[GUEST, STRANGER], Resource=[self.own.arn]))
        self.addCleanup(self.own.call, "delete_policy")
        self.assertEqual([self.guest.describe(), self.stranger.describe()], [self.own.describe()] * 2)

    def test_a_policy_for_an_organization_admits_no_other_account(self):
        members = {"StringEquals": {"aws:PrincipalOrgID": "o-1234567890"}}
        self.share(self.statement(*READ, Principal="*", Condition=members))
        self.denied("DescribeCertificateAuthority", self.guest.describe)

    def test_a_wrong_policy_is_refused_and_the_earlier_one_stays(self):
        policy = self.share(self.statement(*READ))
        for text in ("nonsense", "{}", "[]"):
            self.refused("InvalidPolicyException", "Policy", self.own.call, "put_policy", Policy=text)
        for action in ("DeleteCertificateAuthority", "PutPolicy", "*", "Get*"):
            self.refused("InvalidPolicyException", f"acm-pca:{action}", self.share, self.statement(action))
        allowed, arn = self.statement(*READ), self.own.arn
        for denial in (allowed, self.statement("PutPolicy", account=OWNER)):
            self.refused("InvalidPolicyException", "Deny", self.share, allowed, denial | {"Effect": "Deny"})
        for resource in ("*", "my-ca", arn[:-12] + "0" * 12, arn[:-1] + "*", [arn, "*"]):
            self.refused("InvalidPolicyException", arn, self.share, allowed, allowed | {"Resource": resource})
        allowed["NotResource"] = allowed.pop("Resource")
        self.refused("InvalidPolicyException", arn, self.share, allowed)
        self.assertEqual(json.loads(self.own.call("get_policy")["Policy"]), json.loads(policy))

    def test_certificate_manager_gets_one_permission(self):
        call = self.own.call
        call("create_permission", Principal=ACM, Actions=RENEWAL)
        [found] = call("list_permissions")["Permissions"]
        expected = {"CertificateAuthorityArn": self.own.arn, "Principal": ACM, "SourceAccount": OWNER}
        self.assertEqual({name: found[name] for name in expected}, expected)
        self.assertEqual(found["Actions"], RENEWAL)
        [statement] = json.loads(found["Policy"])["Statement"]
        self.assertEqual(statement["Principal"], {"Service": ACM})
        again = {"Principal": ACM, "SourceAccount": OWNER, "Actions": RENEWAL[::-1]}
        call("create_permission", **again)
        for exception, member, value in [
            ("ValidationException", "Actions", RENEWAL[:2]),
            ("ValidationException", "Actions", RENEWAL[:1] * 3),
            ("ValidationException", "Principal", "s3.amazonaws.com"),
            ("InvalidRequestException", "SourceAccount", GUEST),
            ("PermissionAlreadyExistsException", "Actions", [*RENEWAL, "DescribeCertificateAuthority"]),
        ]:
            self.refused(exception, member, call, "create_permission", **again | {member: value})
        self.assertEqual(call("list_permissions")["Permissions"], [found])
        call("delete_permission", Principal=ACM, SourceAccount=OWNER)
        self.assertEqual(call("list_permissions")["Permissions"], [])


if __name__ == "__main__":
    main()
