"""Audit reports, and S3's clients that fetch them."""

import csv
import io
import json
from datetime import UTC, datetime, timedelta

from common import OWNER, Case, csr, main, root, template_arn
from plain_http import fetch

GUEST = "222222222222"
CLIENT = "EndEntityClientAuthCertificate"


def time(moment):
    return moment.strftime("%Y-%m-%dT%H:%M:%S+0000")


class Reported(Case):
    def copy(self, key, **env):
        """Returns a report by the AWS CLI."""
        line = ["aws", "--endpoint-url", self.service.endpoint, "s3", "cp", f"s3://reports/{key}"]
        target = self.service.file()
        self.service.run(*line, target, env=self.service.env | env)
        return target.read_text()


class Reports(Reported):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.s3 = cls.service.client(service="s3")
        cls.root = root(cls.pca)
        statement = {"Effect": "Allow", "Principal": {"AWS": GUEST}, "Resource": cls.root.arn}
        statement["Action"] = ["acm-pca:IssueCertificate", "acm-pca:GetCertificate"]
        cls.root.call("put_policy", Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
        cls.revoked = cls.root.issue(csr('Ann, "A"', extensions=[]), CLIENT)
        cls.root.revoke(cls.revoked, "SUPERSEDED")
        cls.guests = cls.root.through(cls.service.client(GUEST)).issue()
        cls.report = cls.root.report()
        cls.key = cls.report["S3Key"]

    def read(self, key, **more):
        return self.s3.get_object(Bucket="reports", Key=key, **more)["Body"].read()

    def test_get_object_evaluates_preconditions(self):
        head = self.s3.head_object(Bucket="reports", Key=self.key)
        self.assertEqual(self.read(self.key, IfMatch=head["ETag"]), self.read(self.key))
        self.refused("PreconditionFailed", "If-Match", self.read, self.key, IfMatch='"other"')
        self.refused("304", "Not Modified", self.read, self.key, IfNoneMatch=head["ETag"])
        self.refused("304", "Not Modified", self.read, self.key, IfModifiedSince=head["LastModified"])

    def test_other_operations_of_s3_say_what_is_served(self):
        self.refused("NotImplemented", "GetObject", self.s3.create_bucket, Bucket="reports")

    def test_the_aws_cli_copies_a_report_with_each_certificate_once(self):
        self.assertEqual(self.key, f"audit-report/{self.root.id}/{self.report['AuditReportId']}.json")
        entries = json.loads(self.copy(self.key))
        own = f"{self.root.arn}/certificate/{self.root.certificate.serial_number:032x}"
        self.assertCountEqual([entry["certificateArn"] for entry in entries], [own, self.revoked.arn, self.guests.arn])
        found = {entry["certificateArn"]: entry for entry in entries}
        entry, certificate = found[self.revoked.arn], self.revoked.certificate
        for field in ("issuedAt", "revokedAt"):
            moment = datetime.strptime(entry.pop(field), "%Y-%m-%dT%H:%M:%S%z")
            self.assertAlmostEqual(moment, datetime.now(UTC), delta=timedelta(minutes=2))
        expected = {
            "awsAccountId": OWNER,
            "certificateArn": self.revoked.arn,
            "serial": bytes.fromhex(self.revoked.serial).hex(":"),
            "subject": certificate.subject.rfc4514_string(),
            "notBefore": time(certificate.not_valid_before_utc),
            "notAfter": time(certificate.not_valid_after_utc),
            "revocationReason": "SUPERSEDED",
            "templateArn": template_arn(CLIENT),
        }
        self.assertEqual(entry, expected)
        guests = found[self.guests.arn]
        self.assertEqual((guests["awsAccountId"], guests["templateArn"]), (GUEST, template_arn("EndEntityCertificate")))
        self.assertNotIn("revokedAt", guests)

    def test_a_report_in_csv_has_the_same_entries(self):
        key = self.root.report("CSV")["S3Key"]
        self.assertTrue(key.endswith(".csv"), key)
        rows = csv.DictReader(io.StringIO(self.read(key).decode()))
        entries = [{field: value for field, value in row.items() if value} for row in rows]
        self.assertEqual(entries, json.loads(self.read(self.key)))

    def test_a_report_is_described_and_does_not_change(self):
        made = root(self.pca)
        leaf, report = made.issue(), made.report()
        found = made.call("describe_certificate_authority_audit_report", AuditReportId=report["AuditReportId"])
        described = (found["AuditReportStatus"], found["S3BucketName"], found["S3Key"])
        self.assertEqual(described, ("SUCCESS", "reports", report["S3Key"]))
        made.issue()
        made.revoke(leaf)
        self.assertEqual([entry.get("revokedAt") for entry in json.loads(self.read(report["S3Key"]))], [None, None])
        other = {"AuditReportId": self.report["AuditReportId"]}
        self.refused("ResourceNotFoundException", "", made.call, "describe_certificate_authority_audit_report", **other)

    def test_a_client_can_read_parts_and_name_the_bucket_as_host(self):
        whole, url = self.read(self.key), f"{self.service.endpoint}/{self.key}"
        self.assertEqual(self.s3.head_object(Bucket="reports", Key=self.key)["ContentLength"], len(whole))
        for part, expected in [("0-9", whole[:10]), ("10-", whole[10:]), ("-5", whole[-5:]), ("5-999999", whole[5:])]:
            self.assertEqual(self.read(self.key, Range=f"bytes={part}"), expected)
        self.refused("InvalidRange", "", self.read, self.key, Range=f"bytes={len(whole)}-")
        credential = f"Credential={OWNER}/20300101/us-east-1/s3/aws4_request"
        headers = {"Host": f"reports.localhost:{self.service.port}"}
        headers["Authorization"] = f"AWS4-HMAC-SHA256 {credential}, SignedHeaders=host, Signature={'0' * 64}"
        self.assertEqual(fetch(url, headers=headers).body, whole)

    def test_only_the_owner_gets_a_report_and_only_by_its_bucket_and_key(self):
        guest = self.service.client(GUEST, service="s3")
        self.refused("AccessDenied", "", guest.get_object, Bucket="reports", Key=self.key)
        self.assertEqual(fetch(f"{self.service.endpoint}/reports/{self.key}").status, 403)
        self.refused("NoSuchKey", "", self.s3.get_object, Bucket="others", Key=self.key)
        self.refused("NoSuchKey", "", self.read, self.key.replace(".json", ".csv"))

    def test_a_bucket_can_have_the_name_of_another_path(self):
        for bucket in ("ocsp", "crl", "audit-report"):
            found = self.s3.get_object(Bucket=bucket, Key=self.root.report(bucket=bucket)["S3Key"])
            self.assertEqual(found["Body"].read(), self.read(self.key), bucket)

    def test_an_authority_keeps_its_latest_hundred_reports(self):
        made = root(self.pca)
        keys = [made.report()["S3Key"] for _ in range(101)]
        self.refused("NoSuchKey", "", self.read, keys[0])
        self.assertEqual(self.read(keys[1]), self.read(keys[100]))


class WithCredentials(Reported):
    settings = "".join(
        f'[[aws.credentials]]\naccess_key = "{name}"\nsecret_key = "secret of {name}"\naccount = "{account}"\n'
        for name, account in [("ANN", OWNER), ("BOB", GUEST)]
    )

    def test_a_report_needs_a_signature_of_the_owners_account(self):
        key = root(self.service.client("ANN", secret="secret of ANN")).report("CSV")["S3Key"]
        copied = self.copy(key, AWS_ACCESS_KEY_ID="ANN", AWS_SECRET_ACCESS_KEY="secret of ANN")
        self.assertEqual(len(copied.splitlines()), 2)

        unsigned = {"service": "s3", "s3": {"payload_signing_enabled": False}}
        s3 = self.service.client("ANN", secret="secret of ANN", **unsigned)
        fetched = s3.get_object(Bucket="reports", Key=key)["Body"].read().decode()
        self.assertEqual(fetched.splitlines(), copied.splitlines())
        s3 = self.service.client("ANN", secret="a guess", **unsigned)
        self.refused("SignatureDoesNotMatch", "", s3.get_object, Bucket="reports", Key=key)

        for name, secret, code in [
            ("BOB", "secret of BOB", "AccessDenied"),
            ("ANN", "a guess", "SignatureDoesNotMatch"),
            (OWNER, "unused", "InvalidAccessKeyId"),
        ]:
            s3 = self.service.client(name, service="s3", secret=secret)
            self.refused(code, "", s3.get_object, Bucket="reports", Key=key)
        for method in ("GET", "HEAD"):
            self.assertEqual(fetch(f"{self.service.endpoint}/reports/{key}", method=method).status, 403)


if __name__ == "__main__":
    main()
