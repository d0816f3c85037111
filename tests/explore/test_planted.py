"""`explore` finds each mistake of planted.py and names the caller, and finds nothing when the mistake is corrected."""

from pathlib import Path

from planted import PLANTED
from sandbox import FULL, Case, main
from twelve import expect_no_finding

# The programs of the default level: one for each result.
ALWAYS = {"dead_session", "prefork", "retry_once", "kms_alias", "kms_release"}


class Planted(Case):
    def run_plan(self, program, variant, code):
        # full.py tries all failures.
        plan = ["--quick", "--calls", program.function, "--failures", program.failure]
        return self.explore(*plan, *program.arguments(variant), code=code)

    def find(self, program):
        report = self.run_plan(program, "mistaken", code=2)
        program.expect_mistake(report)
        for finding in report["findings"]:
            caller = finding["caller"]
            self.assertIsNotNone(caller, finding)
            self.assertIn(Path(caller["file"]).name, {program.source, "hsm.h", "hsm.py"}, finding)
            self.assertGreater(caller["line"], 0)

    def survive(self, program):
        expect_no_finding(self.run_plan(program, "correct", code=0))


for one in PLANTED:
    if FULL or one.name in ALWAYS:
        setattr(Planted, f"test_{one.name}_is_{one.result}", lambda self, program=one: self.find(program))
        setattr(Planted, f"test_corrected_{one.name}_has_no_finding", lambda self, program=one: self.survive(program))

if __name__ == "__main__":
    main()
