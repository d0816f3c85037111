"""A jump of the clock, and the clock of another cluster's fault plan, make nothing final."""

import glob
import time

from installation import Case, main, wait_until

# Longer than the pause between two rounds of the daemon's deletions.
ROUNDS = 3


def later(days):
    [library] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    return {"LD_PRELOAD": library, "FAKETIME": f"{days:+}d", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


class Clocks(Case):
    def setUp(self):
        super().setUp()
        self.moved = home = self.home()
        home.up()
        home.api("kms", "ScheduleKeyDeletion", KeyId=home.create_kms_key(), PendingWindowInDays=7)

    def has_key(self):
        return bool(self.moved.api("kms", "ListKeys")["Keys"])

    def test_deletions_wait_for_a_confirmed_clock(self):
        home = self.moved
        old = home.run("backup create")["id"]

        def state():
            return next((one["state"] for one in home.backups() if one["id"] == old), None)

        home.down()
        home.up(**later(1826))
        time.sleep(ROUNDS)
        self.assertIn("strongroom clock confirm", home.troubles())
        home.down()
        home.up()
        self.assertEqual((state(), self.has_key(), home.troubles()), ("READY", True, ""))

        home.down()
        home.up(**later(100))
        home.run("clock confirm")
        wait_until(lambda: state() == "PENDING_DELETION" and not self.has_key(), home.backups)
        self.assertTrue(home.run(f"backup undelete --id {old}")["never-expires"])

    def test_audit_logs_expire_by_the_confirmed_clock(self):
        home = self.moved
        home.run("up --cluster gone")
        home.run("cluster delete --cluster gone --yes")
        home.run("node remove 1")
        old = [home.path / "audit" / name for name in ("default/0/00000000.log", "default/1", "gone")]
        home.down()
        home.configure("[audit]\nretention_days = 30\n")
        home.up(**later(31))
        time.sleep(ROUNDS)
        self.assertTrue(all(path.exists() for path in old))

        home.run("node add")
        home.run("node remove 2")
        home.run("clock confirm")
        # The first file of node 0 has young records by now, so it stays for another period.
        for days, expired, kept in ((32, old[1:], "default/2"), (62, old, "default/0")):
            home.down()
            home.up(**later(days))
            home.run("clock confirm")
            home.down()
            home.up(**later(days))
            wait_until(lambda paths=expired: not any(path.exists() for path in paths), home.troubles)
            self.assertTrue((home.path / "audit" / kept).exists())
            home.run("audit verify")

    def test_restore_of_an_old_backup_leaves_time_to_cancel_deletions(self):
        home = self.moved
        image = home.store_elsewhere()
        home.lose()
        home.run(f"backup restore {image}", **later(30))
        time.sleep(ROUNDS)
        [key] = home.api("kms", "ListKeys")["Keys"]
        home.api("kms", "CancelKeyDeletion", KeyId=key["KeyId"])

    def test_plan_moves_only_the_clock_of_its_cluster(self):
        home, plan = self.moved, '[[fault]]\nclock = "+31d"\n'
        home.run("up --cluster sandbox")
        home.run("fault load - --cluster sandbox", stdin=plan)
        time.sleep(ROUNDS)
        self.assertTrue(self.has_key())
        home.run("fault load - --cluster aws-kms", stdin=plan)
        wait_until(lambda: not self.has_key(), home.troubles)


if __name__ == "__main__":
    main()
