"""`explore` finds the mistake of each of the twelve programs, and `--replay` shows it again."""

from sandbox import Case, main
from twelve import TWELVE, replay


class Mistaken(Case):
    def find(self, program):
        # full.py tries the whole catalogue, with the default limit.
        options = ["--quick", "--calls", program.function, "--failures", program.failure]
        options += ["--timeout", "4s"] if program.result == "hang" else []
        report = self.explore(*options, *program.arguments("mistaken"), code=0 if program.result == "leak" else 2)
        program.expect_mistake(report)
        # The others start slowly. full.py replays every finding.
        if program.source.endswith(".c") and program.result != "leak":
            replay(self.box, report["findings"][0], times=1)


for one in TWELVE:
    setattr(Mistaken, f"test_{one.name}_is_{one.result}", lambda self, program=one: self.find(program))

if __name__ == "__main__":
    main()
