"""The tutorial works as typed. Its `pytest` also runs the tests of examples/tokenization."""

import re
import textwrap

import pages
from reader import Reader, copy, main

EXAMPLE = pages.ROOT / "examples/tokenization"


class Tutorial(Reader):
    page = "docs/start/tutorial.md"

    def follow(self):
        self.check_out()
        self.run_application()
        test, removed = self.blocks("python")
        self.assertIn(test, (EXAMPLE / "tests/test_failures.py").read_text())
        self.assertIn(textwrap.indent(removed, "-" + " " * 8), (EXAMPLE / "explore/mistake.patch").read_text())
        self.through("pytest -q", r"^\d+ passed in")
        self.through("HSM_PROFILE=cloudhsm", r"^\d+ passed in")
        self.assertNotRegex(self.through("strongroom explore", "^F1 ", ok=False), "(?m)^F2")
        self.type("test $? = 2 && test -s explore.out/report.html")
        self.through("--replay", ok=False)
        report = self.through("strongroom explore", r"^([1-9]\d*) of \1 runs .*: no findings, \1 survived")
        self.assertIn("CloudHSM would reject 1 call.", report)
        self.type(f"diff -r -x __pycache__ cardvault {EXAMPLE}/cardvault")
        self.through("unset")
        self.assertEqual(sorted(path.name for path in (self.folder / "target").iterdir()), ["debug", "env"])

    def run_application(self):
        # The comparison with the page lets numbers differ, so these are checked here.
        token = re.escape(copy(r"^4111 11\d\d \d{4} 1111$", self.through("cardvault tokenize")))
        self.through("cardvault file", f"^1001,Ada,{token},")
        self.through("cardvault detokenize", ok=False)
        self.through("cardvault detokenize", "^4111 1111 1111 1111$")
        self.through("curl", token)
        self.through("node stop")
        self.type("strongroom status", "stopped")
        self.through("curl", r"^4242 42\d\d \d{4} 4242$")
        self.through("fault clear")
        self.through("curl", token)


if __name__ == "__main__":
    main()
