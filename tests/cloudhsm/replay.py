"""The base of the tests that replay observations.

A method `replay_long_label` replays the observation `long-label`, and returns its outcome, or nothing for `works`.
It must catch the refusals that it expects with `attempt` or `each`: any other is a failure of its preparation.

To run the tests of a file: STRONGROOM_BIN_DIR=target/debug target/python/bin/python3 tests/cloudhsm/test_keys.py
"""

import json
import sys
import unittest

from evidence import HERE, OBSERVATIONS

sys.path.append(str(HERE.parent / "support"))
from daemon import BIN, LIMIT, PASSWORD, PIN, USER, AwsDaemon, Daemon, end, free_port, main, wait_until
from outcome import WORKS, Refusal

__all__ = ["BIN", "LIMIT", "PASSWORD", "PIN", "USER", "AwsDaemon", "Daemon", "end", "free_port", "main", "wait_until"]

PREFIX = "replay_"


class ReplayCase(unittest.TestCase):
    """Replays that share `self.cluster`, which has the profile `cloudhsm`."""

    daemon = Daemon
    mode = "FIPS"
    hsm = "hsm2m.medium"
    nodes = 2
    # Further options of `strongroom up`.
    options = ()

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.start_daemon()
        cls.addClassCleanup(cls.cluster.close)

    @classmethod
    def start_daemon(cls):
        return cls.daemon("--mode", cls.mode, "--hsm-type", cls.hsm, *cls.options, nodes=cls.nodes)

    @classmethod
    def replayed(cls):
        """Returns the IDs of the observations, in the order of their methods."""
        names = [name for base in reversed(cls.__mro__) for name in vars(base) if name.startswith(PREFIX)]
        return [name.removeprefix(PREFIX).replace("_", "-") for name in names]

    def test_answers_are_those_observed(self):
        for name in self.replayed():
            with self.subTest(name):
                self.observation = OBSERVATIONS[name]
                self.compare(self.outcome(name))

    def outcome(self, name):
        outcome = getattr(self, PREFIX + name.replace("-", "_"))()
        return WORKS if outcome is None else outcome

    def compare(self, outcome):
        found = self.observation.differences(outcome)
        if found:
            self.fail("\n".join([self.observation.call, *found]))

    @classmethod
    def command(cls, line, *more, **variables):
        """Returns the `data` of a command, or raises its `Refusal`. `line` is split into words, and `more` isn't."""
        env = cls.cluster.plain | {"STRONGROOM_HOME": cls.cluster.home} | variables
        env = {name: str(value) for name, value in env.items() if value is not None}
        ended = cls.cluster.run(BIN / "strongroom", *line.split(), *more, env=env, ok=None)
        if not ended.stdout:
            raise Refusal("error", ended.stderr)
        return data_of(ended.stdout)

    @classmethod
    def config_with(cls, setting):
        """Returns a new client.toml, whose cluster has a further setting."""
        text = f"{cls.cluster.config.read_text()}\n{setting}\n"
        return cls.cluster.file(text, f"home/client-{next(cls.cluster.numbers)}.toml")


def data_of(output):
    """Returns the `data` in a command's output, or raises its `Refusal`."""
    answer = json.loads(output)
    if answer["error_code"]:
        raise Refusal("error", answer["data"])
    return answer["data"]
