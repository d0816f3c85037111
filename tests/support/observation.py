"""What AWS was seen to answer. Each folder with observations has an evidence.toml, which explains the fields."""

from __future__ import annotations

import dataclasses

import tomllib
from outcome import differences, unmet_guesses

# The kinds of evidence, from the strongest, under the headings by which the manual counts them.
KINDS = {
    "measurements": ("measurement",),
    "users' outputs, reports or code": ("pasted output", "user's report", "code for a real cluster", "second-hand"),
    "AWS's prose, examples or staff": ("staff statement", "AWS's example", "AWS's prose"),
}


@dataclasses.dataclass(frozen=True)
class Observation:
    """One answer of a real service."""

    id: str
    area: str
    call: str
    answer: str | dict[str, str]
    sources: list[str]
    kind: str
    conflict: dict | None = None
    guess: str = ""
    ours: str | dict[str, str] = ""
    reason: str = ""
    not_replayed: str = ""

    def differences(self, outcome):
        """Returns a line for each way in which a replay's outcome isn't what Strongroom must answer."""
        return differences(self.ours or self.answer, outcome) + unmet_guesses(self.guess, outcome)


class Evidence:
    """A folder's evidence.toml, as `index`, and its observations, which have the class `row`."""

    def __init__(self, folder, row):
        self.folder = folder
        self.index = self.read("evidence.toml")
        self.observations = {}
        known = {field.name for field in dataclasses.fields(row)}
        for area in self.index["areas"]:
            for name, fields in self.read(f"observations/{area}.toml").items():
                assert name not in self.observations, f"two areas have {name}"
                source = self.index["sources"][fields["sources"][0]]
                defaults = {field: source[field] for field in known & source.keys()}
                self.observations[name] = row(name, area, **defaults | fields)

    def read(self, name):
        return tomllib.loads((self.folder / name).read_text(encoding="utf-8"))

    def mistakes(self):
        """Yields a line for each inconsistency in the files."""
        cited = set()
        for name, row in self.observations.items():
            cited.update(row.sources, row.conflict["sources"] if row.conflict else [])
            if not any(row.kind in kinds for kinds in KINDS.values()):
                yield f"{name} has an unknown kind"
            if bool(row.ours) != bool(row.reason) or row.ours == row.answer:
                yield f"{name} needs both a different answer and a reason, or neither"
        for name in cited ^ set(self.index["sources"]):
            yield f"the source {name} must be both listed and cited"
        for name in {path.stem for path in self.folder.glob("observations/*")} - set(self.index["areas"]):
            yield f"{name} isn't an area"
