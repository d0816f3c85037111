"""An exploration ends within its budget. That is a bound on wall time, so these tests run while no others do."""

import time

from sandbox import Case, main, shell
from twelve import ONE_PLAN, api_token


class Budget(Case):
    def test_the_budget_is_announced_and_kept(self):
        command = shell(api_token("correct"))
        began = time.monotonic()
        report = self.explore("--budget", "10s", "--jobs", "1", "--failures", "slow", *command)
        self.assertLess(time.monotonic() - began, 12)
        self.assertIn("budget", self.box.stderr)
        counts = report["counts"]
        self.assertFalse(report["complete"])
        self.assertTrue(0 < counts["runs"] < counts["plans"], counts)
        self.assertEqual((counts["left"], len(report["left"])), (counts["plans"] - counts["runs"],) * 2)

    def test_suite_gets_faults_before_all_tests_have_baselines_and_continues(self):
        (self.box.work / "suite").write_text(f"""
            echo "$*" >> $ROOT/log; sleep 0.5
            for test in ${{*:-$(seq 16)}}; do
                [ -z "$STRONGROOM_EXPLORE" ] || echo '{{"test":"'$test'"}}' >> $STRONGROOM_TRACE
                {api_token("correct")} || exit
            done
        """)
        options = [*ONE_PLAN, "--thorough", "--budget", "10s", "--require-complete", "--test", "sh suite {}"]
        first = self.explore(*options, "--", "sh", "suite", code=3)
        self.assertTrue(first["runs"] and first["tests_left"] > 0, first["counts"])
        (self.box.root / "log").unlink()
        self.assertGreater(self.explore(*options, "--", "sh", "suite", code=3)["counts"]["runs"], len(first["runs"]))
        self.assertNotIn("1", self.box.lines("log"), "the finished test ran again")


if __name__ == "__main__":
    main()
