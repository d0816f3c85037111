"""A finding names the line of its call in each language."""

import os
import subprocess
from pathlib import Path

from sandbox import BIN, Case, main, results, shell
from twelve import BY_NAME, ONE_PLAN, SOURCES, build

LINK = [f"-L{BIN}", "-lstrongroom_pkcs11", f"-Wl,-rpath,{BIN}"]
INITIALIZE = ["--calls", "C_Initialize", "--failures", "error"]


class Places(Case):
    def compile(self, *line):
        go = {"CGO_LDFLAGS": " ".join(LINK), "GOCACHE": str(self.box.root / "go"), "GOPROXY": "off"}
        subprocess.run(line, cwd=self.box.work, env=os.environ | go, check=True, timeout=300)

    def expect_line(self, frame, source, text):
        self.assertEqual(Path(frame["file"]).name, source, frame)
        self.assertIn(text, (SOURCES / source).read_text().splitlines()[frame["line"] - 1])

    def crash(self, source, function):
        # The script hides the signal.
        report = self.explore(*INITIALIZE, *shell("./careless || exit 1"), code=2)
        self.assertEqual(results(report), ["crash"])
        (finding,) = report["findings"]
        self.expect_line(finding["caller"], source, "// The call.")
        self.assertEqual(finding["caller"]["function"], function)
        return [frame["function"] for frame in finding["crash_stack"]]

    def test_cpp_has_the_caller_and_the_crash_stack(self):
        self.compile("c++", "-g", "-O2", "-o", "careless", SOURCES / "careless.cc", *LINK)
        self.assertIn("abort", self.crash("careless.cc", "Token::Token()"))

    def test_rust_has_the_caller_and_the_crash_stack(self):
        self.compile("rustc", "-g", SOURCES / "careless.rs", f"-Clink-args={' '.join(LINK)}")
        self.assertEqual(self.crash("careless.rs", "careless::main")[0], "careless::main")

    def test_go_has_the_caller(self):
        self.compile("go", "build", SOURCES / "careless.go")
        self.crash("careless.go", "main.main")

    def test_python_and_java_have_the_frame_of_the_application(self):
        for name, function, source, text in [
            ("list_keys", "C_Login", "hsm.py", "token.open("),
            ("archive", "C_EncryptInit", "Archive.java", ".init("),
        ]:
            plans = self.explore("--list", "--calls", function, *BY_NAME[name].arguments("correct"))["plans"]
            self.expect_line(plans[0]["caller"], source, text)

    def test_stripped_binary_gets_an_address_and_a_note(self):
        self.compile("strip", "-o", "stripped", *build("api_token.c"))
        report = self.explore(*ONE_PLAN, "--", "./stripped", "mistaken", code=2)
        self.assertRegex(report["findings"][0]["caller"]["file"], r"^stripped\+0x")
        self.assertIn("stripped has no debug symbols", "\n".join(report["notes"]))

    def test_rest_of_the_budget_finds_what_looks_like_the_same_place(self):
        program = build("api_token.c")[0]
        arguments = [*ONE_PLAN, "--no-stacks", *shell(f"{program} correct; {program} mistaken")]
        self.assertEqual(self.explore("--quick", *arguments)["untried_calls"], 1)
        report = self.explore(*arguments, code=2)
        self.assertEqual((report["untried_calls"], report["findings"][0]["caller"]), (0, None))


if __name__ == "__main__":
    main()
