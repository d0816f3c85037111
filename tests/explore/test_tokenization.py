"""`explore` has no finding in examples/tokenization, which also succeeds in spite of every failure but an outage."""

import shutil
import sys
from pathlib import Path

from sandbox import FULL, Case, main, shell
from twelve import expect_no_finding

EXAMPLE = Path(__file__).resolve().parents[2] / "examples/tokenization"
sys.path.append(str(EXAMPLE / "tests"))
from samples import generated

USERS = ["--crypto-user", "keeper:keepers-secret", "--crypto-user", "app:1234-secret"]
AS_KEEPER = "python3 -m cardvault --vault explore.db"
AS_APP = f"env PKCS11_PIN=app:1234-secret {AS_KEEPER}"
SETUP = "explore/setup; strongroom key share --filter attr.label=cardvault-lookup --username app"
# Each request has a new number, so that it needs all calls of the HSM.
REQUEST = """
    number=$(sed -n "$(($(wc -l < tokens) + 1))p" numbers)
    token=$(curl -fsS --max-time 60 -d "$number" "http://127.0.0.1:$STRONGROOM_PORT/tokenize")
    echo "$token" >> tokens
"""


class Tokenization(Case):
    def setUp(self):
        super().setUp()
        for name in ("cardvault", "explore"):
            shutil.copytree(EXAMPLE / name, self.box.work / name)
        self.box.environment["PATH"] = f"{Path(sys.executable).parent}:{self.box.environment['PATH']}"

    def survive(self, calls, failures, *arguments):
        """The default level tries only these calls and failures."""
        plans = ["--budget", "50m"] if FULL else ["--calls", calls, "--failures", failures]
        options = ["--quick", "--require-complete", "--expect", "success", *USERS, *plans]
        expect_no_finding(self.explore(*options, *arguments, limit=3200 if FULL else 300))

    def save(self, name, lines):
        (self.box.work / name).write_text("".join(f"{line}\n" for line in lines))

    def test_init_has_no_finding(self):
        check = f"echo 4242424242424242 | {AS_KEEPER} tokenize | {AS_KEEPER} detokenize | grep -x 4242424242424242"
        self.survive("C_GenerateKey", "lost-reply", "--check", check, *shell(f"{AS_KEEPER} init"))

    def test_tokenize_has_no_finding(self):
        self.save("numbers", generated(1))
        check = f"{AS_KEEPER} detokenize < tokens | cmp - numbers"
        command = shell(f"{AS_APP} tokenize < numbers > tokens")
        self.survive("C_Encrypt", "restart,outage", "--setup", SETUP, "--check", check, *command)

    def test_file_mode_has_no_finding(self):
        self.save("cards.csv", ["card", *generated(3)])
        self.save("numbers", generated(3))
        self.save("tokens.csv", ["an earlier result, which a failed run must not destroy"])
        check = f"tail -n +2 tokens.csv | {AS_KEEPER} detokenize | cmp - numbers"
        command = shell(f"{AS_APP} file cards.csv tokens.csv")
        self.survive("C_WrapKey", "logout,outage", "--setup", SETUP, "--check", check, *command)

    def test_rotation_has_no_finding(self):
        command = shell(f"{AS_KEEPER} rotate")
        self.survive("C_UnwrapKey", "error,outage", "--setup", "explore/setup", "--check", "explore/check", *command)

    def test_service_has_no_finding(self):
        self.save("numbers", generated(1000))
        self.save("tokens", [])
        check = f'test "$({AS_KEEPER} detokenize < tokens)" = "$(head -n "$(wc -l < tokens)" numbers)"'
        server = ["--server", f"{AS_APP} serve --port $STRONGROOM_PORT"]
        self.survive("C_WrapKey", "reinitialize,outage", "--setup", SETUP, "--check", check, *server, *shell(REQUEST))


if __name__ == "__main__":
    main()
