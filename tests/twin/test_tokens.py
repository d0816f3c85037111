"""Probes real tokens, and compares them with their twins: SoftHSM, and at the full level all four.

To run the tests: STRONGROOM_BIN_DIR=target/debug target/python/bin/python3 tests/twin/test_tokens.py
"""

import functools
import json
import subprocess
import tempfile
import unittest
from pathlib import Path

import tokens
import workloads
from tokens import BIN, FULL, LIMIT, main

NAMES = list(tokens.REAL) if FULL else ["softhsm"]
PROBE_LIMIT = 1500 if FULL else 400
# These bounds keep a probe that gives up early from passing. A token with fewer mechanisms gets fewer
# questions.
MIN_ANSWERS = {"softhsm": 5000, "nss": 5000, "opencryptoki": 4000, "tpm": 1500}


class Twins(unittest.TestCase):
    maxDiff = None

    def test_probe_leaves_the_number_of_objects_unchanged(self):
        for name in NAMES:
            with self.subTest(name):
                _, report = probed(name)
                print(f"{name}: {report['answers']} answers, unanswered: {report['unanswered']}")
                self.assertGreaterEqual(report["answers"], MIN_ANSWERS[name])
                self.assertEqual(report["objects_after"], report["objects_before"])

    def test_probed_twin_differs_only_where_standard_refuses(self):
        for name in NAMES:
            with self.subTest(name):
                profile, _ = probed(name)
                returned = profile.with_stem(f"{name}-twin")
                with tokens.strongroom(profile, "--weak-defaults") as twin:
                    probe(twin, returned)
                from_standard = compare(profile, "standard")["differences"]
                laxer = {question(found) for found in from_standard if found["kind"] == "only-second-refuses"}
                report = compare(profile, returned)
                remaining = [found for found in report["differences"] if question(found) not in laxer]
                print(f"{name}: {len(report['differences'])} of {report['compared']} answers differ on the twin")
                lines = ["{subject}: {question}: token {first}, twin {second}".format(**found) for found in remaining]
                self.assertEqual(len(remaining), 0, "\n" + "\n".join(lines))
                self.assertGreaterEqual(report["compared"], MIN_ANSWERS[name])

    def test_twin_of_softhsm_gives_180_of_184_verdicts(self):
        self.assertGreaterEqual(equal_verdicts("softhsm"), 180)

    def test_no_case_passes_only_on_the_twin_of_softhsm(self):
        self.assertEqual([case for case, on_twin in different_verdicts("softhsm").items() if on_twin == "pass"], [])

    @unittest.skipUnless(FULL, "the default level has one token")
    def test_four_twins_give_720_of_736_verdicts(self):
        equal = sum(map(equal_verdicts, NAMES))
        print(f"all tokens: {equal} of {len(NAMES) * workloads.CASES} verdicts are equal")
        self.assertGreaterEqual(equal, 720)


@functools.cache
def probed(name):
    """Returns the profile of a real token, and the probe's report."""
    profile = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()), f"{name}.toml")
    with tokens.fresh(name) as token:
        return profile, probe(token, profile)


@functools.cache
def different_verdicts(name):
    """Returns the twin's verdict for each case in which the token has another, and prints both."""
    profile, _ = probed(name)
    real, twin = workloads.measure(name), workloads.measure(profile)
    counts = workloads.tally(real)
    # With a broken adapter all cases would fail on both sides, and so agree.
    assert counts["pass"] >= 20, f"the workloads don't reach {name}: {real}"
    different = {case: twin[case]["verdict"] for case in real if real[case]["verdict"] != twin[case]["verdict"]}
    print(f"{name}: {len(real) - len(different)} of {len(real)} verdicts are equal; the token has {dict(counts)}")
    for case in different:
        print(f"  {case}\n    token: {describe(real[case])}\n    twin:  {describe(twin[case])}")
    return different


def equal_verdicts(name):
    return workloads.CASES - len(different_verdicts(name))


def probe(token, output):
    options = ["--module", token.module, "--token", token.label, "--output", output, "--token-objects", "--yes"]
    options += ["--init-args", token.init_args] if token.init_args else []
    return data(token.run(BIN / "strongroom", "probe", *options, limit=PROBE_LIMIT))


def compare(first, second):
    line = [BIN / "strongroom", "probe", "compare", first, second]
    return data(subprocess.run(line, capture_output=True, text=True, timeout=LIMIT, check=False))


def data(ended):
    assert ended.returncode == 0, ended
    answer = json.loads(ended.stdout)
    assert answer["error_code"] == 0, answer
    return answer["data"]


def question(difference):
    return difference["subject"], difference["question"]


def describe(outcome):
    return " ".join([outcome["verdict"], *outcome["error"].splitlines()[-2:]])


if __name__ == "__main__":
    main()
