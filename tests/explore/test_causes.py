"""Each mistake is one finding, which is waited for once, and with which the next exploration begins."""

from xml.etree import ElementTree

from planted import REQUEST
from sandbox import Case, main, names, shell
from twelve import EC_KEY, SOURCES, api_token, build, expect_no_finding


def causes(report):
    return sorted(finding["headline"].partition(": ")[0] for finding in report["findings"])


class Servers(Case):
    def serve(self, variant, *options, code=0):
        server = f"{build('timer.c')[0]} {variant}"
        return self.explore("--quick", "--setup", EC_KEY, *options, "--server", server, "--", *REQUEST, code=code)

    def test_two_mistakes_are_two_findings_and_two_waits(self):
        report = self.serve("mistaken", "--jobs", "1", "--recovery", "3s", "--failures", "outage,restart", code=2)
        self.assertEqual(causes(report), ["never reconnects", "starts without its key"])
        self.assertRegex(self.box.stderr, r"(?s)suspected [^\n]*C_SignInit returns CKR_SESSION_HANDLE_INVALID.*found")
        for finding in report["findings"]:
            first, *others = (report["runs"][index]["cut_short"] for index in finding["runs"])
            self.assertEqual((first, set(others)), (False, {True}))
            self.assertEqual(bool(finding["condition"]), "reconnects" in finding["headline"])
        self.assertEqual(len(ElementTree.parse(self.box.out / "junit.xml").findall(".//failure")), 2)

    def test_reconnecting_every_five_seconds_is_no_finding(self):
        failures = "outage,logout,restart,removed,reinitialize,busy"
        report = self.serve("correct", "--jobs", "4", "--calls", "C_Sign,C_Login", "--failures", failures)
        expect_no_finding(report)
        self.assertGreater(max(run["recovery_seconds"] for run in report["runs"]), 4)
        self.assertIn("dismissed", self.box.stderr)


class Commands(Case):
    def test_ignored_exit_code_is_one_finding(self):
        report = self.explore("--failures", "error", *shell(f"{api_token('correct')} || true"), code=2)
        self.assertEqual(causes(report), ["ignores the exit code of api_token"])
        self.assertGreater(len(report["findings"][0]["runs"]), 3)

    def test_next_exploration_begins_with_the_last_finding(self):
        command = shell(api_token("mistaken"))
        self.explore("--calls", "C_GenerateRandom", "--failures", "busy", *command, code=2)
        self.assertEqual(names(self.explore("--list", *command)["plans"])[0], "C_GenerateRandom #1: busy")


class Ruby(Case):
    def test_retries_of_the_sdk_hide_no_fault(self):
        self.box.environment["AWS_EC2_METADATA_DISABLED"] = "true"
        command = ["--", "ruby", SOURCES / "random_token.rb"]
        report = self.explore("--aws", "--failures", "error,throttled", *command, code=2)
        self.assertEqual((len(report["findings"]), report["counts"]["results"]), (1, {"silent": 2}))


if __name__ == "__main__":
    main()
