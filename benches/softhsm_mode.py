"""Times short programs with SoftHSM, and with Strongroom in its place.

Usage: python3 benches/softhsm_mode.py target/release/strongroom
"""

import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

SOFTHSM = "/usr/lib/softhsm/libsofthsm2.so"
ROUNDS = 31
# How much longer than with SoftHSM a program may take that starts a daemon, in milliseconds.
MAX_START = 40
COLD = "sign, without a running daemon"


def timed(folder: str, *line: str) -> float:
    """Runs a program, and returns its time in milliseconds."""
    environment = {"PATH": os.environ["PATH"], "SOFTHSM2_CONF": "softhsm2.conf"}
    begun = time.perf_counter()
    subprocess.run(line, cwd=folder, env=environment, check=True, capture_output=True)
    return 1000 * (time.perf_counter() - begun)


def one_round(strongroom: str, library: str) -> Iterator[tuple[str, float]]:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "softhsm2.conf").write_text("directories.tokendir = .\n")
        new = ["--init-token", "--free", "--label", "a", "--pin", "1234", "--so-pin", "1234"]
        tool = ["pkcs11-tool", "--module", library, "--pin", "1234"]
        sign = [*tool, "--sign", "--mechanism", "ECDSA", "--input-file", "softhsm2.conf"]
        yield "create a token", timed(folder, "softhsm2-util", "--module", library, *new)
        yield "generate a P-256 key", timed(folder, *tool, "--keypairgen", "--key-type", "EC:prime256v1")
        for name in ("sign", COLD):
            yield name, timed(folder, *sign)
            if library != SOFTHSM:
                timed(folder, strongroom, "softhsm", "with", "a", "down")
                # Its supervisor ends a moment later.
                time.sleep(0.05)


def main() -> None:
    strongroom = str(Path(sys.argv[1]).resolve())
    times: dict[str, dict[str, list[float]]] = {}
    with tempfile.TemporaryDirectory() as folder:
        own = f"{folder}/libsofthsm2.so"
        timed(folder, strongroom, "softhsm", "on", "--force", "--path", own)
        for library in [own, SOFTHSM] * ROUNDS:
            for name, taken in one_round(strongroom, library):
                times.setdefault(name, {}).setdefault(library, []).append(taken)
    medians = {name: [statistics.median(each) for each in both.values()] for name, both in times.items()}
    print("| program | Strongroom, ms | SoftHSM, ms |\n|---|---|---|")
    for name, (ours, theirs) in medians.items():
        print(f"| {name} | {ours:.1f} | {theirs:.1f} |")
    if medians[COLD][0] > medians[COLD][1] + MAX_START:
        sys.exit(f"starting a daemon takes more than {MAX_START} ms")


if __name__ == "__main__":
    main()
