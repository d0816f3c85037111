"""The observations of real CloudHSM clusters and their sources. evidence.toml explains the fields."""

import sys
from dataclasses import dataclass
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from observation import Evidence, Observation

HERE = Path(__file__).resolve().parent
MODES = ("FIPS", "NON_FIPS")


@dataclass(frozen=True)
class ClusterObservation(Observation):
    """One answer of a real cluster."""

    sdk: str = ""
    hsm: str = ""
    mode: str = ""

    @property
    def modes(self):
        """Returns the modes in which the answer is known to hold. There are none if no source says."""
        return set(MODES) if self.mode == "both" else {self.mode} - {""}


EVIDENCE = Evidence(HERE, ClusterObservation)
AREAS = EVIDENCE.index["areas"]
SOURCES = EVIDENCE.index["sources"]
OBSERVATIONS = EVIDENCE.observations
read = EVIDENCE.read
