"""The observations of real CloudHSM clusters and their sources. evidence.toml explains the fields."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

import tomllib

HERE = Path(__file__).resolve().parent
MODES = ("FIPS", "NON_FIPS")
# The kinds of evidence, from the strongest, under the headings by which the manual counts them.
KINDS = {
    "measurements": ("measurement",),
    "users' outputs, reports or code": ("pasted output", "user's report", "code for a real cluster"),
    "AWS's prose, examples or staff": ("staff statement", "AWS's example", "AWS's prose"),
}


@dataclass(frozen=True)
class Observation:
    """One answer of a real cluster."""

    id: str
    area: str
    call: str
    answer: str | dict[str, str]
    sources: list[str]
    kind: str
    sdk: str = ""
    hsm: str = ""
    mode: str = ""
    conflict: dict | None = None
    guess: str = ""
    ours: str = ""
    reason: str = ""
    not_replayed: str = ""

    @property
    def modes(self):
        """Returns the modes in which the answer is known to hold. There are none if no source says."""
        return set(MODES) if self.mode == "both" else {self.mode} - {""}


def read_observations():
    observations = {}
    for area in AREAS:
        for name, fields in read(f"observations/{area}.toml").items():
            assert name not in observations, f"two areas have {name}"
            source = SOURCES[fields["sources"][0]]
            defaults = {field: source[field] for field in ("kind", "sdk", "hsm", "mode") if field in source}
            observations[name] = Observation(name, area, **defaults | fields)
    return observations


def read(name):
    return tomllib.loads((HERE / name).read_text())


EVIDENCE = read("evidence.toml")
AREAS = EVIDENCE["areas"]
SOURCES = EVIDENCE["sources"]
OBSERVATIONS = read_observations()
