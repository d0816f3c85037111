"""The sample of docs/guides/explore.md has three findings, and none after it is fixed."""

import re
import sys

import pages
from reader import Reader, main

sys.path.append(str(pages.ROOT / "tests/support"))
from daemon import WERROR


class Explore(Reader):
    page = "docs/guides/explore.md"

    def follow(self):
        self.type(f"cp -r {pages.ROOT}/kits/explore . && cd explore")
        self.type(f"alias cc='cc -Wall -Wextra {' '.join(WERROR)}'")
        findings = [r"\s+".join(map(re.escape, line.split())) for line in self.blocks("text")[0].splitlines()]
        self.assertNotRegex(self.through("explore --setup", *findings, ok=False), "(?m)^F4")
        self.type("test $? = 2 && test -s explore.out/report.html")
        self.save("known.toml", self.blocks("toml")[0])
        only_f1 = "--calls C_GenerateRandom --failures error --setup ./setup -- ./sign contract.txt"
        self.type(f"strongroom explore --out ../known.out --known ../known.toml {only_f1}", "Ticket 812")
        self.through("--replay", "(?i)crash", ok=False)
        self.type("test $? = 2")
        self.through("--under gdb", "SIGTRAP", r"sign\.c:73", answers=[(r"\(gdb", "with confirm off -- quit")])
        self.through("--failed", r"^([1-9]\d*) of \1 runs .*: no findings, \1 clean errors")
        self.through("--fail-on-unfired", "can't sign")
        self.placeholders["-- ./one-task"] = "--setup ./setup -- ./sign contract.txt"
        self.through("--require-complete")
        self.type("cat explore.out/junit.xml", "<testcase")
        guides = "".join(page.read_text() for page in (pages.ROOT / "docs").rglob("*.md"))
        unwrapped = re.sub(r"( \\)?\n +(?=--)", " ", guides)
        commands = re.findall(r"strongroom explore .* \./one-task", unwrapped)
        self.assertGreater(len(commands), 1)
        self.assertEqual(len(set(commands)), 1)


if __name__ == "__main__":
    main()
