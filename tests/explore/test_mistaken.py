"""`explore` finds the mistake of each of the twelve programs, and `--replay` shows it again."""

from sandbox import Case, main
from twelve import TWELVE, replay


class Mistaken(Case):
    def find(self, program):
        # full.py tries the whole catalogue, with the default limit.
        options = ["--calls", program.function, "--failures", program.failure]
        options += ["--timeout", "4s"] if program.result == "hang" else []
        report = self.explore(*options, *program.arguments("mistaken"), code=0 if program.result == "leak" else 2)
        program.expect_mistake(report)
        for finding in report["findings"][:1]:
            replay(self.box, finding, times=1)


for one in TWELVE:
    setattr(Mistaken, f"test_{one.name}_is_{one.result}", lambda self, program=one: self.find(program))

if __name__ == "__main__":
    main()
