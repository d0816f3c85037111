"""Wycheproof's vectors through the provider. vectors.txt lists the files."""

import collections

import suite
import vectors
from jvm import FULL, HERE, main


def chosen_files():
    """Returns the counts that vectors.txt expects, by the name of each file."""
    rows = [line.split() for line in (HERE / "vectors.txt").read_text().splitlines() if not line.startswith("#")]
    return {name: list(map(int, counts)) for name, when, *counts in rows if when == "always" or FULL}


def is_right(call, test, answer):
    """Returns whether a line of Calls.java fits the vector. An acceptable vector can get a result or a refusal."""
    outcome, _, result = answer.partition(" ")
    if outcome != "ok":
        return outcome == "refused" and test["result"] != "valid"
    same = result.startswith(call.result) if call.prefix else result == call.result
    if test["result"] == "invalid":
        # A node answers a wrong padding of PKCS#1 with made-up bytes, so that nobody learns of it (implicit rejection).
        return (call.prefix or "InvalidPkcs1Padding" in test["flags"]) and not same
    return same


class Vectors(suite.Case):
    folder = "programs"
    expects_checked_exceptions = True

    def test_each_vector_gets_its_result_or_a_checked_exception(self):
        self.write_config("cloudhsm", self.cluster.up)
        self.add_cluster("standard")
        expected = chosen_files()
        counts = {name: [0, 0, 0, 0] for name in expected}
        asked, left_out = [], collections.Counter()
        for name in expected:
            for group in vectors.groups(name):
                for test in group["tests"]:
                    try:
                        calls = vectors.calls(name, group, test)
                    except vectors.LeftOut as reason:
                        left_out[str(reason)] += 1
                        counts[name][2] += 1
                        continue
                    counts[name][0 if calls[0].on_cloudhsm else 1] += 1
                    counts[name][3] += len(calls)
                    asked += [(name, call, test) for call in calls]

        lines = "".join(f"{call.line}\n" for _, call, _ in asked)
        answers = self.java("Calls", stdin=lines.encode()).stdout.decode().splitlines()
        wrong = [
            f"{name} {test['tcId']} ({test['result']}, {test['flags']}), {call.method}, {call.profile}: {answer[:200]}"
            for (name, call, test), answer in zip(asked, answers, strict=True)
            if not is_right(call, test, answer)
        ]
        totals = [sum(column) for column in zip(*counts.values())]
        print(f"{len(counts)} files: {totals[0]} vectors under cloudhsm, {totals[1]} under standard, {totals[3]} calls")
        print(f"left out: {dict(left_out)}")
        self.assertEqual(len(wrong), 0, "\n" + "\n".join(wrong))
        self.assertEqual(counts, expected)


if __name__ == "__main__":
    main()
