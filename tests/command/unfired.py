"""What `strongroom run` says about faults and options that had no effect, and its option --fail-on-unfired."""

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

    def test_unused_aws_endpoint_is_reported(self) -> None:
        self.assertIn("calls the real AWS", self.cluster.run(*RUN, "--aws", "--", "true").stderr)


class KitClusters(DaemonCase):
    profile = "standard"

    def said(self, outer: str, inner: str) -> str:
        """Returns what `run` says about a command that starts a cluster, as a test kit does."""
        return str(self.cluster.run("sh", "-c", f"strongroom run {outer} -- strongroom {inner}").stderr)

    def test_options_that_an_inner_cluster_lacks_are_named(self) -> None:
        plan = self.cluster.file(FIRING)
        outer = f"--nodes 1 --profile cloudhsm --faults {plan}"
        self.assertIn(": --faults, --profile had no effect", self.said(outer, "run --nodes 1"))

        home = self.cluster.file()
        self.addCleanup(self.cluster.strongroom, "down", "--home", home)
        self.assertIn(": --nodes had no effect", self.said("--nodes 1", f"up --home {home} --uninitialized"))

    def test_equal_options_are_not_named(self) -> None:
        plan = self.cluster.file(FIRING)
        said = self.said(f"--nodes 2 --profile standard --faults {plan}", f"run --faults {plan.name}")
        self.assertRegex(said, r"\A.*no program has used the cluster. The tests started their own clusters.*\n\Z")

    def test_explore_names_the_options_too(self) -> None:
        login = 'pkcs11-tool --module "$PKCS11_MODULE" --login --pin "$PKCS11_PIN" --list-objects'
        options = ["--list", "--nodes", "1", "--out", self.cluster.file()]
        folder = self.cluster.file()
        folder.mkdir()
        line = ["env", "-C", folder, "strongroom", "explore", *options, "--", "strongroom", "run", "sh", "-c", login]
        self.assertIn("--nodes had no effect", self.cluster.run(*line).said)

    def test_godebug_keeps_the_users_settings(self) -> None:
        line = ["env", "GODEBUG=fips140=on", "strongroom", "run", "--nodes", "1", "printenv", "GODEBUG"]
        self.assertRegex(self.cluster.run(*line).stdout, rb"\Afips140=on,strongroom=\w+\n")


if __name__ == "__main__":
    main()
