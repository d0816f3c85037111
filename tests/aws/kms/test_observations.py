"""Replays what AWS KMS was seen to answer. evidence.toml explains the observations.

To run it: STRONGROOM_BIN_DIR=target/debug target/python/bin/python3 tests/aws/kms/test_observations.py
"""

from __future__ import annotations

import json
import sys
import unittest
from base64 import b64decode
from dataclasses import dataclass, field, replace
from pathlib import Path

import jmespath
from jmespath.functions import Functions, signature

sys.path.append(str(Path(__file__).resolve().parents[2] / "support"))
from daemon import AwsDaemon, main
from observation import Evidence, Observation
from outcome import WORKS, Refusal
from placeholders import Account
from raw_client import CREDENTIALS


@dataclass(frozen=True)
class KmsObservation(Observation):
    """An observation that has all that its replay needs."""

    input: dict | list | str = field(default_factory=dict)
    signed: dict = field(default_factory=dict)

    def replay(self, account):
        """Yields for each operation and input the observation without placeholders, and the outcome."""
        for operation in self.call.split():
            account.values["operation"] = operation
            for request in self.input if isinstance(self.input, list) else [self.input]:
                response = account.call(operation, request, **self.signed)
                answers = account.fill({"answer": self.answer, "ours": self.ours})
                yield replace(self, call=operation, input=request, **answers), self.outcome(response)

    def outcome(self, response):
        expected = self.ours or self.answer
        queries = list(expected) if isinstance(expected, dict) else []
        if response["status"] != 200 and "status" not in queries:
            return Refusal(response["__type"], response.get("message", response.get("Message", "")))
        options = jmespath.Options(custom_functions=QueryFunctions())
        found = {query: jmespath.search(query, response, options) for query in queries}
        texts = {query: value if isinstance(value, str) else json.dumps(value) for query, value in found.items()}
        return texts or WORKS


class QueryFunctions(Functions):
    """The functions that answers can use beside those of JMESPath."""

    @signature({"types": ["object", "null"]})
    def _func_members(self, value):
        return value and " ".join(sorted(value.keys() - {"status"}))

    @signature({"types": ["string"]})
    def _func_size(self, blob):
        return len(b64decode(blob))

    @signature({"types": ["string"]})
    def _func_head(self, blob):
        return b64decode(blob)[:5].hex(" ")

    @signature({"types": ["string"]})
    def _func_parse(self, text):
        return json.loads(text)


EVIDENCE = Evidence(Path(__file__).resolve().parent, KmsObservation)


class Observations(unittest.TestCase):
    def test_fields_sources_and_areas_are_consistent(self):
        self.assertEqual(list(EVIDENCE.mistakes()), [])

    def test_answers_are_those_observed(self):
        with AwsDaemon(CREDENTIALS) as daemon:
            account = Account(daemon.port, EVIDENCE.index)
            for name, observation in EVIDENCE.observations.items():
                if observation.not_replayed:
                    continue
                with self.subTest(name):
                    found = [
                        f"{case.call} {case.input}: {line}"
                        for case, outcome in observation.replay(account)
                        for line in case.differences(outcome)
                    ]
                    if found:
                        self.fail("\n".join(found))


if __name__ == "__main__":
    main()
