"""The commands at the beginning of docs/explore.md show three findings, and none after the corrections."""

import re
import shlex
import shutil
import subprocess
from pathlib import Path

from sandbox import Case, main, results
from twelve import expect_no_finding

ROOT = Path(__file__).resolve().parents[2]
SECTION = (ROOT / "docs/explore.md").read_text().split("\n## The first findings\n")[1].split("\n## ")[0]


class Manual(Case):
    def type(self, line):
        subprocess.run(line, shell=True, cwd=self.box.work, check=True, timeout=60, stdout=subprocess.DEVNULL)

    def type_explore(self, line, code):
        return self.explore(*shlex.split(line.removeprefix("strongroom explore ")), code=code, out=False)

    def test_the_sample_has_three_findings_until_it_is_corrected(self):
        blocks = re.findall(r"```sh\n(.*?)```", SECTION, re.DOTALL)
        build, explore, replay, correct, failed = "".join(blocks).splitlines()
        shutil.copytree(ROOT / "kits/explore", self.box.work, dirs_exist_ok=True)
        self.type(f"{build} -Wall -Wextra -Werror")
        report = self.type_explore(explore, code=2)
        self.assertEqual(results(report), ["silent", "crash", "storm"])
        for finding in report["findings"]:
            self.assertIn(f"{finding['name']}  {finding['result'].upper():9} {finding['reason']}\n", SECTION)
            self.assertIn(f"(id {finding['id']})", SECTION)
        self.assertEqual(self.type_explore(replay, code=2)["result"], "crash")
        self.type(f"{correct} -Wall -Wextra -Werror")
        expect_no_finding(self.type_explore(failed, code=0))


if __name__ == "__main__":
    main()
