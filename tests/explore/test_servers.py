"""`--server` reports how a server recovers, and says what to change if it can't be explored."""

from planted import REQUEST
from sandbox import Case, main, results
from twelve import EC_KEY, build, expect_no_finding


def server(variant):
    return f"{build('dead_session.c')[0]} {variant}"


class Servers(Case):
    def serve(self, line, *options, failure="restart", code=0):
        plan = ["--quick", "--calls", "C_Sign", "--failures", failure]
        return self.explore("--setup", EC_KEY, *plan, *options, "--server", line, "--", *REQUEST, code=code)

    def test_outage_ends_and_the_recovery_time_is_reported(self):
        (run,) = self.serve(server("correct"), failure="outage")["runs"]
        self.assertRegex(run["reason"], "^3 requests failed")
        self.assertGreater(run["recovery_seconds"], 0)

    def test_failed_request_is_a_finding_with_expect_success(self):
        self.assertEqual(results(self.serve(server("correct"), "--expect", "success", code=2)), ["error"])

    def test_server_that_never_gets_ready_is_refused(self):
        self.assertRegex(self.serve("sleep 600", "--timeout", "1s", code=1), "never became ready.*STRONGROOM_PORT")

    def test_server_that_exits_is_refused_with_its_output(self):
        self.assertRegex(self.serve("echo no license >&2; exit 4", code=1), "exit code 4.*no license")

    def test_daemon_that_ignores_sigterm_is_explored_with_notes(self):
        report = self.serve(f"trap '' TERM; setsid {server('correct')} &")
        expect_no_finding(report)
        self.assertRegex("\n".join(report["notes"]), "(?s)daemonizes.*SIGTERM")


if __name__ == "__main__":
    main()
