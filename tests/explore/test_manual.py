"""The program in docs/explore has three findings, and none after its corrections."""

import shlex
import shutil
import subprocess
from pathlib import Path

from sandbox import Case, main, results
from twelve import expect_no_finding

SAMPLE = Path(__file__).resolve().parents[2] / "docs/explore"
BUILD = "cc -I/usr/include/p11-kit-1 -o sign sign.c"
EXPLORE = shlex.split("--setup ./setup --check ./check --failures error,outage,logout -- ./sign contract.txt")


class Manual(Case):
    def type(self, line):
        subprocess.run(line, shell=True, cwd=self.box.work, check=True, timeout=60, stdout=subprocess.DEVNULL)

    def test_the_sample_has_three_findings_until_it_is_corrected(self):
        shutil.copytree(SAMPLE, self.box.work, dirs_exist_ok=True)
        self.type(f"{BUILD} -Wall -Wextra -Werror")
        self.assertEqual(results(self.explore(*EXPLORE, code=2, out=False)), ["silent", "crash", "storm"])
        self.assertEqual(self.explore("--replay", "F2", code=2, out=False)["result"], "crash")
        self.type(f"patch sign.c corrections.patch && {BUILD} -Wall -Wextra -Werror")
        expect_no_finding(self.explore(*EXPLORE, out=False))


if __name__ == "__main__":
    main()
