"""The twelve programs of tests/explore/programs, and what `explore` must say about their mistakes."""

import atexit
import functools
import re
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from daemon import WERROR

SOURCES = Path(__file__).resolve().parent / "programs"
BUILT = Path(tempfile.mkdtemp(prefix="explore-programs"))
atexit.register(shutil.rmtree, BUILT)

QUICK_JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]
EC_KEY = (
    "strongroom key generate-asymmetric-pair ec --curve secp256r1 --public-label signing --private-label signing"
    " --public-attributes verify=true --private-attributes sign=true"
)
AES_KEY = (
    "strongroom key generate-symmetric aes --label storage --key-length-bytes 32 --attributes encrypt=true wrap=true"
)
FILES = "seq 2000 > contract.txt; echo Dear Bob > letter.txt"
VERIFY = (
    "strongroom crypto verify ecdsa --key-filter attr.label=signing attr.class=public-key --hash-function sha256"
    " --data-path contract.txt --signature-path contract.sig"
)


@dataclass(frozen=True)
class Program:
    source: str
    # The mistake shows as this result, with this pattern in its reason, if this function fails in this way.
    result: str
    reason: str
    function: str
    failure: str
    setup: tuple = ()
    check: str = ""
    # What the same mistake can cause under other failures.
    also: tuple = ()
    # The pattern when all calls are tried, if the failure of another function then becomes the finding's example.
    catalog_reason: str = ""

    @property
    def name(self):
        return Path(self.source).stem.lower()

    def arguments(self, variant):
        """Returns the last arguments of `explore`. `variant` is `correct` or `mistaken`."""
        setup = ["--setup", "; ".join(self.setup)] if self.setup else []
        check = ["--check", self.check] if self.check else []
        return [*setup, *check, "--", *build(self.source), variant]

    def expect_mistake(self, report, *, all_calls=False):
        """Checks that a report shows the mistake, and nothing that the program doesn't do."""
        found = [(one["result"], one["reason"]) for one in report["findings"] if one["confirmed"]]
        assert {result for result, _ in found} <= {self.result, *self.also}, f"{self.name}: false alarm in {found}"
        if self.result == "leak":
            assert report["hints"] and not found, f"{self.name}: {report['hints']}, {found}"
            found = [(run["result"], run["reason"]) for run in report["runs"]]
        pattern = self.catalog_reason if all_calls and self.catalog_reason else self.reason
        is_found = any(result == self.result and re.search(pattern, reason) for result, reason in found)
        assert is_found, f"{self.name}: no {self.result} with `{pattern}` in {found}"


TWELVE = [
    Program("api_token.c", "silent", "C_GenerateRandom never succeeded", "C_GenerateRandom", "error"),
    Program(
        "Archive.java",
        "silent",
        r"contract\.txt\.enc",
        "C_EncryptInit",
        "error",
        (AES_KEY, FILES),
        catalog_reason="C_Encrypt succeeded only 1 of 2 times",
    ),
    Program("ensure_key.c", "silent", "key", "C_GenerateKey", "lost-reply"),
    Program("sign_stream.c", "silent", "check", "C_SignFinal", "error", (EC_KEY, FILES), VERIFY),
    Program("show_key.c", "crash", "SIGSEGV", "C_GetAttributeValue", "error", (EC_KEY,)),
    Program("workers.c", "hang", "", "C_Sign", "error", (EC_KEY,)),
    Program("list_keys.py", "output", "signing|storage", "C_GetAttributeValue", "error", (EC_KEY, AES_KEY)),
    Program("server.py", "lasting", "C_Sign", "C_SignInit", "logout", (EC_KEY,)),
    Program("patient.c", "storm", "calls", "C_Sign", "outage", (EC_KEY,)),
    Program("make_authority.py", "stuck", "next run", "C_CreateObject", "error"),
    Program("data_key.c", "leftover", "key", "C_WrapKey", "error", (AES_KEY,)),
    Program("invoices.c", "leak", "session", "C_Sign", "error", (EC_KEY,)),
]
BY_NAME = {program.name: program for program in TWELVE}


@functools.cache
def build(source):
    """Returns the command that starts a program, without its argument."""
    path = SOURCES / source
    if path.suffix == ".py":
        return [sys.executable, str(path)]
    if path.suffix == ".java":
        flags = [f"-J{flag}" for flag in QUICK_JVM]
        subprocess.run(["javac", *flags, "-Xlint:all", *WERROR, "-d", BUILT, path], check=True, timeout=120)
        return ["java", *QUICK_JVM, "-cp", str(BUILT), path.stem]
    flags = ["-g", "-Wall", "-Wextra", *WERROR, "-pthread", "-I/usr/include/p11-kit-1"]
    subprocess.run(["cc", *flags, "-o", BUILT / path.stem, path, "-ldl"], check=True, timeout=120)
    return [str(BUILT / path.stem)]


def api_token(variant):
    """Returns the quickest program as a line for a shell. It needs no key."""
    return f"{build('api_token.c')[0]} {variant}"


# The one plan that shows the mistake of `api_token`.
ONE_PLAN = ["--calls", "C_GenerateRandom", "--failures", "error"]


def expect_no_finding(report):
    """Checks that a report has no finding, and that this isn't for lack of faults."""
    found = [(one["result"], one["reason"], one["calls"], one["failures"]) for one in report["findings"]]
    assert not found, f"false alarm: {found}"
    counts = report["counts"]
    assert report["complete"] and counts["runs"] == counts["plans"] > 0, counts
    assert counts["results"].get("not-reached", 0) <= counts["runs"] / 4, counts


def replay(box, finding, times):
    """Checks that a finding happens again each time."""
    for number in range(1, times + 1):
        again = box.explore("--replay", finding["name"], code=(0, 2))
        assert again["same"] and again["result"] == finding["result"], f"replay {number} of {finding}: {again}"
