"""`explore` finds nothing in the twelve programs when their mistakes are corrected, or in one whose calls vary."""

from sandbox import FULL, Case, main, shell
from twelve import EC_KEY, TWELVE, build, expect_no_finding

ROUND_1 = "error,outage,lost-reply,logout,restart"
# Failures of later rounds, each for a program that reacts to it. full.py tries all on all.
MORE = {
    "data_key": "no-session-keys",
    "ensure_key": "broken",
    "invoices": "no-key",
    "patient": "removed",
    "server": "removed",
    "sign_stream": "no-session-keys",
}
# The programs of the default level: one that creates keys, one that retries, and a server.
ALWAYS = {"ensure_key", "patient", "server"}


class Corrected(Case):
    def survive(self, program):
        failures = ",".join(filter(None, [ROUND_1, MORE.get(program.name)]))
        # The others start slowly, and Java makes hundreds of similar calls.
        quick = [] if FULL and program.source.endswith(".c") else ["--quick"]
        report = self.explore(*quick, "--failures", failures, *program.arguments("correct"))
        expect_no_finding(report)
        tried = {(run["function"], run["failure"]) for run in report["runs"] if run["result"] != "not-reached"}
        self.assertIn((program.function, program.failure), tried, "the plan that shows the mistake must have run")

    def test_a_program_whose_calls_vary_gets_a_note_and_no_finding(self):
        expect_a_note_on_varying_calls(self.box, "--calls", "C_Sign*,C_GenerateRandom", "--failures", "error,logout")

    def test_a_program_may_report_its_retries_in_a_file_and_in_other_words(self):
        script = f"""
            {build("patient.c")[0]} correct > $TMPDIR/said
            retries=$(grep -c again $TMPDIR/said || true)
            echo "{{\\"retries\\": $retries}}" > metrics.json
            if [ $retries = 0 ]; then echo Signed at the first attempt; else echo Signed after $retries retries; fi
        """
        report = self.explore("--setup", EC_KEY, "--calls", "C_Sign", "--failures", "error", *shell(script))
        expect_no_finding(report)
        self.assertEqual([run["exit_code"] for run in report["runs"]], [0])


def expect_a_note_on_varying_calls(box, *options):
    report = box.explore("--quick", *options, "--setup", EC_KEY, "--", *build("varying.c"), "correct")
    expect_no_finding(report)
    assert not report["baseline"]["same_calls"], report["baseline"]
    assert any("calls" in note and "differ" in note for note in report["notes"]), report["notes"]
    return report


for one in TWELVE:
    if FULL or one.name in ALWAYS:
        setattr(Corrected, f"test_{one.name}_has_no_finding", lambda self, program=one: self.survive(program))

if __name__ == "__main__":
    main()
