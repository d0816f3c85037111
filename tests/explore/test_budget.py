"""An exploration ends within its budget. That is a bound on wall time, so these tests run while no others do."""

import time

from sandbox import Case, main, shell
from twelve import api_token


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


if __name__ == "__main__":
    main()
