"""A fault plan moves the clock: tokens, certificates, CRLs, authorities and periods of restoration end."""

from datetime import UTC, datetime, timedelta

from common import BIN, CLUSTER, REVOCATION, Authority, Case, main, root, wait_until
from plain_http import GOOD, REVOKED, UNAUTHORIZED, ask, crl, fetch, numbers, serials, status


class TimePasses(Case):
    ahead = timedelta()

    def skip(self, **time):
        """Moves the clock on. It never goes back, so the tests can share the daemon."""
        TimePasses.ahead += timedelta(**time)
        self.service.move_clock(f"+{self.ahead // timedelta(minutes=1)}m")

    def now(self):
        return datetime.now(UTC) + self.ahead

    def test_an_idempotency_token_ends_after_five_minutes(self):
        issuer = root(self.pca)

        def both():
            return Authority(self.pca, IdempotencyToken="a").arn, issuer.order(IdempotencyToken="a")["CertificateArn"]

        first = both()
        self.skip(minutes=4)
        self.assertEqual(both(), first)
        self.skip(minutes=2)
        self.assertFalse(set(both()) & set(first))

    def test_an_authority_expires_and_a_new_certificate_gives_it_its_earlier_state(self):
        active, disabled = (root(self.pca, days=3, RevocationConfiguration=REVOCATION) for _ in range(2))
        leaf = active.issue(days=2)
        renewed = disabled.issue(disabled.csr(), "RootCACertificate", 100)
        disabled.set_status("DISABLED")
        self.assertEqual((fetch(leaf.crl_url).status, status(leaf, active)), (200, GOOD))
        self.skip(days=4)
        self.assertEqual([one.describe()["Status"] for one in (active, disabled)], ["EXPIRED"] * 2)
        self.assertEqual((fetch(leaf.crl_url).status, status(leaf, active)), (404, UNAUTHORIZED))
        self.refused("ValidationException", "expired", active.install, active.pem)
        active.install(active.issue(active.csr(), "RootCACertificate", 100).pem)
        disabled.install(renewed.pem)
        self.assertEqual([one.describe()["Status"] for one in (active, disabled)], ["ACTIVE", "DISABLED"])
        self.assertEqual(status(active.issue(), active), GOOD)

    def test_crls_and_ocsp_answers_are_renewed_and_expired_certificates_leave_the_crl(self):
        issuer = root(self.pca, RevocationConfiguration=REVOCATION)
        short, long, unrevoked = issuer.issue(days=2), issuer.issue(days=100), issuer.issue(days=2)
        issuer.revoke(short)
        issuer.revoke(long)
        # RFC 5280, 3.3: an entry stays until it has been in one CRL after the certificate's end.
        for days, listed in [(0, [short, long]), (8, [short, long]), (8, [long])]:
            self.skip(days=days)
            found, answer = crl(long.crl_url, issuer), ask(long, issuer)
            self.assertEqual((serials(found), answer.certificate_status), (numbers(*listed), REVOKED))
            self.assertTrue(found.last_update_utc <= self.now() < found.next_update_utc)
            self.assertTrue(answer.this_update_utc <= self.now() < answer.next_update_utc)
        self.refused("InvalidRequestException", "expired", issuer.revoke, unrevoked)

    def test_a_deleted_authority_can_be_restored_until_its_key_leaves_the_cluster(self):
        restored, expiring, pending = root(self.pca), root(self.pca, days=3), Authority(self.pca)
        before = self.service.objects()
        week, month = Authority(self.pca), Authority(self.pca)
        each = (self.service.objects() - before) // 2
        self.assertGreater(each, 0)
        for one in (restored, expiring):
            one.set_status("DISABLED")
        for one in (restored, expiring, pending, month):
            one.call("delete_certificate_authority")
        week.call("delete_certificate_authority", PermanentDeletionTimeInDays=7)
        for one, days in [(week, 7), (month, 30)]:
            until = one.describe()["RestorableUntil"]
            self.assertAlmostEqual(until, self.now() + timedelta(days=days), delta=timedelta(minutes=1))

        self.skip(days=6)
        for one, state in [(restored, "DISABLED"), (expiring, "EXPIRED"), (pending, "PENDING_CERTIFICATE")]:
            one.call("restore_certificate_authority")
            self.assertEqual((one.describe()["Status"], one.describe().get("RestorableUntil")), (state, None))
        self.assertEqual(week.describe()["Status"], "DELETED")
        # The second jump is longer than a login at the cluster lasts.
        for one, days, objects in [(week, 2, before + each), (month, 31, before)]:
            self.skip(days=days)
            self.refused("ResourceNotFoundException", one.id, one.describe)
            self.refused("ResourceNotFoundException", one.id, one.call, "restore_certificate_authority")
            listed = self.pca.list_certificate_authorities()["CertificateAuthorities"]
            self.assertNotIn(one.arn, [found["Arn"] for found in listed])
            wait_until(lambda left=objects: self.service.objects() == left, lambda: "the key is still in the cluster")
        restored.set_status("ACTIVE")
        restored.issue().certificate.verify_directly_issued_by(restored.certificate)

    def test_status_shows_failing_deletion_until_it_succeeds(self):
        def shown():
            return self.service.run(BIN / "strongroom", "status", "--human", "--home", self.service.home).said

        trouble = "Private CA can't do its background work"
        Authority(self.pca).call("delete_certificate_authority", PermanentDeletionTimeInDays=7)
        TimePasses.ahead += timedelta(days=8)
        plan = f'[[fault]]\nfull = "disk"\n[[fault]]\nclock = "+{self.ahead // timedelta(minutes=1)}m"\n'
        self.service.strongroom("fault", "load", self.service.file(plan), "--cluster", CLUSTER)
        wait_until(lambda: trouble in shown(), shown)
        self.skip(days=1)
        wait_until(lambda: trouble not in shown(), shown)


if __name__ == "__main__":
    main()
