"""What `strongroom run` says about faults that can't fire or haven't fired, and its option --fail-on-unfired."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import DaemonCase, main

RUN = ["strongroom", "run", "--nodes", "1", "--fail-on-unfired"]
FIRING = "[[fault]]\nclock = '+1h'\n"
HIDING = "[[fault]]\nfunction = 'C_Sign'\ndelay = '1ms'\n[[fault]]\nfunction = 'C_Sign'\nnth = 2\nhang = '1s'\n"


class UnfiredFaults(DaemonCase):
    profile = "standard"

    def test_hidden_fault_is_reported_before_the_command_starts(self) -> None:
        plan = self.cluster.file(HIDING)
        said = self.cluster.run("strongroom", "run", "--faults", plan, "--", "sh", "-c", "echo started >&2").stderr
        self.assertRegex(said, "warning: the fault in line 4 never fires.*line 1.*swap.*\nstarted")

    def test_exit_code_tells_whether_all_faults_fired(self) -> None:
        firing = f"strongroom fault load {self.cluster.file(FIRING)}"
        hiding = f"strongroom fault load {self.cluster.file(HIDING)}"
        deleted = f"strongroom up --cluster dr; {hiding} --cluster dr; strongroom cluster delete --cluster dr --yes"

        for script, code, reason in [
            (firing, 0, ""),
            (f"{hiding}; {firing}", 1, "line 4 never fires"),
            (f"{hiding}; {firing} --nested", 1, "2 faults didn't fire"),
            (deleted, 1, "for cluster dr never fired"),
            (f"{hiding}; exit 7", 7, "never fired"),
            (f"{hiding}; strongroom down", 125, "can't tell"),
        ]:
            with self.subTest(script):
                ended = self.cluster.run(*RUN, "--", "sh", "-ec", script, ok=code == 0)
                self.assertEqual(ended.returncode, code, ended.stderr)
                self.assertIn(reason, ended.stderr)


if __name__ == "__main__":
    main()
