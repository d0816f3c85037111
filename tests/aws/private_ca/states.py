"""What each operation does in each state of an authority."""

import json
import uuid

from botocore.exceptions import ClientError, WaiterError
from common import OWNER, RENEWAL, REVOCATION, Authority, Case, csr, main, root

STATES = ["CREATING", "PENDING_CERTIFICATE", "ACTIVE", "DISABLED", "EXPIRED", "FAILED", "DELETED"]
OUTCOMES = {
    "ok": None,
    "-": "InvalidStateException",
    "none": "ResourceNotFoundException",
    "wait": "RequestInProgressException",
    "fail": "RequestFailedException",
}
# The columns are the first letters of `STATES`, with X for DELETED. Each row can use what those above it have made.
TABLE = """
                    C     P     A     D     E     F     X
describe            ok    ok    ok    ok    ok    ok    ok
get_csr             wait  ok    ok    ok    ok    fail  -
get_own_certificate -     -     ok    ok    ok    -     -
issue               -     -     ok    -     -     -     -
issue_own           -     ok    ok    -     ok    -     -
get_certificate     -     ok    ok    ok    ok    -     -
revoke              -     none  ok    ok    -     -     -
update_revocation   -     ok    ok    ok    ok    -     -
create_report       -     -     ok    ok    -     -     -
describe_report     none  none  ok    ok    ok    none  ok
create_permission   -     ok    ok    ok    ok    -     -
list_permissions    ok    ok    ok    ok    ok    ok    -
delete_permission   none  ok    ok    ok    ok    none  -
put_policy          -     ok    ok    ok    ok    -     -
get_policy          none  ok    ok    ok    ok    none  -
delete_policy       ok    ok    ok    ok    ok    ok    ok
tag                 ok    ok    ok    ok    ok    ok    -
list_tags           ok    ok    ok    ok    ok    ok    -
untag               ok    ok    ok    ok    ok    ok    -
list_replicas       ok    ok    ok    ok    ok    ok    ok
list_associations   ok    ok    ok    ok    ok    ok    ok
"""
# The state after an operation that changes it. In other states, the operation raises InvalidStateException.
CHANGES = {
    "enable": {"ACTIVE": "ACTIVE", "DISABLED": "ACTIVE"},
    "disable": {"ACTIVE": "DISABLED", "DISABLED": "DISABLED"},
    "import_certificate": dict.fromkeys(["PENDING_CERTIFICATE", "ACTIVE", "EXPIRED"], "ACTIVE"),
    "delete": dict.fromkeys(["PENDING_CERTIFICATE", "DISABLED", "EXPIRED"], "DELETED")
    | dict.fromkeys(["CREATING", "FAILED"], "gone"),
    "restore": {"DELETED": "DISABLED"},
}
# Terraform looks for these words.
WORDS = {
    (
        "disable",
        "PENDING_CERTIFICATE",
    ): "The certificate authority must be in the ACTIVE or DISABLED state to be updated",
    ("issue", "PENDING_CERTIFICATE"): "The certificate authority is not in a valid state for issuing certificates",
    ("get_certificate", "DELETED"): "not in the correct state to have issued certificates",
    ("list_permissions", "DELETED"): "The certificate authority is in the DELETED state",
    ("get_policy", "DELETED"): "The certificate authority is in the DELETED state",
}


class Subject:
    """A root in a state, and a valid call of each operation. One for EXPIRED expires after a day."""

    def __init__(self, pca, state):
        failing = {"key": "SM2", "signing": "SM3WITHSM2"} if state == "FAILED" else {}
        self.authority = made = Authority(pca, **failing)
        self.csr, self.pem = csr(), "a certificate"
        self.serial, self.report = "1" * 32, str(uuid.uuid4())
        self.certificate = f"{made.arn}/certificate/{self.serial}"
        if state in ("CREATING", "FAILED"):
            return
        self.csr = made.csr()
        own = made.issue(self.csr, "RootCACertificate", 100)
        self.pem, self.certificate = own.pem, own.arn
        if state == "PENDING_CERTIFICATE":
            return
        made.install(self.pem)
        self.serial, self.report = made.issue(days=10).serial, made.report()["AuditReportId"]
        if state == "EXPIRED":
            made.install(made.issue(self.csr, "RootCACertificate", 1).pem)
        if state in ("DISABLED", "DELETED"):
            made.set_status("DISABLED")
        if state == "DELETED":
            made.call("delete_certificate_authority")

    def do(self, operation):
        made, call = self.authority, self.authority.call
        serial, tags, acm = self.serial, [{"Key": "a", "Value": "b"}], "acm.amazonaws.com"
        statement = {"Effect": "Allow", "Principal": {"AWS": OWNER}, "Action": "acm-pca:ListTags", "Resource": made.arn}
        policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
        return {
            "describe": made.describe,
            "get_csr": made.csr,
            "get_own_certificate": lambda: call("get_certificate_authority_certificate"),
            "issue": made.order,
            "issue_own": lambda: made.order(self.csr, "RootCACertificate"),
            "get_certificate": lambda: call("get_certificate", CertificateArn=self.certificate),
            "revoke": lambda: call("revoke_certificate", CertificateSerial=serial, RevocationReason="SUPERSEDED"),
            "update_revocation": lambda: call("update_certificate_authority", RevocationConfiguration=REVOCATION),
            "create_report": made.report,
            "describe_report": lambda: call("describe_certificate_authority_audit_report", AuditReportId=self.report),
            "create_permission": lambda: call("create_permission", Principal=acm, Actions=RENEWAL),
            "list_permissions": lambda: call("list_permissions"),
            "delete_permission": lambda: call("delete_permission", Principal=acm),
            "put_policy": lambda: call("put_policy", Policy=policy),
            "get_policy": lambda: call("get_policy"),
            "delete_policy": lambda: call("delete_policy"),
            "tag": lambda: call("tag_certificate_authority", Tags=tags),
            "list_tags": lambda: call("list_tags"),
            "untag": lambda: call("untag_certificate_authority", Tags=tags),
            "list_replicas": lambda: call("list_certificate_authority_replicas"),
            "list_associations": lambda: call("list_certificate_authority_associations"),
            "enable": lambda: made.set_status("ACTIVE"),
            "disable": lambda: made.set_status("DISABLED"),
            "import_certificate": lambda: made.install(self.pem),
            "delete": lambda: call("delete_certificate_authority"),
            "restore": lambda: call("restore_certificate_authority"),
        }[operation]()

    def state(self):
        try:
            return self.authority.describe()["Status"]
        except ClientError as error:
            return "gone" if error.response["Error"]["Code"] == OUTCOMES["none"] else error


class Table(Case):
    def prepare(self, state):
        """Returns an authority for the table and all refusals, and one for each operation that changes the state."""
        return {name: Subject(self.pca, state) for name in [None, *CHANGES] if state in CHANGES.get(name, [state])}

    def check(self, state, subjects):
        rows = [line.split() for line in TABLE.strip().splitlines()[1:]]
        outcomes = {operation: OUTCOMES[cells[STATES.index(state)]] for operation, *cells in rows}
        outcomes |= {operation: None if state in after else OUTCOMES["-"] for operation, after in CHANGES.items()}
        for operation, exception in outcomes.items():
            with self.subTest(state=state, operation=operation):
                subject = subjects.get(operation, subjects[None])
                if exception:
                    self.refused(exception, WORDS.get((operation, state), ""), subject.do, operation)
                else:
                    subject.do(operation)
                self.assertEqual(subject.state(), CHANGES.get(operation, {}).get(state, state))
        listed = self.pca.list_certificate_authorities()["CertificateAuthorities"]
        self.assertIn(subjects[None].authority.describe(), listed)


class States(Table):
    def test_each_operation_in_each_lasting_state(self):
        prepared = {state: self.prepare(state) for state in STATES[1:]}
        self.service.move_clock("+2d")
        for state, subjects in prepared.items():
            self.check(state, subjects)
        self.assertEqual(prepared["FAILED"][None].authority.describe()["FailureReason"], "UNSUPPORTED_ALGORITHM")

    def test_a_root_without_a_certificate_learns_which_template_it_needs(self):
        made = Authority(self.pca)
        self.refused("InvalidStateException", "RootCACertificate/V1", made.order, made.csr())

    def test_a_refusal_names_the_remedy_for_the_present_state(self):
        for state, operation, remedy in [
            ("ACTIVE", "delete", "Disable it"),
            ("DELETED", "delete", "RestoreCertificateAuthority"),
            ("DELETED", "issue", "RestoreCertificateAuthority"),
            ("DISABLED", "import_certificate", "Enable it"),
        ]:
            self.refused("InvalidStateException", remedy, Subject(self.pca, state).do, operation)

    def test_an_update_can_only_enable_and_disable(self):
        made = root(self.pca)
        for state in set(STATES) - {"ACTIVE", "DISABLED"}:
            self.refused("InvalidArgsException", "Status", made.set_status, state)

    def test_replicas_and_associations_are_refused(self):
        made, other = root(self.pca), {"AssociatedResourceArn": f"arn:aws:eks:us-east-1:{OWNER}:cluster/a"}
        replica = {"ReplicaRegion": "eu-west-1", "IdempotencyToken": "a"}
        for exception, operation, members in [
            ("InvalidArgsException", "create_certificate_authority_replica", replica),
            ("InvalidArgsException", "batch_create_certificate_authority_replica", {"Replicas": [replica]}),
            ("InvalidArgsException", "create_certificate_authority_association", other),
            ("InvalidStateException", "delete_certificate_authority_association", other),
        ]:
            self.refused(exception, "", made.call, operation, **members)
        self.assertEqual(made.call("list_certificate_authority_replicas")["Replicas"], [])
        self.assertEqual(made.call("list_certificate_authority_associations")["Associations"], [])
        self.refused("InvalidArgsException", "UsageMode", Authority, self.pca, UsageMode="SERVICE_AFFILIATED")
        affiliation = {"ServiceAffiliationCode": "EKS"}
        self.refused("InvalidArgsException", "ServiceAffiliation", Authority, self.pca, ServiceAffiliation=affiliation)


class Delays(Table):
    settings = "transition_delay_seconds = 600\n"
    hours = 0

    def test_each_operation_while_an_authority_is_created(self):
        self.check("CREATING", self.prepare("CREATING"))

    def wait(self, name, made, **members):
        """Checks that a waiter goes on waiting until the delay is over."""
        waiter = self.pca.get_waiter(name)
        members |= {"CertificateAuthorityArn": made.arn, "WaiterConfig": {"Delay": 0, "MaxAttempts": 2}}
        with self.assertRaisesRegex(WaiterError, "Max attempts exceeded"):
            waiter.wait(**members)
        self.hours += 1
        self.service.move_clock(f"+{self.hours}h")
        waiter.wait(**members)

    def test_the_waiters_wait_as_long_as_the_delay(self):
        made = Authority(self.pca)
        self.wait("certificate_authority_csr_created", made)
        arn = made.order(made.csr(), "RootCACertificate")["CertificateArn"]
        self.wait("certificate_issued", made, CertificateArn=arn)
        made.install(made.call("get_certificate", CertificateArn=arn)["Certificate"])
        self.wait("audit_report_created", made, AuditReportId=made.report()["AuditReportId"])


if __name__ == "__main__":
    main()
